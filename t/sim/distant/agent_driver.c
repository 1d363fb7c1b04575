#include "agent_driver.h"
#include "cluster/view.h"
#include "node/region/region_marks.h"
#include "settings/region_list.h"
#include "store/store_replication.h"
#include <stdio.h>

#define BATCH_TIME MSEC(1)
#define DIAL_MAX   SECONDS(5)
#define IDLE_EVERY MSEC(100)

static void
on_ready(void *arg)
{
    struct machine *m = arg;

    timer_hasten(&globe.world, &m->step, globe.world.now + BATCH_TIME);
}

static void
socket_close(struct machine_socket *s)
{
    if (s->tcp != NULL) {
        tcp_reset(s->tcp);
        s->tcp = NULL;
    }
}

static void
conn_fail(struct region_conn *c, const char *reason)
{
    c->state = REGION_CONN_FAILED;
    snprintf(c->reason, sizeof c->reason, "%s", reason);
}

static void
socket_connect(struct machine *m, struct machine_socket *s, struct region_conn *c)
{
    unsigned own = m->host.index, far = SITE_FOREIGN + m->region->index;

    s->number = c->number;
    s->give_up = globe.world.now + DIAL_MAX;
    if (c->address[0] == '\0') {
        s->tcp = tcp_connect(&m->region->paths, own, own, PORT_TRUSTED, on_ready, m);
        return;
    }
    struct region *to = &globe.region[c->address[strlen("notls:r")] - '0'];
    struct machine *node = region_any_node(to);

    if (node == NULL) {
        conn_fail(c, "connection refused");
    } else {
        s->tcp = tcp_connect(&to->paths, far, to->has_gateway ? SITE_GATEWAY : node->host.index,
                             PORT_REGION, on_ready, m);
    }
}

/* Opens or closes the socket as the agent wants it, and sends. */
static void
socket_send(struct machine *m, struct machine_socket *s, struct region_conn *c)
{
    bool is_wanted = c->state == REGION_CONN_WANTED;

    if (s->number != c->number || !(is_wanted || c->state == REGION_CONN_OPEN)) {
        socket_close(s);
    }
    if (is_wanted && s->tcp == NULL) {
        socket_connect(m, s, c);
    }
    if (c->state == REGION_CONN_OPEN && c->out_sent < c->out.len) {
        struct iovec rest = { c->out.ptr + c->out_sent, c->out.len - c->out_sent };
        ssize_t n = tcp_send(s->tcp, &rest, 1);

        c->out_sent += n > 0 ? (size_t)n : 0;
    }
}

static void
socket_receive(struct machine_socket *s, struct region_conn *c)
{
    if (c->state == REGION_CONN_WANTED && tcp_is_open(s->tcp)) {
        c->state = REGION_CONN_OPEN;
    } else if (c->state == REGION_CONN_WANTED && globe.world.now > s->give_up) {
        conn_fail(c, "timeout");
    }
    if (tcp_has_news(s->tcp)) {
        sim_need(buf_reserve(&c->in, tcp_readable(s->tcp) + 1));
        ssize_t n = tcp_recv(s->tcp, c->in.ptr + c->in.len, tcp_readable(s->tcp) + 1);

        if (n > 0) {
            c->in.len += (size_t)n;
        } else {
            conn_fail(c, "the server has closed the connection");
        }
    }
}

static void
on_step(void *arg)
{
    struct machine *m = arg;
    struct host *h = &m->host;

    if (m->agent == NULL && h->stopped == 0 && region_list_is_set(h->node->settings)) {
        sim_need((m->agent = region_agent_new(h->node)) != NULL);
    }
    if (m->agent == NULL || h->stopped > 0) {
        timer_set(&globe.world, &m->step, globe.world.now + IDLE_EVERY);
        return;
    }
    for (unsigned i = 0; i < 2 * GLOBE_REGIONS; i++) {
        if (m->socket[i].tcp != NULL) {
            socket_receive(&m->socket[i], region_agent_conn(m->agent, i));
        }
    }
    usec_t wait = region_agent_step(m->agent, atomic_load(&h->node->view), host_now(h));

    timer_set(&globe.world, &m->step, globe.world.now + (wait > 0 ? wait : 20));
    for (unsigned i = 0; i < 2 * GLOBE_REGIONS; i++) {
        socket_send(m, &m->socket[i], region_agent_conn(m->agent, i));
    }
}

void
agent_driver_start(struct machine *m)
{
    timer_init(&m->step, on_step, m);
    timer_set(&globe.world, &m->step, globe.world.now + BATCH_TIME);
}

void
agent_driver_stop(struct machine *m)
{
    timer_stop(&globe.world, &m->step);
    for (unsigned i = 0; i < REGION_AGENT_CONNS; i++) {
        socket_close(&m->socket[i]);
    }
    region_agent_free(m->agent);
    m->agent = NULL;
}

static double
seconds_of(uint64_t version)
{
    return version != 0 ? (double)(store_time_of(version) - HOST_START) / 1e6 : 0;
}

typeof(region_marks_step) __real_region_marks_step, __wrap_region_marks_step;

/* Watches what decides about comparisons. */
bool
__wrap_region_marks_step(struct region_marks *marks, const struct region_input *in)
{
    bool has_moved = __real_region_marks_step(marks, in);
    struct machine *m = globe_machine_of(in->node->store);
    char text[sizeof m->traced];

    if (marks->own.mark != 0 && store_time_of(marks->own.mark) < HOST_START - globe.skew) {
        sim_fail(&globe.world, "the mark of r%u falls below any that a node has had",
                 m->region->index);
    }
    if (globe.world.trace) {
        snprintf(text, sizeof text,
                 "debt %d, gap %.3f, checked %d%d%d, quiet %d, closed %d, dropped %.1f %.1f %.1f, "
                 "sole %x",
                 marks->debt, seconds_of(marks->own.gap), marks->checked[0] >= marks->own.gap,
                 marks->checked[1] >= marks->own.gap, marks->checked[2] >= marks->own.gap,
                 marks->all.is_quiet, marks->own.is_closed, seconds_of(marks->own.tail.dropped[0]),
                 seconds_of(marks->own.tail.dropped[1]), seconds_of(marks->own.tail.dropped[2]),
                 marks->own.tail.waiting.sole);
        if (strcmp(text, m->traced) != 0) {
            strcpy(m->traced, text);
            sim_trace(&globe.world, "r%u node %u: %s, mark %.3f", m->region->index, m->host.index,
                      text, (double)(store_time_of(marks->own.mark) - HOST_START) / 1e6);
        }
    }
    return has_moved;
}
