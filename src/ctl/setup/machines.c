#include "ctl/setup/machines.h"
#include "base/lines.h"
#include "encoding/config_line.h"
#include "net/sockaddr.h"
#include <ifaddrs.h>
#include <strings.h>
#include <unistd.h>

#define NAME_MAX_BYTES 63
#define DNS_MAX_BYTES  253
#define HOST_LETTERS   "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-."

const char *
machines_role_name(enum machine_role role)
{
    return role == MACHINE_NODE ? "node" : "witness";
}

static bool
name_is_of(const char *name, const char *letters)
{
    size_t len = strlen(name);

    return len > 0 && len <= DNS_MAX_BYTES && name[0] != '-' && strspn(name, letters) == len;
}

bool
machines_is_host(const char *host)
{
    struct addr ip;

    if (sockaddr_parse_ip(host, &ip)) {
        return !addr_is_any(&ip);
    }
    return name_is_of(host, HOST_LETTERS) && !name_is_of(host, "0123456789."); /* a mistyped IP */
}

/* Appends a machine if it fits the others. source names it in errors. */
static void
machine_append(struct machines *all, struct file_set *s, struct machine m, const char *source)
{
    const char *problem = NULL;

    for (const struct machine *o = all->machine; o < all->machine + all->count; o++) {
        if (strcmp(o->host, m.host) == 0) {
            problem = "the host is listed already, or has another zone or role";
        } else if ((o->zone == NULL) != (m.zone == NULL)) {
            problem = "give a zone to all nodes or to none; a witness needs zones";
        } else if (o->role != m.role && m.zone && strcmp(o->zone, m.zone) == 0) {
            problem = "a witness needs a zone of its own";
        }
    }
    if (!machines_is_host(m.host) || strlen(m.host) > NAME_MAX_BYTES) {
        problem = "expected HOST or HOST@ZONE; --port sets the port";
    } else if (m.zone &&
               (!name_is_of(m.zone, HOST_LETTERS "_") || strlen(m.zone) > NAME_MAX_BYTES)) {
        problem = "not a name for a zone";
    } else if (m.role == MACHINE_WITNESS && !m.zone) {
        problem = "a witness needs zones";
    } else if (all->count == MACHINES_MAX) {
        problem = "too many machines";
    }
    if (problem) {
        file_set_fail(s, "%.99s: %s", source, problem);
        return;
    }
    all->machine[all->count++] = m;
    all->node_count += m.role == MACHINE_NODE;
}

/* Consumes a line, and returns it without its comment. */
static struct slice
line_take(struct slice *text)
{
    return slice_before(lines_take(text), '#');
}

/* Consumes the next word. Returns NULL at the end of the line. */
static const char *
word_take(struct file_set *s, struct slice *line)
{
    struct slice word = config_line_take_word(line);

    return word.len > 0 ? file_set_copy(s, word) : NULL;
}

void
machines_parse(struct machines *all, struct file_set *s, const char *text)
{
    struct slice rest = file_set_slice(text);

    for (unsigned number = 1; rest.len > 0; number++) {
        const char *source = file_set_text(s, "machines, line %u", number);
        struct slice line = line_take(&rest);
        const char *host = word_take(s, &line);
        const char *role = word_take(s, &line);
        const char *zone = word_take(s, &line);
        bool is_node = role && strcmp(role, "node") == 0;
        bool is_witness = role && strcmp(role, "witness") == 0;

        if (!host) {
            continue;
        }
        if ((!is_node && !is_witness) || word_take(s, &line)) {
            file_set_fail(s, "%s: expected HOST node|witness [ZONE]", source);
        }
        machine_append(all, s,
                       (struct machine){ host, zone, is_node ? MACHINE_NODE : MACHINE_WITNESS },
                       source);
    }
}

void
machines_add(struct machines *all, struct file_set *s, const char *word, enum machine_role role)
{
    const char *sign = strchr(word, '@'), *zone = sign ? sign + 1 : NULL;
    const char *host = file_set_copy(s, slice_of(word, strcspn(word, "@")));
    const char *line = file_set_text(s, "%s %s", host, machines_role_name(role));
    const struct machine *known = machines_find(all, host);

    if (known && known->role == role &&
        (known->zone && zone ? strcmp(known->zone, zone) == 0 : known->zone == zone)) {
        return;
    }
    machine_append(all, s, (struct machine){ host, zone, role }, word);
    file_set_append(s, "node/machines", zone ? file_set_text(s, "%s %s", line, zone) : line);
}

bool
machines_remove(struct machines *all, struct file_set *s, const char *host)
{
    const char *text = file_set_get(s, "node/machines");

    for (struct slice rest = file_set_slice(text); rest.len > 0;) {
        struct slice line = line_take(&rest), word = config_line_take_word(&line);

        if (word.len > 0 && slice_is(word, host)) {
            text = file_set_cut_line(s, text, word);
            file_set_put(s, "node/machines", text, FILE_SET_PRIVATE);
            all->count = all->node_count = 0;
            machines_parse(all, s, text);
            return true;
        }
    }
    return false;
}

const struct machine *
machines_find(const struct machines *all, const char *host)
{
    for (unsigned i = 0; i < all->count; i++) {
        if (strcmp(all->machine[i].host, host) == 0) {
            return &all->machine[i];
        }
    }
    return NULL;
}

static bool
host_is_own(const char *host, const struct ifaddrs *interfaces)
{
    char name[NAME_MAX_BYTES + 2] = "";
    struct addr ip, own;

    if (!sockaddr_parse_ip(host, &ip)) {
        return gethostname(name, sizeof name - 1) == 0 && strcasecmp(host, name) == 0;
    }
    for (const struct ifaddrs *i = interfaces; i; i = i->ifa_next) {
        if (i->ifa_addr && sockaddr_to_addr(i->ifa_addr, &own) && addr_has_same_ip(&ip, &own)) {
            return true;
        }
    }
    return false;
}

const struct machine *
machines_find_own(const struct machines *all, enum machine_role role)
{
    const struct machine *found = NULL;
    struct ifaddrs *interfaces;
    unsigned matches = 0;

    if (getifaddrs(&interfaces) != 0) {
        return NULL;
    }
    for (const struct machine *m = all->machine; m < all->machine + all->count; m++) {
        if (m->role == role && host_is_own(m->host, interfaces)) {
            found = m;
            matches++;
        }
    }
    freeifaddrs(interfaces);
    return matches == 1 ? found : NULL;
}

const char *
machines_address(struct file_set *s, const char *host, unsigned port)
{
    return file_set_text(s, strchr(host, ':') ? "[%s]:%u" : "%s:%u", host, port);
}
