#define _GNU_SOURCE /* vasprintf() */
#include "ctl/setup/file_set.h"
#include "base/lines.h"
#include "ctl/cli/output.h"
#include "ctl/cli/server_request.h"
#include <errno.h>
#include <limits.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

struct change {
    const char *name;
    const char *text; /* NULL: the file is removed */
    enum file_set_access access;
};

void
file_set_fail(struct file_set *s, const char *fmt, ...)
{
    va_list args;

    if (!s->error) {
        va_start(args, fmt);
        vsnprintf(s->d->text, sizeof s->d->text, fmt, args);
        va_end(args);
        s->error = ERR_INVALID;
    }
}

static void
errno_fail(struct file_set *s, const char *what)
{
    if (!s->error) {
        s->error = err_set(s->d, ERR_IO, "%s: %s", what, strerror(errno));
    }
}

const char *
file_set_text(struct file_set *s, const char *fmt, ...)
{
    va_list args;
    char *text;

    va_start(args, fmt);
    int len = vasprintf(&text, fmt, args);

    va_end(args);
    if (len >= 0 && array_append(&s->texts, &text, sizeof text)) {
        return text;
    }
    errno_fail(s, "memory");
    free(len >= 0 ? text : NULL);
    return "";
}

const char *
file_set_copy(struct file_set *s, struct slice bytes)
{
    return file_set_text(s, "%.*s", (int)bytes.len, bytes.len > 0 ? bytes.ptr : "");
}

const char *
file_set_splice(struct file_set *s, const char *text, struct slice part, const char *other)
{
    return file_set_text(s, "%.*s%s%s", (int)(part.ptr - text), text, other, part.ptr + part.len);
}

const char *
file_set_cut_line(struct file_set *s, const char *text, struct slice part)
{
    const char *start = part.ptr;

    while (start > text && start[-1] != '\n') {
        start--;
    }
    size_t len = strcspn(start, "\n");

    return file_set_splice(s, text, slice_of(start, len + (start[len] == '\n')), "");
}

struct slice
file_set_slice(const char *text)
{
    return text ? slice_of(text, strlen(text)) : SLICE("");
}

void
file_set_notify(struct file_set *s, const char *notice)
{
    s->notices = file_set_text(s, "%smagpiectl: %s\n", s->notices ? s->notices : "", notice);
}

const char *
file_set_decode(struct file_set *s, const char *path, struct slice bytes)
{
    struct err_detail why;
    struct buf lines = { 0 };

    if (lines_begin(&bytes, &why)) {
        file_set_fail(s, "%s: %s", path, why.text);
    } else if (bytes.len > 0 && memchr(bytes.ptr, '\0', bytes.len)) {
        file_set_fail(s, "%s is not a text file", path);
    }
    while (!s->error && bytes.len > 0) {
        struct slice line = lines_take(&bytes);

        if (!buf_printf(&lines, "%.*s\n", (int)line.len, line.ptr)) {
            errno_fail(s, path);
        }
    }
    const char *text = file_set_copy(s, slice_of(lines.ptr, lines.len));

    buf_free(&lines);
    return s->error ? NULL : text;
}

const char *
file_set_read(struct file_set *s, const char *path)
{
    struct buf bytes = { 0 };

    if (s->error || (access(path, F_OK) != 0 && errno == ENOENT)) {
        return NULL;
    }
    s->error = server_request_path(path, &bytes, s->d);
    const char *text = file_set_decode(s, path, slice_of(bytes.ptr, bytes.len));

    buf_free(&bytes);
    return text;
}

static struct change *
change_find(const struct file_set *s, const char *name)
{
    struct change *changes = s->changes.items;

    for (size_t i = 0; i < s->changes.count; i++) {
        if (strcmp(changes[i].name, name) == 0) {
            return &changes[i];
        }
    }
    return NULL;
}

const char *
file_set_get(struct file_set *s, const char *name)
{
    const struct change *c = change_find(s, name);

    if (c) {
        return c->text;
    }
    const char *text = file_set_read(s, file_set_text(s, "%s/%s", s->root, name));

    if (text && text[0] == '\0' && s->refuses_empty) {
        file_set_fail(s, "%s/%s is empty; put its content back", s->root, name);
    }
    return text;
}

void
file_set_put(struct file_set *s, const char *name, const char *text, enum file_set_access access)
{
    const char *old = file_set_get(s, name);
    struct change *earlier = change_find(s, name), next = { name, text, access };
    bool differs = !old || strcmp(old, text) != 0;

    if (earlier) {
        earlier->text = text;
    } else if (differs && !array_append(&s->changes, &next, sizeof next)) {
        errno_fail(s, name);
    }
}

const char *
file_set_create(struct file_set *s, const char *name, const char *text)
{
    const char *old = file_set_get(s, name);

    if (old) {
        return old;
    }
    file_set_put(s, name, text, FILE_SET_PRIVATE);
    return text;
}

void
file_set_append(struct file_set *s, const char *name, const char *line)
{
    const char *old = file_set_create(s, name, "");

    file_set_put(s, name, file_set_text(s, "%s%s\n", old, line), FILE_SET_PRIVATE);
}

void
file_set_remove(struct file_set *s, const char *name)
{
    struct change *earlier = change_find(s, name), next = { name, NULL, FILE_SET_PRIVATE };

    if (earlier) {
        earlier->text = NULL;
    } else if (file_set_get(s, name) && !array_append(&s->changes, &next, sizeof next)) {
        errno_fail(s, name);
    }
}

/* Creates the missing directories above a file. */
static void
folders_create(struct file_set *s, const char *path, enum file_set_access kind)
{
    for (const char *end = strchr(path + 1, '/'); end && !s->error; end = strchr(end + 1, '/')) {
        const char *folder = file_set_copy(s, slice_of(path, (size_t)(end - path)));
        bool is_state = kind == FILE_SET_STATE && end == strrchr(path, '/');

        if (access(folder, F_OK) == 0) {
            continue;
        }
        if (mkdir(folder, 0700) != 0 || (is_state ? chown(folder, s->service_uid, s->service_gid)
                                                  : chmod(folder, s->folder_mode)) != 0) {
            errno_fail(s, folder);
        }
    }
}

/* Gives fd the mode and owner of the file that it will replace, or those of a new file. */
static bool
access_set(const struct file_set *s, int fd, const char *path, enum file_set_access kind)
{
    struct stat st;

    if (stat(path, &st) != 0) {
        bool is_for_service = kind == FILE_SET_SERVICE || kind == FILE_SET_STATE;

        st.st_mode = kind == FILE_SET_PUBLIC ? 0644 : 0600;
        st.st_uid = is_for_service ? s->service_uid : geteuid();
        st.st_gid = is_for_service ? s->service_gid : getegid();
    }
    return fchmod(fd, st.st_mode & 0777) == 0 &&
           (geteuid() != 0 || fchown(fd, st.st_uid, st.st_gid) == 0);
}

static void
change_write(struct file_set *s, const struct change *c, const char *path)
{
    char temporary[PATH_MAX];

    snprintf(temporary, sizeof temporary, "%.*s/.new.XXXXXX", (int)(strrchr(path, '/') - path),
             path);
    int fd = mkstemp(temporary);

    if (fd < 0) {
        errno_fail(s, path);
        return;
    }
    if (dprintf(fd, "%s", c->text) < 0 || !access_set(s, fd, path, c->access) || fsync(fd) != 0 ||
        rename(temporary, path) != 0) {
        errno_fail(s, path);
        (void)unlink(temporary);
    }
    close(fd);
}

static void
change_remove(struct file_set *s, const char *path)
{
    if (unlink(path) != 0 && errno != ENOENT) {
        errno_fail(s, path);
    }
    /* This fails unless the directory is empty. */
    (void)rmdir(file_set_copy(s, slice_of(path, (size_t)(strrchr(path, '/') - path))));
}

static const char *
change_path(struct file_set *s, const struct change *c)
{
    return file_set_text(s, "%s/%s", s->root, c->name);
}

/* Returns the number of changes that have succeeded. */
static size_t
changes_apply(struct file_set *s)
{
    const struct change *changes = s->changes.items;

    for (size_t i = 0; i < s->changes.count; i++) {
        const char *path = change_path(s, &changes[i]);

        if (!s->error && !changes[i].text) {
            change_remove(s, path);
        } else if (!s->error) {
            folders_create(s, path, changes[i].access);
        }
        if (!s->error && changes[i].text) {
            change_write(s, &changes[i], path);
        }
        if (s->error) {
            return i;
        }
    }
    return s->changes.count;
}

/* Prints the written or the removed files among the first changes. out is NULL for lines. */
static void
changes_print(struct file_set *s, size_t count, bool removed, struct output *out)
{
    const struct change *changes = s->changes.items;

    for (size_t i = 0; i < count; i++) {
        if (changes[i].access == FILE_SET_RECORD || (changes[i].text == NULL) != removed) {
            continue;
        }
        if (out) {
            json_put_text(&out->json, NULL, change_path(s, &changes[i]));
        } else {
            printf("%s %s\n", removed ? "removed" : "wrote", change_path(s, &changes[i]));
        }
    }
}

static void
changes_print_json(struct file_set *s, size_t count)
{
    const struct change *changes = s->changes.items;
    bool has_removed = false;
    struct output out;

    for (size_t i = 0; i < count; i++) {
        has_removed |= !changes[i].text;
    }
    output_begin(&out);
    json_open(&out.json, "files", '[');
    changes_print(s, count, false, &out);
    json_close(&out.json, ']');
    if (has_removed) {
        json_open(&out.json, "removed", '[');
        changes_print(s, count, true, &out);
        json_close(&out.json, ']');
    }
    if (output_end(&out, NULL)) {
        errno_fail(s, "standard output");
    }
}

/* After an error, the output still names the files that were changed before it. */
static void
changes_write(struct file_set *s, bool as_json)
{
    size_t count = changes_apply(s);

    if (as_json) {
        changes_print_json(s, count);
    } else {
        changes_print(s, count, false, NULL);
        changes_print(s, count, true, NULL);
    }
    (void)fflush(stdout); /* before any notice or error; the caller checks the stream */
    if (!s->error && s->notices) {
        fputs(s->notices, stderr);
    }
}

err_t
file_set_commit(struct file_set *s, bool as_json)
{
    char **texts;

    if (!s->error) {
        changes_write(s, as_json);
    }
    texts = s->texts.items;
    for (size_t i = 0; i < s->texts.count; i++) {
        free(texts[i]);
    }
    free(s->texts.items);
    free(s->changes.items);
    return s->error;
}
