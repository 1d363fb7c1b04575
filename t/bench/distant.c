/*
 * distant.c - makes the machine's own address appear at a distance.
 *
 * usage: distant DEVICE MICROSECONDS
 *
 * It creates a TUN device, and returns each IPv4 packet after that time with its addresses swapped,
 * which keeps the checksums. Not every kernel has netem, and t/lib/distance.py is too slow for a
 * benchmark. It prints a line when the device exists.
 */
#define _GNU_SOURCE
#include "base/clock.h"
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <unistd.h>

#define PACKETS   4096u
#define SOURCE_AT 12u /* in the header; the destination follows */

static struct packet {
    nsec_t due;
    size_t len;
    char bytes[1500];
} queue[PACKETS];
static unsigned first, count;

static void
packet_receive(int fd, nsec_t delay)
{
    struct packet *p = &queue[(first + count) % PACKETS];
    ssize_t len = read(fd, p->bytes, sizeof p->bytes);
    char source[4];

    if (len >= 20 && (unsigned char)p->bytes[0] >> 4 == 4 && count < PACKETS - 1) {
        memcpy(source, p->bytes + SOURCE_AT, 4);
        memcpy(p->bytes + SOURCE_AT, p->bytes + SOURCE_AT + 4, 4);
        memcpy(p->bytes + SOURCE_AT + 4, source, 4);
        p->len = (size_t)len;
        p->due = clock_nsec() + delay;
        count++;
    }
}

int
main(int argc, char **argv)
{
    struct ifreq device = { .ifr_flags = IFF_TUN | IFF_NO_PI };

    if (argc != 3) {
        fputs("usage: distant DEVICE MICROSECONDS\n", stderr);
        return 2;
    }
    struct pollfd tun = { .fd = open("/dev/net/tun", O_RDWR | O_CLOEXEC), .events = POLLIN };
    nsec_t delay = strtol(argv[2], NULL, 10) * NSEC_PER_USEC;

    snprintf(device.ifr_name, sizeof device.ifr_name, "%s", argv[1]);
    if (tun.fd < 0 || ioctl(tun.fd, TUNSETIFF, &device) != 0) {
        perror("distant: /dev/net/tun");
        return 1;
    }
    (void)prctl(PR_SET_TIMERSLACK, 1UL);
    puts("ready");
    fflush(stdout);
    for (;;) {
        nsec_t wait = count > 0 ? queue[first].due - clock_nsec() : NSEC_PER_SEC;
        struct timespec timeout = { wait / NSEC_PER_SEC, wait % NSEC_PER_SEC };

        if (wait <= 0) {
            if (write(tun.fd, queue[first].bytes, queue[first].len) < 0) {
                perror("distant: write");
            }
            first = (first + 1) % PACKETS;
            count--;
        } else if (ppoll(&tun, 1, &timeout, NULL) > 0) {
            packet_receive(tun.fd, delay);
        }
    }
}
