/*
 * fake_node.h - fakes a node with canned replies, for tests of admin/. Include it once per program.
 */
#pragma once
#include "admin/admin.h"
#include <stdio.h>
#include <stdlib.h>

struct fake_answer {
    const char *question; /* its prefix, starting with the node: "@host:port " */
    const char *answer;   /* NULL: a timeout */
};

/* Ends with a row with a NULL question. An unlisted question gets "ERROR". */
static const struct fake_answer *fake_answers;
/* All requests so far, each terminated by NUL. */
static struct buf fake_asked;

static inline err_t
fake_ask_at(const char *place, const struct slice *part, size_t parts, struct buf *ret,
            struct err_detail *d)
{
    size_t from = fake_asked.len;
    const struct fake_answer *row = fake_answers;
    bool ok = place == NULL || buf_printf(&fake_asked, "@%s ", place);

    for (size_t i = 0; i < parts; i++) {
        ok = ok && buf_add(&fake_asked, part[i].ptr, part[i].len);
    }
    ok = ok && buf_add(&fake_asked, "", 1);
    while (row != NULL && row->question != NULL &&
           strncmp(fake_asked.ptr + from, row->question, strlen(row->question)) != 0) {
        row++;
    }
    if (row != NULL && row->question != NULL && row->answer == NULL) {
        return err_set(d, ERR_TIMEOUT, "no answer in time");
    }
    ok = ok &&
         buf_printf(ret, "%s", row != NULL && row->question != NULL ? row->answer : "ERROR\r\n");
    return ok ? ERR_OK : ERR_NOMEM;
}

static inline err_t
fake_ask(void *arg, const struct slice *part, size_t parts, struct buf *ret, struct err_detail *d)
{
    (void)arg;
    return fake_ask_at(NULL, part, parts, ret, d);
}

static inline bool
fake_ask_members(void *arg, struct member_request *r, size_t count)
{
    (void)arg;
    for (; count > 0; count--, r++) {
        for (struct slice rest = slice_of(r->lines.ptr, r->lines.len); rest.len > 0 && !r->error;) {
            const char *end = memchr(rest.ptr, '\n', rest.len);
            struct slice line = slice_of(rest.ptr, (size_t)(end + 1 - rest.ptr));

            r->error = fake_ask_at(r->address, &line, 1, &r->replies, &r->why);
            rest = slice_from(rest, line.len);
        }
    }
    return true;
}

/* Counts the requests with this prefix. */
static inline unsigned
fake_count(const char *question)
{
    unsigned count = 0;

    for (size_t at = 0; at < fake_asked.len; at += strlen(fake_asked.ptr + at) + 1) {
        count += strncmp(fake_asked.ptr + at, question, strlen(question)) == 0;
    }
    return count;
}

/* A lone node that serves HTTP on its own machine, without a token. */
static struct admin fake_admin = {
    .backend = { .ask = fake_ask, .ask_members = fake_ask_members },
    .client = "127.0.0.1:11211",
    .name = "cache-1",
    .host = "127.0.0.1",
    .token = "",
    .loopback = true,
};
