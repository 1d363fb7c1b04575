#!/bin/sh
# Moves memcached's port to the gateway on the same machine, and back: doc/migrating.md.
#
#   sh takeover.sh prepare ADDRESSES   starts the gateway on a temporary port
#   sh takeover.sh move                sends the clients there; for "magpiectl takeover --move"
#   sh takeover.sh finish              gives memcached's port to the gateway, and removes all rules
#   sh takeover.sh back                returns to memcached from any of these steps
#
# Each command can be repeated. The ports are in takeover.nft. Needs root, systemd, nft and ss.
# Tested in t/integration/takeover_machines.py.
set -eu

source=$(dirname "$0")/takeover.nft
port=$(sed -n 's/^define magpie_old_port = //p' "$source")
temporary=$(sed -n 's/^define magpie_gateway_port = //p' "$source")
etc=${DESTDIR:-}/etc
# "magpiectl install" leaves this file alone, and it overrides the gateway's configuration.
settings=$etc/default/magpied-gateway
rules=$etc/magpie/takeover
include="include \"$rules/*.nft\""
firewalls="$etc/nftables.conf $etc/sysconfig/nftables.conf"

fail() {
    echo "takeover.sh: $*" >&2
    exit 1
}

drop_in_write() { # unit, lines...
    mkdir -p "$etc/systemd/system/$1.service.d"
    file=$etc/systemd/system/$1.service.d/magpie-takeover.conf
    shift
    printf '%s\n' '# takeover.sh removes this file when it ends.' '[Service]' "$@" > "$file"
}

# Closes the temporary port, and makes the rules outlast a reload of the firewall and a reboot.
rules_begin() {
    nft=$(command -v nft) || fail "install nftables first"
    mkdir -p "$rules"
    cat > "$rules/closed.nft" << END
table inet takeover_closed
delete table inet takeover_closed
table inet takeover_closed {
  chain arriving {
    type filter hook input priority 0;
    iif != lo tcp dport $temporary reject with tcp reset;
  }
}
END
    nft -f "$rules/closed.nft"
    # The firewall loads the rules in the same transaction as its "flush ruleset".
    for file in $firewalls; do
        if [ -f "$file" ] && ! grep -qxF "$include" "$file"; then
            sed -i --follow-symlinks "\$a $include" "$file"
        fi
    done
    drop_in_write nftables ExecStop= "ExecStop=$nft 'flush ruleset; $include'"
    # Neither server starts without the rules, even if the firewall's unit is disabled.
    drop_in_write magpied-gateway "ExecStartPre=+$nft '$include'"
    drop_in_write memcached "ExecStartPre=+$nft '$include'"
    systemctl daemon-reload
}

rules_end() {
    for file in $firewalls; do
        [ ! -f "$file" ] || sed -i --follow-symlinks "\\|^include \"$rules/|d" "$file"
    done
    for unit in nftables magpied-gateway memcached; do
        rm -f "$etc/systemd/system/$unit.service.d/magpie-takeover.conf"
        rmdir "$etc/systemd/system/$unit.service.d" 2> /dev/null || true
    done
    rm -rf "$rules"
    systemctl daemon-reload
    for table in takeover takeover_closed; do
        nft "add table inet $table; delete table inet $table"
    done
}

# A file with an error must not reach the firewall's configuration.
redirection_begin() {
    nft -c -f "$source"
    cp "$source" "$rules/moved.new"
    sync "$rules/moved.new"
    mv "$rules/moved.new" "$rules/moved.nft"
    nft -f "$rules/moved.nft"
}

# The rules for replies stay until rules_end, or a client could wait forever for a reply.
redirection_end() {
    rm -f "$rules/moved.nft"
    nft 'add table inet takeover; add chain inet takeover arriving
         flush chain inet takeover arriving'
}

# Prints the gateway's addresses, without those that have a port.
addresses_read() {
    [ ! -f "$settings" ] ||
        sed -n 's/^MAGPIE_LISTEN=//p' "$settings" | tr , '\n' | grep -v ":$port\$" | paste -sd,
}

settings_write() { # listen, port; or nothing
    mkdir -p "$etc/default"
    touch "$settings"
    sed -i --follow-symlinks -e '/^MAGPIE_\(LISTEN\|PORT\)=/d' -e "\$a\\" "$settings"
    [ $# = 0 ] || printf 'MAGPIE_LISTEN=%s\nMAGPIE_PORT=%s\n' "$1" "$2" >> "$settings"
}

gateway_restart() { # listen, port
    settings_write "$1" "$2"
    systemctl restart magpied-gateway
}

gateway_restart_on_both_ports() {
    gateway_restart "$addresses,$(echo "$addresses" | sed "s/,/:$port,/g"):$port" "$temporary"
}

listeners() { ss -Hltnp "sport = :$1"; }
gateway_listens() { listeners "$1" | grep -q '"magpied"'; }
other_listens() { listeners "$1" | grep -qv '"magpied"'; }

prepare() {
    addresses=$1
    ! gateway_listens "$port" || fail "Magpie already has port $port; nothing was changed"
    rules_begin
    gateway_restart "$addresses" "$temporary"
    systemctl enable --quiet magpied-gateway
}

move() {
    if [ ! -d "$rules" ] || ! gateway_listens "$temporary"; then
        fail "the gateway does not listen on port $temporary; run prepare first"
    fi
    redirection_begin
}

finish() {
    if other_listens "$port" || systemctl is-enabled --quiet memcached 2> /dev/null; then
        fail "memcached still runs or is enabled, so nothing was changed; complete" \
            "\"magpiectl takeover\", and then run \"systemctl disable --now memcached\""
    fi
    if ! gateway_listens "$temporary" && ! gateway_listens "$port"; then
        fail "the gateway does not listen, so nothing was changed; start magpied-gateway"
    fi
    if gateway_listens "$temporary"; then
        if ! gateway_restart_on_both_ports; then
            gateway_restart "$addresses" "$temporary"
            fail "the gateway cannot open port $port, so the rules stay; see its log"
        fi
        redirection_end
        gateway_restart "$addresses" "$port"
    fi
    rules_end
}

back() {
    if gateway_listens "$port"; then
        rules_begin
        gateway_restart_on_both_ports
        redirection_begin
        gateway_restart "$addresses" "$temporary"
    fi
    systemctl enable --quiet memcached
    if [ -f "$rules/moved.nft" ]; then
        systemctl restart memcached # its items are stale
    else
        systemctl start memcached
    fi
    tries=100
    until other_listens "$port"; do
        tries=$((tries - 1))
        [ $tries != 0 ] || fail "memcached does not listen on port $port, so the gateway stays"
        sleep 0.1
    done
    redirection_end
    systemctl disable --quiet --now magpied-gateway
    settings_write
    rules_end
}

addresses=$(addresses_read)
case "$#:${1:-}" in
2:prepare) prepare "$2" ;;
1:move) move ;;
1:finish | 1:back)
    [ -n "$addresses" ] || [ -d "$rules" ] || fail "prepare has not run on this machine"
    "$1"
    ;;
*) fail "usage: sh takeover.sh prepare ADDRESSES | move | finish | back" ;;
esac
