/*
 * regions.c - fuzzes all that a node reads for its regions: the setting, the report in a pong, the
 * commands of another region, and the replies on both connections of a link.
 *
 * Whatever comes, a link sends only whole commands for its own keys, and nothing leaks.
 */
#include "drive.h"
#include "frames.h"
#include "node/region/region_link.h"
#include "proto/region_codec.h"
#include "store/store_replication.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

static struct drive_node n;
static struct drive client;
static struct region_link_context context;
static struct region_link other;

static void
commands_check(struct region_conn *c)
{
    struct slice rest = slice_of(c->out.ptr, c->out.len);
    struct text_parser parser = { 0 };
    static struct command command;

    for (size_t used; rest.len > 0; rest = slice_from(rest, used)) {
        enum text_result result = text_parse(&parser, rest, &command, &used);

        assert(result == TEXT_CMD && (command.key.len <= 2 || command.op == OP_DELETE_PREFIX));
        assert(op_has(command.op, CMD_REGION) || command.op == OP_DELETE_PREFIX);
        used += command.has_value ? command.value_len + 2 : 0;
    }
    c->out_sent = c->out.len;
}

static void
reply_add(struct frames_in *in, struct region_conn *c, unsigned which)
{
    static const char *const replies[] = { "HD\r\n",
                                           "NF\r\n",
                                           "EX\r\n",
                                           "EN\r\n",
                                           "VA 2 9 1 0 0 0 7\r\nab\r\n",
                                           "VA 2000000 9 0 0 0 0 0\r\n",
                                           "SERVER_ERROR object too large for cache\r\n" };
    struct region_status status = { .name = "us", .clock = context.clock, .knows_sender = true };
    struct slice bytes = which < 7 ? slice_of(replies[which], strlen(replies[which]))
                                   : frames_bytes(in, which == 7 ? 0 : frames_u8(in));

    if (c->state == REGION_CONN_OPEN) {
        frames_add(&c->in, bytes.ptr, bytes.len);
        bool ok = which != 7 || region_codec_write_status(&c->in, &status);

        assert(ok);
    }
}

static void
command_send(struct frames_in *in)
{
    static const char *const keys[] = { "w", "d", "x", ">w" };
    unsigned verb = frames_u8(in), key = frames_u8(in);
    uint64_t version = context.clock + ((uint64_t)frames_u16(in) << (key / 4)) - 1000;
    struct record r = { .key = slice_of(keys[key % 4], strlen(keys[key % 4])),
                        .value = SLICE("value"),
                        .version = verb & 128 ? frames_u8(in) : version,
                        .touches = (uint16_t)frames_u16(in),
                        .expires = verb & 64 ? frames_u16(in) : 0,
                        .stale = verb & 32,
                        .win_sent = verb & 16 };
    struct buf out = { 0 };
    bool ok = region_codec_write_command(&out, (enum region_verb) "GJTDAPSW"[verb % 8], &r,
                                         verb & 8 ? version : 0);

    assert(ok);
    if (client.session != NULL) {
        (void)drive_turn(&client, out.ptr, out.len, DRIVE_ALL, DRIVE_ALL);
    }
    buf_free(&out);
}

static void
step(struct frames_in *in)
{
    static const uint8_t steps[] = { REGION_STEP_READ,   REGION_STEP_ERASE, REGION_STEP_DELETE,
                                     REGION_STEP_PREFIX, REGION_STEP_JUDGE, REGION_STEP_WALK };
    unsigned what = frames_u8(in);
    struct region_entry e = { .version = 5, .step = steps[what / 8 % 6], .key_len = 1 };

    if (what % 8 < 3) {
        reply_add(in, &other.side[what % 8 > 0].conn, what / 8 % 10);
    } else if (what % 8 == 3) {
        region_link_queue(&other, &e, "w", 200);
    } else if (what % 8 == 4) {
        e.step = REGION_STEP_JUDGE;
        (void)!region_link_list(&other, &e, "w");
    } else if (what % 8 == 5) {
        context.now += (usec_t)what * 10 * USEC_PER_MSEC;
    } else {
        command_send(in);
    }
    region_link_receive(&other);
    for (unsigned i = 0; i < REGION_SIDES; i++) {
        struct region_conn *c = &other.side[i].conn;

        c->state = c->state == REGION_CONN_WANTED ? REGION_CONN_OPEN : c->state;
    }
    region_link_send(&other);
    commands_check(&other.side[REGION_HERE].conn);
    commands_check(&other.side[REGION_THERE].conn);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct frames_in in = { bytes, len };
    char text[SETTINGS_TEXT_MAX] = "";
    struct region_report report;
    struct region_list list;

    memcpy(text, len > 0 ? bytes : (const uint8_t *)"", len < sizeof text ? len : sizeof text - 1);
    assert(region_list_parse("eu", text, &list, NULL) == ERR_OK || list.count == 0);
    (void)region_codec_read_report(slice_of(bytes, len), &report);

    drive_node_init(&n, (const char *const[]){ "cluster=yes", "region=eu", "regions=us=x", NULL });
    err_t e = settings_set_pools(node_config_begin(n.node),
                                 "w prefix=w regions=writes\nd prefix=d regions=deletes\n", NULL);

    e = e ? e : node_config_commit(n.node, NULL, NULL);
    assert(!e && regions_travel(n.node));
    node_config_end(n.node);
    drive_init(&client, &n, SESSION_TEXT);
    context = (struct region_link_context){ .node = n.node, .name = "eu", .now = n.now };
    context.clock = store_version_at(n.node->store, n.now);
    region_link_init(&other, &(struct region_list_entry){ "us", "x" }, &context);
    while (in.left > 0) {
        step(&in);
    }
    region_link_fini(&other);
    drive_fini(&client);
    drive_node_fini(&n);
    return 0;
}
