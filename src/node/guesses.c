#include "node/guesses.h"

#include <string.h>

#define MINUTE     (60 * USEC_PER_SEC)
#define NEIGHBOURS 16 /* so many times as much has a network, whose clock runs faster */
#define USERS      16 /* an address may use up the limits of so many users */

/* Accounts of an address, beside one for each user. */
enum { ACCOUNT_ADDRESS, ACCOUNT_ALL_USERS };

void
guesses_init(struct guesses *g, uint64_t salt)
{
    g->address.salt = g->network.salt = salt;
}

/* The network of an IPv6 address that may be somebody's as a whole; else the address. */
static struct conn_addr
network_of(const struct conn_addr *a)
{
    struct conn_addr net = { .kind = a->kind };

    if (a->kind == CONN_TCP || a->kind == CONN_TCP6) {
        memcpy(net.u.ip, a->u.ip, a->kind == CONN_TCP ? 4 : 6);
    }
    return net;
}

bool
guesses_are_shared(const struct conn_addr *a, const struct conn_addr *b)
{
    struct conn_addr one = network_of(a), other = network_of(b);

    return one.kind == other.kind && memcmp(one.u.ip, other.u.ip, sizeof one.u.ip) == 0;
}

static bool
account_allows(const struct guesses *g, const struct conn_addr *from, uint64_t account,
               int64_t per_minute, usec_t now)
{
    struct conn_addr net = network_of(from);
    usec_t one = per_minute > 0 ? MINUTE / per_minute : 0;

    return one == 0 ||
           (dues_of(&g->address, from, account, now) + one <= MINUTE &&
            dues_of(&g->network, &net, account, now * NEIGHBOURS) + one <= MINUTE * NEIGHBOURS);
}

static void
account_add(struct guesses *g, const struct conn_addr *from, uint64_t account, int64_t per_minute,
            usec_t now)
{
    struct conn_addr net = network_of(from);

    if (per_minute > 0) {
        dues_add(&g->address, from, account, MINUTE / per_minute, now);
        dues_add(&g->network, &net, account, MINUTE / per_minute, now * NEIGHBOURS);
    }
}

bool
guesses_allow(const struct guesses *g, const struct conn_addr *from, int64_t per_minute, usec_t now)
{
    return account_allows(g, from, ACCOUNT_ADDRESS, per_minute, now);
}

void
guesses_add(struct guesses *g, const struct conn_addr *from, int64_t per_minute, usec_t now)
{
    account_add(g, from, ACCOUNT_ADDRESS, per_minute, now);
}

bool
guesses_allow_user(const struct guesses *g, const struct guess *guess, usec_t now)
{
    return account_allows(g, guess->from, guess->user, guess->per_minute, now) &&
           account_allows(g, guess->from, ACCOUNT_ALL_USERS, guess->per_minute * USERS, now);
}

/* Remembers a wrong password.  Returns true if it was remembered already. */
static bool
password_is_repeated(struct guesses *g, uint64_t password)
{
    return password != 0 && atomic_exchange_explicit(&g->wrong[password % GUESSES_REMEMBERED],
                                                     password, memory_order_relaxed) == password;
}

void
guesses_add_user(struct guesses *g, const struct guess *guess, usec_t now)
{
    if (!password_is_repeated(g, guess->password)) {
        account_add(g, guess->from, guess->user, guess->per_minute, now);
        account_add(g, guess->from, ACCOUNT_ALL_USERS, guess->per_minute * USERS, now);
    }
}
