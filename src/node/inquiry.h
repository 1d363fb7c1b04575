/*
 * inquiry.h - users whom another program knows: questions on their way there, and what it said.
 *
 * It may take its time, so no worker waits for it: who logs in is put off until there is an answer
 * (login.h).  Answers are remembered for a while, under digests (auth.h): a pool of clients that
 * comes with one password is one question.  Of each network (guesses.h) one question waits, so who
 * has many does not hold up the others.  Any thread; one asks.
 */
#pragma once
#include "base/clock.h"
#include "base/hmac.h"
#include "base/slice.h"
#include "node/exchange.h"
#include "vocab/client_addr.h"
#include <stdbool.h>
#include <stdint.h>

#define INQUIRY_TEXT_MAX 512                 /* bytes of a name and a password */
#define INQUIRY_KEEP     (60 * USEC_PER_SEC) /* who was right need not be asked about again */
#define INQUIRY_KEEP_NO  USEC_PER_SEC        /* who was wrong; long enough for him to hear it */

enum inquiry_state { INQUIRY_UNKNOWN, INQUIRY_YES, INQUIRY_NO };

struct inquiry_question {
    struct conn_addr from; /* who asked first */
    uint8_t  digest[HMAC_BYTES]; /* of both */
    uint16_t name_len, password_len;
    char     text[INQUIRY_TEXT_MAX]; /* the name, then the password */
};

struct inquiry;

/* NULL without memory.  Gives. */
struct inquiry *inquiry_new(void);
/* NULL is fine. */
void inquiry_free(struct inquiry *i);

enum inquiry_state inquiry_look(struct inquiry *i, const uint8_t digest[HMAC_BYTES], usec_t now);
/* Asks, now or when it is said again: look, and ask, when inquiry_answers() has changed. */
void inquiry_ask(struct inquiry *i, const struct conn_addr *from, const uint8_t digest[HMAC_BYTES],
                 struct slice name, struct slice password);
/* Returns the queue for SASL mechanisms other than PLAIN.  The next two calls cover it as well. */
struct exchange_queue *inquiry_exchanges(struct inquiry *i);
/* How many answers came so far. */
uint64_t inquiry_answers(const struct inquiry *i);

/* True if there are questions since it was last true: wake who asks. */
bool inquiry_is_new(struct inquiry *i);
/* The next question, which is then to be answered; false: there is none. */
bool inquiry_next(struct inquiry *i, struct inquiry_question *ret);
void inquiry_answer(struct inquiry *i, bool yes, usec_t now);
