/*
 * machine_print.h - tells this machine from its clones, across reboots and changes of address.
 *
 * A clone often keeps /etc/machine-id, but it needs MAC addresses of its own. The fingerprint is a
 * hash of both. Only permanent MAC addresses count if there are any, because bridges and the
 * interfaces of containers come and go.
 *
 * Any thread, before the sandbox is closed. Tested in t/scenarios/new_addresses.py.
 */
#pragma once
#include <stdint.h>

/* Returns the fingerprint, or 0 if the machine has no MAC address. */
uint64_t machine_print_get(void);
