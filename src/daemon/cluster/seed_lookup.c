#include "config.h"

#include "base/lines.h"
#include "daemon/cluster/seed_lookup.h"
#include "daemon/os/small_file.h"
#include "net/listen_addr.h"
#include "net/sockaddr.h"

#include <arpa/nameser.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <netdb.h>
#include <resolv.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define SEEDS_FILE_MAX   (1u << 20) /* bytes */
#define SEEDS_ENTRY_MAX  1024       /* bytes, NUL included */
#define SEEDS_SRV_MAX    64         /* targets of a name */
#define SEEDS_ANSWER_MAX 16384      /* bytes of an answer of the resolver */

void
seed_lookup_add(struct seed_lookup_result *r, const struct addr *a)
{
    for (size_t i = 0; i < r->count; i++) {
        if (memcmp(&r->addr[i], a, sizeof *a) == 0) {
            return;
        }
    }
    if (r->count < SEED_LOOKUP_MAX) {
        r->addr[r->count++] = *a;
    }
}

/* -- entries ----------------------------------------------------------------------------------- */

static bool
entry_is(const char *entry, const char *prefix)
{
    return strncmp(entry, prefix, strlen(prefix)) == 0;
}

static err_t
host_parse(const char *entry, struct listen_addr_spec *ret, struct err_detail *d)
{
    struct err_detail why = { "" };
    const char *rest;

    if (listen_addr_parse(entry, ret, &rest, &why)) {
        return err_set(d, ERR_INVALID, "join: \"%.100s\": %.120s", entry, why.text);
    }
    if (rest != NULL || ret->host[0] == '\0' || ret->port == 0) {
        return err_set(d, ERR_INVALID, "join: \"%.100s\" is not a single address", entry);
    }
    return ERR_OK;
}

/* Adds a literal address to the addresses of *r, and any other entry to its names. */
static err_t
entry_add(struct seed_lookup_result *r, struct slice text, uint16_t port, struct err_detail *d)
{
    char entry[SEEDS_ENTRY_MAX];
    struct listen_addr_spec spec;
    struct addr a;

    text = lines_trim(text);
    if (text.len == 0) {
        return ERR_OK;
    }
    (void)snprintf(entry, sizeof entry, "%.*s", (int)text.len, text.ptr);
    if (strcmp(entry, "file:") == 0 || strcmp(entry, "srv:") == 0) {
        return err_set(d, ERR_INVALID, "join: a name is missing after \"%s\"", entry);
    }
    if (!entry_is(entry, "file:") && !entry_is(entry, "srv:")) {
        if (host_parse(entry, &spec, d)) {
            return ERR_INVALID;
        }
        if (sockaddr_parse_ip(spec.host, &a)) {
            a.port = spec.port != LISTEN_ADDR_PORT_NONE ? (uint16_t)spec.port : port;
            seed_lookup_add(r, &a);
            return ERR_OK;
        }
    }
    r->begins_with_name |= r->count == 0;
    return buf_add(&r->names, entry, strlen(entry) + 1)
               ? ERR_OK
               : err_set(d, ERR_NOMEM, "out of memory for the seeds");
}

err_t
seed_lookup_list(const char *list, uint16_t port, struct seed_lookup_result *ret,
                 struct err_detail *d)
{
    err_t e = ERR_OK;

    for (size_t len; !e && *list != '\0'; list += len + (list[len] != '\0')) {
        len = strcspn(list, ",;");
        e = entry_add(ret, slice_of(list, len), port, d);
    }
    return e;
}

err_t
seed_lookup_check(const char *list, struct err_detail *d)
{
    struct seed_lookup_result r = { .count = 0 };
    err_t e = seed_lookup_list(list, 1, &r, d);

    buf_free(&r.names);
    return e;
}

/* -- lookups ----------------------------------------------------------------------------------- */

static err_t
host_look_up(const char *entry, uint16_t port, struct seed_lookup_result *r, struct err_detail *d)
{
    struct listen_addr_spec spec;
    struct addrinfo *found = NULL;
    err_t e = host_parse(entry, &spec, d);

    e = e ? e : listen_addr_resolve(&spec, port, AF_UNSPEC, &found, d);
    if (e) {
        return e;
    }
    for (const struct addrinfo *ai = found; ai != NULL; ai = ai->ai_next) {
        struct addr a;

        if (sockaddr_to_addr(ai->ai_addr, &a)) {
            seed_lookup_add(r, &a);
        }
    }
    freeaddrinfo(found);
    return ERR_OK;
}

/* Adds the targets of an SRV response. */
static err_t
targets_add(struct seed_lookup_result *r, const char *name, const unsigned char *answer, int len,
            struct err_detail *d)
{
    ns_msg msg;
    err_t e = ERR_OK;
    int count;

    if (ns_initparse(answer, len, &msg) < 0) {
        return err_set(d, ERR_CORRUPT, "srv:%.100s: malformed DNS response", name);
    }
    count = ns_msg_count(msg, ns_s_an);
    for (int i = 0; i < count && i < SEEDS_SRV_MAX; i++) {
        char host[LISTEN_ADDR_HOST_MAX + 1], entry[sizeof host + 16];
        unsigned port;
        ns_rr rr;

        /* priority, weight, port, target */
        if (ns_parserr(&msg, ns_s_an, i, &rr) < 0 || ns_rr_type(rr) != ns_t_srv ||
            ns_rr_rdlen(rr) < 7 ||
            dn_expand(ns_msg_base(msg), ns_msg_end(msg), ns_rr_rdata(rr) + 6, host, sizeof host) <
                0) {
            continue;
        }
        port = ns_get16(ns_rr_rdata(rr) + 4);
        if (host[0] != '\0' && port != 0) {
            /* The brackets keep a hostile target from reading as "file:" or "srv:". */
            int n = snprintf(entry, sizeof entry, "[%s]:%u", host, port);
            err_t bad = entry_add(r, slice_of(entry, (size_t)n), 0, d);

            e = bad ? bad : e;
        }
    }
    return e;
}

/* Returns the length of the response, or -1 with an h_errno in *ret_error. */
static int
srv_query(const char *name, unsigned char answer[SEEDS_ANSWER_MAX], int *ret_error)
{
    int len;
#if HAVE_DECL_RES_NINIT
    struct __res_state state;

    memset(&state, 0, sizeof state);
    if (res_ninit(&state) < 0) {
        *ret_error = NO_RECOVERY;
        return -1;
    }
    len = res_nsearch(&state, name, ns_c_in, ns_t_srv, answer, SEEDS_ANSWER_MAX);
    *ret_error = state.res_h_errno;
    res_nclose(&state);
#else
    /* musl's resolver keeps no state.  It ignores search domains here. */
    len = res_search(name, ns_c_in, ns_t_srv, answer, SEEDS_ANSWER_MAX);
    *ret_error = h_errno;
#endif
    return len < SEEDS_ANSWER_MAX ? len : SEEDS_ANSWER_MAX;
}

static err_t
srv_look_up(const char *name, struct seed_lookup_result *r, struct err_detail *d)
{
    unsigned char *answer = malloc(SEEDS_ANSWER_MAX);
    err_t e;
    int len, error;

    if (answer == NULL) {
        return err_set(d, ERR_NOMEM, "srv:%.100s: out of memory", name);
    }
    len = srv_query(name, answer, &error);
    e = len < 0 ? err_set(d, ERR_UNKNOWN, "srv:%.100s: %s", name, hstrerror(error))
                : targets_add(r, name, answer, len, d);
    free(answer);
    return e;
}

/* Adds the entries of a file.  A malformed line does not hide the others. */
static err_t
lines_add(struct seed_lookup_result *r, struct slice text, uint16_t port, struct err_detail *d)
{
    err_t e = lines_begin(&text, d), last = e;

    while (!e && text.len > 0) {
        err_t bad = entry_add(r, slice_before(lines_take(&text), '#'), port, d);

        last = bad ? bad : last;
    }
    return last;
}

static err_t
file_look_up(const char *path, uint16_t port, const char *folder, struct seed_lookup_result *r,
             struct err_detail *d)
{
    bool relative = path[0] != '/' && folder != NULL;
    struct err_detail why = { "" };
    char whole[PATH_MAX], *text;
    size_t len = 0;
    err_t e;
    int fd;

    (void)snprintf(whole, sizeof whole, "%s%s%s", relative ? folder : "", relative ? "/" : "",
                   path);
    fd = open(whole, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return err_set(d, ERR_IO, "file:%.150s: %s", path, strerror(errno));
    }
    text = malloc(SEEDS_FILE_MAX);
    e = text != NULL ? small_file_read(fd, text, SEEDS_FILE_MAX, &len) : ERR_NOMEM;
    if (e) {
        err_set(d, e, "file:%.150s: %s", path, e == ERR_IO ? strerror(errno) : err_text(e));
    } else if (lines_add(r, slice_of(text, len), port, &why)) {
        e = err_set(d, ERR_INVALID, "file:%.80s: %.160s", path, why.text);
    }
    (void)close(fd);
    free(text);
    return e;
}

err_t
seed_lookup_entry(const char *entry, uint16_t port, const char *folder,
                  struct seed_lookup_result *ret, struct err_detail *d)
{
    return entry_is(entry, "file:")  ? file_look_up(entry + strlen("file:"), port, folder, ret, d)
           : entry_is(entry, "srv:") ? srv_look_up(entry + strlen("srv:"), ret, d)
                                     : host_look_up(entry, port, ret, d);
}
