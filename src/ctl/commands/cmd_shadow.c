/*
 * cmd_shadow.c - replays captured traffic on a trial cluster. Tested in t/system/shadow.py.
 *
 * libpcap only reads blocking streams, so the connections are served whenever it asks for input.
 * A pipe never waits for the target: commands are skipped. A file waits, and skips none.
 */
#define _GNU_SOURCE /* fopencookie() */
#include "config.h"
#include "ctl/cli/interrupt.h"
#include "ctl/cli/server_request.h"
#include "ctl/cli/stat_query.h"
#include "ctl/commands/commands.h"
#include "ctl/commands/shadow_links.h"
#include "ctl/commands/shadow_verdict.h"
#include "proto/capture.h"
#ifdef MAGPIE_PCAP
#include <errno.h>
#include <fcntl.h>
#include <pcap/pcap.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define TAKEOVER_KEY    "magpie:takeover"
#define DENIED          "CLIENT_ERROR access denied"
#define PIPE_BYTES      (1 << 20)  /* read at once from a pipe */
#define FILE_BYTES      (32 << 10) /* and from a file; this limits its new connections */
#define ENDING_MAX      64u        /* a file waits while so many connections are closing */
#define WAIT_MSEC       100
#define PROGRESS_PERIOD (2 * USEC_PER_SEC)

struct shadow {
    struct subcommand_call *call;
    struct capture capture;
    struct shadow_links links;
    struct shadow_sample before;
    int input;
    bool is_pipe;
    const char *failure; /* if set, the replay ends with this error */
    struct slice probe;  /* is sent each second */
    unsigned long long commands, shown_commands, bytes, skipped_bytes, logins, login_bytes;
    usec_t probed_at, shown_at;
    char buffer[PIPE_BYTES];
};

/* Refuses a target that is not Magpie or has taken over. Prepares the probe and the connections. */
static err_t
target_open(struct shadow *s, struct err_detail *d)
{
    struct text_client *l = &s->call->link;
    struct sockaddr_storage own = { 0 };
    struct buf stats = { 0 };
    struct slice reply;
    err_t e = stat_query_ask(l, "stats", &stats, d);
    /* A server without logins would store the password. */
    bool logs_in =
        s->call->members.hello.len > 0 && stat_query_number(stat_query_of(&stats), "auth_cmds") > 0;

    buf_free(&stats);
    e = e ? e : server_request_line(l, &reply, d, "mg " TAKEOVER_KEY);
    if (e) {
        return e;
    }
    s->probe = SLICE("mg " TAKEOVER_KEY "\r\n");
    if (slice_is(reply, "HD")) {
        return err_set(d, ERR_DENIED, "%s is no trial cluster: it has the key " TAKEOVER_KEY,
                       l->address);
    }
    if (memmem(reply.ptr, reply.len, DENIED, strlen(DENIED))) {
        fprintf(stderr, "warning: this tenant may not read " TAKEOVER_KEY
                        "; stop shadow before a takeover\n");
        s->probe = SLICE("mn\r\n"); /* still detects a dead target, and causes no errors */
    } else if (!slice_is(reply, "EN") && !slice_is(reply, "ERROR")) {
        return server_request_refuse(l, reply, d);
    }
    if (getsockname(l->link.fd, (struct sockaddr *)&own, &(socklen_t){ sizeof own }) == 0) {
        (void)sockaddr_to_addr((struct sockaddr *)&own, &s->capture.own); /* not a Unix socket's */
    }
    e = shadow_verdict_sample(s->call, &s->before, d);
    if (e == ERR_UNKNOWN) {
        return err_set(d, ERR_DENIED, "%s is not Magpie, or too old", l->address);
    }
    return e ? e : shadow_links_open(&s->links, s->call, logs_in, d);
}

/* True if the server is a member, the target, or has the target's port while both are local. */
static bool
is_target(const struct shadow *s, const struct addr *server)
{
    char text[ADDR_TEXT_MAX], row[2 * ADDR_TEXT_MAX];
    int len = snprintf(row, sizeof row, ":client %s\r\n", addr_print(server, text));
    struct slice members = stat_query_of(&s->before.cluster);
    struct addr target, source;

    if (memmem(members.ptr, members.len, row, (size_t)len)) {
        return true;
    }
    if (!sockaddr_to_addr((const struct sockaddr *)&s->links.target, &target) ||
        target.port != server->port) {
        return false;
    }
    bool target_is_local = addr_is_loopback(&target) || addr_has_same_ip(&target, &s->capture.own);
    bool server_is_local = addr_is_loopback(server) ||
                           (sockaddr_towards(server, &source) && addr_has_same_ip(server, &source));

    return addr_has_same_ip(&target, server) || (target_is_local && server_is_local);
}

static void
event_take(void *arg, enum capture_event event, struct capture_flow *f, struct slice bytes)
{
    struct shadow *s = arg;

    if (event == CAPTURE_END) {
        shadow_links_end(&s->links, &f->user[SHADOW_TEXT], SHADOW_TEXT);
        shadow_links_end(&s->links, &f->user[SHADOW_BINARY], SHADOW_BINARY);
    } else if (event == CAPTURE_TLS) {
        if (!is_target(s, &f->server)) {
            s->failure = "the traffic has TLS; capture it where it is not encrypted";
        }
    } else if (!f->has_told && is_target(s, &f->server)) {
        s->failure = "the captured server is the target itself; check -s and tcpdump's filter";
    } else if (event != CAPTURE_NAT && !s->failure) {
        void **slot = &f->user[shadow_links_protocol(bytes)];

        s->bytes += bytes.len;
        s->logins += event == CAPTURE_LOGIN;
        s->login_bytes += event == CAPTURE_LOGIN ? bytes.len : 0;
        if (event != CAPTURE_LOGIN && shadow_links_send(&s->links, slot, bytes, s->is_pipe)) {
            s->commands++;
        } else {
            s->skipped_bytes += bytes.len;
        }
    }
}

static struct shadow_counts
counts_of(const struct shadow *s)
{
    struct shadow_counts n = { .commands = s->commands, .lost_bytes = s->capture.lost };
    double total = (double)(s->bytes + n.lost_bytes);

    n.failed_connections = s->links.failed_count;
    n.unsent_bytes = s->skipped_bytes + s->links.unsent_bytes;
    n.logins = s->logins;
    n.login_bytes = s->login_bytes;
    n.sent_bytes = s->bytes > n.unsent_bytes ? s->bytes - n.unsent_bytes : 0;
    n.skipped_percent = total > 0 ? 100 * (double)(n.unsent_bytes + n.lost_bytes) / total : 0;
    return n;
}

/* Waits for the connections or for `input`, which may be -1, and serves the connections.
 * Returns true if the input is readable. */
static bool
serve(struct shadow *s, int input, int wait_msec)
{
    struct pollfd fds[] = { { input, POLLIN, 0 }, { s->links.epoll, POLLIN, 0 } };
    bool is_readable = poll(fds, 2, wait_msec) > 0 && fds[0].revents != 0;
    usec_t now = clock_now();

    shadow_links_serve(&s->links);
    if (s->links.has_probe_hit) {
        s->failure = "the target has taken over: it has the key " TAKEOVER_KEY;
    } else if (s->links.failed_count > 0 && !s->is_pipe) {
        s->failure = "a connection to the target failed";
    }
    if (now - s->shown_at >= PROGRESS_PERIOD) {
        double seconds = (double)(now - s->shown_at) / USEC_PER_SEC;

        fprintf(stderr, "replayed %.0f commands/s on %llu connections; skipped %.1f %%%s",
                (double)(s->commands - s->shown_commands) / seconds,
                s->links.open_count - (s->links.probe ? 1 : 0), counts_of(s).skipped_percent,
                isatty(STDERR_FILENO) ? "\033[K\r" : "\n");
        s->shown_at = now;
        s->shown_commands = s->commands;
    }
    return is_readable;
}

/* True if a file may be read further. */
static bool
has_caught_up(const struct shadow *s)
{
    return s->links.queued_bytes == 0 && s->links.ending_count < ENDING_MAX;
}

/* Reads for libpcap, and serves the connections meanwhile. Returns 0 if the replay must end. */
static ssize_t
input_read(void *arg, char *room, size_t size)
{
    struct shadow *s = arg;
    bool may_read = false;

    s->links.active_at = clock_now();
    while (!may_read && !s->failure && !interrupt_came()) {
        if (clock_now() - s->probed_at >= USEC_PER_SEC) {
            s->probed_at = clock_now();
            (void)shadow_links_send(&s->links, &s->links.probe, s->probe, false); /* is repeated */
        }
        if (s->is_pipe) {
            may_read = serve(s, s->input, WAIT_MSEC);
        } else if (clock_now() - s->links.active_at > s->call->link.timeout) {
            s->failure = "the target has timed out";
        } else {
            serve(s, -1, has_caught_up(s) ? 0 : WAIT_MSEC);
            may_read = has_caught_up(s);
        }
    }
    return may_read && !s->failure ? read(s->input, room, size) : 0;
}

/* Ends all flows, and waits while the target executes their commands; after Ctrl-C, for 1 s. */
static void
replay_finish(struct shadow *s)
{
    usec_t began = clock_now();
    bool is_late = false;

    for (size_t i = 0; i < CAPTURE_FLOWS; i++) {
        capture_end(&s->capture, &s->capture.flow[i]);
    }
    shadow_links_end(&s->links, &s->links.probe, SHADOW_TEXT);
    s->links.active_at = began;
    while (s->links.open_count > 0 && !s->failure && !is_late) {
        serve(s, -1, WAIT_MSEC);
        is_late = interrupt_came() ? clock_now() - began > USEC_PER_SEC
                                   : clock_now() - s->links.active_at > s->call->link.timeout;
    }
    if (is_late) {
        s->links.failed_count += s->links.open_count;
    }
    if (is_late && !s->is_pipe && !interrupt_came()) {
        s->failure = "the target has timed out";
    }
    shadow_links_close(&s->links);
}

static err_t
replay(struct shadow *s, pcap_t *pcap, enum subcommand_exit *ret, struct err_detail *d)
{
    int link = pcap_datalink(pcap), status = 0;
    struct pcap_pkthdr *header;
    const u_char *packet;

    if (link != LINK_ETHERNET && link != LINK_COOKED && link != LINK_COOKED2) {
        return err_set(d, ERR_IO, "the capture has an unknown link type; use tcpdump -i any");
    }
    while (!s->failure && (status = pcap_next_ex(pcap, &header, &packet)) == 1) {
        capture_add(&s->capture, (enum tcp_segment_link)link, slice_of(packet, header->caplen));
    }
    replay_finish(s);
    struct shadow_counts counts = counts_of(s);
    err_t e = ERR_OK;

    if (s->commands > 0 || !s->failure) {
        e = shadow_verdict_print(s->call, &s->before, &counts, ret, d);
    }
    if (s->failure || (status == PCAP_ERROR && !interrupt_came())) {
        return err_set(d, ERR_IO, "%s", s->failure ? s->failure : pcap_geterr(pcap));
    }
    return e;
}

/* Opens the input as a stream for libpcap, and replays it. */
static err_t
input_replay(struct shadow *s, const char *name, enum subcommand_exit *ret, struct err_detail *d)
{
    FILE *stream = fopencookie(s, "r", (cookie_io_functions_t){ .read = input_read });
    char why[PCAP_ERRBUF_SIZE] = "out of memory";
    pcap_t *pcap = NULL;

    if (stream && setvbuf(stream, s->buffer, _IOFBF, s->is_pipe ? PIPE_BYTES : FILE_BYTES) == 0) {
        pcap = pcap_fopen_offline(stream, why);
    }
    if (!pcap) {
        if (stream) {
            fclose(stream);
        }
        return err_set(d, ERR_IO, "%s: %s", name, s->failure ? s->failure : why);
    }
    err_t e = replay(s, pcap, ret, d);

    pcap_close(pcap); /* closes the stream */
    return e;
}

err_t
cmd_shadow_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    const char *name = c->argv[0];
    struct shadow *s = calloc(1, sizeof *s);
    struct stat file;
    err_t e;

    if (!s) {
        return err_set(d, ERR_NOMEM, "out of memory");
    }
    s->call = c;
    s->capture.tell = event_take;
    s->capture.arg = s;
    s->shown_at = clock_now();
    s->input = strcmp(name, "-") == 0 ? dup(STDIN_FILENO) : open(name, O_RDONLY | O_CLOEXEC);
    if (s->input < 0 || fstat(s->input, &file) < 0) {
        e = err_set(d, ERR_IO, "%s: %s", name, strerror(errno));
    } else if (!(e = target_open(s, d))) {
        s->is_pipe = !S_ISREG(file.st_mode);
        (void)fcntl(s->input, F_SETPIPE_SZ, PIPE_BYTES); /* a smaller pipe works too */
        interrupt_catch();
        e = input_replay(s, name, ret, d);
    }
    shadow_links_close(&s->links);
    shadow_verdict_sample_fini(&s->before);
    if (s->input >= 0) {
        close(s->input);
    }
    free(s);
    return e;
}
#else
err_t
cmd_shadow_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    (void)c;
    (void)ret;
    return err_set(d, ERR_UNKNOWN, "this program was built without libpcap, which shadow needs");
}
#endif
