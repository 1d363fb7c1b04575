#include "daemon/persist/own_id.h"
#include "base/clock.h"
#include "base/hash.h"
#include "daemon/os/machine_print.h"
#include "settings/settings.h"

#include <string.h>

#define RECORD ".machine"

/* The file's bytes. */
struct last_place {
    node_id id;
    node_id of_address; /* 0: the ID was given up */
    uint64_t home;      /* home_of(); 0 too if the ID was given up */
    uint64_t port;
};

/* Never returns 0. */
static uint64_t
combine(uint64_t a, uint64_t b)
{
    const uint64_t both[] = { a, b };

    return hash_bytes(both, sizeof both) | 1;
}

/* Identifies the machine and the directory on it. Returns 0 if that is impossible. */
static uint64_t
home_of(const struct own_id *o, struct vfs *v)
{
    struct vfs_identity dir = vfs_identify(v, ".");

    return o->machine != 0 ? combine(o->machine, dir.born_nsec != 0 ? dir.born_nsec : dir.inode)
                           : 0;
}

/* Returns a zeroed one if the file is missing or unusable. */
static struct last_place
last_place_read(struct vfs *v)
{
    struct last_place ret = {};
    struct buf b = {};

    if (!datadir_read_state(&(struct datadir){ .vfs = v }, RECORD, &b, NULL) &&
        b.len == sizeof ret) {
        memcpy(&ret, b.ptr, sizeof ret);
    }
    buf_free(&b);
    return ret;
}

enum verdict {
    VERDICT_NONE, /* datadir_open() judges by the ID of the address */
    VERDICT_KEEP,
    VERDICT_CLONE,
};

static enum verdict
place_judge(const struct own_id *o, const struct last_place *last, uint64_t home)
{
    if (last->of_address == o->of_address) {
        return VERDICT_KEEP;
    }
    if (last->home == home && last->port != o->port) {
        return VERDICT_NONE; /* probably a second node of this machine, with the same data_dir */
    }
    return last->home == home && home != 0 ? VERDICT_KEEP : VERDICT_CLONE;
}

/* plain: the ID that earlier releases derive from the address. They keep no record, so only an
 * operator can tell a node that has moved from a clone. */
static void
directory_judge(struct own_id *o, struct vfs *v, const struct settings *s, node_id plain)
{
    struct last_place last = last_place_read(v);
    bool is_named = false;
    node_id owner = datadir_owner(v, &is_named);

    if (owner == 0 && last.of_address != 0) {
        o->id = last.id; /* by removing "owner", an operator says that the data is this node's */
        return;
    }
    owner = owner != 0 ? owner : last.id;
    if (owner == 0 || is_named) {
        return;
    }
    enum verdict verdict = last.id == owner ? place_judge(o, &last, home_of(o, v))
                           : owner == plain || owner == o->of_address ? VERDICT_KEEP
                                                                      : VERDICT_NONE;

    if (verdict == VERDICT_KEEP) {
        o->id = owner;
    } else if (verdict == VERDICT_CLONE && own_id_can_be_given_up(s)) {
        o->former = owner;
        o->id = o->id != owner ? o->id : combine(owner, (uint64_t)clock_now());
    }
}

node_id
own_id_choose(const struct settings *s, const struct member_info *self, bool is_placeholder,
              struct own_id *ret)
{
    struct vfs *v = NULL;

    ret->machine = machine_print_get();
    ret->port = self->client_port;
    ret->of_address =
        is_placeholder && ret->machine != 0 ? combine(self->id, ret->machine) : self->id;
    ret->id = ret->of_address;
    if (s->disk.data_dir[0] != '\0' && !vfs_open(s->disk.data_dir, false, &v, NULL)) {
        directory_judge(ret, v, s, self->id);
        vfs_close(v);
    }
    return ret->id;
}

bool
own_id_can_be_given_up(const struct settings *s)
{
    return s->process.node_id[0] == '\0' && s->disk.data_dir[0] != '\0' &&
           s->disk.recovery != SETTINGS_RECOVERY_STRICT;
}

void
own_id_save(void *arg)
{
    struct own_id *o = arg;
    struct last_place found = last_place_read(o->dir->vfs), place = { o->id, .port = o->port };

    if (!o->is_given_up) {
        place.of_address = o->of_address;
        place.home = home_of(o, o->dir->vfs);
    }
    if (memcmp(&found, &place, sizeof place) != 0) {
        (void)!datadir_write_state(o->dir, RECORD, slice_of(&place, sizeof place), NULL);
    }
}
