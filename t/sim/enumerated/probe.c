#include "probe.h"
#include "../cluster/sim_host.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define READ_BYTES 8192u
#define LAST_REPLY "MN\r\n"
#define DEAD_STAT  "STAT dead "

static void
probe_end(struct probe *p)
{
    if (p->tcp != NULL) {
        tcp_reset(p->tcp);
        p->tcp = NULL;
        timer_stop(p->world, &p->look);
    }
}

static void
probe_on_look(void *arg)
{
    struct probe *p = arg;
    const size_t last = strlen(LAST_REPLY);
    ssize_t n = 1;

    while (tcp_is_open(p->tcp) && p->out.len > 0 && n > 0) {
        n = tcp_send(p->tcp, &(struct iovec){ p->out.ptr, p->out.len }, 1);
        buf_shift(&p->out, n > 0 ? (size_t)n : 0);
    }
    while (p->tcp != NULL && tcp_has_news(p->tcp)) {
        sim_need(buf_reserve(&p->in, READ_BYTES + 1));
        n = tcp_recv(p->tcp, p->in.ptr + p->in.len, READ_BYTES);
        p->in.len += n > 0 ? (size_t)n : 0;
        p->in.ptr[p->in.len] = '\0';
        if (n <= 0 || (p->in.len >= last && !strcmp(p->in.ptr + p->in.len - last, LAST_REPLY))) {
            probe_end(p);
        }
    }
}

static void
probe_on_ready(void *arg)
{
    struct probe *p = arg;

    timer_hasten(p->world, &p->look, p->world->now + 1);
}

void
probe_send(struct probe *p, struct sim_network *paths, unsigned node)
{
    p->world = paths->world;
    sim_need(buf_printf(&p->out, "mn\r\n"));
    timer_init(&p->look, probe_on_look, p);
    p->tcp = tcp_connect(paths, PROBE_SITE, node, HOST_PORT_CLIENT, probe_on_ready, p);
}

void
probe_await(struct sim_clock *world, struct probe *probes, unsigned count, usec_t until)
{
    for (struct probe *p = probes; p < probes + count; p++) {
        while (p->tcp != NULL && sim_clock_step(world, until)) {
        }
        probe_end(p);
    }
}

static const char *
line_take(struct probe *p)
{
    char *line = p->in.len > 0 ? p->in.ptr + p->taken : NULL;
    char *end = line != NULL ? strstr(line, "\r\n") : NULL;

    if (end == NULL) {
        return "no reply";
    }
    *end = '\0';
    p->taken = (size_t)(end + 2 - p->in.ptr);
    return line;
}

const char *
probe_take(struct probe *p)
{
    const char *line = line_take(p);

    return strncmp(line, "VA ", 3) == 0 ? line_take(p) : line;
}

void
probe_fini(struct probe *p)
{
    probe_end(p);
    buf_free(&p->out);
    buf_free(&p->in);
    *p = (struct probe){ 0 };
}

static struct probe_status
status_parse(const struct probe *p)
{
    const char *text = p->in.len > 0 ? p->in.ptr : "";
    const char *dead = strstr(text, DEAD_STAT);
    struct probe_status s = { .answers = dead != NULL && strstr(text, LAST_REPLY) != NULL };

    if (!s.answers) {
        return s;
    }
    s.dead = (unsigned)strtoul(dead + strlen(DEAD_STAT), NULL, 10);
    for (unsigned node = 0; node < NODES; node++) {
        char line[64];

        snprintf(line, sizeof line, "%016" PRIx64 ":state alive\r", (uint64_t)host_id(node));
        s.alive |= (unsigned)(strstr(text, line) != NULL) << node;
    }
    s.is_isolated = strstr(text, "STAT isolated yes\r") != NULL;
    s.is_in_sync = strstr(text, "STAT sync_status all\r") != NULL && s.alive == (1u << NODES) - 1;
    return s;
}

void
probe_ask_status(struct sim_network *paths, unsigned nodes, usec_t until,
                 struct probe_status ret[static NODES])
{
    struct probe probes[NODES] = { 0 };

    for (unsigned node = 0; node < NODES; node++) {
        if ((nodes >> node & 1) != 0) {
            sim_need(buf_printf(&probes[node].out, "stats cluster\r\n"));
            probe_send(&probes[node], paths, node);
        }
    }
    probe_await(paths->world, probes, NODES, until);
    for (unsigned node = 0; node < NODES; node++) {
        ret[node] = status_parse(&probes[node]);
        probe_fini(&probes[node]);
    }
}
