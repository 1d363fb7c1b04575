/*
 * admin_metrics.c - exports the metrics of statistics.def to Prometheus.
 *
 * Uses OpenMetrics if the client accepts it. Otherwise uses text format 0.0.4, which names counter
 * families differently.
 */
#define _GNU_SOURCE /* memmem() */
#include "admin/admin_handler.h"
#include "base/num.h"
#include "encoding/prefix_report.h"
#include "findings/finding_text.h"
#include "types/stat_table.h"
#include "types/sync_fault.h"

#include <assert.h>
#include <stdio.h>

struct prom {
    struct buf *out;
    bool open;   /* OpenMetrics */
    bool failed; /* out of memory */
};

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

#define ADD_FORMAT(p, ...) ((p)->failed = (p)->failed || !buf_printf((p)->out, __VA_ARGS__))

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

/*
 * Starts a family. OpenMetrics drops "_total" from a counter's family name. If that collides with a
 * gauge, such as "connections", the counter keeps the suffix and gets the type "unknown". Sample
 * names are the same in all cases.
 */
static void
family(struct prom *p, const char *metric)
{
    static const char *const types[] = {
        [METRIC_COUNTER] = "counter", [METRIC_GAUGE] = "gauge", [METRIC_HISTOGRAM] = "histogram",
    };
    struct slice called = stat_table_family_name(metric);
    const struct statistic *row = stat_table_find_family(called);
    const char *type;

    assert(row);
    type = types[row->kind];
    if (p->open && row->kind == METRIC_COUNTER) {
        struct slice stem = slice_of(called.ptr, called.len - strlen("_total"));

        if (stat_table_find_family(stem)) {
            type = "unknown";
        } else {
            called = stem;
        }
    }
    ADD_FORMAT(p, "# HELP magpie_%.*s ", (int)called.len, called.ptr);
    add_help(p, row->help);
    ADD_FORMAT(p, "\n# TYPE magpie_%.*s %s\n", (int)called.len, called.ptr, type);
}

static void
sample(struct prom *p, struct slice name, struct slice value)
{
    if (json_valid_number(value)) {
        ADD_FORMAT(p, "magpie_%.*s %.*s\n", (int)name.len, name.ptr, (int)value.len, value.ptr);
    }
}

static void
add_label_value(struct prom *p, struct slice value)
{
    for (size_t i = 0; i < value.len; i++) {
        add_text(p, value.ptr[i] == '\\' || value.ptr[i] == '"' ? "\\" : "");
        add(p, slice_of(value.ptr + i, 1));
    }
}

static bool
is_same_family(const char *a, const char *b)
{
    return slice_eq(stat_table_family_name(a), stat_table_family_name(b));
}

/* -- counted metrics --------------------------------------------------------------------------- */

/* rows: those of "stats metrics", in the order of enum metric. A family must stand together. */
static void
put_counted(struct prom *p, struct slice rows)
{
    struct slice name[METRICS], value[METRICS];
    bool is_due[METRICS];

    for (enum metric id = 0; id < METRICS; id++) {
        struct slice rest = rows;

        /* A node without flash omits those rows. */
        is_due[id] = stat_rows_next(&rest, &name[id], &value[id]) &&
                     slice_is(name[id], metric_name(id));
        rows = is_due[id] ? rest : rows;
    }
    for (enum metric first = 0; first < METRICS; first++) {
        if (!is_due[first]) {
            continue;
        }
        family(p, metric_name(first));
        for (enum metric id = first; id < METRICS; id++) {
            if (is_due[id] && is_same_family(metric_name(id), metric_name(first))) {
                sample(p, name[id], value[id]);
                is_due[id] = false;
            }
        }
    }
}

/* -- the node ---------------------------------------------------------------------------------- */

/* Exports "stats node". alone: the name of a standalone node. */
static void
put_build(struct prom *p, struct slice rows, const char *alone)
{
    struct slice name = stat_rows_find(rows, "name");

    family(p, "build_info");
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
        ADD_FORMAT(p, "\",fault=\"%s\"} 1\n", sync_fault_word(fault));
    }
}

/* Exports the faults in "stats cluster". */
static void
put_links(struct prom *p, struct slice rows)
{
    struct listed_member m;

    family(p, "cluster_link_fault");
    while (member_list_next(&rows, &m)) {
        put_link_fault(p, m.name, sync_fault_parse(member_list_value(&m, "link")));
        if (slice_is(member_list_value(&m, "lacks_writes"), "yes")) {
            put_link_fault(p, m.name, SYNC_FAULT_WRITES);
        }
    }
}

/* Exports the slow peers in "stats cluster". */
static void
put_slow_nodes(struct prom *p, struct slice rows)
{
    struct slice self = stat_rows_find(rows, "self");
    struct listed_member m;

    family(p, "cluster_slow_node_seconds");
    while (member_list_next(&rows, &m)) {
        struct slice round_trip = member_list_value(&m, "round_trip");

        if (member_list_is_slow(&m) && !slice_eq(m.id, self) && json_valid_number(round_trip)) {
            add_text(p, "magpie_cluster_slow_node_seconds{peer=\"");
            add_label_value(p, m.name);
            ADD_FORMAT(p, "\",demoted=\"%s\"} %.*s\n", member_list_is_demoted(&m) ? "yes" : "no",
                       (int)round_trip.len, round_trip.ptr);
        }
    }
}

/* -- computed statistics ----------------------------------------------------------------------- */

/* True if the row's name is the key. In that, "N:" stands for a slab class, and "POOL:" and
 * "REGION:" for a name. */
static bool
key_matches(const char *key, struct slice name, struct slice *ret_class)
{
    const char *mark = strstr(key, "N:");
    size_t at = mark ? (size_t)(mark - key) : 0, end = at;

    if (strncmp(key, "POOL:", 5) == 0 || strncmp(key, "REGION:", 7) == 0) {
        const char *tail = strchr(key, ':');

        *ret_class = slice_of(name.ptr, name.len > strlen(tail) ? name.len - strlen(tail) : 0);
        return ret_class->len > 0 && slice_is(slice_from(name, ret_class->len), tail);
    }
    if (!mark || name.len < at || memcmp(name.ptr, key, at) != 0) {
        return !mark && slice_is(name, key);
    }
    while (end < name.len && name.ptr[end] >= '0' && name.ptr[end] <= '9') {
        end++;
    }
    *ret_class = slice_of(name.ptr + at, end - at);
    return end > at && slice_is(slice_from(name, end), mark + 1);
}

/*
 * Writes a sample, unless the value is unknown. The label value "N", "POOL" or "REGION" becomes
 * class_id. "NAME" becomes the key's value, and the sample is then 1.
 */
static void
put_export(struct prom *p, const char *metric, struct slice class_id, struct slice value)
{
    const char *by_class = strstr(metric, "\"N\"}"), *by_name = strstr(metric, "\"NAME\"}");
    const char *quote = by_class ? by_class : by_name ? by_name : strstr(metric, "\"POOL\"}");

    quote = quote ? quote : strstr(metric, "\"REGION\"}");
    if (!by_name) {
        value = slice_is(value, "yes") ? SLICE("1") : slice_is(value, "no") ? SLICE("0") : value;
    }
    if (!quote) {
        sample(p, slice_of(metric, strlen(metric)), value);
    } else if (by_name ? value.len > 0 && !slice_is(value, "-") : json_valid_number(value)) {
        add_text(p, "magpie_");
        add(p, slice_of(metric, (size_t)(quote + 1 - metric)));
        add_label_value(p, by_name ? value : class_id);
        add_text(p, "\"} ");
        add(p, by_name ? SLICE("1") : value);
        add_text(p, "\n");
    }
}

/* Writes the EXPORT rows of a group from the group's reply. */
static void
put_exports(struct prom *p, const char *group, struct slice rows)
{
    const struct statistic *row;
    const char *last = "";

    for (int number = 0; (row = stat_table_find_export(group, number)) != NULL; number++) {
        struct slice rest = rows, name, value, class_id = SLICE("");

        if (!is_same_family(row->metric, last)) {
            family(p, row->metric);
        }
        last = row->metric;
        while (stat_rows_next(&rest, &name, &value)) {
            if (key_matches(row->key, name, &class_id)) {
                put_export(p, row->metric, class_id, value);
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
    ADD_FORMAT(p, "%.9g", (double)n / 1e6);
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

/* Writes the rows KEYle_N, KEYcount and KEYsum_us as a histogram. label may be empty. */
static void
put_histogram(struct prom *p, struct slice rows, const char *key, const char *metric,
              const char *label)
{
    const char *comma = *label ? "," : "", *open = *label ? "{" : "", *close = *label ? "}" : "";
    struct slice rest = rows, name, value;
    char row[48];

    snprintf(row, sizeof row, "%sle_", key);
    while (next_with_prefix(&rest, slice_of(row, strlen(row)), &name, &value)) {
        ADD_FORMAT(p, "magpie_%s_bucket{%s%sle=\"", metric, label, comma);
        put_seconds(p, name);
        ADD_FORMAT(p, "\"} %.*s\n", (int)value.len, value.ptr);
    }
    snprintf(row, sizeof row, "%scount", key);
    value = stat_rows_find(rows, row);
    ADD_FORMAT(p, "magpie_%s_bucket{%s%sle=\"+Inf\"} %.*s\n", metric, label, comma, (int)value.len,
               value.ptr);
    ADD_FORMAT(p, "magpie_%s_count%s%s%s %.*s\n", metric, open, label, close, (int)value.len,
               value.ptr);
    ADD_FORMAT(p, "magpie_%s_sum%s%s%s ", metric, open, label, close);
    snprintf(row, sizeof row, "%ssum_us", key);
    put_seconds(p, stat_rows_find(rows, row));
    add_text(p, "\n");
}

static void
put_latencies(struct prom *p, struct slice rows)
{
    struct slice rest = rows, name, value;

    family(p, "command_duration_seconds");
    while (stat_rows_next(&rest, &name, &value)) {
        struct slice kind = slice_take(&name, ':');
        char key[32], label[48];

        if (slice_is(name, "count")) {
            snprintf(key, sizeof key, "%.*s:", (int)kind.len, kind.ptr);
            snprintf(label, sizeof label, "command=\"%.*s\"", (int)kind.len, kind.ptr);
            put_histogram(p, rows, key, "command_duration_seconds", label);
        }
    }
}

/* Exports the rows KEYcount, KEYsum_us and KEYle_N as a histogram. False if there are none. */
static bool
put_durations(struct prom *p, struct slice rows, const char *key, const char *metric)
{
    char row[32];

    snprintf(row, sizeof row, "%scount", key);
    if (!json_valid_number(stat_rows_find(rows, row))) {
        return false;
    }
    family(p, metric);
    put_histogram(p, rows, key, metric, "");
    return true;
}

/* Exports the duration of event loop iterations, and the longest ones by command. */
static void
put_turns(struct prom *p, struct slice rows)
{
    struct slice name, value;

    if (!put_durations(p, rows, "turn_", "turn_duration_seconds")) {
        return;
    }
    family(p, "turn_longest_seconds");
    while (next_with_prefix(&rows, SLICE("turn_longest_us:"), &name, &value)) {
        ADD_FORMAT(p, "magpie_turn_longest_seconds{command=\"%.*s\"} ", (int)name.len, name.ptr);
        put_seconds(p, value);
        add_text(p, "\n");
    }
}

/* -- prefixes ---------------------------------------------------------------------------------- */

/* Writes one figure of each prefix. */
static void
put_prefix_family(struct prom *p, const struct prefix_report *report, const struct statistic *row)
{
    const char *name = row->key + strlen("N:");
    enum prefix_measure m = prefix_report_measure(slice_of(name, strlen(name)));

    assert(m < PREFIX_MEASURES);
    family(p, row->metric);
    for (unsigned i = 0; i < report->rows; i++) {
        const struct prefix_tree_node *n = report->row[i];
        char text[KEY_PREFIX_TEXT_MAX(KEY_PREFIX_MAX)];

        key_prefix_print(slice_of(n->text, n->len), text);
        add_text(p, "magpie_");
        add(p, stat_table_family_name(row->metric));
        add_text(p, "{prefix=\"");
        add_label_value(p, slice_of(text, strlen(text)));
        ADD_FORMAT(p, "\"} %.*f\n", m < PREFIX_READS ? 0 : 3, n->own[m]);
    }
}

static void
put_miss_causes(struct prom *p, const struct prefix_report *report)
{
    family(p, "misses_per_second");
    for (enum prefix_cause c = PREFIX_EVICTED; c < PREFIX_CAUSES; c++) {
        ADD_FORMAT(p, "magpie_misses_per_second{cause=\"%s\"} %.3f\n", prefix_report_cause(c),
                   report->total[PREFIX_MISSES_BY(c)]);
    }
    if (report->rows > 0) {
        family(p, "prefix_misses_per_second");
    }
    for (unsigned i = 0; i < report->rows; i++) {
        const struct prefix_tree_node *n = report->row[i];
        char text[KEY_PREFIX_TEXT_MAX(KEY_PREFIX_MAX)];

        key_prefix_print(slice_of(n->text, n->len), text);
        for (enum prefix_cause c = PREFIX_EVICTED; c < PREFIX_CAUSES; c++) {
            add_text(p, "magpie_prefix_misses_per_second{prefix=\"");
            add_label_value(p, slice_of(text, strlen(text)));
            ADD_FORMAT(p, "\",cause=\"%s\"} %.3f\n", prefix_report_cause(c),
                       n->own[PREFIX_MISSES_BY(c)]);
        }
    }
}

/* Exports this node's part of "magpiectl prefixes". */
static void
put_prefixes(struct prom *p, struct call *c)
{
    struct prefix_report report = { .tree = NULL };
    const struct statistic *row;
    struct buf rows = { 0 };

    admin_ask_optional(c, "stats prefixes", &rows);
    if (rows.len > 0 && !prefix_report_add(&report, slice_of_buf(&rows))) {
        p->failed = p->failed || !prefix_report_finish(&report);
        family(p, "primary_keys");
        sample(p, SLICE("primary_keys"), stat_rows_find(slice_of_buf(&rows), "keys"));
        put_miss_causes(p, &report);
    }
    for (int i = 0; report.rows > 0 && (row = stat_table_find_export("stats prefixes", i)); i++) {
        put_prefix_family(p, &report, row);
    }
    prefix_report_fini(&report);
    buf_free(&rows);
}

/* -- the scrape -------------------------------------------------------------------------------- */

/* Exports a group that the node may lack. */
static void
put_optional(struct prom *p, struct call *c, const char *group)
{
    struct buf rows = { 0 };

    admin_ask_optional(c, group, &rows);
    put_exports(p, group, slice_of_buf(&rows));
    buf_free(&rows);
}

/* Exports "stats apps". A gateway does not, because the nodes include its figures. */
static void
put_apps(struct prom *p, struct call *c, struct slice cluster)
{
    const char *alone = c->admin->name;
    struct buf rows = { 0 };
    struct listed_member m;

    if (!stat_rows_says(cluster, "gateway", "yes")) {
        admin_ask_optional(c, "stats apps", &rows);
    }
    if (put_durations(p, slice_of_buf(&rows), "", "app_duration_seconds")) {
        put_exports(p, "stats apps", slice_of_buf(&rows));
        family(p, "app_delay_seconds");
    }
    for (struct slice rest = slice_of_buf(&rows); member_list_next(&rest, &m);) {
        if (member_list_value(&m, "cause").len > 0) {
            add_text(p, "magpie_app_delay_seconds{peer=\"");
            add_label_value(p, slice_is(m.name, "-") ? slice_of(alone, strlen(alone)) : m.name);
            add_text(p, "\",cause=\"");
            add_label_value(p, member_list_value(&m, "cause"));
            add_text(p, "\"} ");
            put_seconds(p, member_list_value(&m, "longest_us"));
            add_text(p, "\n");
        }
    }
    buf_free(&rows);
}

/* Likewise for "stats pools". */
static void
put_pools(struct prom *p, struct call *c, struct slice cluster)
{
    struct buf rows = { 0 };

    if (!stat_rows_says(cluster, "gateway", "yes")) {
        admin_ask_optional(c, "stats pools", &rows);
    }
    if (rows.len > 0 && !stat_rows_says(slice_of_buf(&rows), "pools", "0")) {
        put_exports(p, "stats pools", slice_of_buf(&rows));
    }
    buf_free(&rows);
}

static void
put_regions(struct prom *p, struct call *c)
{
    struct buf rows = { 0 };
    struct listed_member m;

    admin_ask_optional(c, "stats regions", &rows);
    if (stat_rows_number(slice_of_buf(&rows), "regions") > 0) {
        put_exports(p, "stats regions", slice_of_buf(&rows));
        family(p, "region_state");
    }
    for (struct slice rest = slice_of_buf(&rows); member_list_next(&rest, &m);) {
        add_text(p, "magpie_region_state{region=\"");
        add_label_value(p, m.id);
        add_text(p, "\",state=\"");
        add_label_value(p, m.state);
        add_text(p, "\"} 1\n");
    }
    buf_free(&rows);
}

static void
put_finding(struct prom *p, const struct finding *f, const char *self)
{
    const char *of = f->count > 0 ? f->nodes : self;
    /* The other alerts do not see a gateway that is not scraped. */
    const char *alert = f->is_of_gateway ? "" : finding_table[f->id].alert;

    add_text(p, "magpie_finding{name=\"");
    add_label_value(p, slice_of(f->name, strlen(f->name)));
    ADD_FORMAT(p, "\",level=\"%s\",subject=\"", finding_level_word(f->level));
    add_label_value(p, slice_of(f->subject, strlen(f->subject)));
    add_text(p, f->is_of_gateway ? "\",of=\"gateway " : "\",of=\"");
    add_label_value(p, slice_of(of, strlen(of)));
    ADD_FORMAT(p, "\",alert=\"%s\"} 1\n", alert);
}

/* Exports this server's findings, or on request those of the cluster. */
static void
put_findings(struct prom *p, struct call *c)
{
    struct finding_list list = { .row = NULL };
    struct admin_response ignored = { 0 };
    struct call one = *c;
    struct buf rows = { 0 };
    char scope[8];
    size_t len;
    bool ok;

    one.response = &ignored;
    if (admin_query(&one, "findings", scope, sizeof scope, &len) == QUERY_FOUND &&
        slice_is(slice_of(scope, len), "cluster")) {
        ok = admin_findings_merge(&one, &list);
    } else {
        ok = admin_ask_rows(&one, "stats findings", &rows);
    }
    struct slice rest = slice_of_buf(&rows);

    for (struct finding f; finding_text_read(&rest, &f);) {
        finding_list_repeat(&list, &f);
    }
    list.is_partial |= !ok;
    p->failed |= !finding_list_finish(&list);
    family(p, "finding");
    for (size_t i = 0; i < list.count; i++) {
        put_finding(p, &list.row[i], c->admin->name);
    }
    finding_list_fini(&list);
    buf_free(&rows);
    buf_free(&ignored.body);
}

void
admin_metrics(struct call *c)
{
    static const char word[] = "application/openmetrics-text";
    struct slice accept = c->request->header[ADMIN_ACCEPT];
    struct prom p = { .out = &c->response->body };
    struct buf counted = { 0 }, general = { 0 }, latency = { 0 }, node = { 0 }, cluster = { 0 };
    struct buf slabs = { 0 }, items = { 0 };

    c->response->varies = true;
    p.open = accept.len >= sizeof word - 1 &&
             memmem(accept.ptr, accept.len, word, sizeof word - 1) != NULL;
    if (admin_ask_rows(c, "stats metrics", &counted) &&
        admin_ask_rows(c, "stats local", &general) &&
        admin_ask_rows(c, "stats slabs", &slabs) &&
        admin_ask_rows(c, "stats items", &items)) {
        admin_ask_optional(c, "stats latency", &latency);
        admin_ask_optional(c, "stats node", &node);
        admin_ask_optional(c, "stats cluster", &cluster);
        if (node.len > 0) {
            put_build(&p, slice_of_buf(&node), c->admin->name);
        }
        put_counted(&p, slice_of_buf(&counted));
        put_exports(&p, "stats", slice_of_buf(&general));
        put_links(&p, slice_of_buf(&cluster));
        put_slow_nodes(&p, slice_of_buf(&cluster));
        put_exports(&p, "stats cluster", slice_of_buf(&cluster));
        put_exports(&p, "stats slabs", slice_of_buf(&slabs));
        put_exports(&p, "stats items", slice_of_buf(&items));
        put_optional(&p, c, "stats compression");
        put_optional(&p, c, "stats sizing");
        if (latency.len > 0) {
            put_latencies(&p, slice_of_buf(&latency));
            put_turns(&p, slice_of_buf(&latency));
        }
        if (put_durations(&p, slice_of_buf(&latency), "flash_", "flash_read_duration_seconds")) {
            put_optional(&p, c, "stats flash"); /* what "stats metrics" lacks */
        }
        put_apps(&p, c, slice_of_buf(&cluster));
        put_prefixes(&p, c);
        put_findings(&p, c);
        put_pools(&p, c, slice_of_buf(&cluster));
        put_regions(&p, c);
        if (p.open) {
            add_text(&p, "# EOF\n");
        }
        c->response->type = p.open ? "application/openmetrics-text; version=1.0.0; charset=utf-8"
                                   : "text/plain; version=0.0.4; charset=utf-8";
        if (p.failed) {
            admin_refuse(c->response, 500, "out of memory");
        }
    }
    buf_free(&counted);
    buf_free(&general);
    buf_free(&slabs);
    buf_free(&items);
    buf_free(&latency);
    buf_free(&node);
    buf_free(&cluster);
}
