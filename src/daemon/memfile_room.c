#include "daemon/memfile_room.h"
#include "base/log.h"
#include "base/vm.h"
#include "settings/settings.h"

#include <sys/stat.h>

#define MIB           (UINT64_C(1) << 20)
#define TRAILER_BYTES (4 * MIB) /* the dictionaries of compression */
#define NOTES_MIN     (4 * MIB) /* a cluster node's notes on removed keys, */
#define NOTES_PERCENT 13        /* or that part of the memory limit if it is more */
#define SYSTEM_FOLDER "/run"
#define SYSTEM_MAX    (48 * MIB)
#define SYSTEM_MIN    (18 * MIB) /* systemd refuses a reload with less than 16 MiB */

/* Returns how large the file can become. */
static uint64_t
room_of(int fd)
{
    uint64_t unused = vm_file_room(fd);
    struct stat st;

    return unused == UINT64_MAX || fstat(fd, &st) < 0 ? unused
                                                      : unused + (uint64_t)st.st_blocks * 512;
}

/* Returns the part of the room that is left to systemd. */
static uint64_t
system_bytes(int fd, uint64_t room)
{
    struct stat own, run;

    if (fstat(fd, &own) < 0 || stat(SYSTEM_FOLDER, &run) < 0 || own.st_dev != run.st_dev) {
        return 0;
    }
    return room / 2 > SYSTEM_MAX ? SYSTEM_MAX : room / 2 > SYSTEM_MIN ? room / 2 : SYSTEM_MIN;
}

/* Returns what a stop appends at most. */
static uint64_t
stop_bytes(const struct settings *s)
{
    uint64_t notes = (uint64_t)SETTINGS_LIVE(s->store.memory_limit) / 100 * NOTES_PERCENT;

    return TRAILER_BYTES + (!settings_has_cluster(s) ? 0 : notes > NOTES_MIN ? notes : NOTES_MIN);
}

size_t
memfile_room_reserve(int fd, const struct settings *s)
{
    uint64_t room = room_of(fd), system = system_bytes(fd, room), stop = stop_bytes(s);
    uint64_t most = room > system ? (room - system) / 2 : 0; /* if the room is far too small */

    return (size_t)(system + (stop < most ? stop : most));
}

/* Other files grow too, and memory_limit is live. */
static void
room_review(void *arg)
{
    struct memfile_room *r = arg;
    const struct settings *s = r->node->settings;
    int fd = r->node->facts.memory_file;
    uint64_t room = room_of(fd), limit = SETTINGS_LIVE(s->store.memory_limit);
    uint64_t wanted = stop_bytes(s) + system_bytes(fd, room), kept = r->node->facts.file_reserve;
    uint64_t needed = limit + (wanted > kept ? wanted : kept);
    bool is_short = room < needed;

    metric_set(&r->node->shared, M_MEMORY_FILE_SHORT, is_short ? (int64_t)(needed - room) : 0);
    if (is_short && !r->has_warned) {
        log_line(LOG_LEVEL_WARNING,
                 "memory file %s: its file system has room for %llu MiB, but memory_limit (-m) "
                 "needs %llu MiB; the cache evicts early, make room or move the file",
                 s->ext.memory_file, (unsigned long long)(room / MIB),
                 (unsigned long long)((needed + MIB - 1) / MIB));
    }
    r->has_warned = is_short;
}

void
memfile_room_init(struct memfile_room *r, struct node *n)
{
    if (!n->facts.in_file) {
        metric_set(&n->shared, M_MEMORY_FILE_SHORT, (int64_t)n->settings->store.memory_limit);
        return;
    }
    *r = (struct memfile_room){ .node = n };
    file_place_init(&r->place, n->settings->ext.memory_file);
    room_review(r);
}

bool
memfile_room_watch(struct memfile_room *r, struct file_watch *w)
{
    struct file_watch_row row = { .kind = FILE_WATCH_HELD,
                                  .path = r->place.path,
                                  .place = &r->place,
                                  .check = room_review,
                                  .arg = r };

    return r->node == NULL || file_watch_add(w, &row);
}
