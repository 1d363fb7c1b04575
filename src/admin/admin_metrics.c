/*
 * admin_metrics.c - exports metrics.def and several "stats" groups to Prometheus.
 *
 * Uses OpenMetrics if the client accepts it. Otherwise uses text format 0.0.4, which names counter
 * families differently.
 */
#define _GNU_SOURCE /* memmem() */
#include "admin/admin_handler.h"
#include "base/num.h"
#include "types/metrics.h"
#include "types/sync_fault.h"

#include <stdio.h>

struct prom {
    struct buf *out;
    bool open;   /* OpenMetrics */
    bool failed; /* out of memory */
};

static struct slice
slice_of_buf(const struct buf *b)
{
    return slice_of(b->ptr, b->len);
}

/* -- families and samples ---------------------------------------------------------------------- */

static void
add(struct prom *p, struct slice text)
{
    p->failed = p->failed || !buf_add(p->out, text.ptr, text.len);
}

static void
add_text(struct prom *p, const char *text)
{
    add(p, slice_of(text, strlen(text)));
}

static void
add_help(struct prom *p, const char *help)
{
    for (; *help != '\0'; help++) {
        if (*help == '\\' || (*help == '"' && p->open)) {
            add_text(p, "\\");
        }
        add(p, slice_of(help, 1));
    }
}

/* True if a family of the table has this name. */
static bool
is_family(struct slice name)
{
    int id = 0;

    while (id < METRICS && !slice_is(name, metric_prom((enum metric)id))) {
        id++;
    }
    return id < METRICS;
}

/*
 * Starts a family. OpenMetrics drops "_total" from a counter's family name. If that collides with a
 * gauge, such as "connections", the counter keeps the suffix and gets the type "unknown". Sample
 * names are the same in all cases.
 */
static void
family(struct prom *p, const char *name, const char *type, const char *help)
{
    size_t len = strlen(name), total = strlen("_total");
    struct slice called = slice_of(name, len);

    if (p->open && strcmp(type, "counter") == 0 && len > total) {
        called.len -= total;
        if (is_family(called)) {
            called.len = len;
            type = "unknown";
        }
    }
    add_text(p, "# HELP magpie_");
    add(p, called);
    add_text(p, " ");
    add_help(p, help);
    add_text(p, "\n# TYPE magpie_");
    add(p, called);
    p->failed = p->failed || !buf_printf(p->out, " %s\n", type);
}

static void
sample(struct prom *p, struct slice name, struct slice value)
{
    if (json_valid_number(value)) {
        add_text(p, "magpie_");
        add(p, name);
        add_text(p, " ");
        add(p, value);
        add_text(p, "\n");
    }
}

/* -- the table --------------------------------------------------------------------------------- */

/* The rows of "stats metrics" are those of metrics.def, in its order, by their Prometheus names. */
static void
put_table(struct prom *p, struct slice rows)
{
    struct slice name, value;
    const char *last = "";

    for (int id = 0; id < METRICS && stat_rows_next(&rows, &name, &value); id++) {
        const char *prom = metric_prom((enum metric)id);

        if (strcmp(prom, last) != 0) {
            family(p, prom, metric_kind((enum metric)id) == METRIC_COUNTER ? "counter" : "gauge",
                   metric_help((enum metric)id));
            last = prom;
        }
        sample(p, name, value);
    }
}

/* -- plain "stats" ----------------------------------------------------------------------------- */

/* Exports values of "stats" that are not in metrics.def. */
static void
put_general(struct prom *p, struct slice rows)
{
    static const struct {
        const char *stat, *family, *name, *type, *help;
    } figures[] = {
        { "uptime", "uptime_seconds", "uptime_seconds", "gauge", "Time since startup." },
        { "rusage_user", "cpu_seconds_total", "cpu_seconds_total{mode=\"user\"}", "counter",
          "CPU time used." },
        { "rusage_system", "cpu_seconds_total", "cpu_seconds_total{mode=\"system\"}", "counter",
          "CPU time used." },
        { "max_connections", "connections_limit", "connections_limit", "gauge",
          "Maximum number of client connections." },
        { "limit_maxbytes", "memory_limit_bytes", "memory_limit_bytes", "gauge",
          "Memory limit for items." },
        { "hash_bytes", "hash_bytes", "hash_bytes", "gauge", "Memory of the hash table." },
        { "threads", "workers", "workers", "gauge", "Worker threads." },
    };
    const char *last = "";

    for (size_t i = 0; i < sizeof figures / sizeof figures[0]; i++) {
        if (strcmp(figures[i].family, last) != 0) {
            family(p, figures[i].family, figures[i].type, figures[i].help);
            last = figures[i].family;
        }
        sample(p, slice_of(figures[i].name, strlen(figures[i].name)),
               stat_rows_find(rows, figures[i].stat));
    }
}

/* -- the node ---------------------------------------------------------------------------------- */

static void
add_label_value(struct prom *p, struct slice value)
{
    for (size_t i = 0; i < value.len; i++) {
        add_text(p, value.ptr[i] == '\\' || value.ptr[i] == '"' ? "\\" : "");
        add(p, slice_of(value.ptr + i, 1));
    }
}

/* Exports "stats node". alone: the name of a standalone node. */
static void
put_build(struct prom *p, struct slice rows, const char *alone)
{
    struct slice name = stat_rows_find(rows, "name");

    family(p, "build_info", "gauge", "Always 1; the labels are the node's name and version.");
    add_text(p, "magpie_build_info{node_id=\"");
    add_label_value(p, slice_is(name, "-") ? slice_of(alone, strlen(alone)) : name);
    add_text(p, "\",version=\"");
    add_label_value(p, stat_rows_find(rows, "magpie_version"));
    add_text(p, "\"} 1\n");
}

static void
put_link_fault(struct prom *p, struct slice peer, enum sync_fault fault)
{
    if (sync_fault_phrase(fault)) {
        add_text(p, "magpie_cluster_link_fault{peer=\"");
        add_label_value(p, peer);
        add_text(p, "\",fault=\"");
        add_text(p, sync_fault_word(fault));
        add_text(p, "\"} 1\n");
    }
}

/* Exports the faults in "stats cluster". The name of a member precedes its other rows. */
static void
put_links(struct prom *p, struct slice rows)
{
    struct slice name, value, peer = SLICE("");

    family(p, "cluster_link_fault", "gauge",
           "1 while this node's link to the peer is down, silent or held by its circuit breaker, "
           "or while the peer lacks its writes.");
    while (stat_rows_next(&rows, &name, &value)) {
        const char *colon = memchr(name.ptr, ':', name.len);
        struct slice of = colon ? slice_from(name, (size_t)(colon + 1 - name.ptr)) : SLICE("");

        if (slice_is(of, "name")) {
            peer = value;
        } else if (slice_is(of, "link")) {
            put_link_fault(p, peer, sync_fault_parse(value));
        } else if (slice_is(of, "lacks_writes") && slice_is(value, "yes")) {
            put_link_fault(p, peer, SYNC_FAULT_WRITES);
        }
    }
}

/* Exports what the loss of a node would cost, from "stats cluster". An unknown value has no
 * sample. */
static void
put_survival(struct prom *p, struct slice rows)
{
    struct slice partial = stat_rows_find(rows, "partial_copies");
    struct slice worst = stat_rows_find(rows, "worst_node");

    family(p, "cluster_replicas", "gauge", "Nodes that store a key, while memory lasts.");
    sample(p, SLICE("cluster_replicas"), stat_rows_find(rows, "replicas"));
    family(p, "cluster_partial_copies", "gauge",
           "1 if a live member has been full, so that only hot keys are sure to have replicas.");
    if (slice_is(partial, "yes") || slice_is(partial, "no")) {
        sample(p, SLICE("cluster_partial_copies"),
               slice_is(partial, "yes") ? SLICE("1") : SLICE("0"));
    }
    family(p, "cluster_surviving_hits_ratio", "gauge",
           "Measured share of the cluster's hits that would survive the loss of the worst node.");
    sample(p, SLICE("cluster_surviving_hits_ratio"), stat_rows_find(rows, "surviving_hits"));
    family(p, "cluster_worst_node", "gauge",
           "Always 1; the label names the node with the most hits that have no copy.");
    if (worst.len > 0 && !slice_is(worst, "-")) {
        add_text(p, "magpie_cluster_worst_node{member=\"");
        add_label_value(p, worst);
        add_text(p, "\"} 1\n");
    }
}

/* -- classes ----------------------------------------------------------------------------------- */

/* True if the row is "[items:]<class>:<stat>". */
static bool
class_fits(struct slice name, const char *stat, struct slice *ret_class)
{
    static const char items[] = "items:";
    size_t prefix = sizeof items - 1, len = 0;

    if (name.len > prefix && memcmp(name.ptr, items, prefix) == 0) {
        name = slice_from(name, prefix);
    }
    while (len < name.len && name.ptr[len] >= '0' && name.ptr[len] <= '9') {
        len++;
    }
    *ret_class = slice_of(name.ptr, len);
    return len > 0 && len < name.len && name.ptr[len] == ':' &&
           slice_is(slice_from(name, len + 1), stat);
}

enum class_group { SLABS, ITEMS, COMPRESSION, CLASS_GROUPS };

/* Exports the rows by class of "stats slabs", "stats items" and "stats compression". */
static void
put_classes(struct prom *p, const struct buf group[CLASS_GROUPS])
{
    static const struct {
        enum class_group group;
        const char *stat, *name, *type, *help;
    } figures[] = {
        { SLABS, "chunk_size", "slab_chunk_bytes", "gauge", "Chunk size of the slab class." },
        { SLABS, "total_pages", "slab_pages", "gauge", "Pages of the slab class." },
        { SLABS, "used_chunks", "slab_chunks_used", "gauge", "Chunks in use." },
        { SLABS, "free_chunks", "slab_chunks_free", "gauge", "Free chunks." },
        { ITEMS, "number", "slab_items", "gauge", "Items in the slab class." },
        { ITEMS, "mem_requested", "slab_item_bytes", "gauge",
          "Bytes of the items in the slab class." },
        { ITEMS, "age", "slab_age_seconds", "gauge",
          "Age of the item that would be evicted next." },
        { ITEMS, "evicted", "slab_evictions_total", "counter",
          "Live items removed to make room, since \"stats reset\"." },
        { ITEMS, "outofmemory", "slab_out_of_memory_total", "counter",
          "Writes refused for lack of memory, since \"stats reset\"." },
        { COMPRESSION, "compressed_items", "slab_compressed_items", "gauge",
          "Compressed items in the slab class." },
        { COMPRESSION, "saved_bytes", "slab_compression_saved_bytes", "gauge",
          "Bytes that the items in the slab class would take more without compression." },
        { COMPRESSION, "ratio", "slab_compression_ratio", "gauge",
          "Bytes of the items in the slab class without compression, divided by those stored." },
    };
    struct slice name, value, class_id;
    char text[96];

    for (size_t i = 0; i < sizeof figures / sizeof figures[0]; i++) {
        struct slice rows = slice_of_buf(&group[figures[i].group]);

        family(p, figures[i].name, figures[i].type, figures[i].help);
        while (stat_rows_next(&rows, &name, &value)) {
            if (class_fits(name, figures[i].stat, &class_id) && class_id.len < 8) {
                snprintf(text, sizeof text, "%s{class=\"%.*s\"}", figures[i].name,
                         (int)class_id.len, class_id.ptr);
                sample(p, slice_of(text, strlen(text)), value);
            }
        }
    }
}

/* -- latencies --------------------------------------------------------------------------------- */

static void
put_seconds(struct prom *p, struct slice usec)
{
    uint64_t n = 0;

    (void)num_parse_u64(usec, &n); /* 0 if invalid */
    p->failed = p->failed || !buf_printf(p->out, "%.9g", (double)n / 1e6);
}

/* Writes the cumulative buckets, sum and count of one command type. */
static void
put_histogram(struct prom *p, struct slice rows, struct slice kind)
{
    struct slice count = stat_rows_find_of(rows, kind, "count"), rest = rows, name, value;
    const int len = (int)kind.len;

#define HISTOGRAM "magpie_command_duration_seconds"
    while (stat_rows_next(&rest, &name, &value)) {
        if (name.len > kind.len + 4 && memcmp(name.ptr, kind.ptr, kind.len) == 0 &&
            memcmp(name.ptr + kind.len, ":le_", 4) == 0) {
            p->failed = p->failed || !buf_printf(p->out, HISTOGRAM "_bucket{command=\"%.*s\",le=\"",
                                                 len, kind.ptr);
            put_seconds(p, slice_from(name, kind.len + 4));
            p->failed = p->failed || !buf_printf(p->out, "\"} %.*s\n", (int)value.len, value.ptr);
        }
    }
    p->failed =
        p->failed ||
        !buf_printf(p->out,
                    HISTOGRAM "_bucket{command=\"%.*s\",le=\"+Inf\"} %.*s\n" HISTOGRAM
                              "_count{command=\"%.*s\"} %.*s\n" HISTOGRAM "_sum{command=\"%.*s\"} ",
                    len, kind.ptr, (int)count.len, count.ptr, len, kind.ptr, (int)count.len,
                    count.ptr, len, kind.ptr);
    put_seconds(p, stat_rows_find_of(rows, kind, "sum_us"));
    add_text(p, "\n");
#undef HISTOGRAM
}

static void
put_latencies(struct prom *p, struct slice rows)
{
    struct slice rest = rows, name, value;

    family(p, "command_duration_seconds", "histogram",
           "Time from reading a command to writing its reply, since \"stats reset\".");
    while (stat_rows_next(&rest, &name, &value)) {
        const char *colon = memchr(name.ptr, ':', name.len);

        if (colon && slice_is(slice_from(name, (size_t)(colon - name.ptr)), ":count")) {
            put_histogram(p, rows, slice_of(name.ptr, (size_t)(colon - name.ptr)));
        }
    }
}

/* Finds the next row with this name prefix; *ret_rest is the rest of its name. */
static bool
next_with_prefix(struct slice *rows, struct slice prefix, struct slice *ret_rest,
                 struct slice *ret_value)
{
    while (stat_rows_next(rows, ret_rest, ret_value)) {
        if (ret_rest->len > prefix.len && memcmp(ret_rest->ptr, prefix.ptr, prefix.len) == 0) {
            *ret_rest = slice_from(*ret_rest, prefix.len);
            return true;
        }
    }
    return false;
}

/* Exports the duration of event loop iterations, and the longest ones by command. */
static void
put_turns(struct prom *p, struct slice rows)
{
    struct slice count = stat_rows_find(rows, "turn_count"), rest = rows, name, value;

    if (count.len == 0) {
        return;
    }
    family(p, "turn_duration_seconds", "histogram",
           "Time between two polls of a worker's event loop, since \"stats reset\".");
    while (next_with_prefix(&rest, SLICE("turn_le_"), &name, &value)) {
        add_text(p, "magpie_turn_duration_seconds_bucket{le=\"");
        put_seconds(p, name);
        add_text(p, "\"} ");
        add(p, value);
        add_text(p, "\n");
    }
    sample(p, SLICE("turn_duration_seconds_bucket{le=\"+Inf\"}"), count);
    sample(p, SLICE("turn_duration_seconds_count"), count);
    add_text(p, "magpie_turn_duration_seconds_sum ");
    put_seconds(p, stat_rows_find(rows, "turn_sum_us"));
    add_text(p, "\n");
    family(p, "turn_longest_seconds", "gauge",
           "Longest event loop iteration, by its slowest command, since \"stats reset\".");
    while (next_with_prefix(&rows, SLICE("turn_longest_us:"), &name, &value)) {
        add_text(p, "magpie_turn_longest_seconds{command=\"");
        add(p, name);
        add_text(p, "\"} ");
        put_seconds(p, value);
        add_text(p, "\n");
    }
}

/* -- the scrape -------------------------------------------------------------------------------- */

/* Leaves *ret empty if the node's version or build lacks the command. */
static void
ask_optional(struct call *c, const char *command, struct buf *ret)
{
    struct admin_response ignored = { 0 };
    struct call one = *c;

    one.response = &ignored;
    if (!admin_ask_rows(&one, NULL, command, ret)) {
        ret->len = 0;
    }
    buf_free(&ignored.body);
}

void
admin_metrics(struct call *c)
{
    static const char word[] = "application/openmetrics-text";
    struct slice accept = c->request->header[ADMIN_ACCEPT];
    struct prom p = { .out = &c->response->body };
    struct buf table = { 0 }, general = { 0 }, latency = { 0 }, node = { 0 }, cluster = { 0 };
    struct buf classes[CLASS_GROUPS] = { { 0 } };

    c->response->varies = true;
    p.open = accept.len >= sizeof word - 1 &&
             memmem(accept.ptr, accept.len, word, sizeof word - 1) != NULL;
    if (admin_ask_rows(c, NULL, "stats metrics", &table) &&
        admin_ask_rows(c, NULL, "stats", &general) &&
        admin_ask_rows(c, NULL, "stats slabs", &classes[SLABS]) &&
        admin_ask_rows(c, NULL, "stats items", &classes[ITEMS])) {
        ask_optional(c, "stats compression", &classes[COMPRESSION]);
        ask_optional(c, "stats latency", &latency);
        ask_optional(c, "stats node", &node);
        ask_optional(c, "stats cluster", &cluster);
        if (node.len > 0) {
            put_build(&p, slice_of_buf(&node), c->admin->name);
        }
        put_table(&p, slice_of_buf(&table));
        put_general(&p, slice_of_buf(&general));
        put_links(&p, slice_of_buf(&cluster));
        put_survival(&p, slice_of_buf(&cluster));
        put_classes(&p, classes);
        if (latency.len > 0) {
            put_latencies(&p, slice_of_buf(&latency));
            put_turns(&p, slice_of_buf(&latency));
        }
        if (p.open) {
            add_text(&p, "# EOF\n");
        }
        c->response->type = p.open ? "application/openmetrics-text; version=1.0.0; charset=utf-8"
                                   : "text/plain; version=0.0.4; charset=utf-8";
        if (p.failed) {
            admin_refuse(c->response, 500, "out of memory");
        }
    }
    buf_free(&table);
    buf_free(&general);
    for (int i = 0; i < CLASS_GROUPS; i++) {
        buf_free(&classes[i]);
    }
    buf_free(&latency);
    buf_free(&node);
    buf_free(&cluster);
}
