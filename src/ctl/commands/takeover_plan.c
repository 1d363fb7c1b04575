#include "ctl/commands/takeover_plan.h"
#include "ctl/cli/output.h"
#include "ctl/cli/stat_query.h"
#include "ctl/commands/takeover_move.h"

#include <inttypes.h>
#include <stdarg.h>
#include <string.h>

#define MIB            (1024.0 * 1024.0)
#define NOTE_MAX_BYTES 1024
#define LIST_MAX_BYTES 512 /* of addresses */

static struct slice
text_of(const struct takeover_side *side, const char *name)
{
    struct slice value = stat_rows_find(stat_query_of(&side->rows), name);

    return value.len > 0 ? value : SLICE("");
}

static uint64_t
number_of(const struct takeover_side *side, const char *name)
{
    return stat_query_number(stat_query_of(&side->rows), name);
}

static bool
is_on(const struct takeover_side *side, const char *name)
{
    return slice_is(text_of(side, name), "yes");
}

/* Writes the IP addresses as a value of the setting listen. Returns out. */
static const char *
addresses_print(const struct takeover_addresses *list, char out[LIST_MAX_BYTES])
{
    char ip[ADDR_TEXT_MAX];
    size_t len = 0;

    out[0] = '\0';
    for (unsigned i = 0; i < list->count && len < LIST_MAX_BYTES; i++) {
        len += (size_t)snprintf(out + len, LIST_MAX_BYTES - len,
                                addr_is_v4(&list->addr[i]) ? "%s%s" : "%s[%s]", i > 0 ? "," : "",
                                addr_print_ip(&list->addr[i], ip));
    }
    return out;
}

/* -- refusals and warnings --------------------------------------------------------------------- */

void
takeover_plan_fini(struct takeover_plan *p)
{
    buf_free(&p->old.rows);
    buf_free(&p->gateway.rows);
    buf_free(&p->refusals);
    buf_free(&p->warnings);
}

static PRINTF(3, 0) void line_add(struct takeover_plan *p, struct buf *lines, const char *fmt,
                                  va_list args)
{
    char line[NOTE_MAX_BYTES];

    vsnprintf(line, sizeof line, fmt, args);
    p->is_out_of_memory |= !buf_printf(lines, "%s\n", line);
}

static PRINTF(2, 3) void refuse(struct takeover_plan *p, const char *fmt, ...)
{
    va_list args;

    va_start(args, fmt);
    line_add(p, &p->refusals, fmt, args);
    va_end(args);
}

void
takeover_plan_warn(struct takeover_plan *p, const char *fmt, ...)
{
    va_list args;

    va_start(args, fmt);
    line_add(p, &p->warnings, fmt, args);
    va_end(args);
}

err_t
takeover_plan_note(struct takeover_plan *p, err_t result, const struct err_detail *d)
{
    if (result != ERR_DENIED) {
        return result;
    }
    refuse(p, "%s", d->text);
    return ERR_OK;
}

static void
lines_print(const struct buf *lines, const char *label)
{
    for (struct slice rest = stat_query_of(lines); rest.len > 0;) {
        struct slice line = slice_take(&rest, '\n');

        fprintf(stderr, "magpiectl: %s%.*s\n", label, (int)line.len, line.ptr);
    }
}

err_t
takeover_plan_judge(const struct takeover_plan *p, struct err_detail *d)
{
    fflush(stdout);
    lines_print(&p->warnings, "warning: ");
    lines_print(&p->refusals, "");
    if (p->is_out_of_memory) {
        return err_set(d, ERR_NOMEM, "out of memory");
    }
    return p->refusals.len == 0
               ? ERR_OK
               : err_set(d, ERR_DENIED, "the takeover is refused; this run has changed nothing");
}

/* -- comparisons ------------------------------------------------------------------------------- */

static void
limits_compare(struct takeover_plan *p)
{
    uint64_t size = number_of(&p->old, "item_size_max"), count = number_of(&p->old, "maxconns");

    if (size > number_of(&p->gateway, "item_size_max")) {
        refuse(p,
               "the old server takes items of %" PRIu64 " bytes, but the cluster only %" PRIu64
               "; give all nodes \"item_size_max = %" PRIu64 "\"",
               size, number_of(&p->gateway, "item_size_max"), size);
    }
    if (count > number_of(&p->gateway, "maxconns")) {
        refuse(p,
               "the old server takes %" PRIu64 " connections, but the gateway only %" PRIu64
               "; give it \"max_connections = %" PRIu64 "\"",
               count, number_of(&p->gateway, "maxconns"), count);
    }
    if (slice_is(text_of(&p->old, "flush_enabled"), "no") && is_on(&p->gateway, "flush_enabled")) {
        refuse(p, "the old server refuses flush_all; give the gateway \"flush_enabled = no\"");
    }
}

static bool
has_login(const struct takeover_side *side)
{
    struct slice file = text_of(side, "auth_enabled_ascii");

    return is_on(side, "auth_enabled_sasl") || (file.len > 0 && !slice_is(file, "no"));
}

static void
protocols_compare(struct takeover_plan *p)
{
    struct slice ours = text_of(&p->gateway, "binding_protocol");
    struct slice theirs = text_of(&p->old, "binding_protocol");

    if (has_login(&p->old) != has_login(&p->gateway)) {
        refuse(p, "only %s asks for a login; give the gateway the old server's logins, or none",
               has_login(&p->old) ? "the old server" : "the gateway");
    }
    if (is_on(&p->old, "ssl_enabled") != is_on(&p->gateway, "ssl_enabled")) {
        refuse(p, "only %s has TLS; change the gateway's setting tls",
               is_on(&p->old, "ssl_enabled") ? "the old server" : "the gateway");
    }
    if (theirs.len > 0 && !slice_eq(ours, theirs) && !slice_starts(ours, SLICE("auto"))) {
        refuse(p, "the gateway speaks fewer protocols than the old server; give it "
                  "\"protocol = auto\"");
    }
}

/* Returns an address of `wanted` at which none of the listeners accepts connections, or NULL. */
static const struct addr *
uncovered_find(const struct takeover_addresses *wanted, const struct takeover_addresses *listeners,
               bool skips_loopback)
{
    for (const struct addr *a = wanted->addr; a < wanted->addr + wanted->count; a++) {
        bool is_covered = skips_loopback && addr_is_loopback(a);

        for (const struct addr *l = listeners->addr; l < listeners->addr + listeners->count; l++) {
            is_covered |=
                addr_has_same_ip(a, l) || (addr_is_any(l) && addr_is_v4(l) == addr_is_v4(a));
        }
        if (!is_covered) {
            return a;
        }
    }
    return NULL;
}

/* Clients that connect for each request are in no list, so every address counts as used. */
static void
addresses_compare(struct takeover_plan *p)
{
    const struct takeover_addresses *theirs = &p->old.sockets.listening;
    const struct takeover_addresses *ours = &p->gateway.sockets.listening;
    const struct addr *missing = uncovered_find(theirs, ours, false);
    const struct addr *extra = uncovered_find(ours, theirs, true);
    char ip[ADDR_TEXT_MAX], list[LIST_MAX_BYTES];

    if (!p->old.sockets.is_here || !p->gateway.sockets.is_here || theirs->count == 0) {
        return;
    }
    if (theirs->is_incomplete || ours->is_incomplete) {
        takeover_plan_warn(p, "there are too many addresses to compare");
    } else if (missing) {
        refuse(p,
               "the gateway does not listen on %s, so clients there would be refused; it needs "
               "the addresses %s",
               addr_print_ip(missing, ip), addresses_print(theirs, list));
    } else if (extra) {
        refuse(p,
               "only the gateway listens on %s, so further machines could read the keys; it "
               "needs the addresses %s",
               addr_print_ip(extra, ip), addresses_print(theirs, list));
    }
}

/* A command of the operator's own may move more clients than takeover.nft does. move is NULL if
 * --check was given alone. */
static void
staying_judge(struct takeover_plan *p, const char *move)
{
    const struct takeover_sockets *s = &p->old.sockets;

    if (s->staying == 0) {
        return;
    }
    if (!move || takeover_move_uses_rules(move)) {
        refuse(p,
               "takeover.nft does not move %u clients, such as %s: they run as root, or use "
               "another port or a Unix socket; stop or change them, or give --move a command of "
               "your own that moves them too",
               s->staying, s->staying_name);
    } else {
        takeover_plan_warn(p,
                           "the command of --move must also move %u clients that run as root, or "
                           "use another port or a Unix socket, such as %s",
                           s->staying, s->staying_name);
    }
}

static void
hazards_warn(struct takeover_plan *p, bool copies)
{
    struct slice prefix = text_of(&p->gateway, "key_prefix");
    double need = (double)number_of(&p->old, "bytes") * (double)number_of(&p->gateway, "replicas");

    if (prefix.len > 0) {
        takeover_plan_warn(p,
                           "all keys become those of one team, with the prefix %.*s; if several "
                           "applications share the old server, use the team default",
                           (int)prefix.len, prefix.ptr);
    }
    if (number_of(&p->old, "udpport") != 0) {
        takeover_plan_warn(p, "the old server has a UDP port; takeover.nft moves only TCP");
    }
    if (copies && need > (double)p->nodes.free_bytes) {
        takeover_plan_warn(p,
                           "the items need %.0f MiB with their replicas, but the nodes have %.0f "
                           "MiB free; the cluster may evict some",
                           need / MIB, (double)p->nodes.free_bytes / MIB);
    }
}

static err_t
side_ask(struct takeover_side *side, struct text_client *l, struct err_detail *d)
{
    err_t e = stat_query_ask(l, "stats settings", &side->rows, d);

    e = e ? e : stat_query_ask(l, "stats", &side->rows, d);
    return e ? e : takeover_sockets_ask(l, &side->sockets, d);
}

err_t
takeover_plan_compare(struct takeover_plan *p, struct subcommand_call *c, struct text_client *old,
                      struct err_detail *d)
{
    err_t e = side_ask(&p->old, old, d);

    e = e ? e : stat_query_ask(&c->link, "stats cluster", &p->gateway.rows, d);
    e = e ? e : side_ask(&p->gateway, &c->link, d);
    e = e ? e : stat_query_try(&c->link, "stats settings all", &p->gateway.rows, d);
    if (e) {
        return e;
    }
    limits_compare(p);
    /* If the call names a node, a load balancer may send the clients to gateways elsewhere. */
    if (is_on(&p->gateway, "gateway")) {
        protocols_compare(p);
        addresses_compare(p);
    }
    staying_judge(p, c->move);
    hazards_warn(p, (c->given & SUBCOMMAND_NO_COPY) == 0);
    return ERR_OK;
}

/* -- the report -------------------------------------------------------------------------------- */

static void
text_print(const struct takeover_plan *p)
{
    const struct takeover_addresses *used = &p->old.sockets.used;
    struct slice version = text_of(&p->old, "version"), team = text_of(&p->gateway, "tenant");
    struct slice prefix = text_of(&p->gateway, "key_prefix");
    char theirs[LIST_MAX_BYTES], ours[LIST_MAX_BYTES];

    team = team.len > 0 ? team : SLICE("none");
    printf("version      memcached %.*s\n", (int)version.len, version.ptr);
    printf("team         %.*s; the keys get %s%.*s\n", (int)team.len, team.ptr,
           prefix.len > 0 ? "the prefix " : "no prefix", (int)prefix.len, prefix.ptr);
    printf("connections  memcached %" PRIu64 ", gateway %" PRIu64 "\n",
           number_of(&p->old, "maxconns"), number_of(&p->gateway, "maxconns"));
    printf("item size    memcached %" PRIu64 ", gateway %" PRIu64 "\n",
           number_of(&p->old, "item_size_max"), number_of(&p->gateway, "item_size_max"));
    printf("memory       %.1f MiB of items, %" PRIu64 " replicas, %.0f MiB free on the nodes\n",
           (double)number_of(&p->old, "bytes") / MIB, number_of(&p->gateway, "replicas"),
           (double)p->nodes.free_bytes / MIB);
    printf("addresses    memcached %s, gateway %s\n",
           addresses_print(&p->old.sockets.listening, theirs),
           addresses_print(&p->gateway.sockets.listening, ours));
    for (unsigned i = 0; i < used->count; i++) {
        printf("clients      %u at %s, by IPv%d\n", used->sockets[i],
               addr_print(&used->addr[i], ours), addr_is_v4(&used->addr[i]) ? 4 : 6);
    }
    printf("verdict      %s\n", p->refusals.len > 0   ? "refused"
                                : p->warnings.len > 0 ? "ready, but see the warnings"
                                                      : "ready");
}

static void
side_put(struct json *j, const char *name, const struct takeover_side *side)
{
    const struct takeover_addresses *listening = &side->sockets.listening;
    char ip[ADDR_TEXT_MAX];

    json_open(j, name, '{');
    json_put_int(j, "max_connections", (int64_t)number_of(side, "maxconns"));
    json_put_int(j, "item_size_max", (int64_t)number_of(side, "item_size_max"));
    json_open(j, "addresses", '[');
    for (unsigned i = 0; i < listening->count; i++) {
        json_put_text(j, NULL, addr_print_ip(&listening->addr[i], ip));
    }
    json_close(j, ']');
    json_close(j, '}');
}

static void
lines_put(struct json *j, const char *name, const struct buf *lines)
{
    json_open(j, name, '[');
    for (struct slice rest = stat_query_of(lines); rest.len > 0;) {
        json_put_string(j, NULL, slice_take(&rest, '\n'));
    }
    json_close(j, ']');
}

err_t
takeover_plan_print(const struct takeover_plan *p, const struct subcommand_call *c,
                    struct err_detail *d)
{
    const struct takeover_addresses *used = &p->old.sockets.used;
    char text[ADDR_TEXT_MAX];
    struct output out;

    if ((c->given & SUBCOMMAND_JSON) == 0) {
        text_print(p);
        return ERR_OK;
    }
    output_begin(&out);
    json_put_string(&out.json, "version", text_of(&p->old, "version"));
    json_put_string(&out.json, "team", text_of(&p->gateway, "tenant"));
    json_put_string(&out.json, "key_prefix", text_of(&p->gateway, "key_prefix"));
    json_put_int(&out.json, "bytes", (int64_t)number_of(&p->old, "bytes"));
    json_put_int(&out.json, "replicas", (int64_t)number_of(&p->gateway, "replicas"));
    json_put_int(&out.json, "free_bytes", (int64_t)p->nodes.free_bytes);
    side_put(&out.json, "memcached", &p->old);
    side_put(&out.json, "gateway", &p->gateway);
    json_open(&out.json, "clients", '{');
    for (unsigned i = 0; i < used->count; i++) {
        json_put_int(&out.json, addr_print(&used->addr[i], text), used->sockets[i]);
    }
    json_close(&out.json, '}');
    lines_put(&out.json, "warnings", &p->warnings);
    lines_put(&out.json, "refusals", &p->refusals);
    return output_end(&out, d);
}
