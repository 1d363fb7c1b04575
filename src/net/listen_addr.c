#include "net/listen_addr.h"
#include "base/slice.h"

#include <assert.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define GAP " ,;" /* between entries; an empty template variable leaves an empty entry */

/* Cuts "word" from the front of t, if it is there. */
static bool
text_cut(struct slice *t, const char *word)
{
    size_t len = strlen(word);

    if (!slice_starts(*t, slice_of(word, len))) {
        return false;
    }
    *t = slice_from(*t, len);
    return true;
}

/* Cuts "inside]:" from the front of t, with closer in the place of "]". */
static bool
text_cut_bracket(struct slice *t, char closer, struct slice *ret_inside)
{
    struct slice rest = *t, inside = slice_take(&rest, closer);

    if (!text_cut(&rest, ":")) {
        return false;
    }
    *ret_inside = inside;
    *t = rest;
    return true;
}

/* Cuts "tag[name]:" or its form for shells, "tag_name_:", from the front of t. */
static bool
text_cut_tag(struct slice *t, struct slice *ret_name)
{
    struct slice rest = *t;
    char closer = text_cut(&rest, "tag[") ? ']' : text_cut(&rest, "tag_") ? '_' : '\0';

    if (closer == '\0' || !text_cut_bracket(&rest, closer, ret_name)) {
        return false;
    }
    *t = rest;
    return true;
}

static err_t
proto_parse(struct slice name, enum listen_addr_proto *ret, struct err_detail *d)
{
    if (slice_is(name, "ascii")) {
        *ret = LISTEN_ADDR_PROTO_TEXT;
    } else if (slice_is(name, "binary")) {
        *ret = LISTEN_ADDR_PROTO_BINARY;
    } else if (slice_is(name, "negotiating")) {
        *ret = LISTEN_ADDR_PROTO_AUTO;
    } else {
        return err_set(d, ERR_INVALID, "Invalid protocol spec: \"%.*s\"", (int)name.len,
                       name.ptr);
    }
    return ERR_OK;
}

/* Cuts all prefixes from the front of t. */
static err_t
prefixes_parse(struct slice *t, struct listen_addr_spec *ret, struct err_detail *d)
{
    for (;;) {
        struct slice inside;

        if (text_cut(t, "notls:")) {
            ret->tls = LISTEN_ADDR_TLS_OFF;
        } else if (text_cut(t, "btls:")) {
            ret->tls = LISTEN_ADDR_TLS_ON;
        } else if (text_cut(t, "mtls:")) {
            ret->tls = LISTEN_ADDR_TLS_MUTUAL;
        } else if (text_cut(t, "proto[")) {
            err_t e = ERR_INVALID;

            if (!text_cut_bracket(t, ']', &inside)) {
                return err_set(d, e, "'proto[' without ']:'");
            }
            e = proto_parse(inside, &ret->proto, d);
            if (e) {
                return e;
            }
        } else if (text_cut_tag(t, &inside)) {
            if (inside.len == 0 || inside.len > LISTEN_ADDR_TAG_MAX) {
                return err_set(d, ERR_INVALID,
                               "Listener tags must be between 1 and %d characters: \"%.*s\"",
                               LISTEN_ADDR_TAG_MAX, (int)inside.len, inside.ptr);
            }
            memcpy(ret->tag, inside.ptr, inside.len);
            ret->tag[inside.len] = '\0';
        } else if (text_cut(t, "tag[")) {
            return err_set(d, ERR_INVALID, "'tag[' without ']:'");
        } else {
            return ERR_OK;
        }
    }
}

static err_t
port_parse(struct slice t, int *ret, struct err_detail *d)
{
    int port = 0;

    for (size_t i = 0; i < t.len && port <= 65535; i++) {
        if (t.ptr[i] < '0' || t.ptr[i] > '9') {
            port = 65536;
        } else {
            port = port * 10 + (t.ptr[i] - '0');
        }
    }
    if (t.len == 0 || port > 65535) {
        return err_set(d, ERR_INVALID, "Invalid port number: \"%.*s\"", (int)t.len, t.ptr);
    }
    *ret = port;
    return ERR_OK;
}

/* Splits the text after the prefixes into host and port. */
static err_t
place_parse(struct slice t, struct listen_addr_spec *ret, struct err_detail *d)
{
    struct slice host = t;
    struct slice port = { NULL, 0 };
    const char *colon = memchr(t.ptr, ':', t.len);

    if (t.len > 0 && t.ptr[0] == '[') {
        const char *end = memchr(t.ptr, ']', t.len);

        if (end == NULL || (end + 1 != t.ptr + t.len && end[1] != ':')) {
            return err_set(d, ERR_INVALID, "Invalid IPV6 address: \"%.*s\"", (int)t.len, t.ptr);
        }
        host = slice_of(t.ptr + 1, (size_t)(end - t.ptr) - 1);
        colon = end + 1 != t.ptr + t.len ? end + 1 : NULL;
    } else if (colon != NULL) {
        size_t left = t.len - (size_t)(colon - t.ptr) - 1;

        if (memchr(colon + 1, ':', left) != NULL) {
            colon = NULL; /* two colons and no bracket: a bare IPv6 address */
        } else {
            host.len = (size_t)(colon - t.ptr);
        }
    }
    if (colon != NULL) {
        err_t e;

        port = slice_of(colon + 1, (size_t)(t.ptr + t.len - colon) - 1);
        e = port_parse(port, &ret->port, d);
        if (e) {
            return e;
        }
    }
    if (host.len == 0) {
        return err_set(d, ERR_INVALID, "an address is missing; a listener takes * for all of them");
    }
    if (slice_is(host, "*")) {
        host.len = 0;
    }
    if (host.len > LISTEN_ADDR_HOST_MAX) {
        return err_set(d, ERR_INVALID, "a host name of %zu characters is too long", host.len);
    }
    if (host.len > 0) {
        memcpy(ret->host, host.ptr, host.len);
    }
    ret->host[host.len] = '\0';
    return ERR_OK;
}

err_t
listen_addr_parse(const char *list, struct listen_addr_spec *ret, const char **rest,
                  struct err_detail *d)
{
    struct listen_addr_spec spec = { .port = LISTEN_ADDR_PORT_NONE };
    const char *entry = list[0] == '\0' ? "*" : list + strspn(list, GAP);
    struct slice t = { entry, strcspn(entry, ",;") };
    const char *after = entry + t.len + strspn(entry + t.len, GAP);
    err_t e;

    while (t.len > 0 && t.ptr[t.len - 1] == ' ') {
        t.len--;
    }
    e = prefixes_parse(&t, &spec, d);
    if (!e) {
        e = place_parse(t, &spec, d);
    }
    if (e) {
        return e;
    }
    *ret = spec;
    *rest = *after != '\0' ? after : NULL;
    return ERR_OK;
}

err_t
listen_addr_check(const char *list, struct err_detail *d)
{
    struct listen_addr_spec spec;
    struct err_detail why = { "" };
    err_t e = ERR_OK;

    for (const char *rest = list; !e && rest != NULL;) {
        e = listen_addr_parse(rest, &spec, &rest, &why);
    }
    return e ? err_set(d, e, "listen (-l): \"%.100s\": %.140s", list, why.text) : ERR_OK;
}

err_t
listen_addr_resolve(const struct listen_addr_spec *spec, int port, int family,
                    struct addrinfo **ret, struct err_detail *d)
{
    struct addrinfo hints = {
        .ai_flags = AI_PASSIVE | AI_NUMERICSERV,
        .ai_family = family,
        .ai_socktype = SOCK_STREAM,
    };
    const char *host = spec->host[0] == '\0' ? NULL : spec->host;
    char service[8];
    int rc;

    if (spec->port != LISTEN_ADDR_PORT_NONE) {
        port = spec->port;
    }
    assert(port >= 0 && port <= 65535);
    snprintf(service, sizeof service, "%d", port);
    rc = getaddrinfo(host, service, &hints, ret);
    if (rc != 0) {
        return err_set(d, ERR_UNKNOWN, "getaddrinfo(): %s: %s", host == NULL ? "*" : host,
                       gai_strerror(rc));
    }
    return ERR_OK;
}

uint16_t
listen_addr_port(const struct sockaddr *sa)
{
    uint16_t port = 0;

    if (sa->sa_family == AF_INET) {
        memcpy(&port, (const char *)sa + offsetof(struct sockaddr_in, sin_port), sizeof port);
    } else if (sa->sa_family == AF_INET6) {
        memcpy(&port, (const char *)sa + offsetof(struct sockaddr_in6, sin6_port), sizeof port);
    }
    return ntohs(port);
}

err_t
listen_addr_each(const struct listen_addr_spec *spec, int port, listen_addr_bind_fn *bind_one,
                 void *arg, struct err_detail *d)
{
    struct addrinfo *found = NULL;
    err_t result = ERR_IO, e = listen_addr_resolve(spec, port, AF_UNSPEC, &found, d);

    if (e) {
        return e;
    }
    for (struct addrinfo *ai = found; ai != NULL; ai = ai->ai_next) {
        e = bind_one(arg, ai, d);
        if (e == ERR_INUSE || e == ERR_DENIED || e == ERR_NOMEM || e == ERR_RANGE) {
            result = e;
            break;
        }
        if (!e) {
            result = ERR_OK;
        }
    }
    freeaddrinfo(found);
    return result;
}
