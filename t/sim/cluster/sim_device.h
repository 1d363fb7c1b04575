/*
 * sim_device.h - simulates a flash device in memory: its bytes, its latency and its faults.
 *
 * The caller waits for sim_device_latency(), and for as long as the device hangs. The bytes move
 * when it then calls sim_device_read() or sim_device_write().
 */
#pragma once
#include "base/clock.h"
#include "base/rng.h"

#include <stddef.h>

enum device_fault {
    DEVICE_DELAYS = 1 << 0,       /* by up to 0.8 s, so that some reads time out */
    DEVICE_HANGS = 1 << 1,        /* no I/O ends */
    DEVICE_FAILS_READS = 1 << 2,  /* with EIO */
    DEVICE_FAILS_WRITES = 1 << 3, /* likewise, after some of their sectors */
    DEVICE_TEARS = 1 << 4,        /* a write succeeds without some of its sectors */
    DEVICE_CORRUPTS = 1 << 5,     /* a read finds a bit changed, and it stays so */
};
#define DEVICE_FAULTS 6u

struct sim_device {
    char *bytes;
    size_t size;
    struct rng rng;
    unsigned faults; /* those that are active */
    double share;    /* of the I/O that they hit; DEVICE_HANGS hits all */
    bool has_failed; /* a fault has hit some I/O, in any process */
};

void sim_device_init(struct sim_device *d, size_t size, uint64_t seed);
void sim_device_fini(struct sim_device *d);

usec_t sim_device_latency(struct sim_device *d, size_t bytes);
bool sim_device_hangs(struct sim_device *d);
/* These return 0 or an errno value. */
int sim_device_read(struct sim_device *d, char *room, size_t bytes, uint64_t offset);
int sim_device_write(struct sim_device *d, const char *bytes, size_t len, uint64_t offset);
/* Writes about half of the sectors, as a write does that is interrupted. */
void sim_device_tear(struct sim_device *d, const char *bytes, size_t len, uint64_t offset);
/* True, and counted as a failure, if that fault is active and hits the next I/O. */
bool sim_device_is_hit(struct sim_device *d, enum device_fault fault);
