#include "checker.h"
#include "base/num.h"
#include "cluster/view.h"
#include "store/store_replication.h"
#include <stdio.h>

#define POLL_EVERY MSEC(100)
#define MARGIN     MSEC(50)   /* for the steps of an agent */
#define TTL_MARGIN SECONDS(2) /* expiry times are whole seconds */
#define FLASH_WAIT SECONDS(1)

enum way { WAY_NONE, WAY_WRITES, WAY_DELETES };

static struct {
    struct call call[CALLS_MAX];
    unsigned count, unsynced;        /* no change before the latter waits for synced_at */
    unsigned last[KEYS], last_flush; /* heads of the lists by call.earlier */
    usec_t split_at, x_since, listed_since[GLOBE_REGIONS];
    usec_t known_since[GLOBE_REGIONS]; /* it has been a region, even if it was removed since */
    struct timer poll;
    uint64_t reads, judged, exact;
} book = { .count = 1, .unsynced = 1 };

#define EACH_OF(c, first)                                                                          \
    for (struct call *c = book.call + (first); c != book.call; c = book.call + c->earlier)
#define EACH_CALL(c) for (struct call *c = book.call + 1; c < book.call + book.count; c++)

/* -- keys -------------------------------------------------------------------------------------- */

const char *
key_name(unsigned key)
{
    static char name[KEYS][8];

    if (name[key][0] == '\0') {
        snprintf(name[key], sizeof name[key], "%c:%02u", KEY_POOLS[key / POOL_KEYS],
                 key % POOL_KEYS);
    }
    return name[key];
}

/* Returns KEYS for any other key. */
static unsigned
key_find(struct slice name)
{
    const char *pool = name.len == 4 && name.ptr[1] == ':' ? strchr(KEY_POOLS, name.ptr[0]) : NULL;

    return pool == NULL ? KEYS
                        : (unsigned)((pool - KEY_POOLS) * POOL_KEYS + (name.ptr[2] - '0') * 10 +
                                     name.ptr[3] - '0');
}

static enum way
way_of(unsigned key)
{
    const char *name = key_name(key);

    return name[0] == 'l' || name[0] == 'q' || strcmp(name, "a:31") == 0 ? WAY_NONE
           : name[0] == 'd'                                              ? WAY_DELETES
                                                                         : WAY_WRITES;
}

static bool
call_covers(const struct call *c, unsigned key)
{
    const char *name = key_name(key);

    return c->verb != CALL_FLUSH ||
           (strncmp(name, c->prefix, strlen(c->prefix)) == 0 &&
            (!c->is_tenant || name[0] == 'l' || (name[0] == 'a' && way_of(key) != WAY_NONE)));
}

/* -- what the nodes say ------------------------------------------------------------------------ */

/* By the clock of its versions. */
static usec_t
machine_time_since(const struct machine *m, uint64_t version)
{
    return store_time_of(store_version_at(m->host.node->store, host_now(&m->host))) -
           store_time_of(version);
}

static usec_t
machine_synced_until(const struct machine *m, unsigned regions)
{
    struct regions_row row[REGIONS_MAX];
    usec_t until = regions_rows(m->host.node, row) == regions ? globe.world.now : 0;

    for (unsigned i = 1; until > 0 && i < regions; i++) {
        usec_t at = globe.world.now - machine_time_since(m, row[i].synced_until);

        until = row[i].state != REGION_IN_SYNC || at < 0 ? 0 : at < until ? at : until;
    }
    return until;
}

usec_t
checker_synced_until(void)
{
    usec_t until = globe.world.now;
    unsigned regions = 0;

    EACH_REGION (r) {
        regions += r->is_listed;
    }
    EACH_REGION (r) {
        EACH_MACHINE (m, r) {
            usec_t at = r->is_listed && m->host.running ? machine_synced_until(m, regions) : until;

            until = at < until ? at : until;
        }
    }
    return regions > 1 && until > book.split_at ? until : 0;
}

void
checker_print_rows(void)
{
    struct regions_row row[REGIONS_MAX];

    EACH_REGION (r) {
        EACH_MACHINE (m, r) {
            for (unsigned i = m->host.running ? regions_rows(m->host.node, row) : 0; i-- > 1;) {
                usec_t behind = machine_time_since(m, row[i].synced_until);

                printf("r%u node %u with %s: %s (%s), %.3f s behind, %u queued, %u comparisons\n",
                       r->index, m->host.index, row[i].name, region_state_name(row[i].state),
                       row[i].reason, (double)behind / 1e6, (unsigned)row[i].queued,
                       (unsigned)row[i].gaps);
            }
        }
    }
}

static void
region_watch(const struct region *r)
{
    usec_t now = globe.world.now;
    bool is_down = true;

    for (const struct machine *m = r->machine; m < r->machine + GLOBE_MACHINES; m++) {
        if (!m->host.running) {
            continue;
        }
        is_down = false;
        if (machine_time_since(m, store_version_of_time(HOST_START + now)) > globe.skew + MARGIN) {
            sim_fail(&globe.world, "the versions of r%u run ahead of all clocks", r->index);
        }
        if (!regions_pool_of(settings_pools(m->host.node->settings), SLICE("x:"))) {
            book.x_since = now + POLL_EVERY;
        }
        for (const struct machine *o = r->machine; o < r->machine + GLOBE_MACHINES; o++) {
            book.split_at = o->host.running && !machine_sees(m, o) ? now : book.split_at;
        }
    }
    if (is_down && book.known_since[r->index] > now) { /* an outage does not make it a region */
        book.known_since[r->index] = now + SECONDS(1);
    }
    if (!r->is_listed || strcmp(r->list_option, "regions=") == 0) {
        book.listed_since[r->index] = now + SECONDS(1);
        for (const struct machine *m = r->machine; m < r->machine + GLOBE_MACHINES; m++) {
            if (m->host.running && store_region_marks(m->host.node->store).since == 0) {
                book.known_since[r->index] = now + SECONDS(1);
            }
        }
    }
}

static void
on_poll(void *arg)
{
    (void)arg;
    EACH_REGION (r) {
        region_watch(r);
    }
    usec_t until = checker_synced_until();

    for (unsigned i = book.unsynced; until != 0 && i < book.count; i++) {
        struct call *c = &book.call[i];

        if (c->synced_at == 0 && c->ended < until) {
            c->synced_at = globe.world.now;
        }
        book.unsynced +=
            i == book.unsynced && (c->synced_at != 0 || c->began < until - SECONDS(30));
    }
    timer_set(&globe.world, &book.poll, globe.world.now + POLL_EVERY);
}

void
checker_start(void)
{
    timer_init(&book.poll, on_poll, NULL);
    on_poll(NULL);
}

/* -- witnesses --------------------------------------------------------------------------------- */

static void
witness_add(struct call *c, const struct machine *m)
{
    unsigned number = (unsigned)(c - book.call);

    if (c->seen == 0) { /* the regions may have been in sync without it */
        c->synced_at = 0;
        book.unsynced = number < book.unsynced ? number : book.unsynced;
    }
    c->seen |= m->bit;
}

void
checker_on_start(const struct machine *m)
{
    EACH_CALL (c) {
        if (c->saved & m->bit) {
            witness_add(c, m);
            c->sent_since = 0; /* files do not pass another region's delete on */
        }
    }
}

void
checker_on_save(const struct machine *m)
{
    EACH_CALL (c) {
        /* The simulated disk lacks delayed flushes. */
        c->saved |= c->verb != CALL_FLUSH || c->ended < globe.world.now ? c->seen & m->bit : 0;
    }
}

void
checker_on_end(const struct machine *m)
{
    EACH_CALL (c) {
        c->seen &= ~m->bit;
    }
}

void
checker_on_wipe(const struct machine *m)
{
    EACH_CALL (c) {
        c->saved &= ~m->bit;
    }
}

/* A region has at most one call under way that changes a key. */
static void
origin_take(const struct machine *m, const struct store_record *r, struct call *c)
{
    bool is_set = c->verb == CALL_SET && !r->tombstone && r->touches == 0 &&
                  r->client_flags == (unsigned)(c - book.call);

    if (is_set && c->ended < globe.world.now) {
        c->ended = globe.world.now; /* a paused primary executes it once more */
    } else if (c->region == m->region && c->ended == CALL_NEVER &&
               c->began > globe.world.now - SECONDS(5) &&
               (is_set || (c->verb == CALL_DELETE && r->tombstone) ||
                (c->verb == CALL_TOUCH && r->touches != 0))) {
        c->version = r->version;
        c->touches = r->touches;
        c->seen = m->bit;
        c->saved = 0;
    }
}

void
checker_on_record(const struct machine *m, const struct store_record *r, bool is_origin)
{
    unsigned key = key_find(r->key);

    EACH_OF (c, key < KEYS ? book.last[key] : 0) {
        if (is_origin) {
            origin_take(m, r, c);
        } else if (c->version == r->version && c->touches == r->touches) {
            witness_add(c, m);
        }
    }
}

/* Returns the start of the earliest delete that may be arriving, or 0. */
static usec_t
arrival_sent_since(struct region *r, unsigned key)
{
    usec_t since = 0;

    EACH_MACHINE (m, r) {
        if (m->host.leaving) {
            return 0; /* it hands over the deletes that it was to repeat */
        }
    }
    EACH_OF (c, book.last[key]) {
        bool is_open = c->synced_at == 0 || c->seen == 0;

        since = c->verb == CALL_DELETE && c->region != r && is_open ? c->began : since;
    }
    return since;
}

void
checker_on_arrival(const struct machine *m, struct slice name, bool is_passed_on)
{
    unsigned key = key_find(name);

    if (key < KEYS) {
        struct call *c = &book.call[checker_begin(
            (struct call){ .verb = CALL_ARRIVAL, .region = m->region, .key = key })];

        c->ended = c->began;
        c->sent_since = is_passed_on ? 0 : arrival_sent_since(m->region, key);
        c->seen = m->bit;
    }
}

/* -- the rules --------------------------------------------------------------------------------- */

static void
call_print(const struct call *c)
{
    static const char *const verbs[] = { "get", "set", "touch", "delete", "arrival", "flush" };

    printf("call %u: r%u %s %s%s ttl %d, value %u, %.6f to %.6f, version %llu+%u, seen %03x, "
           "synced at %.1f\n",
           (unsigned)(c - book.call), c->region->index, verbs[c->verb],
           c->verb == CALL_FLUSH ? c->prefix : key_name(c->key), c->is_tenant ? " as tenant" : "",
           c->ttl, c->value, (double)c->began / 1e6,
           c->ended == CALL_NEVER ? -1 : (double)c->ended / 1e6, (unsigned long long)c->version,
           c->touches, c->seen, (double)c->synced_at / 1e6);
}

static void
verdict(const struct call *call, const struct call *by, const char *what)
{
    EACH_CALL (c) {
        if (c == call || (c->verb == CALL_FLUSH ? call_covers(c, call->key)
                                                : c->verb != CALL_GET && c->key == call->key)) {
            call_print(c);
        }
    }
    checker_print_rows();
    sim_fail(&globe.world, "call %u, for %s in r%u, in sync until %.3f: %s (call %u)",
             (unsigned)(call - book.call), key_name(call->key), call->region->index,
             (double)call->until / 1e6, what, (unsigned)(by - book.call));
}

/* Returns the time of a change for the region of a read. */
static usec_t
change_time(const struct call *c, const struct call *read)
{
    return c->verb == CALL_ARRIVAL && c->region != read->region ? c->sent_since : c->began;
}

/* A flush that stays in its region makes that forget the changes that it has not sent. */
static bool
change_may_be_flushed(const struct call *c, const struct call *read)
{
    bool stays = read->region->keeps_sessions && way_of(read->key) == WAY_WRITES;

    EACH_OF (flush, stays ? book.last_flush : 0) {
        if (flush->prefix[0] == '\0' && flush->region != read->region &&
            flush->ended + globe.skew > c->began &&
            (c->synced_at == 0 || c->synced_at > flush->began)) {
            return true;
        }
    }
    return false;
}

static bool
change_counts(const struct call *c, const struct call *set, const struct call *read)
{
    usec_t time = change_time(c, read);
    unsigned witnesses = 0;

    if (time < book.listed_since[c->region->index] || time < book.known_since[set->region->index] ||
        time < book.known_since[read->region->index] || change_may_be_flushed(c, read)) {
        return false;
    }
    EACH_REGION (r) {
        EACH_MACHINE (m, r) {
            witnesses |= time >= book.listed_since[r->index] ? m->bit : 0;
        }
    }
    return (c->seen & witnesses) != 0 && c->ended < read->until && call_covers(c, read->key) &&
           (key_name(read->key)[0] != 'x' || c->began > book.x_since);
}

/* Of two touches the later one wins, unless they are too close to tell. */
static bool
touch_has_ended(const struct call *touch, const struct call *read)
{
    EACH_OF (c, book.last[read->key]) {
        if (c->verb == CALL_TOUCH && c->ended + TTL_MARGIN + globe.skew > touch->began &&
            c->ended + SECONDS(c->ttl) + TTL_MARGIN + globe.skew > read->began) {
            return false;
        }
    }
    return true;
}

static bool
flush_is_refused(const struct call *c, const struct call *read)
{
    return c->verb == CALL_FLUSH && c->prefix[0] == '\0' && c->region != read->region &&
           read->region->keeps_sessions && way_of(read->key) == WAY_WRITES;
}

/* True if the region of the read repeats the change after the lag. */
static bool
change_is_repeated(const struct call *c, const struct call *read)
{
    if (globe.repeats_at_home) {
        return true;
    }
    /* An arrival in a third region may be that of the reading region's own delete. */
    return c->verb == CALL_ARRIVAL ? c->region == read->region : c->region != read->region;
}

static bool
change_ends(const struct call *c, const struct call *set, const struct call *read)
{
    bool is_later = set->ended + globe.skew < change_time(c, read);

    if (flush_is_refused(c, read)) {
        return false;
    }
    if (way_of(read->key) == WAY_WRITES) {
        return c->verb == CALL_TOUCH ? c->value == read->value && touch_has_ended(c, read)
                                     : is_later;
    }
    if (c->verb == CALL_SET) {
        return false;
    }
    return is_later || (change_is_repeated(c, read) &&
                        set->ended + globe.skew + MARGIN < change_time(c, read) + GLOBE_LAG &&
                        c->synced_at != 0 && c->synced_at + GLOBE_LAG + MARGIN < read->until);
}

static void
hit_judge(const struct call *read)
{
    const struct call *set = &book.call[read->value < book.count ? read->value : 0];
    unsigned lists[] = { book.last[read->key], book.last_flush };

    if (set->verb != CALL_SET || set->key != read->key ||
        (way_of(read->key) != WAY_WRITES && set->region != read->region)) {
        verdict(read, set, "the value belongs to another key or region");
    }
    for (unsigned i = 0; way_of(read->key) != WAY_NONE && i < 2; i++) {
        EACH_OF (c, lists[i]) {
            if (change_counts(c, set, read) && change_ends(c, set, read)) {
                verdict(read, c, "the value is outdated");
            }
        }
    }
}

/* True if c may have cost the region of the read the value of that set, or a later one. */
static bool
change_may_remove(const struct call *c, const struct call *set, const struct call *read)
{
    enum way way = way_of(read->key);
    bool is_unsent =
        set->region != read->region && (set->synced_at == 0 || set->synced_at > c->began);

    if ((c->verb == CALL_SET && c->ttl == 0) || !call_covers(c, read->key) ||
        (way == WAY_NONE && c->region != read->region) ||
        (flush_is_refused(c, read) && !is_unsent)) {
        return false;
    }
    if (way == WAY_DELETES && !change_is_repeated(c, read)) {
        return c->verb != CALL_ARRIVAL && c->ended + globe.skew + MARGIN > set->began;
    }
    if (way == WAY_DELETES) { /* each stop hands its repeats over, and their lag begins anew */
        return c->synced_at == 0 || c->synced_at + 4 * GLOBE_LAG + globe.skew > set->began;
    }
    return c->ended + globe.skew + MARGIN > set->began;
}

/* Returns a set after which the read must find the key, or NULL. */
static const struct call *
miss_is_wrong(const struct call *read)
{
    const struct region *r = read->region;
    enum way way = way_of(read->key);
    unsigned lists[] = { book.last[read->key], book.last_flush };
    const struct call *set = NULL;

    EACH_OF (c, lists[0]) {
        bool is_calm = c->region == r && r->troubled_at == INT64_MAX && c->began > r->calm_since;
        bool stays = way == WAY_NONE      ? is_calm && !r->is_full
                     : way == WAY_DELETES ? (c->region == r && globe.kind == GLOBE_GENTLE) ||
                                                (is_calm && !r->is_full && c->began > r->missed_at)
                                          : globe.kind != GLOBE_WILD && c->ended < read->until &&
                                                (key_name(c->key)[0] != 'x' || r->shares_x);

        if (set == NULL && c->verb == CALL_SET && c->ttl == 0 && c->ended < read->began && stays) {
            set = c;
        }
    }
    for (unsigned i = 0; set != NULL && i < 2; i++) {
        EACH_OF (c, lists[i]) {
            if (change_may_remove(c, set, read)) {
                return NULL;
            }
        }
    }
    return set;
}

static void
read_judge(struct call *read)
{
    read->until = checker_synced_until() != 0 ? read->until : 0;
    const struct call *set = miss_is_wrong(read);

    book.reads++;
    book.judged += read->until != 0;
    book.exact += set != NULL;
    if (read->value != 0) {
        hit_judge(read);
    } else if (set != NULL) {
        verdict(read, set, "the key is missing");
    }
}

/* -- calls ------------------------------------------------------------------------------------- */

unsigned
checker_begin(struct call call)
{
    unsigned *last = call.verb == CALL_FLUSH ? &book.last_flush : &book.last[call.key];

    sim_need(book.count < CALLS_MAX);
    call.began = globe.world.now;
    call.ended = CALL_NEVER;
    if (call.verb == CALL_GET) {
        call.until = call.region->is_listed ? checker_synced_until() : 0;
    } else {
        call.earlier = *last;
        *last = book.count;
    }
    book.call[book.count] = call;
    return book.count++;
}

const struct call *
checker_call(unsigned number)
{
    return &book.call[number];
}

const struct call *
checker_last_change(struct slice name)
{
    unsigned key = key_find(name);

    EACH_OF (c, key < KEYS ? book.last[key] : 0) {
        if (c->verb != CALL_ARRIVAL && (c->verb != CALL_SET || way_of(key) != WAY_DELETES)) {
            return c;
        }
    }
    return NULL;
}

void
checker_end(unsigned number, unsigned value, const struct machine *door)
{
    struct call *c = &book.call[number];
    struct region *r = c->region;

    c->ended = globe.world.now;
    c->value = value;
    if (c->verb != CALL_FLUSH && r->troubled_at == INT64_MAX && c->began > r->calm_since &&
        c->ended - c->began > (r->is_full ? FLASH_WAIT : GLOBE_DISTANCE)) {
        verdict(c, c, "the reply is late, although its region has no fault");
    }
    if (c->verb == CALL_GET) {
        read_judge(c);
    } else if (c->verb == CALL_FLUSH) {
        c->ended += c->ttl != 0 ? SECONDS(c->ttl) + TTL_MARGIN + globe.skew : 0;
        EACH_MACHINE (m, r) {
            bool has_it = m->host.running && m->host.has_served && m->host.up_at < c->began &&
                          door->host.running && machine_sees(door, m) && !m->host.leaving;

            c->seen |= has_it ? m->bit : 0;
        }
    }
}

void
checker_fail(unsigned number, struct slice reply)
{
    const struct call *c = &book.call[number];

    EACH_OF (flush, c->verb != CALL_FLUSH && c->verb != CALL_GET ? book.last_flush : 0) {
        if (flush->region == c->region && flush->ended > c->began) {
            return; /* a replica refuses a change that its own region's flush has overtaken */
        }
    }
    if (c->region->troubled_at == INT64_MAX && c->began > c->region->calm_since) {
        printf("reply: %.*s\n", (int)reply.len, reply.ptr);
        verdict(c, c, "the request fails, although its region has no fault");
    }
}

void
checker_count(uint64_t *reads, uint64_t *judged, uint64_t *exact)
{
    *reads += book.reads;
    *judged += book.judged;
    *exact += book.exact;
}
