/*
 * udp_client.h - sends datagrams without a socket, for unit tests of node/session/udp_session.h.
 *
 * Include it once per program. The test creates `mail` and sets `mail_now`.
 */
#pragma once
#include "node/session/udp_session.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <string.h>

#define MAIL_ID 0x1234u /* of every request of ask() */

static struct udp_session *mail;
static const usec_t *mail_now; /* the clock of its node */

/* What was sent. */
static struct {
    char   data[UDP_SESSION_DATA + 1];
    size_t len; /* of data */
    unsigned id, number, total, reserved;
} sent[128];
static unsigned sent_count;
static bool lossy; /* the socket drops everything */
static bool unlooked; /* datagrams are sent but not recorded */

/* Sends one datagram of the reply. Returns false if there is none. */
static inline bool
send_one(void)
{
    struct iovec iov[UDP_SESSION_SPANS];
    int count = udp_session_tx(mail, iov);
    const unsigned char *head = iov[0].iov_base;

    if (count == 0) {
        return false;
    }
    if (lossy) {
        udp_session_tx_drop(mail);
        return true;
    }
    if (unlooked) {
        udp_session_tx_done(mail);
        sent_count++;
        return true;
    }
    cr_assert(lt(u32, sent_count, sizeof sent / sizeof sent[0]));
    cr_assert(eq(sz, iov[0].iov_len, UDP_SESSION_HEADER));
    sent[sent_count].id = (unsigned)head[0] << 8 | head[1];
    sent[sent_count].number = (unsigned)head[2] << 8 | head[3];
    sent[sent_count].total = (unsigned)head[4] << 8 | head[5];
    sent[sent_count].reserved = (unsigned)head[6] << 8 | head[7];
    sent[sent_count].len = 0;
    for (int i = 1; i < count; i++) {
        cr_assert(le(sz, sent[sent_count].len + iov[i].iov_len, UDP_SESSION_DATA));
        memcpy(sent[sent_count].data + sent[sent_count].len, iov[i].iov_base, iov[i].iov_len);
        sent[sent_count].len += iov[i].iov_len;
    }
    sent[sent_count].data[sent[sent_count].len] = '\0';
    sent_count++;
    udp_session_tx_done(mail);
    return true;
}

/* Sends and resumes the session until it is idle. */
static inline void
turn(void)
{
    do {
        while (send_one()) {
        }
        udp_session_resume(mail, *mail_now);
    } while (udp_session_has_work(mail) || send_one());
    udp_session_park(mail);
}

/* Delivers one request, including its header, and collects all replies. */
static inline void
ask_raw(const char *datagram, size_t len)
{
    struct iovec iov[2];
    size_t head = len < UDP_SESSION_HEADER ? len : UDP_SESSION_HEADER;

    sent_count = 0;
    udp_session_rx_space(mail, iov);
    cr_assert(eq(sz, iov[0].iov_len, UDP_SESSION_HEADER));
    cr_assert(ge(sz, iov[1].iov_len, 65507));
    memcpy(iov[0].iov_base, datagram, head);
    memcpy(iov[1].iov_base, datagram + head, len - head);
    udp_session_rx(mail, len, *mail_now);
    turn();
}

static inline void
ask(const char *text, size_t len)
{
    static char datagram[70000];

    cr_assert(le(sz, len + UDP_SESSION_HEADER, sizeof datagram));
    memcpy(datagram, "\x12\x34\0\0\0\1\0\0", UDP_SESSION_HEADER);
    memcpy(datagram + UDP_SESSION_HEADER, text, len);
    ask_raw(datagram, len + UDP_SESSION_HEADER);
}
