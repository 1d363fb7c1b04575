#include "node/replication/request_dedup.h"
#include "base/hash.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>

static struct request_dedup *r;
static usec_t now;

static void
begin(void)
{
    r = request_dedup_new(0);
    now = 100 * USEC_PER_SEC;
    cr_assert(ne(ptr, r, NULL));
}

static void
end(void)
{
    free(r);
}

TestSuite(request_dedup, .init = begin, .fini = end);

static void
learn(uint64_t id, uint64_t version, struct slice value)
{
    request_dedup_add(r, &(struct record){ .key = SLICE("k"), .value = value, .version = version,
                                           .request = id }, now);
}

static bool
knows(uint64_t id)
{
    uint64_t version, number;

    return request_dedup_find(r, id, &version, &number);
}

/* Two commands with one id would be taken for one: the second would not be executed. */
Test(request_dedup, every_part_of_a_name_makes_another_id)
{
    uint64_t id = request_dedup_id(7, 100, 3);

    cr_expect(eq(u64, request_dedup_id(7, 100, 3), id), "the same when it is asked again");
    cr_expect(ne(u64, request_dedup_id(8, 100, 3), id), "another thread");
    cr_expect(ne(u64, request_dedup_id(7, 101, 3), id), "another frame");
    cr_expect(ne(u64, request_dedup_id(7, 100, 4), id), "another command of it");
    cr_expect(ne(u64, request_dedup_id(3, 100, 7), id), "two parts are not mixed up");
    for (unsigned i = 0; i < 100000; i++) {
        cr_assert(ne(u64, request_dedup_id(i, i, i), 0), "0 means none");
    }
}

/* The client that asked again is told what it would have been told. */
Test(request_dedup, executed_request_keeps_its_version_and_number)
{
    static const struct {
        struct slice value;
        uint64_t     number;
        const char  *why;
    } row[] = {
        { { "42", 2 }, 42, "a counter" },
        { { "9  ", 3 }, 9, "one that became shorter" },
        { { "18446744073709551615", 20 }, UINT64_MAX, "the largest one" },
        { { "42                            ", 30 }, 42, "a counter with long padding" },
        { { "4x", 2 }, 0, "no number" },
        { { "a long value that begins with no digit", 38 }, 0, "nor this" },
        { { NULL, 70000 }, 0, "a value that is elsewhere" },
        { { NULL, 0 }, 0, "a deleted key" },
    };

    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        uint64_t id = request_dedup_id(1, i, 0), version = 0, number = 77;

        cr_expect(not(knows(id)), "%s", row[i].why);
        learn(id, 1000 + i, row[i].value);
        cr_expect(request_dedup_find(r, id, &version, &number), "%s", row[i].why);
        cr_expect(eq(u64, version, 1000 + i), "%s", row[i].why);
        cr_expect(eq(u64, number, row[i].number), "%s", row[i].why);
    }
}

/* A delete that said NOT_FOUND to a node that died would say DELETED the second time. */
Test(request_dedup, request_that_missed_is_executed_again)
{
    request_dedup_add(r, &(struct record){ .key = SLICE("k"), .version = 7, .request = 5,
                                           .tombstone = true }, now);
    request_dedup_add(r, &(struct record){ .key = SLICE("k"), .version = 8, .request = 6,
                                           .tombstone = true, .only_over = true }, now);
    cr_expect(knows(5));
    cr_expect(not(knows(6)));
}

/* Memory is bounded: only the oldest request of a bucket is dropped. */
Test(request_dedup, the_oldest_is_forgotten_first)
{
    const uint64_t apart = UINT64_C(1) << 40; /* ids with these low bits lie in one set */
    unsigned kept = 0;

    for (uint64_t i = 1; i <= 20; i++) {
        learn(5 + i * apart, i, SLICE("1"));
        cr_expect(knows(5 + i * apart), "the last one");
    }
    while (kept < 20 && knows(5 + (20 - kept) * apart)) {
        kept++;
    }
    cr_expect(ge(uint, kept, 4u), "some others");
    for (uint64_t i = 1; i <= 20 - kept; i++) {
        cr_expect(not(knows(5 + i * apart)), "and none that is older than one that is gone");
    }
    learn(6, 1, SLICE("1"));
    cr_expect(knows(5 + 20 * apart), "another set is another matter");
}

/* A retry comes within a second. At 50,000 commands per second it must still be known. */
Test(request_dedup, tens_of_thousands_are_kept)
{
    unsigned lost = 0;

    for (unsigned i = 0; i < 20000; i++) {
        learn(request_dedup_id(1, i, 0), i + 1, SLICE("1"));
    }
    for (unsigned i = 0; i < 20000; i++) {
        lost += !knows(request_dedup_id(1, i, 0));
    }
    cr_expect(lt(uint, lost, 400u), "%u of 20000 are lost", lost);
}

/* Otherwise its retry would be executed again. */
Test(request_dedup, request_that_was_pushed_out_is_known_to_be_uncertain)
{
    usec_t sent_at = now;
    unsigned pushed_out = 0;

    for (unsigned i = 0; i < 300000; i++, now++) {
        learn(request_dedup_id(1, i, 0), i + 1, SLICE("1"));
    }
    for (unsigned i = 0; i < 300000; i++) {
        uint64_t id = request_dedup_id(1, i, 0);

        pushed_out += !knows(id);
        cr_assert(knows(id) || request_dedup_may_forget(r, id, sent_at + i), "request %u", i);
    }
    cr_expect(ge(uint, pushed_out, 200000u));
    cr_expect(not(request_dedup_may_forget(r, request_dedup_id(2, 0, 0), now + USEC_PER_SEC)),
              "all entries are older than that request");
}

Test(request_dedup, large_node_keeps_more)
{
    unsigned lost = 0;

    free(r);
    cr_assert(ne(ptr, (r = request_dedup_new(UINT64_C(16) << 30)), NULL));
    for (unsigned i = 0; i < 300000; i++) {
        learn(request_dedup_id(1, i, 0), i + 1, SLICE("1"));
    }
    for (unsigned i = 0; i < 300000; i++) {
        lost += !knows(request_dedup_id(1, i, 0));
    }
    cr_expect(lt(uint, lost, 600u), "%u of 300000 are lost", lost);
}

/* A move of keys that began after a failover made one retry in fifteen fail. */
Test(request_dedup, resync_of_other_keys_leaves_a_retry_certain)
{
    const usec_t at = 100 * USEC_PER_SEC;
    struct request_dedup *ids = request_dedup_new(0);
    unsigned found = 0;
    unsigned uncertain = 0;

    for (uint64_t key = 0; key < 1000; key++) {
        request_dedup_miss(ids, hash_bytes(&key, sizeof key), at);
    }
    for (uint64_t key = 0; key < 11000; key++) {
        bool may_miss = request_dedup_may_miss(ids, hash_bytes(&key, sizeof key), at);

        *(key < 1000 ? &found : &uncertain) += may_miss;
    }
    cr_expect(eq(uint, found, 1000));
    cr_expect(lt(uint, uncertain, 20));
    free(ids);
}
