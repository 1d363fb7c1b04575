#include "ctl/cli/keylist.h"
#include "encoding/base64.h"
#include "encoding/uri.h"
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define FOLDER    "/var/tmp" /* /tmp is often a tmpfs */
#define FOLDER_LAST "/dev/shm" /* writable even in a container with a read-only root */
#define TAKE      5000       /* lines */
#define HEAD_SIZE offsetof(struct keylist_key, text)

/*
 * Dump commands, best first. "hash" lists each key once; "all" misses keys that move between LRU
 * lists meanwhile. But a memcached without mgdump holds item locks while a "hash" dump waits for
 * the network, which blocks its clients.
 */
static const struct keylist_dump {
    const char *ask, *begin, *end;
    bool        meta; /* true if keys are percent-encoded and followed by metadata */
} dumps[] = {
    { "lru_crawler mgdump hash\r\n", "mg ", "EN", false }, /* since 1.6.19 */
    { "lru_crawler metadump all\r\n", "key=", "END", true },
};

err_t
keylist_file_error(struct err_detail *d)
{
    return err_set(d, ERR_IO, "the list of keys, in $TMPDIR or " FOLDER ": %s", strerror(errno));
}

/* Returns the descriptor of a new file without a name, or -1. */
static int
unlinked_open(const char *folder)
{
    char path[4096];
    int fd;

    snprintf(path, sizeof path, "%s/magpiectl-XXXXXX", folder);
    fd = mkstemp(path);
    if (fd >= 0) {
        unlink(path);
    }
    return fd;
}

err_t
keylist_temporary_file(const char *spare, FILE **ret, struct err_detail *d)
{
    const char *folder = getenv("TMPDIR");
    bool is_given = folder && *folder;
    int fd = unlinked_open(is_given ? folder : FOLDER);

    if (fd < 0 && spare) {
        fd = unlinked_open(spare);
    }
    if (fd < 0 && (spare || !is_given)) {
        fd = unlinked_open(FOLDER_LAST);
    }
    if (fd < 0) {
        return keylist_file_error(d);
    }
    *ret = fdopen(fd, "w+b");
    if (!*ret) {
        close(fd);
        return keylist_file_error(d);
    }
    return ERR_OK;
}

err_t
keylist_open(struct keylist *k, struct slice prefix, struct err_detail *d)
{
    *k = (struct keylist){ .prefix = prefix };
    return keylist_temporary_file(NULL, &k->file, d);
}

void
keylist_close(struct keylist *k)
{
    if (k->file) {
        fclose(k->file);
    }
    *k = (struct keylist){ 0 };
}

static bool
slice_begins(struct slice s, struct slice with)
{
    return s.len >= with.len && slice_eq(slice_of(s.ptr, with.len), with);
}

/* Encodes a key for a meta command. Returns false if that is impossible. */
static bool
key_name(struct slice raw, bool is_plain, struct keylist_key *ret)
{
    size_t len = raw.len;

    if (len == 0 || len > KEY_MAX) {
        return false;
    }
    ret->form = is_plain ? KEYLIST_PLAIN : KEYLIST_UNKNOWN;
    for (size_t i = 0; i < raw.len; i++) {
        if (memchr(" \r\n", raw.ptr[i], sizeof " \r\n")) { /* or NUL */
            ret->form = KEYLIST_BASE64;
        }
    }
    if (ret->form != KEYLIST_BASE64) {
        memcpy(ret->text, raw.ptr, len);
    } else if (!base64_encode(raw, ret->text, sizeof ret->text, &len)) {
        return false;
    }
    ret->len = (uint8_t)len;
    return true;
}

/* Parses a line's key, decoding into room if needed. *ret_plain: true if it is stored verbatim. */
static bool
line_parse(const struct keylist_dump *dump, struct slice line, char room[KEY_MAX],
           struct slice *ret, bool *ret_plain)
{
    struct slice begin = slice_of(dump->begin, strlen(dump->begin));
    size_t len;

    if (!slice_begins(line, begin)) {
        return false;
    }
    line = slice_from(line, begin.len);
    *ret_plain = false;
    if (dump->meta) {
        const char *blank = memchr(line.ptr, ' ', line.len);

        line.len = blank ? (size_t)(blank - line.ptr) : 0;
        if (!uri_decode(line, room, KEY_MAX, &len)) {
            return false;
        }
    } else if (line.len <= 2 || memcmp(line.ptr + line.len - 2, " b", 2) != 0 ||
               !base64_decode(slice_of(line.ptr, line.len - 2), room, KEY_MAX, &len)) {
        /* Even with blanks: memcached lists keys of the binary protocol as they are. */
        *ret_plain = true;
        *ret = line;
        return true;
    }
    *ret = slice_of(room, len);
    return true;
}

/* Counts the line. Returns true if it has a key with the prefix. */
static bool
line_take(struct keylist *k, struct slice line, struct keylist_key *ret)
{
    char room[KEY_MAX];
    struct slice raw;
    bool is_plain;

    if (!line_parse(k->dump, line, room, &raw, &is_plain)) {
        k->odd++;
        return false;
    }
    if (!slice_begins(raw, k->prefix)) {
        return false;
    }
    if (!key_name(raw, is_plain, ret)) {
        k->odd++;
        return false;
    }
    k->count++;
    return true;
}

static bool
line_is_end(const struct keylist *k, struct slice line)
{
    return slice_is(line, k->dump->end) || slice_begins(line, SLICE("NOTSTARTED"));
}

/* Tries each dump command until one is supported. Sets *line to the first line of the dump. */
static err_t
dump_begin(struct keylist *k, struct text_client *l, struct slice *line, struct err_detail *d)
{
    for (size_t i = 0; i < sizeof dumps / sizeof *dumps; i++) {
        err_t e = text_client_send(l, slice_of(dumps[i].ask, strlen(dumps[i].ask)), d);

        e = e ? e : text_client_line(l, line, d);
        if (e) {
            return e;
        }
        if (!slice_is(*line, "ERROR") && !slice_begins(*line, SLICE("BADCLASS")) &&
            !slice_begins(*line, SLICE("CLIENT_ERROR bad command"))) {
            k->dump = &dumps[i];
            return slice_is(*line, "OK") ? text_client_line(l, line, d) : ERR_OK;
        }
    }
    return err_set(d, ERR_DENIED,
                   "%s cannot list its keys: it supports neither mgdump nor metadump",
                   l->address);
}

err_t
keylist_ask(struct keylist *k, struct text_client *l, struct err_detail *d)
{
    struct slice line;
    err_t e = k->file ? keylist_go(k, 0, d) : ERR_OK;

    k->count = k->odd = 0;
    k->open_end = false;
    e = e || !k->file || ftruncate(fileno(k->file), 0) == 0 ? e : keylist_file_error(d);
    e = e ? e : dump_begin(k, l, &line, d);
    if (e) {
        return e;
    }
    if (slice_begins(line, SLICE("BUSY")) || slice_begins(line, SLICE("ERROR locked"))) {
        return err_set(d, ERR_INUSE, "%s is busy with another dump or crawl", l->address);
    }
    if (!line_is_end(k, line) && !slice_begins(line, slice_of(k->dump->begin, 3))) {
        return err_set(d, ERR_DENIED, "%s does not list its keys: %.*s", l->address,
                       (int)(line.len < 150 ? line.len : 150), line.ptr);
    }
    text_client_unread(l, line);
    return ERR_OK;
}

/* Reads the next line of the dump. *ret_some is false at its end. */
static err_t
line_read(struct keylist *k, struct text_client *l, struct slice *ret, bool *ret_some,
          struct err_detail *d)
{
    err_t e = text_client_line(l, ret, d);

    /* Old memcached versions send no end marker; upstream advises a timeout. */
    k->open_end = e == ERR_TIMEOUT && k->dump->meta && k->count > 0;
    *ret_some = !e && !line_is_end(k, *ret);
    return k->open_end ? ERR_OK : e;
}

err_t
keylist_take(struct keylist *k, struct text_client *l, bool *ret_more, struct err_detail *d)
{
    for (unsigned i = 0; i < TAKE; i++) {
        struct keylist_key key;
        struct slice line;
        err_t e = line_read(k, l, &line, ret_more, d);

        if (e || !*ret_more) {
            return e ? e : keylist_go(k, 0, d);
        }
        if (line_take(k, line, &key) && fwrite(&key, HEAD_SIZE + key.len, 1, k->file) != 1) {
            return keylist_file_error(d);
        }
    }
    return ERR_OK;
}

err_t
keylist_receive(struct keylist *k, struct text_client *l, struct keylist_key *ret, bool *ret_some,
                struct err_detail *d)
{
    struct slice line;
    err_t e;

    do {
        e = line_read(k, l, &line, ret_some, d);
    } while (*ret_some && !line_take(k, line, ret));
    return e;
}

err_t
keylist_next(struct keylist *k, struct keylist_key *ret, bool *ret_some, struct err_detail *d)
{
    *ret_some = fread(ret, HEAD_SIZE, 1, k->file) == 1;
    if (*ret_some && fread(ret->text, ret->len, 1, k->file) == 1) {
        return ERR_OK;
    }
    return *ret_some || ferror(k->file) ? keylist_file_error(d) : ERR_OK;
}

int64_t
keylist_position(const struct keylist *k)
{
    return ftello(k->file);
}

err_t
keylist_go(struct keylist *k, int64_t place, struct err_detail *d)
{
    return fseeko(k->file, (off_t)place, SEEK_SET) == 0 ? ERR_OK : keylist_file_error(d);
}
