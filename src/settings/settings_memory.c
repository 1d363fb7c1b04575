/*
 * settings_memory.c - relates memory_limit to the memory of the machine or container.
 *
 * Tested in t/unit/settings/settings_memory.c.
 */
#include "settings/settings.h"

#define MIB ((size_t)1 << 20)

#define OVERHEAD_BYTES (100 * MIB) /* threads, buffers and code */
#define PROCESS_BYTES  (16 * MIB)  /* threads and code */
#define FLASH_BYTES    (8 * MIB)   /* blocks that are written or rewritten, and small reads */
#define BUFFERS_BASE   (24 * MIB)  /* room for the longest command line */
#define BUFFERS_USUAL  (64 * MIB)
#define BUFFERS_PART   256u /* of a large cache, which has more clients, threads and links */
#define BUFFERS_CLIENT 4096u /* bytes for each of very many connections */
#define HELPED_MIN     6    /* workers */
/* For "magpiectl config check", which does not know the machine: room for any item_size_max. */
#define AUTO_UNKNOWN (2048 * MIB)
#define AUTO_32_BIT  (1024 * MIB) /* the store reserves twice as much address space */

size_t
settings_buffer_total(const struct settings *s)
{
    size_t limit = SETTINGS_LIVE(s->store.memory_limit), total = BUFFERS_BASE + limit / 8;
    size_t most = limit / BUFFERS_PART > BUFFERS_USUAL ? limit / BUFFERS_PART : BUFFERS_USUAL;
    /* The Redis protocol buffers whole values. */
    size_t given = s->net.read_buf_mem_limit, value = SETTINGS_LIVE(s->store.item_size_max);
    size_t needed = 2 * (given > value ? given : value);
    uint64_t clients = (uint64_t)SETTINGS_LIVE(s->net.max_connections) * BUFFERS_CLIENT;

    most = clients < most ? most : clients < total ? (size_t)clients : total;
    total = total < most ? total : most;
    return total > needed ? total : needed;
}

unsigned
settings_helper_count(const struct settings *s)
{
    /* One thread keeps up with a few workers, and a small machine has no cores for more. */
    return s->net.threads >= HELPED_MIN && settings_holds_keys(s) ? (unsigned)s->net.threads / 2
                                                                   : 0;
}

size_t
settings_memory_auto(size_t total)
{
    size_t most = total / 4 * 3, least = total / 4;
    /* The hash table and fragmentation add up to a tenth. */
    size_t fits = total > OVERHEAD_BYTES ? (total - OVERHEAD_BYTES) / 11 * 10 : 0;

    if (SIZE_MAX == UINT32_MAX && (total == 0 || (fits > AUTO_32_BIT && most > AUTO_32_BIT))) {
        return AUTO_32_BIT;
    }
    if (total == 0) {
        return AUTO_UNKNOWN;
    }
    fits = (fits > most ? most : fits < least ? least : fits) / MIB * MIB;
    return fits > 2 * MIB ? fits : 2 * MIB; /* the least for the default item_size_max */
}

size_t
settings_memory_usable(const struct settings_machine *m)
{
    return m->ceiling != SETTINGS_CEILING_NONE ? m->below_ceiling : m->total;
}

/* Returns the address space that RLIMIT_AS leaves for the store. */
static size_t
store_space(const struct settings *s)
{
    /* Threads have stacks of 1 MiB under that limit, and a worker has logs and rings too. */
    size_t threads = ((size_t)s->net.threads + settings_helper_count(s)) * 2 * MIB + PROCESS_BYTES;
    size_t readers = s->flash.flash_threads < 64 ? (size_t)s->flash.flash_threads : 64;

    threads += settings_has_flash(s) ? readers * MIB + FLASH_BYTES : 0;
    threads += s->disk.data_dir[0] != '\0' ? BUFFERS_BASE : 0; /* the queues of the log */
    return s->machine.unmapped > threads ? s->machine.unmapped - threads : 0;
}

size_t
settings_memory_reservable(const struct settings *s)
{
    size_t room = store_space(s);

    if (s->machine.addressable == 0) {
        return 0;
    }
    room -= room / 4 < OVERHEAD_BYTES ? room / 4 : OVERHEAD_BYTES;
    /* The hash table reserves as much as the items, and kept values a quarter. */
    room = room / 9 * 4 / MIB * MIB;
    return room > 2 * MIB ? room : 2 * MIB;
}

size_t
settings_memory_addressable(const struct settings *s)
{
    size_t limit = s->store.memory_limit, most = settings_memory_reservable(s);

    /* The store runs without kept values, so a limit stays if the items and their table fit. */
    return most == 0 || limit <= most || 2 * limit + BUFFERS_BASE <= store_space(s) ? limit : most;
}

static const char *
machine_name(const struct settings_machine *m)
{
    return m->is_cgroup ? "this container's limit (cgroup)" : "this machine's memory";
}

static size_t
mib_up(size_t bytes)
{
    return (bytes + MIB - 1) / MIB;
}

err_t
settings_memory_check(const struct settings *s, struct err_detail *d)
{
    const struct settings_machine *m = &s->machine;
    /* A memory file may be on a device that is larger than the memory. */
    bool has_file = s->ext.memory_file[0] != '\0' && !settings_has_flash(s);

    if (m->total == 0 || s->store.memory_limit <= m->total || has_file ||
        (!s->given[SETTING_memory_limit] && !s->store.preallocate)) {
        return ERR_OK;
    }
    return err_set(d, ERR_RANGE,
                   "memory_limit (-m): %zu MiB exceed %s of %zu MiB; lower it, or use auto "
                   "(%zu MiB)", mib_up(s->store.memory_limit), machine_name(m), m->total / MIB,
                   settings_memory_auto(settings_memory_usable(m)) / MIB);
}

/* Returns the memory of the whole process when cache and buffers are full. */
static size_t
process_bytes(const struct settings *s)
{
    size_t limit = SETTINGS_LIVE(s->store.memory_limit), buffers = settings_buffer_total(s);
    bool is_member = settings_has_cluster(s);
    size_t flash = settings_has_flash(s) ? FLASH_BYTES + limit / 128 : 0; /* with the live map */

    /* The hash table takes up to 5 %, and so do the notes on removed keys. */
    return limit + limit / (is_member ? 10 : 20) + PROCESS_BYTES + buffers + flash +
           (s->disk.data_dir[0] != '\0' ? buffers / 2 : 0);
}

err_t
settings_memory_check_room(const struct settings *s, const struct settings_machine *m,
                           struct err_detail *d)
{
    static const char *const ceiling[] = {
        [SETTINGS_CEILING_HIGH] = "the cgroup's memory.high",
        [SETTINGS_CEILING_DATA] = "RLIMIT_DATA (ulimit -d)",
        [SETTINGS_CEILING_ADDRESS] = "RLIMIT_AS (ulimit -v)",
    };
    size_t limit = SETTINGS_LIVE(s->store.memory_limit), usable = settings_memory_usable(m);

    if (usable == 0 || limit <= settings_memory_auto(usable) || process_bytes(s) <= usable) {
        return ERR_OK;
    }
    return err_set(d, ERR_NOMEM,
                   "memory_limit (-m): %zu MiB need up to %zu MiB with tables and buffers, but %s "
                   "leaves %zu MiB; lower it, or use auto (%zu MiB)", mib_up(limit),
                   mib_up(process_bytes(s)),
                   m->ceiling != SETTINGS_CEILING_NONE ? ceiling[m->ceiling] : machine_name(m),
                   usable / MIB, settings_memory_auto(usable) / MIB);
}

err_t
settings_memory_check_free(size_t limit, const struct settings_machine *m, struct err_detail *d)
{
    if (m->total == 0 || limit <= m->available) {
        return ERR_OK;
    }
    return err_set(d, ERR_NOMEM, "memory_limit (-m): %zu MiB exceed the %zu MiB that are free, of "
                   "%s of %zu MiB", mib_up(limit), m->available / MIB, machine_name(m),
                   m->total / MIB);
}
