# shellcheck shell=bash disable=SC2154 # the caller sets root
# Functions for a bare Debian in the folder $root.  They need root, and the mirror that apt uses.

system_create() { # suite, or "" for this machine's; debootstrap's options...
    local own mirror
    own=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
    # shellcheck disable=SC2016 # apt expands it
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' "Codename: $own")
    debootstrap --variant=minbase "${@:2}" "${1:-$own}" "$root" "${mirror%%$'\n'*}" &&
        echo force-unsafe-io > "$root/etc/dpkg/dpkg.cfg.d/temporary"
}

inside() { # command...
    chroot "$root" /usr/bin/env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root \
        DEBIAN_FRONTEND=noninteractive "$@"
}

# Runs a service at the end of each boot.
system_run_at_boot() { # lines of the unit...
    printf '%s\n' '[Unit]' After=multi-user.target '[Install]' WantedBy=graphical.target '[Service]' \
        "$@" > "$root/etc/systemd/system/boot-test.service" &&
        inside systemctl enable boot-test.service && inside systemctl set-default graphical.target
}

# Boots it on this kernel, without a network, until it powers off.  A reboot is exit code 133.
system_boot() { # seconds at most
    while
        SYSTEMD_SECCOMP=0 timeout "$1" systemd-nspawn --quiet --boot --directory="$root" \
            --private-network --register=no --keep-unit --link-journal=no --console=read-only
        [ $? -eq 133 ]
    do :; done
}
