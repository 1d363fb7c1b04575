# Builds the same two packages as debian/ for RHEL 9 and 10, their rebuilds, and Fedora.
# doc/install.md has the commands, and t/package/rpm tests the result.

# scdoc is the only package that comes from EPEL.  "rpmbuild --without man" does not need it.
%bcond_without man
# "rpmbuild --without pgo" builds faster, and also with clang.
%bcond_without pgo

%global unitdir %{_prefix}/lib/systemd/system
%global sysusers_file %{_prefix}/lib/sysusers.d/magpied.conf
%global manualdir %{_docdir}/magpied

# A build root may have no systemd that configure could ask.
%if 0%{?rhel} >= 10 || 0%{?fedora}
%global oldest_systemd 255
%else
%global oldest_systemd 252
%endif

Name:           magpie
Version:        0.6.0
Release:        1%{?dist}
Summary:        Memcached-compatible cache that forms a cluster
License:        MIT
Source0:        magpie-%{version}.tar.gz
# Magpie needs a little-endian processor.
ExcludeArch:    s390x

# RHEL's own gcc is too old, so there GCC 16 has to come first on the PATH.
%if 0%{?fedora}
BuildRequires:  gcc >= 16
%else
BuildRequires:  gcc
%endif
BuildRequires:  libev-devel
BuildRequires:  make
BuildRequires:  pkgconfig(jansson) >= 2.12
BuildRequires:  pkgconfig(libcrypto) >= 3.0
BuildRequires:  pkgconfig(libedit) >= 3.1
BuildRequires:  pkgconfig(libmicrohttpd) >= 0.9.70
BuildRequires:  pkgconfig(libpcap) >= 1.10
BuildRequires:  pkgconfig(libsasl2) >= 2.1.27
BuildRequires:  pkgconfig(libseccomp) >= 2.5
BuildRequires:  pkgconfig(libssl) >= 3.0
BuildRequires:  pkgconfig(liburing) >= 2.3
BuildRequires:  pkgconfig(libxxhash) >= 0.8.0
BuildRequires:  pkgconfig(libzstd) >= 1.4.8
BuildRequires:  pkgconfig(smartcols) >= 2.34
%if %{with man}
BuildRequires:  scdoc
%endif

%description
Magpie keeps keys and values in memory and serves them to any memcached client.

%package -n magpied
Summary:        Memcached-compatible cache node that forms a cluster
Requires:       /usr/bin/kill
Requires(post): /usr/bin/systemd-sysusers
Requires(post,preun,postun): systemd
Recommends:     magpie-tools

%description -n magpied
Magpie keeps keys and values in memory and serves them to any memcached client.
Its nodes form one cache, and keep each key on several of them.

This package has the server, and systemd units that run it as a node or as a
gateway beside an application.

%package tools
Summary:        Operator's tool and load generator for Magpie and memcached

%description tools
magpiectl queries and controls the nodes of a Magpie cluster from a shell.
magpie-bench puts load on memcached-compatible servers and compares them.

%prep
%setup -q

%build
%configure --docdir=%{manualdir} --with-pcap --with-sasl --with-seccomp --with-uring \
    %{?with_pgo:--enable-pgo} --with-zstd --with-systemdsystemunitdir=%{unitdir} \
    --with-systemd-version=%{oldest_systemd} %{!?with_man:ac_cv_path_SCDOC=no}
%make_build

%install
%make_install
install -D -m 644 debian/magpied.sysusers %{buildroot}%{sysusers_file}
install -d %{buildroot}%{_sysconfdir}/magpie
mv %{buildroot}%{manualdir}/*.conf %{buildroot}%{_sysconfdir}/magpie

# A node serves only this machine until its administrator says otherwise.
sed -i 's/^#listen = .*/listen = 127.0.0.1/' %{buildroot}%{_sysconfdir}/magpie/magpie.conf
sed -i -e '/^ListenStream=\[::\]/d' -e 's/^ListenStream=0\.0\.0\.0:/ListenStream=127.0.0.1:/' \
    %{buildroot}%{unitdir}/*.socket

%check
./magpied --version
grep -qx 'listen = 127.0.0.1' %{buildroot}%{_sysconfdir}/magpie/magpie.conf

%post -n magpied
# These scriptlets call systemctl, because systemd's macros miss the instances of magpied@.service.
systemd-sysusers %{sysusers_file} || :
if [ "$1" -eq 1 ] && cd %{unitdir}; then
    systemctl --no-reload preset magpied*.service magpied*.socket || :
fi

%preun -n magpied
if [ "$1" -eq 0 ] && cd %{unitdir}; then
    if [ -d /run/systemd/system ]; then
        # A socket would start its service again for the next client.
        systemctl stop magpied*.socket || :
        systemctl stop magpied.service 'magpied@*.service' magpied-gateway.service || :
    fi
    systemctl --no-reload disable magpied*.service magpied*.socket || :
fi

%postun -n magpied
# An upgrade restarts no socket, so that its port stays open.
if [ "$1" -ge 1 ] && [ -d /run/systemd/system ]; then
    systemctl daemon-reload || :
    systemctl try-restart magpied.service 'magpied@*.service' magpied-gateway.service || :
fi

%files -n magpied
%license COPYING
%dir %{_sysconfdir}/magpie
%config(noreplace) %{_sysconfdir}/magpie/*.conf
%{_bindir}/magpied
%{unitdir}/magpied*
%{sysusers_file}
%{manualdir}
%if %{with man}
%{_mandir}/man1/magpied.1*
%{_mandir}/man5/magpie.conf.5*
%endif

%files tools
%license COPYING
%{_bindir}/magpie-bench
%{_bindir}/magpiectl
%{_datadir}/bash-completion
%{_datadir}/zsh
%if %{with man}
%{_mandir}/man1/magpie-bench.1*
%{_mandir}/man1/magpiectl.1*
%endif
