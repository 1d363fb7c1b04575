#define _DEFAULT_SOURCE /* timegm() */
#include "disk/quarantine.h"
#include "base/array.h"
#include "disk/datadir.h"
#include "disk/file_list.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define UNFINISHED     VFS_FOLDER "new" /* prefix of a folder that is being filled */
#define PATH_MAX_BYTES 512              /* of a file's name in a folder */

static const struct {
    const char *word, *text;
} whys[] = {
    [QUARANTINE_BEHIND] = { "-behind", "disk writes failed" },
    [QUARANTINE_LATER] = { "-later", "a later version wrote it" },
    [QUARANTINE_OTHER] = { "-other", "another node wrote it" },
    [QUARANTINE_WHYS] = { "", "the reason is unknown" },
};

const char *
quarantine_text(enum quarantine_why why)
{
    return whys[why < QUARANTINE_WHYS ? why : QUARANTINE_WHYS].text;
}

/* -- listing ----------------------------------------------------------------------------------- */

static enum quarantine_why
why_of(const char *folder)
{
    const char *word = strrchr(folder, '-');
    unsigned i = 0;

    while (i < QUARANTINE_WHYS && strcmp(word, whys[i].word) != 0) {
        i++;
    }
    return (enum quarantine_why)i;
}

static int64_t
time_of(const char *folder)
{
    struct tm tm = { .tm_isdst = 0 };

    if (sscanf(folder, VFS_FOLDER "%4d%2d%2dT%2d%2d%2dZ", &tm.tm_year, &tm.tm_mon, &tm.tm_mday,
               &tm.tm_hour, &tm.tm_min, &tm.tm_sec) != 6) {
        return 0;
    }
    tm.tm_year -= 1900;
    tm.tm_mon--;
    return timegm(&tm);
}

struct listing {
    struct quarantine_folders found;
    bool is_short; /* of memory */
};

static void
listing_add(void *arg, const char *name, uint64_t bytes)
{
    const char *slash = strchr(name, '/');
    struct listing *l = arg;
    struct quarantine_folders *a = &l->found;
    struct quarantine one = { .bytes = 0 };
    size_t i = 0;

    if (slash == NULL || (size_t)(slash - name) >= sizeof one.name) {
        return;
    }
    memcpy(one.name, name, (size_t)(slash - name));
    while (i < a->count && strcmp(a->list[i].name, one.name) != 0) {
        i++;
    }
    if (!array_reserve(&a->list, &a->cap, i, sizeof one)) {
        l->is_short = true;
        return;
    }
    if (i == a->count) {
        one.why = why_of(one.name);
        one.time = time_of(one.name);
        a->list[a->count++] = one;
    }
    a->list[i].bytes += bytes;
}

static int
aside_compare(const void *a, const void *b)
{
    return strcmp(((const struct quarantine *)a)->name, ((const struct quarantine *)b)->name);
}

err_t
quarantine_list(struct vfs *v, struct quarantine_folders *ret, struct err_detail *d)
{
    struct listing l = { .is_short = false };
    int error = v->ops->list(v, listing_add, &l);

    if (error != 0 || l.is_short) {
        quarantine_free(&l.found);
        return error != 0 ? err_set(d, ERR_IO, "cannot list the data directory %.150s: %s", v->path,
                                    strerror(error))
                          : err_set(d, ERR_NOMEM, "out of memory for directory names");
    }
    if (l.found.count > 0) {
        qsort(l.found.list, l.found.count, sizeof *l.found.list, aside_compare);
    }
    *ret = l.found;
    return ERR_OK;
}

void
quarantine_free(struct quarantine_folders *a)
{
    free(a->list);
    *a = (struct quarantine_folders){ 0 };
}

/* -- moving ------------------------------------------------------------------------------------ */

/* Writes the folder's final name, which sorts last even if the clock was set back. */
static void
folder_name(const struct quarantine_folders *there, enum quarantine_why why, int64_t now,
            char out[QUARANTINE_NAME_MAX])
{
    time_t at = now > 0 ? (time_t)now : 0;
    char when[32] = "";
    struct tm tm;

    for (size_t i = 0; i < there->count; i++) {
        at = at <= there->list[i].time ? (time_t)there->list[i].time + 1 : at;
    }
    if (gmtime_r(&at, &tm) != NULL) {
        strftime(when, sizeof when, "%Y%m%dT%H%M%SZ", &tm);
    }
    snprintf(out, QUARANTINE_NAME_MAX, VFS_FOLDER "%s%s", when, whys[why].word);
}

struct mover {
    struct vfs *vfs;
    char folder[QUARANTINE_NAME_MAX]; /* temporary name */
    bool all;    /* move files of any name */
    bool votes;  /* move those too */
    bool moved;  /* the folder exists */
    int  error;  /* the first */
};

static void
mover_take(struct mover *m, const char *name)
{
    char to[PATH_MAX_BYTES];

    snprintf(to, sizeof to, "%s/%s", m->folder, name);
    m->error = m->vfs->ops->rename(m->vfs, name, to);
    m->moved = m->moved || m->error == 0;
}

static void
mover_see(void *arg, const char *name, uint64_t bytes)
{
    struct mover *m = arg;
    bool goes = strchr(name, '/') == NULL && name[0] != '.' &&
                (m->all || strcmp(name, "facts") == 0 ||
                 (m->votes && strncmp(name, DATADIR_VOTES, strlen(DATADIR_VOTES)) == 0));

    (void)bytes;
    goes = goes && !slice_is_listed(slice_of(name, strlen(name)), "owner current behind", ' ');
    if (goes && m->error == 0) {
        mover_take(m, name);
    }
}

/* Moves the oldest segment first, because the first file may be deleted to make room. */
static err_t
mover_run(struct mover *m, bool *ret_removed, struct err_detail *d)
{
    struct file_list files = { 0 };
    char name[DATADIR_NAME_MAX];
    err_t e = file_list_read(m->vfs, &files, d);

    for (size_t i = 0; i < files.count && e == ERR_OK && m->error == 0; i++) {
        datadir_name(files.list[i].head.kind, files.list[i].head.number, false, name);
        mover_take(m, name);
        if ((m->error == ENOSPC || m->error == EDQUOT) && !m->all && !*ret_removed) {
            m->error = m->vfs->ops->remove(m->vfs, name);
            *ret_removed = true;
        }
    }
    file_list_free(&files);
    if (e == ERR_OK && m->error == 0) {
        int error = m->vfs->ops->list(m->vfs, mover_see, m);

        m->error = m->error != 0 ? m->error : error;
    }
    return e;
}

err_t
quarantine_take(struct vfs *v, enum quarantine_why why, bool with_owner, int64_t now,
                char folder[QUARANTINE_NAME_MAX], bool *ret_removed, struct err_detail *d)
{
    struct mover m = { .vfs = v, .all = why == QUARANTINE_LATER, .votes = why == QUARANTINE_OTHER };
    struct quarantine_folders there = { 0 };
    err_t e = quarantine_list(v, &there, d);

    *ret_removed = false;
    folder[0] = '\0';
    if (e != ERR_OK) {
        return e;
    }
    snprintf(m.folder, sizeof m.folder, UNFINISHED "%s", whys[why].word);
    for (size_t i = 0; i < there.count; i++) {
        if (strncmp(there.list[i].name, UNFINISHED, strlen(UNFINISHED)) == 0) {
            memcpy(m.folder, there.list[i].name, sizeof m.folder);
            m.moved = true;
        }
    }
    e = mover_run(&m, ret_removed, d);
    if (e == ERR_OK && m.error == 0 && with_owner) {
        mover_take(&m, "owner");
    }
    if (e == ERR_OK && m.error == 0 && m.moved) {
        /* The moves must be durable before the folder gets its final name. */
        folder_name(&there, why_of(m.folder), now, folder);
        m.error = v->ops->sync_names(v);
        m.error = m.error != 0 ? m.error : v->ops->rename(v, m.folder, folder);
        m.error = m.error != 0 ? m.error : v->ops->sync_names(v);
    }
    quarantine_free(&there);
    return e == ERR_OK && m.error != 0
               ? err_set(d, ERR_IO, "cannot set aside the files of %.150s: %s", v->path,
                         strerror(m.error))
               : e;
}

/* -- removal ----------------------------------------------------------------------------------- */

struct removal {
    struct vfs *vfs;
    const char *folder;
    int         error; /* the first */
};

static void
removal_see(void *arg, const char *name, uint64_t bytes)
{
    struct removal *r = arg;
    size_t len = strlen(r->folder);

    (void)bytes;
    if (strncmp(name, r->folder, len) == 0 && name[len] == '/') {
        int error = r->vfs->ops->remove(r->vfs, name);

        r->error = r->error != 0 ? r->error : error;
    }
}

err_t
quarantine_remove(struct vfs *v, const char *folder, struct err_detail *d)
{
    struct removal r = { .vfs = v, .folder = folder };
    int error = v->ops->list(v, removal_see, &r);

    error = error != 0 ? error : r.error;
    return error != 0 ? err_set(d, ERR_IO, "cannot remove %.100s/%.60s: %s", v->path, folder,
                                strerror(error))
                      : ERR_OK;
}
