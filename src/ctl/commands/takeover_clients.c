#include "ctl/commands/takeover_clients.h"
#include "base/num.h"
#include "ctl/cli/copy_target.h"
#include "ctl/cli/stat_query.h"
#include "ctl/commands/takeover_check.h"
#include "encoding/tokenize.h"
#include "net/sockaddr.h"

#include <string.h>
#include <unistd.h>

#define POLLS       10
#define POLL_PERIOD (NSEC_PER_SEC / 10)
#define CLOCK_SLACK INT64_C(1) /* seconds; memcached's clock advances in such steps */
#define ESTABLISHED "01"

/* The columns of /proc/net/tcp. */
enum { COLUMN_LOCAL = 1, COLUMN_STATE = 3, COLUMN_UID = 7, COLUMNS };

/* True if a column such as 0100007F:2BCB is that address. Its words are in host order. */
static bool
column_is_address(struct slice column, const struct addr *a)
{
    unsigned first = column.len == strlen("0100007F:2BCB") ? ADDR_V4_AT : 0;
    char text[64];
    int len = 0;

    for (unsigned at = first; at < sizeof a->ip; at += sizeof(uint32_t)) {
        uint32_t word;

        memcpy(&word, a->ip + at, sizeof word);
        len += snprintf(text + len, sizeof text - (size_t)len, "%08X", word);
    }
    snprintf(text + len, sizeof text - (size_t)len, ":%04X", a->port);
    return slice_is(column, text);
}

/* True if the kernel's table has an open connection of root or this user from that address. */
static bool
table_has_own(const char *path, const struct addr *client)
{
    FILE *file = fopen(path, "re");
    char line[256];
    bool is_found = false;

    if (!file) {
        return false;
    }
    while (!is_found && fgets(line, sizeof line, file)) {
        struct slice rest = slice_of(line, strlen(line)), column[COLUMNS];
        uint32_t uid;

        for (unsigned i = 0; i < COLUMNS; i++) {
            column[i] = token_next(&rest);
        }
        is_found = slice_is(column[COLUMN_STATE], ESTABLISHED) &&
                   num_parse_u32(column[COLUMN_UID], &uid) && (uid == 0 || uid == geteuid()) &&
                   column_is_address(column[COLUMN_LOCAL], client);
    }
    fclose(file);
    return is_found;
}

/* name: such as tcp:127.0.0.1:40000 or unix:/run/memcached.sock. */
static bool
client_is_spared(const char *name, bool is_server_local)
{
    const char *colon = strchr(name, ':');
    struct addr client, source;

    if (strncmp(name, "tcp", 3) != 0 || !colon || !sockaddr_parse(colon + 1, &client)) {
        return strncmp(name, "unix", 4) == 0;
    }
    if (!is_server_local) {
        return addr_is_loopback(&client);
    }
    bool is_local = addr_is_loopback(&client) ||
                    (sockaddr_towards(&client, &source) && addr_has_same_ip(&client, &source));

    return is_local && ((addr_is_v4(&client) && table_has_own("/proc/net/tcp", &client)) ||
                        table_has_own("/proc/net/tcp6", &client));
}

/* Each connection in "stats conns" has the rows N:addr, N:listen_addr, N:state and
 * N:secs_since_last_cmd, in this order. A client on a Unix socket has no address of its own. */
static void
clients_read(struct slice rows, bool is_server_local, nsec_t since_move,
             struct takeover_clients *ret)
{
    struct slice name, value;
    bool has_seen_own = false, is_client = false;
    uint32_t idle;

    ret->doubtful = 0;
    while (stat_rows_next(&rows, &name, &value)) {
        (void)slice_take(&name, ':');
        if (slice_is(name, "addr") || slice_starts(value, SLICE("unix:"))) {
            snprintf(ret->stayed, sizeof ret->stayed, "%.*s", (int)value.len, value.ptr);
        } else if (slice_is(name, "state")) {
            bool is_own = !has_seen_own && slice_is(value, "conn_parse_cmd");

            has_seen_own |= is_own;
            is_client = !is_own && !slice_is(value, "conn_listening") &&
                        strncmp(ret->stayed, "udp", 3) != 0;
        } else if (is_client && slice_is(name, "secs_since_last_cmd")) {
            if (client_is_spared(ret->stayed, is_server_local) ||
                (num_parse_u32(value, &idle) && idle + CLOCK_SLACK < since_move / NSEC_PER_SEC)) {
                return;
            }
            ret->doubtful++;
        }
    }
    ret->stayed[0] = '\0';
}

err_t
takeover_clients_find(struct text_client *old, nsec_t moved_at, struct takeover_clients *ret,
                      struct err_detail *d)
{
    struct buf rows = { 0 };
    err_t e = copy_target_greet(old, d);

    *ret = (struct takeover_clients){ .stayed = "" };
    for (unsigned polls = 0; !e && (polls == 0 || ret->stayed[0] != '\0') && polls < POLLS;
         polls++) {
        copy_pace_sleep(polls > 0 ? POLL_PERIOD : 0);
        rows.len = 0;
        nsec_t since_move = clock_nsec() - moved_at;

        e = stat_query_ask(old, "stats conns", &rows, d);
        clients_read(stat_query_of(&rows), takeover_check_is_local(old), since_move, ret);
    }
    buf_free(&rows);
    return e;
}
