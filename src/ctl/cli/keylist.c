#include "ctl/cli/keylist.h"
#include "base/num.h"
#include "encoding/tokenize.h"
#include "encoding/uri.h"
#include <assert.h>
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
 * the network, which blocks its clients. The server of a takeover has none.
 */
static const struct keylist_dump {
    const char *ask, *begin, *end;
    bool        meta; /* true if keys are percent-encoded and followed by metadata */
} dumps[] = {
    { "lru_crawler mgdump hash\r\n", "mg ", "EN", false }, /* since 1.6.19 */
    { "lru_crawler metadump all\r\n", "key=", "END", true },
}, dated_dumps[] = {
    { "lru_crawler metadump hash\r\n", "key=", "END", true },
    { "lru_crawler metadump all\r\n", "key=", "END", true },
};
static const struct keylist_dump pages = { "scan_keys ", "KEY ", "END 0", false };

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
keylist_open(struct keylist *k, struct slice prefix, const char *spare, struct err_detail *d)
{
    *k = (struct keylist){ .prefix = prefix };
    return keylist_temporary_file(spare, &k->file, d);
}

void
keylist_close(struct keylist *k)
{
    if (k->file) {
        fclose(k->file);
    }
    *k = (struct keylist){ 0 };
}

void
keylist_key_set(struct keylist_key *key, struct slice bytes, bool is_base64)
{
    size_t len = bytes.len;

    assert(len > 0 && len <= KEY_MAX);
    for (size_t i = 0; !is_base64 && i < bytes.len; i++) {
        char byte = bytes.ptr[i];

        is_base64 = byte == ' ' || byte == '\r' || byte == '\n' || byte == '\0';
    }
    if (!is_base64 || !base64_encode(bytes, key->text, sizeof key->text, &len)) {
        memcpy(key->text, bytes.ptr, len);
    }
    key->form = is_base64 ? KEYLIST_BASE64 : KEYLIST_PLAIN;
    key->len = (uint16_t)len;
}

struct slice
keylist_key_bytes(const struct keylist_key *key, char room[KEY_MAX])
{
    struct slice text = slice_of(key->text, key->len);
    size_t len = 0;

    if (key->form != KEYLIST_BASE64) {
        return text;
    }
    return base64_decode(text, room, KEY_MAX, &len) ? slice_of(room, len) : SLICE("");
}

const char *
keylist_key_flag(const struct keylist_key *key)
{
    return key->form != KEYLIST_BASE64 ? "" : key->len > KEY_MAX ? " bL" : " b";
}

/* Parses a line's key, decoding into room if needed. *ret_plain: true if it is stored verbatim. */
static bool
line_parse(const struct keylist_dump *dump, struct slice line, char room[KEY_MAX],
           struct slice *ret, bool *ret_plain)
{
    struct slice begin = slice_of(dump->begin, strlen(dump->begin));
    size_t len;

    if (!slice_starts(line, begin)) {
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

/* Returns the value of "la=", or 0. */
static uint64_t
line_last_use(struct slice line)
{
    uint64_t time;

    for (struct slice word; (word = token_next(&line)).len > 0;) {
        if (slice_starts(word, SLICE("la=")) && num_parse_u64(slice_from(word, 3), &time)) {
            return time;
        }
    }
    return 0;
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
    if (!slice_starts(raw, k->prefix)) {
        return false;
    }
    if (raw.len > 0 && raw.len <= KEY_MAX) {
        keylist_key_set(ret, raw, false);
    }
    if (raw.len == 0 || raw.len > KEY_MAX || (ret->len > KEY_MAX && !k->takes_long)) {
        k->odd++;
        return false;
    }
    if (!is_plain && ret->form == KEYLIST_PLAIN) {
        ret->form = KEYLIST_UNKNOWN;
    }
    k->last_use = k->is_dated ? line_last_use(line) : 0;
    k->count++;
    return true;
}

static bool
line_is_end(const struct keylist *k, struct slice line)
{
    return slice_is(line, k->dump->end) || slice_starts(line, SLICE("NOTSTARTED"));
}

/* Asks for further pages while *line is the end of one, and replaces it with the next line. */
static err_t
pages_turn(struct text_client *l, struct slice *line, bool is_first, struct err_detail *d)
{
    for (; is_first || (slice_starts(*line, SLICE("END ")) && !slice_is(*line, pages.end));
         is_first = false) {
        struct slice cursor = is_first ? SLICE("0") : slice_from(*line, 4);
        char ask[64];
        int len = snprintf(ask, sizeof ask, "%s%.*s 1000\r\n", pages.ask,
                           (int)(cursor.len < 20 ? cursor.len : 20), cursor.ptr);
        err_t e = text_client_send(l, slice_of(ask, (size_t)len), d);

        e = e ? e : text_client_line(l, line, d);
        if (e) {
            return e;
        }
    }
    return slice_starts(*line, SLICE("KEY ")) || slice_is(*line, pages.end)
               ? ERR_OK
               : err_set(d, ERR_DENIED, "%s does not list its keys: %.*s", l->address,
                         (int)(line->len < 150 ? line->len : 150), line->ptr);
}

/* Tries each dump command until one is supported. Sets *line to the first line of the dump. */
static err_t
dump_begin(struct keylist *k, struct text_client *l, struct slice *line, struct err_detail *d)
{
    if (k->is_paged) {
        k->dump = &pages;
        return pages_turn(l, line, true, d);
    }
    for (size_t i = 0; i < sizeof dumps / sizeof *dumps; i++) {
        k->dump = k->is_dated ? &dated_dumps[i] : &dumps[i];
        err_t e = text_client_send(l, slice_of(k->dump->ask, strlen(k->dump->ask)), d);

        e = e ? e : text_client_line(l, line, d);
        if (e) {
            return e;
        }
        if (!slice_is(*line, "ERROR") && !slice_starts(*line, SLICE("BADCLASS")) &&
            !slice_starts(*line, SLICE("CLIENT_ERROR bad command"))) {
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
    if (slice_starts(line, SLICE("BUSY")) || slice_starts(line, SLICE("ERROR locked"))) {
        return err_set(d, ERR_INUSE, "%s is busy with another dump or crawl", l->address);
    }
    if (!line_is_end(k, line) && !slice_starts(line, slice_of(k->dump->begin, 3))) {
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

    e = e || !k->is_paged ? e : pages_turn(l, ret, false, d);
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
keylist_has_keys(struct keylist *k, struct text_client *l, bool *ret, struct err_detail *d)
{
    struct keylist_key key;

    k->takes_long = true;
    err_t e = keylist_ask(k, l, d);

    return e ? e : keylist_receive(k, l, &key, ret, d);
}

err_t
keylist_add(struct keylist *k, const struct keylist_key *key, struct err_detail *d)
{
    k->count++;
    return fwrite(key, HEAD_SIZE + key->len, 1, k->file) == 1 ? ERR_OK : keylist_file_error(d);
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
