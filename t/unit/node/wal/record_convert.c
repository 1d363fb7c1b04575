#include "node/wal/record_convert.h"
#include "store/store_replication.h"
#include "engine.h"
#include <criterion/new/assert.h>

static struct engine e;

static void
begin(void)
{
    struct store_config config = engine_config(4 << 20);

    engine_init(&e, &config);
}

static void
end(void)
{
    engine_fini(&e);
}

/* What goes out and comes back on the same clock is the same, to each field. */
Test(record_convert, a_record_comes_back_as_it_went, .init = begin, .fini = end)
{
    const struct store_record row[] = {
        { .key = engine_text("k"), .value = engine_text("value"), .version = 7 },
        { .key = engine_text("all"), .value = engine_text("v"), .client_flags = 0xffffffff,
          .expires = 100000, .touches = 65535, .version = RECORD_VERSION_MAX, .cas = UINT64_MAX,
          .frequency = 3, .stale = true, .win_sent = true, .key_binary = true },
        { .key = engine_text("gone"), .expires = 3, .version = 9, .tombstone = true,
          .only_over = true },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        const struct store_record *r = &row[i];
        struct record out = record_convert_to_wire(e.store, r);
        struct store_record in = record_convert_to_store(e.store, &out, 0);

        cr_expect(out.expires == 0 ? r->expires == 0
                                   : out.expires == ENGINE_START / USEC_PER_SEC + r->expires -
                                                        STORE_CLOCK_START);
        cr_expect(slice_eq(in.key, r->key) && slice_eq(in.value, r->value));
        cr_expect(eq(u32, in.client_flags, r->client_flags));
        cr_expect(eq(u32, in.expires, r->expires));
        cr_expect(eq(u32, in.touches, r->touches));
        cr_expect(eq(u64, in.version, r->version));
        cr_expect(eq(u64, in.cas, r->cas));
        cr_expect(eq(u8, in.frequency, r->frequency));
        cr_expect(in.tombstone == r->tombstone && in.only_over == r->only_over);
        cr_expect(in.stale == r->stale && in.win_sent == r->win_sent);
        cr_expect(in.key_binary == r->key_binary);
    }
}

/* A time that is over for its sender is never "for ever" here, whatever the clocks say. */
Test(record_convert, times_keep_their_meaning, .init = begin, .fini = end)
{
    int64_t now = ENGINE_START / USEC_PER_SEC;

    cr_expect(eq(u32, record_convert_expiry(e.store, 0, 12345), 0), "never is never");
    cr_expect(eq(u32, record_convert_expiry(e.store, now + 10, 0), STORE_CLOCK_START + 10));
    cr_expect(eq(u32, record_convert_expiry(e.store, now + 10, -3), STORE_CLOCK_START + 7));
    cr_expect(eq(u32, record_convert_expiry(e.store, 1, 0), 1), "long over");
    cr_expect(eq(u32, record_convert_expiry(e.store, now + 10, -100000), 1));
    cr_expect(eq(u32, record_convert_expiry(e.store, RECORD_EXPIRES_MAX, 0), UINT32_MAX));
}
