AC_PREREQ([2.69])
AC_INIT([magpie], [0.6.0])
AC_CONFIG_SRCDIR([src/LAYERS])
AC_CONFIG_AUX_DIR([build-aux])
AC_CONFIG_MACRO_DIRS([m4])
AC_CONFIG_HEADERS([config.h])
AM_INIT_AUTOMAKE([1.16 foreign subdir-objects -Wall -Werror])
AM_SILENT_RULES([yes])
AC_REQUIRE_AUX_FILE([tap-driver.sh])
AC_REQUIRE_AUX_FILE([test-driver])
# Writes the lists that Makefile.am includes, so that a plain autoreconf works too.
m4_syscmd([build-aux/list-sources])

# The optimisation follows from the kind of build, unless the caller names it.
magpie_own_cflags=${CFLAGS+no}
: ${CFLAGS=}
# "r" alone: GNU ar complains about the "u" of the default.
: ${ARFLAGS=cr}
AC_SUBST([ARFLAGS])

AC_PROG_CC
AC_COMPILE_IFELSE([AC_LANG_SOURCE([[
#if defined __clang__ ? __clang_major__ < 22 : __GNUC__ < 16
#error too old
#endif
int is_new_enough;]])], [],
    [AC_MSG_ERROR([$CC is too old: Magpie needs GCC 16 or Clang 22 (doc/install.md, "The compiler")])])
AM_PROG_AR
AC_PROG_RANLIB
AC_PROG_AWK
AC_PROG_SED
AC_CHECK_TOOL([NM], [nm])
AC_CHECK_TOOL([READELF], [readelf])
AC_SYS_LARGEFILE
PKG_PROG_PKG_CONFIG
AS_IF([test -z "$PKG_CONFIG"],
    [AC_MSG_ERROR([pkg-config is missing (Debian: apt-get install pkg-config)])])

# The version of Magpie, and the memcached whose behaviour it has: that is what
# "version" answers, since clients switch features on by its three numbers.
AC_DEFINE_UNQUOTED([MAGPIE_VERSION], ["$PACKAGE_VERSION"], [The version of Magpie.])
AC_DEFINE([MEMCACHED_VERSION], ["1.6.45"], [The memcached that clients may take us for.])

# --- kinds of build ---------------------------------------------------------

MAGPIE_ENABLE([debug], [costly checks (MAGPIE_DEBUG), -O1 -g3])
MAGPIE_ENABLE([sanitizers], [AddressSanitizer and UndefinedBehaviorSanitizer])
MAGPIE_ENABLE([tsan], [ThreadSanitizer; the tests are then those of t/stress])
MAGPIE_ENABLE([coverage], [gcov counters])
MAGPIE_ENABLE([werror], [warnings are errors])
MAGPIE_ENABLE([pgo], [make trains magpied, and optimizes it by that profile; needs GCC])

AS_IF([test $enable_sanitizers$enable_tsan = yesyes],
    [AC_MSG_ERROR([--enable-sanitizers and --enable-tsan exclude each other])])
AM_CONDITIONAL([TSAN], [test $enable_tsan = yes])
AM_CONDITIONAL([PLAIN],
    [test $enable_debug$enable_sanitizers$enable_tsan$enable_coverage = nononono])
AM_CONDITIONAL([PGO], [test $enable_pgo = yes])
AS_IF([test $enable_pgo = yes], [
    AS_IF([test $enable_debug$enable_sanitizers$enable_tsan$enable_coverage != nononono],
        [AC_MSG_ERROR([--enable-pgo excludes debug checks, sanitizers and coverage])])
    AS_IF([test $cross_compiling = yes],
        [AC_MSG_ERROR([--enable-pgo runs what it builds, so it cannot cross-compile])])
    AC_COMPILE_IFELSE([AC_LANG_SOURCE([[
#ifdef __clang__
#error no -fprofile-partial-training
#endif
int is_gcc;]])], [], [AC_MSG_ERROR([--enable-pgo needs GCC])])
    AC_CHECK_FUNC([makecontext], [],
        [AC_MSG_ERROR([--enable-pgo needs makecontext(), which glibc has and musl lacks])])])

# --- flags ------------------------------------------------------------------

AS_IF([test "$magpie_own_cflags" != no], [
    CFLAGS="-O2 -g"
    AS_IF([test $enable_sanitizers$enable_tsan != nono], [CFLAGS="-O1 -g"])
    AS_IF([test $enable_debug = yes], [CFLAGS="-O1 -g3"])
    AS_IF([test $enable_coverage = yes], [CFLAGS="-O0 -g"])])

MODE_CFLAGS= MODE_CPPFLAGS= MODE_LDFLAGS=
AS_IF([test $enable_debug$enable_sanitizers != nono], [MODE_CPPFLAGS=-DMAGPIE_DEBUG=1])
AS_IF([test $enable_sanitizers = yes], [
    # Slow tests repeat less.  xxHash would load each word by a call of the sanitizer's memcpy().
    MODE_CPPFLAGS="$MODE_CPPFLAGS -DMAGPIE_SANITIZERS=1 -DXXH_FORCE_MEMORY_ACCESS=1"
    MODE_CFLAGS="$MODE_CFLAGS -fno-omit-frame-pointer -fsanitize=address,undefined -fno-sanitize-recover=all"
    MODE_LDFLAGS="$MODE_LDFLAGS -fsanitize=address,undefined"])
AS_IF([test $enable_tsan = yes], [
    MODE_CFLAGS="$MODE_CFLAGS -fno-omit-frame-pointer -fsanitize=thread"
    MODE_LDFLAGS="$MODE_LDFLAGS -fsanitize=thread"])
AS_IF([test $enable_pgo = yes], [MODE_CPPFLAGS=-DMAGPIE_PGO=1])
AS_IF([test $enable_coverage = yes], [
    MODE_CFLAGS="$MODE_CFLAGS --coverage"
    MODE_LDFLAGS="$MODE_LDFLAGS --coverage"])

WARN_CFLAGS= STRICT_CFLAGS=
MAGPIE_CFLAG([WARN_CFLAGS], [-Wall -Wextra -Wpedantic -Wshadow -Wstrict-prototypes])
MAGPIE_CFLAG([WARN_CFLAGS], [-Wmissing-prototypes -Wvla -Wcast-qual -Wundef -Wformat=2])
# On i386, gcc remarks at each 64-bit atomic that version 11 changed its alignment.
MAGPIE_CFLAG([WARN_CFLAGS], [-Wno-psabi])
# Criterion's assertions do not compile cleanly with it, so tests go without.
MAGPIE_CFLAG([STRICT_CFLAGS], [-Wconversion])
# Only the product's scopes are watched: those of Criterion's assertions add half to the compile time.
AS_IF([test $enable_sanitizers = yes], [
    MODE_CFLAGS="$MODE_CFLAGS -fno-sanitize-address-use-after-scope"
    STRICT_CFLAGS="$STRICT_CFLAGS -fsanitize-address-use-after-scope"])
AS_IF([test $enable_werror = yes], [WARN_CFLAGS="$WARN_CFLAGS -Werror"])
# gcc counts a fence ThreadSanitizer cannot model; the code that has one says so.
AS_IF([test $enable_tsan = yes], [MAGPIE_CFLAG([WARN_CFLAGS], [-Wno-tsan])])

HARDEN_CFLAGS= HARDEN_LDFLAGS=
MAGPIE_CFLAG([HARDEN_CFLAGS], [-fstack-protector-strong])
MAGPIE_CFLAG([HARDEN_CFLAGS], [-fstack-clash-protection])
# Returns go where the call came from (shadow stack, PAC), if the C library's start files were built
# so too.  Not for jumps on amd64: marks for them cost 1 % of instructions, and Linux ignores them.
MAGPIE_CFLAG([HARDEN_CFLAGS], [-fcf-protection=return -mbranch-protection=standard])
# Without it, GCC lets { 0 } clear only the first member of a union.
MAGPIE_CFLAG([HARDEN_CFLAGS], [-fzero-init-padding-bits=unions])
MAGPIE_CFLAG([HARDEN_CFLAGS], [-fPIE])
MAGPIE_LDFLAG([HARDEN_LDFLAGS], [-pie])
MAGPIE_LDFLAG([HARDEN_LDFLAGS], [-Wl,-z,relro])
MAGPIE_LDFLAG([HARDEN_LDFLAGS], [-Wl,-z,now])
MAGPIE_LDFLAG([HARDEN_LDFLAGS], [-Wl,-z,noexecstack])
# musl takes the size of a thread's stack from here; its default of 128 KiB is too small.
MAGPIE_LDFLAG([HARDEN_LDFLAGS], [-Wl,-z,stack-size=8388608])
MAGPIE_FORTIFY([HARDEN_CPPFLAGS])

# Layering by linker: a unit test gets the whole archive of its own folder and
# of the folders below what it asks for.  Automake refuses -Wl in an LDADD.
AC_SUBST([WHOLE], ["-Wl,--whole-archive"])
AC_SUBST([NO_WHOLE], ["-Wl,--no-whole-archive"])
# node/ and membership/ use each other's subfolders, so no order of their archives would do.
AC_SUBST([GROUP], ["-Wl,--start-group"])
AC_SUBST([END_GROUP], ["-Wl,--end-group"])

AC_SUBST([MODE_CPPFLAGS])
AC_SUBST([MODE_CFLAGS])
AC_SUBST([MODE_LDFLAGS])
AC_SUBST([WARN_CFLAGS])
AC_SUBST([STRICT_CFLAGS])
AC_SUBST([HARDEN_CPPFLAGS])
AC_SUBST([HARDEN_CFLAGS])
AC_SUBST([HARDEN_LDFLAGS])

# --- what it stands on ------------------------------------------------------

have_pcap=no have_probes=no have_sasl=no have_seccomp=no have_uring=no have_zstd=no

AC_SEARCH_LIBS([pthread_create], [pthread], [],
    [AC_MSG_ERROR([no POSIX threads])])
# Some 32-bit processors (armel, mipsel, powerpc) get their 64-bit atomics from a library.
AC_MSG_CHECKING([whether 64-bit atomics need libatomic])
AC_LINK_IFELSE([AC_LANG_PROGRAM([[_Atomic long long n;]], [[return ++n == 0;]])],
    [AC_MSG_RESULT([no])], [AC_MSG_RESULT([yes]); LIBS="$LIBS -latomic"])
MAGPIE_LIBS="$LIBS"
LIBS=
AC_SUBST([THREAD_LIBS], [$MAGPIE_LIBS])

AC_CHECK_LIB([m], [log], [MATH_LIBS=-lm], [MATH_LIBS=])
AC_SUBST([MATH_LIBS])

# libev brings no .pc file in Debian.
AC_CHECK_HEADER([ev.h], [],
    [AC_MSG_ERROR([ev.h is missing (Debian: apt-get install libev-dev)])])
AC_CHECK_LIB([ev], [ev_loop_new], [EV_LIBS=-lev],
    [AC_MSG_ERROR([libev is missing (Debian: apt-get install libev-dev)])], [$MATH_LIBS])
AC_SUBST([EV_LIBS])

# The parts of the resolver that are not in libc: SRV records of seeds.
AC_CHECK_LIB([resolv], [ns_initparse], [RESOLV_LIBS=-lresolv], [RESOLV_LIBS=])
AC_SUBST([RESOLV_LIBS])

# musl has neither.  res_ninit is a macro in older versions of glibc.
AC_CHECK_DECLS([res_ninit], [], [], [[#include <resolv.h>]])
AC_CHECK_FUNCS([backtrace malloc_trim])

# libcrypto: MD5 for ketama's rings, encryption of gossip; libssl: TLS.
PKG_CHECK_MODULES([CRYPTO], [libcrypto >= 3.0], [],
    [AC_MSG_ERROR([libcrypto is missing (Debian: apt-get install libssl-dev)])])
PKG_CHECK_MODULES([SSL], [libssl >= 3.0 libcrypto >= 3.0], [],
    [AC_MSG_ERROR([libssl is missing (Debian: apt-get install libssl-dev)])])

# Of libxxhash only the header is used: it is inlined whole.  That adds 0.3 s to the compile time of
# 180 files, so a debug build links the library.
PKG_CHECK_MODULES([XXHASH], [libxxhash >= 0.8.0], [],
    [AC_MSG_ERROR([libxxhash is missing (Debian: apt-get install libxxhash-dev)])])
AS_IF([test $enable_debug$enable_sanitizers$enable_tsan = yesnono],
    [MODE_CPPFLAGS="$MODE_CPPFLAGS -DXXH_STATIC_LINKING_ONLY"], [XXHASH_LIBS=])

# The HTTP API of the node, and JSON that is read.
PKG_CHECK_MODULES([MICROHTTPD], [libmicrohttpd >= 0.9.70], [],
    [AC_MSG_ERROR([libmicrohttpd is missing (Debian: apt-get install libmicrohttpd-dev)])])
PKG_CHECK_MODULES([JANSSON], [jansson >= 2.12], [],
    [AC_MSG_ERROR([jansson is missing (Debian: apt-get install libjansson-dev)])])

# magpiectl: tables, and a prompt.
PKG_CHECK_MODULES([SMARTCOLS], [smartcols >= 2.34], [],
    [AC_MSG_ERROR([libsmartcols is missing (Debian: apt-get install libsmartcols-dev)])])
PKG_CHECK_MODULES([EDIT], [libedit >= 3.1], [],
    [AC_MSG_ERROR([libedit is missing (Debian: apt-get install libedit-dev)])])

# magpiectl shadow: reads captures.
AC_ARG_WITH([pcap],
    [AS_HELP_STRING([--without-pcap], [no "magpiectl shadow", which needs libpcap])],
    [], [with_pcap=auto])
AS_IF([test "$with_pcap" != no],
    [PKG_CHECK_MODULES([PCAP], [libpcap >= 1.10],
        [AC_DEFINE([MAGPIE_PCAP], [1], [There is libpcap.]) have_pcap=yes],
        [AS_IF([test "$with_pcap" = yes],
            [AC_MSG_ERROR([libpcap is missing (Debian: apt-get install libpcap-dev)])])])])

# Users that Cyrus SASL knows, for -S.
AC_ARG_WITH([sasl],
    [AS_HELP_STRING([--without-sasl], [-S knows only users of a file, not those of Cyrus SASL])],
    [], [with_sasl=auto])
AS_IF([test "$with_sasl" != no],
    [PKG_CHECK_MODULES([SASL], [libsasl2 >= 2.1.27],
        [AC_DEFINE([MAGPIE_SASL], [1], [There is Cyrus SASL.]) have_sasl=yes],
        [AS_IF([test "$with_sasl" = yes],
            [AC_MSG_ERROR([libsasl2 is missing (Debian: apt-get install libsasl2-dev)])])])])

# Compression of cold items.
AC_ARG_WITH([zstd],
    [AS_HELP_STRING([--without-zstd], [no compression of items, which needs libzstd])],
    [], [with_zstd=auto])
AS_IF([test "$with_zstd" != no],
    [PKG_CHECK_MODULES([ZSTD], [libzstd >= 1.4.8],
        [AC_DEFINE([MAGPIE_ZSTD], [1], [There is libzstd.]) have_zstd=yes],
        [AS_IF([test "$with_zstd" = yes],
            [AC_MSG_ERROR([libzstd is missing (Debian: apt-get install libzstd-dev)])])])])

# One system call for the reads, and one for the writes, of many connections.
AC_ARG_WITH([uring],
    [AS_HELP_STRING([--without-uring], [no batched system calls, which need liburing])],
    [], [with_uring=auto])
AS_IF([test "$with_uring" != no],
    [PKG_CHECK_MODULES([URING], [liburing >= 2.3],
        [AC_DEFINE([MAGPIE_URING], [1], [There is liburing.]) have_uring=yes],
        [AS_IF([test "$with_uring" = yes],
            [AC_MSG_ERROR([liburing is missing (Debian: apt-get install liburing-dev)])])])])

# Marks for tracers.
AC_ARG_ENABLE([probes],
    [AS_HELP_STRING([--disable-probes], [no marks for tracers (USDT), which need sys/sdt.h])],
    [], [enable_probes=auto])
AS_IF([test $enable_probes != no], [AC_CHECK_HEADER([sys/sdt.h], [have_probes=yes],
    [AS_IF([test $enable_probes = yes],
        [AC_MSG_ERROR([sys/sdt.h is missing (Debian: apt-get install systemtap-sdt-dev)])])])])
AS_IF([test "$have_probes" = yes], [MODE_CPPFLAGS="$MODE_CPPFLAGS -DMAGPIE_PROBES=1"])

# Only the system calls that a node needs.  Sanitizers need others.
AC_ARG_WITH([seccomp],
    [AS_HELP_STRING([--without-seccomp], [no filter of system calls, which needs libseccomp])],
    [], [with_seccomp=auto])
AS_IF([test "$with_seccomp" != no && test $enable_sanitizers$enable_tsan = nono],
    [PKG_CHECK_MODULES([SECCOMP], [libseccomp >= 2.5],
        [AC_DEFINE([MAGPIE_SECCOMP], [1], [There is libseccomp, and no sanitizer.]) have_seccomp=yes],
        [AS_IF([test "$with_seccomp" = yes],
            [AC_MSG_ERROR([libseccomp is missing (Debian: apt-get install libseccomp-dev)])])])])

# --- what only its tests stand on -------------------------------------------

PKG_CHECK_MODULES([CRITERION], [criterion >= 2.4], [have_criterion=yes], [have_criterion=no])
# Links and exports the function of t/lib/criterion_start.c.
CRITERION_START= magpie_symbol=mbedtls_x509_crt_parse_file
MAGPIE_LDFLAG([CRITERION_START], [-Wl,-u,$magpie_symbol,--export-dynamic-symbol=$magpie_symbol])
AC_SUBST([CRITERION_START])
AM_CONDITIONAL([HAVE_CRITERION], [test $have_criterion = yes])
AC_PATH_PROG([PYTHON3], [python3], [no])
AM_CONDITIONAL([HAVE_PYTHON3], [test $PYTHON3 != no])
AC_CHECK_PROGS([FUZZ_CC], [clang-22 clang], [no])
AC_PATH_PROG([SCDOC], [scdoc], [no])
AM_CONDITIONAL([HAVE_SCDOC], [test $SCDOC != no])

AC_ARG_WITH([systemdsystemunitdir],
    [AS_HELP_STRING([--with-systemdsystemunitdir=DIR], [where the systemd unit goes, or no])],
    [], [with_systemdsystemunitdir=no])
AM_CONDITIONAL([SYSTEMD_UNIT],
    [test "$with_systemdsystemunitdir" != no && test "$with_systemdsystemunitdir" != yes])
AC_SUBST([systemdsystemunitdir], [$with_systemdsystemunitdir])
# Lines of the unit that begin with @NEW@ need systemd 254; those with @OLD@ work with any.
AC_ARG_WITH([systemd-version],
    [AS_HELP_STRING([--with-systemd-version=N], [write the units for it; default: the installed one])],
    [], [with_systemd_version=$(systemctl --version 2>/dev/null | $AWK 'NR == 1 { print $2 + 0 }')])
AS_IF([test "${with_systemd_version:-0}" -ge 254 2>/dev/null], [SYSTEMD_LINES=NEW], [SYSTEMD_LINES=OLD])
AC_SUBST([SYSTEMD_LINES])

AC_CONFIG_FILES([Makefile])
AC_OUTPUT

AC_MSG_NOTICE([magpie $PACKAGE_VERSION: CC=$CC CFLAGS="$CFLAGS$MODE_CFLAGS" pgo=$enable_pgo])
AS_IF([test $enable_sanitizers$enable_tsan = nono], [seccomp_needs=libseccomp-dev],
    [seccomp_needs="a build without sanitizers"])
MAGPIE_LEFT_OUT([test "$have_seccomp" != yes], [the seccomp filter of system calls],
    [$seccomp_needs], [$with_seccomp], [--without-seccomp])
MAGPIE_LEFT_OUT([test "$have_sasl" != yes], [Cyrus SASL users for -S],
    [libsasl2-dev], [$with_sasl], [--without-sasl])
MAGPIE_LEFT_OUT([test "$have_zstd" != yes], [compression of items],
    [libzstd-dev], [$with_zstd], [--without-zstd])
MAGPIE_LEFT_OUT([test "$have_uring" != yes], [batched system calls (io_uring)],
    [liburing-dev], [$with_uring], [--without-uring])
MAGPIE_LEFT_OUT([test "$have_pcap" != yes], [magpiectl shadow],
    [libpcap-dev], [$with_pcap], [--without-pcap])
MAGPIE_LEFT_OUT([test "$have_probes" != yes], [USDT probes],
    [systemtap-sdt-dev], [$enable_probes], [--disable-probes])
MAGPIE_LEFT_OUT([test $SCDOC = no], [man pages], [scdoc])
MAGPIE_LEFT_OUT([test -z "$SYSTEMD_UNIT_FALSE"], [systemd units], [--with-systemdsystemunitdir=DIR])
MAGPIE_LEFT_OUT([test $ac_cv_func_backtrace = no], [backtraces in crash reports], [glibc])
MAGPIE_LEFT_OUT([test $have_criterion = no], [unit tests], [libcriterion-dev])
MAGPIE_LEFT_OUT([test $PYTHON3 = no], [system tests], [python3])
