#define _DEFAULT_SOURCE /* struct ifreq */
#include "daemon/os/machine_print.h"
#include "base/hash.h"

#include <linux/ethtool.h>
#include <linux/sockios.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#define MAC_BYTES     6u
#define HARDWARE_MAX  32u /* bytes of the kernel's longest hardware address */
#define ADDRESSES_MAX 64u
#define INDEX_MAX     4096 /* the devices of a machine get the first ones */

/* A set, because a bond or a virtual function repeats the address of another interface. */
struct addresses {
    uint64_t mac[ADDRESSES_MAX];
    unsigned count;
};

static void
addresses_add(struct addresses *a, const void *bytes)
{
    uint64_t mac = 0;

    memcpy(&mac, bytes, MAC_BYTES);
    for (unsigned i = 0; i < a->count; i++) {
        if (a->mac[i] == mac) {
            return;
        }
    }
    if (mac != 0 && a->count < ADDRESSES_MAX) {
        a->mac[a->count++] = mac;
    }
}

static void
interface_read(int fd, struct ifreq request, struct addresses *permanent, struct addresses *current)
{
    struct {
        uint32_t cmd, size; /* struct ethtool_perm_addr */
        uint8_t data[HARDWARE_MAX];
    } asked = { .cmd = ETHTOOL_GPERMADDR, .size = HARDWARE_MAX };

    if (ioctl(fd, SIOCGIFHWADDR, &request) == 0 && request.ifr_hwaddr.sa_family == ARPHRD_ETHER) {
        addresses_add(current, request.ifr_hwaddr.sa_data);
    }
    request.ifr_data = (void *)&asked;
    if (ioctl(fd, SIOCETHTOOL, &request) == 0 && asked.size == MAC_BYTES) {
        addresses_add(permanent, asked.data);
    }
}

/* Tries each index: the systemd unit allows no netlink socket, and hides the list in /proc. */
static uint64_t
interfaces_hash(void)
{
    struct addresses permanent = {}, current = {};
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);

    if (fd < 0) {
        return 0;
    }
    for (int index = 1; index <= INDEX_MAX; index++) {
        struct ifreq request = { .ifr_ifindex = index };

        if (ioctl(fd, SIOCGIFNAME, &request) == 0) {
            interface_read(fd, request, &permanent, &current);
        }
    }
    (void)close(fd);
    const struct addresses *used = permanent.count > 0 ? &permanent : &current;
    uint64_t sum = 0;

    for (unsigned i = 0; i < used->count; i++) {
        sum += hash_bytes(&used->mac[i], sizeof used->mac[i]);
    }
    return sum;
}

uint64_t
machine_print_get(void)
{
    uint64_t interfaces = interfaces_hash();
    FILE *file = fopen("/etc/machine-id", "re");
    char id[64];
    size_t len = 0;

    if (file != NULL) {
        len = fread(id, 1, sizeof id, file);
        (void)fclose(file);
    }
    return interfaces != 0 ? interfaces + hash_bytes(id, len) : 0;
}
