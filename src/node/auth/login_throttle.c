#include "node/auth/login_throttle.h"

#include <string.h>

#define MINUTE     (60 * USEC_PER_SEC)
#define NEIGHBOURS 16 /* rate multiplier for a network, applied by scaling its clock */
#define USERS      16 /* an address may use up the limits of so many users */

/* Accounts of an address, beside one for each user. */
enum { ACCOUNT_ADDRESS, ACCOUNT_ALL_USERS };

void
login_throttle_init(struct login_throttle *g, uint64_t salt)
{
    g->address.salt = g->network.salt = salt;
}

/* Returns the /48 of an IPv6 address; otherwise the address. */
static struct conn_addr
network_of(const struct conn_addr *a)
{
    return (struct conn_addr){ .kind = a->kind, .addr = addr_network(&a->addr, 4, 6) };
}

bool
login_throttle_same_network(const struct conn_addr *a, const struct conn_addr *b)
{
    struct conn_addr one = network_of(a), other = network_of(b);

    return one.kind == other.kind && addr_has_same_ip(&one.addr, &other.addr);
}

static bool
account_allows(const struct login_throttle *g, const struct conn_addr *from, uint64_t account,
               int64_t per_minute, usec_t now)
{
    struct conn_addr net = network_of(from);
    usec_t one = per_minute > 0 ? MINUTE / per_minute : 0;

    return one == 0 || (rate_limit_wait(&g->address, from, account, now) + one <= MINUTE &&
                        rate_limit_wait(&g->network, &net, account, now * NEIGHBOURS) + one <=
                            MINUTE * NEIGHBOURS);
}

static void
account_add(struct login_throttle *g, const struct conn_addr *from, uint64_t account,
            int64_t per_minute, usec_t now)
{
    struct conn_addr net = network_of(from);

    if (per_minute > 0) {
        rate_limit_charge(&g->address, from, account, MINUTE / per_minute, now);
        rate_limit_charge(&g->network, &net, account, MINUTE / per_minute, now * NEIGHBOURS);
    }
}

bool
login_throttle_allow(const struct login_throttle *g, const struct conn_addr *from,
                     int64_t per_minute, usec_t now)
{
    return account_allows(g, from, ACCOUNT_ADDRESS, per_minute, now);
}

void
login_throttle_fail(struct login_throttle *g, const struct conn_addr *from, int64_t per_minute,
                    usec_t now)
{
    account_add(g, from, ACCOUNT_ADDRESS, per_minute, now);
}

bool
login_throttle_allow_user(const struct login_throttle *g, const struct guess *guess, usec_t now)
{
    return account_allows(g, guess->from, guess->user, guess->per_minute, now) &&
           account_allows(g, guess->from, ACCOUNT_ALL_USERS, guess->per_minute * USERS, now);
}

/* Remembers a wrong password.  Returns true if it was remembered already. */
static bool
password_is_repeated(struct login_throttle *g, uint64_t password)
{
    return password != 0 &&
           atomic_exchange_explicit(&g->wrong[password % LOGIN_THROTTLE_REMEMBERED], password,
                                    memory_order_relaxed) == password;
}

void
login_throttle_fail_user(struct login_throttle *g, const struct guess *guess, usec_t now)
{
    if (!password_is_repeated(g, guess->password)) {
        account_add(g, guess->from, guess->user, guess->per_minute, now);
        account_add(g, guess->from, ACCOUNT_ALL_USERS, guess->per_minute * USERS, now);
    }
}
