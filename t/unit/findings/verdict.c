#include "findings/verdict.h"
#include "encoding/stat_lists.h"
#include "findings/cluster_rules.h"
#include "findings/finding_text.h"
#include "findings/server_rules.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define HEAD                                                                                       \
    "cluster yes,self 0,sync_status all,ready yes,majority yes,members 3,alive 3,dead 0,acting 3," \
    "replicas 2,quorum unused"
#define MEMBER "state alive,place up,acts yes,weight 1,since 5,magpie_version 0.5.0,link ok"
#define LONG   "nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnn"
#define WELL   "stats_list stats findings,findings 0,"
#define USAGE  ",stats_list stats prefixes,keys 9,stats_list stats pools,pools 1,default:items 9"

/* Appends "a 1,b 2" as rows.  The first row of a name counts. */
static struct slice
rows_add(struct buf *b, const char *id, const char *text)
{
    for (struct slice rest = slice_of(text, text ? strlen(text) : 0); rest.len > 0;) {
        struct slice row = stat_lists_next(&rest);

        cr_assert(buf_printf(b, "STAT %s%.*s\r\n", id, FINDING_LIST_ARG(row)));
    }
    return slice_of(b->ptr, b->len);
}

/* Three healthy nodes, but for these rows of the head and of n1. */
static struct slice
cluster_add(struct buf *b, const char *head, const char *n1)
{
    rows_add(b, "", head);
    rows_add(b, "", HEAD);
    rows_add(b, "0:", "name n0,zone a," MEMBER);
    rows_add(b, "1:", n1);
    rows_add(b, "1:", "name n1,zone b," MEMBER);
    return rows_add(b, "2:", "name n2,zone c," MEMBER);
}

/* names: of all findings.  words: in the first one, or NULL. */
static void
list_expect(const struct finding_list *l, const char *names, const char *words)
{
    char text[FINDING_TEXT_MAX] = "";

    for (size_t i = 0, len = 0; i < l->count; i++) {
        len +=
            (size_t)snprintf(text + len, sizeof text - len, "%s%s", i ? " " : "", l->row[i].name);
    }
    cr_expect(strcmp(text, names) == 0, "\"%s\" instead of \"%s\"", text, names);
    if (words != NULL && l->count > 0) {
        cr_expect(strstr(finding_text_line(l->row, text), words), "%s lacks %s", text, words);
    }
}

static const struct {
    const char *names, *words;
    const char *head, *n1, *list[SERVER_LISTS];
} servers[] = {
    { .names = "" },
    { "", .n1 = "state left,place -" },
    { "", .n1 = "state dead,place -,superseded yes" },
    { "dead", "n1 for 5 s; start it", .n1 = "state dead" },
    { "dead", "5 s, and a:1 lacks the key; correct", "refusal a:1 lacks the key",
      .n1 = "state dead,cluster a:1" },
    { "dead", "5 s; start", "refusal a:12 lacks the key", .n1 = "state dead,cluster a:1" },
    { "isolated", "the nodes have met", .head = "isolated yes,lacks_seeds no,alive 3" },
    { "stopped", .n1 = "state left" },
    { "no_live_replica dead", "only on n1", "replicas 1", .n1 = "state dead" },
    { "dead dead", .head = HEAD ",3:name n3,3:state dead,3:place up,3:zone b", .n1 = "state dead" },
    { "no_live_replica dead dead", .head = HEAD ",3:name n3,3:state dead,3:place up,3:zone c",
      .n1 = "state dead" },
    { "dead", .head = "replicas 1", .n1 = "state dead,witness yes" },
    { "unreachable", .n1 = "state dead,unreachable yes" },
    { "no_majority dead_or_cut_off", .head = "majority no", .n1 = "state dead" },
    { "quorum_no_majority suspected", "(n1)", "majority no,quorum refused",
      .n1 = "state suspect,voter yes" },
    { "quorum_few_nodes", .head = "quorum refused,alive 1" },
    { "quorum_orphaned dead", "start n1,", "quorum refused,orphaned 0.0002,dead 1",
      .n1 = "state dead" },
    { "quorum_orphaned dead", "nnn...,", "quorum refused,orphaned 0.0002,dead 1",
      .n1 = "state dead,name " LONG LONG LONG LONG },
    { "quorum_orphaned stopped", "start n1,", "quorum refused,orphaned 0.0002,dead 0",
      .n1 = "state left" },
    { "quorum_resyncs", .head = "quorum refused,orphaned 0.0002,dead 0" },
    { "quorum_unconfirmed", .head = "quorum refused,epoch_pending yes" },
    { "quorum_few_replicas", .head = "quorum refused,orphaned 0.0000" },
    { "quorum_few_replicas stopped", "(n1)", "quorum refused", .n1 = "state left" },
    { "quorum_waits", .head = "quorum waiting" },
    { "clocks_differ", "by 1 m 00 s; no copy has been refused", .head = "clock_skew -60" },
    { "keys_differ", .head = "keys_behind 1" },
    { "dead", .head = "keys_behind 1", .n1 = "state dead" },
    { "link_fails link_fails", "n0 has no link to n1;", .n1 = "link down,lacks_writes yes" },
    { "link_relayed", .n1 = "link relayed" },
    { "slow", "n1 is slow, round trip 5.0 ms;", .n1 = "slow yes,round_trip 0.005" },
    { "demoted", "or for its flash device;", .n1 = "slow demoted,round_trip 0.005" },
    { "crashed", "n1 has crashed 3 times", .n1 = "crashes 3,last_crash 9" },
    { "leaving", "n1 leaves", .n1 = "place leaving" },
    { "out_of_sync unconfirmed", .head = "sync_status no,surviving_hits 0.5" },
    { "too_few_nodes", .head = "acting 2,replicas 3" },
    { "", .head = "acting 1" },
    { "few_hits_survive", "only 80 %", .head = "surviving_hits 0.8" },
    { "", .head = "surviving_hits 0.8,replicas 1" },
    { "", .head = "surviving_hits -" },
    { "older_release versions_differ", "n1: only", .n1 = "magpie_version 0.4.0" },
    { "versions_differ", .n1 = "magpie_version 0.10.0" },
    { "settings_change", .head = "settings moving,settings_change x" },
    { "settings_blocked", .head = "settings waiting,settings_change x" },
    { "settings_held", .head = "settings older_node,settings_change x" },
    { "zones_uneven", "zone a has 67 %", .n1 = "zone a" },
    { "", .n1 = "zone a,acts no" },
    { "flash_slow flash_full", .list[SERVER_LIST_FLASH] = "state slow,limited_by file" },
    { "one_replica", .head = "replicas 1", .list[SERVER_LIST_SETTINGS] = "write_level all" },
    { "joining", .head = "replicas 1,phase joining",
      .list[SERVER_LIST_SETTINGS] = "write_level all" },
    { "errors", "100 %", .list[SERVER_LIST_APPS] = "minute_count 0,minute_errors 20" },
    { "", .list[SERVER_LIST_APPS] = "minute_count 0,minute_errors 19" },
    { "unanswered", "2 %",
      .list[SERVER_LIST_APPS] =
          "minute_count 1000,minute_le_10000 1000,minute_errors 50,minute_unanswered 20" },
    { "commands_slow", .list[SERVER_LIST_APPS] = "minute_count 1000,minute_le_10000 900" },
    { "delayed", "for b took up to 450 ms",
      .list[SERVER_LIST_APPS] = ("0:name a,0:cause node,0:longest_us 500000,"
                                 "1:name b,1:cause replica,1:longest_us 450000") },
    { "certificate_ended", "of tls_ca expired 9 s ago (CN = x)",
      .list[SERVER_LIST_NODE] = "certificate_ends -9 tls_ca CN = x" },
};

Test(verdict, statistics_of_one_server_give_its_findings)
{
    for (size_t i = 0; i < sizeof servers / sizeof *servers; i++) {
        struct finding_list l = { .node = SLICE("n0") };
        struct buf rows[SERVER_LISTS] = { { 0 } };
        struct slice list[SERVER_LISTS];

        cluster_add(&rows[SERVER_LIST_CLUSTER], servers[i].head, servers[i].n1);
        for (unsigned k = 0; k < SERVER_LISTS; k++) {
            list[k] = rows_add(&rows[k], "", servers[i].list[k]);
        }
        server_rules_apply(&l, list);
        list_expect(&l, servers[i].names, servers[i].words);
        finding_list_fini(&l);
        for (unsigned k = 0; k < SERVER_LISTS; k++) {
            buf_free(&rows[k]);
        }
    }
}

#define DEAD    WELL "0:name dead,0:level warning,0:count 1,0:nodes x"
#define DISK    WELL "0:name disk_failed,0:level warning,0:cause {at}x"
#define GATEWAY DISK ",0:gateway yes,0:count 1,0:nodes web"
#define IMAGES                                                                                     \
    WELL "stats_list stats pools,pools 0,stats_list stats prefixes,keys 9,0:prefix img:,0:keys 9," \
         "0:items 9,0:bytes 900,0:memory_bytes 900,0:writes_per_second 9,1:prefix s:,1:keys 9,"    \
         "1:items 9,1:memory_bytes 100,1:reads_per_second 9,1:evictions_per_second "
#define BURSTS(options, prefix, bursts, stores)                                                    \
    WELL "stats_list stats pools,pools 1,p:hits 9,p:options " options                              \
         ",stats_list stats prefixes,keys 1,0:prefix " prefix                                      \
         ",0:samples 29,0:store_bursts " #bursts ",0:redundant_stores " #stores
#define HALF BURSTS("-", "page:", 1, 29)
#define STAMPEDE(options, prefix)                                                                  \
    .reply = { BURSTS(options, prefix, 20, 580), WELL USAGE, WELL USAGE }
/* 20 bursts without refill, and further rows. */
#define TIMED(options, rows)                                                                       \
    .reply = { BURSTS(options, "page:", 20, 580) rows, WELL USAGE, WELL USAGE }
#define REFILLED(refill, rows)                                                                     \
    .reply = { BURSTS("prefix=page: refill=" refill, "page:", 0, 0) rows, WELL USAGE, WELL USAGE }
#define AGAIN ",0:refill_bursts 10,0:refill_redundant_stores 190"

static const struct {
    const char *names, *words;
    const char *head, *reply[3]; /* NULL: a timeout */
} clusters[] = {
    { "", .reply = { WELL, WELL, WELL } },
    { "not_checked not_checked", "n1: not checked", .reply = { WELL, NULL, "something else" } },
    { "unconfirmed", .head = "sync_status no", .reply = { WELL, WELL, WELL } },
    { "dead", .reply = { DEAD, WELL, WELL } },
    { "", .reply = { WELL, DEAD, WELL } },
    { "dead not_checked", .head = "gateway yes,self 9", .reply = { NULL, DEAD, WELL } },
    { "disk_failed", "n0, n2: x", .reply = { DISK, WELL, DISK } },
    { "disk_failed", "gateway web: x", .reply = { GATEWAY, GATEWAY, GATEWAY } },
    { "disk_failed", "n1: the data",
      .reply = { WELL, "stats_list stats metrics,disk_failed 1", WELL } },
    { "rings_differ", "n2: the ring (the map of keys to nodes) differs from that of n0",
      .reply = { WELL "ring_digest a,ring_seconds 15", WELL "ring_digest b,ring_seconds 14",
                 WELL "ring_digest b,ring_seconds 15" } },
    { "pool_unused", .reply = { WELL USAGE ",s:options level=all", WELL USAGE, WELL USAGE } },
    { "not_checked", .reply = { WELL USAGE ",s:options level=all", WELL USAGE, NULL } },
    { "prefix_floods prefix_wasted", "all nodes: img prefix=img: max=45%",
      .reply = { IMAGES "9", WELL USAGE, WELL USAGE } },
    { "", .reply = { IMAGES "0", WELL USAGE, WELL USAGE } },
    { "prefix_stampede", "about 30 clients", .reply = { HALF, HALF, WELL USAGE } },
    { "", .reply = { HALF, WELL USAGE, WELL USAGE } },
    { "", .reply = { BURSTS("-", "page:", 100, 200), WELL USAGE, WELL USAGE } },
    { "prefix_stampede", "nodes: page prefix=page: refill=300ms", STAMPEDE("-", "page:") },
    { "prefix_stampede", "nodes: default refill=300ms", STAMPEDE("-", "-") },
    { "prefix_stampede", "nodes: keys prefix=:1: refill=300ms", STAMPEDE("-", ":1:") },
    { "prefix_stampede", "give pool p in", STAMPEDE("prefix=page: max=5%", "page:") },
    { "prefix_stampede", "give pool p in", STAMPEDE("prefix=t:7:", "t:7:") },
    { "", STAMPEDE("prefix=page: refill=1s", "page:") },
    { "", STAMPEDE("prefix=page: level=quorum", "page:") },
    { "prefix_stampede", "its own connection, and add", STAMPEDE("-", "page:") },
    { "prefix_stampede", "page: refill=600ms", TIMED("-", ",0:burst_seconds 5.5") },
    { "prefix_stampede", "takes 1.5 s, which is too long", TIMED("-", ",0:burst_seconds 30") },
    { "prefix_stampede", "too long", TIMED("prefix=page: refill=300ms", ",0:burst_seconds 30") },
    { "prefix_stampede", "500 ms: give pool p in pools_file on all nodes the option refill=800ms",
      REFILLED("300ms", AGAIN ",0:refill_late_bursts 10,0:burst_seconds 5") },
    { "", REFILLED("800ms", AGAIN ",0:refill_late_bursts 10,0:burst_seconds 5") },
    { "prefix_stampede", "do not wait", REFILLED("800ms", AGAIN ",0:burst_seconds 1") },
    { "prefix_stampede", "saved 5 computations, but 30 reads waited in vain",
      REFILLED("300ms", ",0:refill_saved 5,0:refill_in_vain 30") },
    { "", REFILLED("300ms", ",0:refill_saved 31,0:refill_in_vain 30") },
    { "", REFILLED("300ms", ",0:refill_in_vain 9") },
    { "", .reply = { BURSTS("-", "page:", 0, 0) ",0:refill_in_vain 30", WELL USAGE, WELL USAGE } },
};

Test(verdict, replies_of_all_members_give_one_list)
{
    for (size_t i = 0; i < sizeof clusters / sizeof *clusters; i++) {
        struct buf rows[4] = { { 0 } };
        struct verdict v = { .cluster = cluster_add(&rows[3], clusters[i].head, NULL) };
        struct slice rest = v.cluster;
        struct listed_member m;

        for (unsigned k = 0; k < 3 && member_list_next(&rest, &m); k++) {
            rows_add(&rows[k], "", clusters[i].reply[k]);
            verdict_add(&v, &m, &rows[k], clusters[i].reply[k] ? NULL : "timed out");
        }
        cr_assert(verdict_finish(&v));
        list_expect(&v.list, clusters[i].names, clusters[i].words);
        verdict_fini(&v);
        for (unsigned k = 0; k < 4; k++) {
            buf_free(&rows[k]);
        }
    }
}

Test(verdict, long_list_of_absent_nodes_counts_the_others)
{
    struct finding_list l = { .row = NULL };
    struct buf rows = { 0 };
    char text[FINDING_TEXT_MAX];

    rows_add(&rows, "", "quorum refused,orphaned 0.5,dead 9," HEAD);
    for (char id[] = "1:"; id[0] <= '9'; id[0]++) {
        rows_add(&rows, id, "state dead,name " LONG "," MEMBER);
    }
    cluster_rules_apply(&l, slice_of(rows.ptr, rows.len));
    cr_expect(strstr(finding_text_line(l.row, text), LONG " and 6 more, or give") != NULL, "%s",
              text);
    finding_list_fini(&l);
    buf_free(&rows);
}
