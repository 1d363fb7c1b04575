#include "ctl/cli/profile.h"
#include "base/lines.h"
#include "base/num.h"
#include "ctl/cli/server_request.h"
#include "encoding/config_line.h"
#include <stdlib.h>
#include <unistd.h>

#define SYSTEM_PATH  "/etc/magpie/" PROFILE_NAME
#define DEFAULT_PORT ":11211"

bool
profile_own_folder(char ret[PATH_MAX])
{
    const char *config = getenv("XDG_CONFIG_HOME"), *home = getenv("HOME");

    if (config && config[0] != '\0') {
        return snprintf(ret, PATH_MAX, "%s/magpie", config) < PATH_MAX;
    }
    return home && snprintf(ret, PATH_MAX, "%s/.config/magpie", home) < PATH_MAX;
}

/* Replaces *setting by the two parts, joined. Returns false if out of memory. */
static bool
setting_store(char **setting, struct slice start, struct slice end)
{
    size_t size = start.len + end.len + 1;

    free(*setting);
    *setting = malloc(size);
    return *setting && snprintf(*setting, size, "%.*s%.*s", (int)start.len, start.ptr, (int)end.len,
                                end.ptr) > 0;
}

/* Returns NULL unless the setting with this name is a path. */
static char **
path_setting_find(struct profile *p, struct slice name)
{
    if (slice_is(name, "ca")) {
        return &p->ca;
    }
    if (slice_is(name, "cert")) {
        return &p->cert;
    }
    if (slice_is(name, "key")) {
        return &p->key;
    }
    return config_line_is_name(name, SLICE("password_file")) ? &p->password_file : NULL;
}

/* Returns false if the line is invalid. folder is that of the file, with its slash, or empty. */
static bool
setting_parse(struct profile *p, struct slice line, struct slice folder)
{
    struct config_line parsed;

    if (config_line_parse(line, CONFIG_LINE_BEFORE_WORD, &parsed, NULL)) {
        return false;
    }
    struct slice name = parsed.name, value = parsed.value;

    if (value.len == 0) {
        return parsed.entry.len == 0;
    }
    if (slice_is(name, "tls")) {
        return config_line_parse_bool(value, &p->tls);
    }
    if (slice_is(name, "user")) {
        return setting_store(&p->user, SLICE(""), value);
    }
    if (slice_is(name, "server")) {
        char *none = NULL, **server = array_append(&p->servers, &none, sizeof none);

        return server && setting_store(server, SLICE(""), value);
    }
    char **path = path_setting_find(p, name);

    return path && setting_store(path, value.ptr[0] == '/' ? SLICE("") : folder, value);
}

static err_t
file_parse(struct profile *p, const char *path, struct err_detail *d)
{
    const char *slash = strrchr(path, '/');
    struct slice folder = slice_of(path, slash ? (size_t)(slash + 1 - path) : 0);
    struct buf text = { 0 };
    struct err_detail why;
    err_t e = server_request_path(path, &text, d);
    struct slice rest = slice_of(text.ptr, text.len);

    if (!e && lines_begin(&rest, &why)) {
        e = err_set(d, ERR_INVALID, "%.150s: %.100s", path, why.text);
    }
    for (unsigned number = 1; !e && rest.len > 0; number++) {
        if (!setting_parse(p, lines_take(&rest), folder)) {
            e = err_set(d, ERR_INVALID, "%.150s:%u: not a setting of a profile", path, number);
        }
    }
    buf_free(&text);
    return e;
}

err_t
profile_read(struct profile *p, struct err_detail *d)
{
    const char *named = getenv("MAGPIECTL_PROFILE");
    char folder[PATH_MAX], own[PATH_MAX + sizeof PROFILE_NAME];

    if (named) {
        return named[0] != '\0' ? file_parse(p, named, d) : ERR_OK;
    }
    if (profile_own_folder(folder)) {
        snprintf(own, sizeof own, "%s/" PROFILE_NAME, folder);
        if (access(own, F_OK) == 0) {
            return file_parse(p, own, d);
        }
    }
    return access(SYSTEM_PATH, F_OK) == 0 ? file_parse(p, SYSTEM_PATH, d) : ERR_OK;
}

void
profile_free(struct profile *p)
{
    for (size_t i = 0; i < p->servers.count; i++) {
        free(((char **)p->servers.items)[i]);
    }
    free(p->servers.items);
    free(p->user);
    free(p->ca);
    free(p->cert);
    free(p->key);
    free(p->password_file);
}

const char *
profile_server(const struct profile *p, size_t index)
{
    return index < p->servers.count ? ((char **)p->servers.items)[index] : NULL;
}

static struct slice
without_default_port(struct slice address)
{
    size_t host_len = address.len - num_min_u64(address.len, strlen(DEFAULT_PORT));
    bool is_default = slice_is(slice_from(address, host_len), DEFAULT_PORT);

    return is_default ? slice_of(address.ptr, host_len) : address;
}

static bool
server_is(struct slice server, const char *address)
{
    return slice_eq(without_default_port(server),
                    without_default_port(slice_of(address, strlen(address))));
}

bool
profile_line_has_server(struct slice line, const char *address)
{
    struct config_line parsed;

    return !config_line_parse(line, CONFIG_LINE_BEFORE_WORD, &parsed, NULL) &&
           slice_is(parsed.name, "server") && server_is(parsed.value, address);
}

bool
profile_has_server(const struct profile *p, const char *address)
{
    const char *server;

    for (size_t i = 0; (server = profile_server(p, i)); i++) {
        if (server_is(slice_of(server, strlen(server)), address)) {
            return true;
        }
    }
    return false;
}

void
profile_complete(const struct profile *p, struct connector_options *o)
{
    o->tls = o->tls || p->tls;
    if (!o->ca && !o->insecure) {
        o->ca = p->ca;
    }
    if (!o->cert) {
        o->cert = p->cert;
        o->key = o->key ? o->key : p->key;
    }
    if (!o->user) {
        o->user = p->user;
    }
    /* Another user must not get the profile's password. */
    if (p->user && strcmp(o->user, p->user) == 0 && !o->password_file &&
        !getenv(CONNECTOR_PASSWORD)) {
        o->password_file = p->password_file;
    }
}
