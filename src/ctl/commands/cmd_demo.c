/*
 * cmd_demo.c - runs a temporary local cluster and a gateway: `magpiectl demo`.
 *
 * The user adds, removes, kills and restarts nodes at a prompt. Tested in t/system/shell.py.
 */
#include "base/num.h"
#include "ctl/cli/interrupt.h"
#include "ctl/cli/output.h"
#include "ctl/cli/screen.h"
#include "ctl/cli/server_request.h"
#include "ctl/cli/stat_query.h"
#include "ctl/cli/text_table.h"
#include "ctl/commands/commands.h"
#include "ctl/commands/demo_display.h"
#include <signal.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#define NODES       3
#define KEYS        10000
#define KEYS_MAX    1000000
#define PORT        12211 /* the first that is tried */
#define PORT_PEERS  10000 /* cluster port minus client port */
#define PORT_MAX    (65535 - PORT_PEERS)
#define START_MAX   (20 * USEC_PER_SEC)
#define SETTLE_MAX  (60 * USEC_PER_SEC)
#define LOOK_EVERY  (200 * USEC_PER_MSEC)
#define WORDS_OWN   11
#define HOST        "127.0.0.1"

unsigned
cmd_demo_nodes(const struct demo *d)
{
    return d->nodes;
}

/* -- one node ---------------------------------------------------------------------------------- */

/* Writes the cluster addresses of the other running nodes, separated by commas. */
static void
seeds_print(const struct demo *d, const struct demo_node *self, char *out, size_t size)
{
    size_t len = 0;

    out[0] = '\0';
    for (unsigned i = 0; i < d->nodes; i++) {
        if (&d->node[i] != self && d->node[i].process.pid != 0) {
            len += (size_t)snprintf(out + len, size - len, "%s" HOST ":%u", len > 0 ? "," : "",
                                    d->node[i].port + PORT_PEERS);
        }
    }
}

/* Starts the process, with short timeouts so that the user sees dead nodes leave the ring. */
static err_t
node_start(struct demo *d, struct demo_node *n, struct err_detail *detail)
{
    char port[16], peers[32], name[48], id[32], seeds[24 * DEMO_NODES_MAX];
    char join[sizeof seeds + 16], no_weight[] = "--weight=0";
    char *own[WORDS_OWN] = { d->program, "-l", HOST, port, peers, name, id, join,
                             "--gossip-profile=local", "--rereplicate-after=2s",
                             "--remove-dead-after=4s" };
    struct demo_ports_options last; /* they override the user's, which are for the first node */
    char **words = calloc(WORDS_OWN + (size_t)d->word_count + 4, sizeof *words);
    err_t e;

    if (!words) {
        return err_set(detail, ERR_NOMEM, "out of memory");
    }
    snprintf(port, sizeof port, "-p%u", n->port);
    snprintf(peers, sizeof peers, "--cluster-port=%u", n->port + PORT_PEERS);
    snprintf(name, sizeof name, "--cluster-name=demo-%d", (int)getpid());
    snprintf(id, sizeof id, "--node-id=%s", n->name);
    seeds_print(d, n, seeds, sizeof seeds);
    snprintf(join, sizeof join, seeds[0] != '\0' ? "--join=%s" : "--cluster=yes", seeds);
    memcpy(words, own, sizeof own);
    if (d->word_count > 0) {
        memcpy(words + WORDS_OWN, d->words, (size_t)d->word_count * sizeof *words);
    }
    if (n == &d->gateway) {
        snprintf(last.http, sizeof last.http, "--http=no");
        snprintf(last.resp, sizeof last.resp, "--resp-port=%u", d->gateway_resp_port);
        words[WORDS_OWN + d->word_count + 2] = no_weight;
    } else {
        demo_ports_write(&d->ports, (unsigned)(n - d->node), &last);
    }
    words[WORDS_OWN + d->word_count] = last.http;
    words[WORDS_OWN + d->word_count + 1] = last.resp[0] != '\0' ? last.resp : NULL;
    e = spawn_start(&n->process, d->program, words, detail);
    free(words);
    return e;
}

/* Probes the node once. ERR_DENIED is permanent. */
static err_t
node_try(const struct demo *d, const struct demo_node *n, struct err_detail *detail)
{
    struct text_client l = { 0 };
    struct buf rows = { 0 };
    struct slice line;
    err_t e = text_client_open(&l, d->session->way, n->client, USEC_PER_SEC, detail);

    if (!e) {
        e = server_request_line(&l, &line, detail, "version");
        e = e == ERR_IO ? ERR_DENIED : e; /* the node closes the connection on a protocol
                                             mismatch */
        e = e || slice_is(server_request_word(line, 0), "VERSION")
                ? e
                : server_request_refuse(&l, line, detail);
    }
    if (!e && !stat_query_ask(&l, "stats", &rows, NULL) &&
        stat_query_number(stat_query_of(&rows), "pid") != (uint64_t)n->process.pid) {
        e = err_set(detail, ERR_INUSE, "another server answers at %s", n->client);
    }
    buf_free(&rows);
    text_client_close(&l);
    return e;
}

/* Waits until the node replies. ERR_INUSE: it exited because its port is in use. */
static err_t
node_wait(const struct demo *d, struct demo_node *n, struct err_detail *detail)
{
    const struct timespec pause = { .tv_nsec = 20000000 };
    usec_t until = clock_now() + START_MAX;

    while (spawn_is_alive(&n->process, detail)) {
        err_t e = node_try(d, n, detail);

        if (!e || e == ERR_DENIED || clock_now() > until) {
            return e;
        }
        if (interrupt_came()) {
            return err_set(detail, ERR_TIMEOUT, "interrupted");
        }
        nanosleep(&pause, NULL);
    }
    return spawn_port_is_free(n->port) ? ERR_IO : ERR_INUSE;
}

/* Starts another node on free ports. */
static err_t
node_add(struct demo *d, struct err_detail *detail)
{
    struct demo_node *n = &d->node[d->nodes];
    uint32_t port = d->nodes > 0 ? d->node[d->nodes - 1].port + 1u : d->port ? d->port : PORT;
    err_t e = err_set(detail, ERR_RANGE, "no free port found");

    if (d->nodes == DEMO_NODES_MAX) {
        return err_set(detail, ERR_RANGE, "a demo has at most %d nodes", DEMO_NODES_MAX);
    }
    snprintf(n->name, sizeof n->name, "node-%u", d->nodes + 1);
    /* Another process may take a port between the check and the start. Then try the next. */
    for (; e && port <= PORT_MAX; port++) {
        if (!spawn_port_is_free((uint16_t)port) ||
            !spawn_port_is_free((uint16_t)(port + PORT_PEERS))) {
            e = err_set(detail, ERR_INUSE, "port %u or %u is in use", port, port + PORT_PEERS);
        } else {
            n->port = (uint16_t)port;
            snprintf(n->client, sizeof n->client, HOST ":%u", port);
            e = node_start(d, n, detail);
            e = e ? e : node_wait(d, n, detail);
        }
        if (e && ((d->port != 0 && d->nodes == 0) || e != ERR_INUSE)) {
            spawn_end(&n->process, SIGKILL);
            return e;
        }
    }
    d->nodes += !e;
    return e;
}

unsigned
cmd_demo_choose(struct demo *d)
{
    unsigned running = 0;

    for (unsigned i = d->nodes; i-- > 0;) {
        if (spawn_is_alive(&d->node[i].process, NULL) && !d->node[i].is_removed) {
            d->session->place = d->node[i].client;
            running++;
        }
    }
    return running;
}

/* -- settling ---------------------------------------------------------------------------------- */

static bool
demo_is_settled(const struct demo *d, const char *place, unsigned running)
{
    struct text_client l = { .way = d->session->way, .address = place, .timeout = USEC_PER_SEC };
    bool settled = running == 0 || cmd_sync_status_is_settled(&l, running);

    text_client_close(&l);
    return settled;
}

/* Waits until the nodes have settled. Shows live progress on a terminal. */
static err_t
demo_settle(struct demo *d, struct err_detail *detail)
{
    unsigned running = cmd_demo_choose(d);
    usec_t begin = clock_now();
    struct screen live;
    uint64_t copied = 0;
    bool settled = false, ends = false;
    err_t e = ERR_OK;

    screen_begin(&live);
    while (!e && !ends) {
        struct text_table t;
        struct buf text = { 0 };

        settled = demo_is_settled(d, d->session->place, running);
        ends = settled || clock_now() > begin + SETTLE_MAX;
        t = demo_display_nodes(d, false, &copied);
        e = text_table_print(&t, &text, detail);
        if (!e && (live.draws || ends)) {
            screen_show(&live, stat_query_of(&text));
        }
        buf_free(&text);
        text_table_free(&t);
        ends = ends || screen_wait(&live, -1, LOOK_EVERY) == SCREEN_QUIT || interrupt_came();
    }
    screen_end(&live);
    if (!e) {
        demo_display_moves(d);
        printf("%s after %.1f s; %llu keys were copied\n", settled ? "settled" : "not settled",
               (double)(clock_now() - begin) / (double)USEC_PER_SEC, (unsigned long long)copied);
    }
    return e;
}

/* -- subcommands ------------------------------------------------------------------------------- */

/* Fails outside a demo. Unless ret is NULL, finds the node named by the first argument. */
static err_t
demo_find(struct subcommand_call *c, struct demo_node **ret, struct err_detail *d)
{
    struct demo *demo = c->session->demo;
    uint32_t number;

    if (!demo) {
        return err_set(d, ERR_INVALID, "available only in \"magpiectl demo\"");
    }
    if (!ret) {
        return ERR_OK;
    }
    for (unsigned i = 0; i < demo->nodes; i++) {
        if (strcmp(c->argv[0], demo->node[i].name) == 0 ||
            strcmp(c->argv[0], demo->node[i].client) == 0 ||
            (num_parse_u32(slice_of(c->argv[0], strlen(c->argv[0])), &number) && number == i + 1)) {
            *ret = &demo->node[i];
            return ERR_OK;
        }
    }
    return err_set(d, ERR_INVALID, "no node is called %.64s; expected node-1 to node-%u",
                   c->argv[0], demo->nodes);
}

err_t
cmd_demo_show(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct text_table t;
    struct output s;
    uint64_t copied;
    err_t e;

    if (!c->session->demo) {
        e = text_client_reopen(&c->link, d);
        return e ? e : cmd_cluster_nodes(c, ret, d);
    }
    t = demo_display_nodes(c->session->demo, (c->given & SUBCOMMAND_JSON) != 0, &copied);
    if ((c->given & SUBCOMMAND_JSON) != 0) {
        output_begin(&s);
        text_table_json(&s.json, "nodes", &t);
        e = output_end(&s, d);
    } else {
        e = output_list(&t, d);
    }
    text_table_free(&t);
    return e;
}

err_t
cmd_demo_add(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    err_t e = demo_find(c, NULL, d);

    (void)ret;
    if (!e) {
        demo_display_mark(c->session->demo);
        e = node_add(c->session->demo, d);
    }
    return e ? e : demo_settle(c->session->demo, d);
}

err_t
cmd_demo_fail(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct demo_node *n = NULL;
    err_t e = demo_find(c, &n, d);

    if (e) {
        return e;
    }
    if (n->process.pid == 0) {
        fprintf(stderr, "magpiectl: %s is not running\n", n->name);
        *ret = SUBCOMMAND_NO;
        return ERR_OK;
    }
    demo_display_mark(c->session->demo);
    spawn_end(&n->process, SIGKILL);
    return demo_settle(c->session->demo, d);
}

err_t
cmd_demo_heal(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct demo_node *n = NULL;
    err_t e = demo_find(c, &n, d);

    if (e) {
        return e;
    }
    if (n->process.pid != 0) {
        fprintf(stderr, "magpiectl: %s is already running\n", n->name);
        *ret = SUBCOMMAND_NO;
        return ERR_OK;
    }
    demo_display_mark(c->session->demo);
    n->is_removed = false;
    e = node_start(c->session->demo, n, d);
    e = e ? e : node_wait(c->session->demo, n, d);
    return e ? e : demo_settle(c->session->demo, d);
}

err_t
cmd_demo_remove(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct demo *demo = c->session->demo;
    struct demo_node *n = NULL;
    err_t e;

    if (!demo) {
        return cmd_members_remove(c, c->argv[0], d);
    }
    e = demo_find(c, &n, d);
    if (e) {
        return e;
    }
    if (n->is_removed) {
        fprintf(stderr, "magpiectl: %s is removed already\n", n->name);
        *ret = SUBCOMMAND_NO;
        return ERR_OK;
    }
    demo_display_mark(demo);
    e = cmd_members_remove(c, n->name, d);
    if (e) {
        return e;
    }
    n->is_removed = true;
    e = demo_settle(demo, d);
    spawn_end(&n->process, 0);
    return e;
}

/* -- the demo ---------------------------------------------------------------------------------- */

/* Stores the sample keys. */
static err_t
keys_fill(const struct demo *d, uint32_t count, struct err_detail *detail)
{
    struct text_client l = { 0 };
    struct buf out = { 0 };
    struct slice line;
    bool ok = true;
    err_t e;

    for (uint32_t i = 0; ok && i < count; i++) {
        ok = buf_printf(&out, "ms demo:%u 100 q\r\n%0100u\r\n", i, i);
    }
    e = ok && buf_printf(&out, "mn\r\n")
            ? text_client_open(&l, d->session->way, d->session->place, START_MAX, detail)
            : err_set(detail, ERR_NOMEM, "out of memory");
    e = e ? e : text_client_send(&l, stat_query_of(&out), detail);
    e = e ? e : text_client_line(&l, &line, detail);
    e = e || slice_is(line, "MN") ? e : server_request_refuse(&l, line, detail);
    text_client_close(&l);
    buf_free(&out);
    return e;
}

/* Signals all nodes before waiting for any, so that none moves its data to another. */
static void
demo_end(struct demo *d)
{
    spawn_end(&d->gateway.process, SIGKILL);
    for (unsigned i = 0; i < d->nodes; i++) {
        if (d->node[i].process.pid != 0) {
            kill(d->node[i].process.pid, SIGTERM);
        }
    }
    for (unsigned i = 0; i < d->nodes; i++) {
        spawn_end(&d->node[i].process, 0);
    }
}

/* Returns the address for clients. */
static const char *
demo_address(const struct demo *d)
{
    return d->gateway.process.pid != 0 ? d->gateway.client : d->session->place;
}

/* The nodes are usable without a gateway, so a failure is only reported. */
static void
gateway_add(struct demo *d)
{
    struct demo_node *g = &d->gateway;
    struct err_detail detail;
    err_t e = err_set(&detail, ERR_INUSE, "no port below %u is free", d->node[0].port);

    demo_ports_choose_gateway(&d->ports, d->node[0].port, &g->port, &d->gateway_resp_port);
    snprintf(g->name, sizeof g->name, "gateway");
    snprintf(g->client, sizeof g->client, HOST ":%u", g->port);
    if (g->port != 0) {
        e = node_start(d, g, &detail);
        e = e ? e : node_wait(d, g, &detail);
    }
    if (e) {
        spawn_end(&g->process, SIGKILL);
        fprintf(stderr, "magpiectl: the gateway did not start: %s\n", detail.text);
    }
}

static err_t
demo_begin(struct demo *d, uint32_t nodes, uint32_t keys, struct err_detail *detail)
{
    const struct timespec pause = { .tv_nsec = LOOK_EVERY * 1000 };
    usec_t until = clock_now() + SETTLE_MAX;
    err_t e = spawn_find(d->program, detail);

    for (uint32_t i = 0; !e && i < nodes; i++) {
        e = node_add(d, detail);
        (void)cmd_demo_choose(d);
    }
    if (!e) {
        gateway_add(d);
    }
    while (!e && !demo_is_settled(d, demo_address(d), nodes)) {
        if (interrupt_came() || clock_now() > until) {
            return err_set(detail, ERR_TIMEOUT, "the nodes did not form a cluster");
        }
        nanosleep(&pause, NULL);
    }
    return e || keys == 0 ? e : keys_fill(d, keys, detail);
}

static err_t
demo_greet(struct demo *d, struct err_detail *detail)
{
    struct text_table t;
    uint64_t copied;
    err_t e;

    demo_display_mark(d);
    t = demo_display_nodes(d, false, &copied);
    e = output_list(&t, detail);
    text_table_free(&t);
    puts("These nodes are one cache; each of them serves every key.");
    if (d->gateway.process.pid != 0) {
        printf("Connect clients to the gateway, which survives the loss of a node: %s\n",
               d->gateway.client);
    }
    if (d->gateway.process.pid != 0 && d->gateway_resp_port != 0) {
        printf("Its Redis port: %u\n", d->gateway_resp_port);
    }
    demo_ports_print(&d->ports, d->nodes);
    puts("Try: set a 1, where a, add-node, fail-node 2, heal-node 2, remove-node 1.\n"
         "\"help\" lists the commands, \"exit\" stops the nodes.");
    return e;
}

err_t
cmd_demo_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct subcommand_session session = { .timeout = c->timeout, .way = c->link.way,
                                          .outsider = c->link.way, .in_shell = true };
    struct demo *demo;
    uint32_t nodes, keys, port;
    err_t e = c->session->in_shell ? err_set(d, ERR_INVALID, "already in a shell") : ERR_OK;

    e = e ? e : server_request_number(c->nodes, "nodes", 1, DEMO_NODES_MAX, NODES, &nodes, d);
    e = e ? e : server_request_number(c->keys, "keys", 0, KEYS_MAX, KEYS, &keys, d);
    e = e ? e : server_request_number(c->port, "port", 1, PORT_MAX, 0, &port, d);
    if (e) {
        return e;
    }
    demo = calloc(1, sizeof *demo);
    if (!demo) {
        return err_set(d, ERR_NOMEM, "out of memory");
    }
    *demo = (struct demo){ .session = &session, .words = c->argv, .word_count = c->argc,
                           .port = port };
    demo_ports_init(&demo->ports, c->argc, c->argv);
    session.demo = demo;
    interrupt_catch();
    e = demo_begin(demo, nodes, keys, d);
    e = e ? e : demo_greet(demo, d);
    if (!e) {
        *ret = cmd_shell_loop(&session);
    }
    demo_end(demo);
    free(demo);
    return e;
}
