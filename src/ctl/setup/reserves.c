#include "ctl/setup/reserves.h"
#include "base/lines.h"
#include "base/num.h"

#define PERCENT     (POOLS_WHOLE / 100)
/* If one of three nodes is lost, the reserved items then fill less than 85 % of the others. */
#define SUM_MAX     (56 * PERCENT)
/* A factor is the share of a reserve that would be 1 %. */
#define FACTOR_FULL PERCENT
#define MARK        "# init has scaled its reserves, so that all fit. In ten-thousandths: "

static const uint32_t percent_of[] = {
    [POOLS_TEXT_TEAM] = 15,
    [POOLS_TEXT_SESSIONS] = 10,
    [POOLS_TEXT_LOCKS] = 1,
};

struct rescale {
    uint32_t from, to; /* factors */
};

/* Returns the line that records the factor; empty if there is none. */
static struct slice
mark_find(const char *text, uint32_t *ret_factor)
{
    for (struct slice rest = file_set_slice(text); rest.len > 0;) {
        struct slice line = lines_trim(lines_take(&rest));

        if (slice_starts(line, SLICE(MARK)) &&
            num_parse_u32(slice_from(line, strlen(MARK)), ret_factor) &&
            *ret_factor <= FACTOR_FULL) {
            return line;
        }
    }
    *ret_factor = FACTOR_FULL;
    return SLICE("");
}

/* Returns the full size in percent of a reserve that init has chosen, and else 0. */
static uint32_t
own_percent(const struct pools *pools, unsigned id, uint32_t factor)
{
    const struct pool *pool = &pools->pool[id];
    struct slice team;
    enum pools_text_use use = pools_text_use_of(pool, &team);
    bool is_from_init = use != POOLS_TEXT_TEAM || pools_text_has_user(pools, id, pool->name);
    bool is_unedited = pool->reserve.share > 0 && pool->reserve.share == percent_of[use] * factor;

    return is_from_init && is_unedited ? percent_of[use] : 0;
}

static const char *
share_text(struct file_set *s, uint32_t share)
{
    return file_set_text(s, "%g%%", 100.0 * share / POOLS_WHOLE);
}

static const char *
line_rescale(struct file_set *s, const struct pools *pools, unsigned id, const char *line,
             const void *arg)
{
    const struct rescale *r = arg;
    uint32_t share = own_percent(pools, id, r->from) * r->to;

    return share > 0 ? pools_text_replace_option(s, line, "reserve", share_text(s, share)) : line;
}

/* Returns the greatest factor that fits, with two significant digits. more is in percent. */
static uint32_t
factor_choose(const struct pools *pools, uint32_t old, uint32_t more)
{
    uint32_t wanted = more, edited = 0, unit = 1;

    for (unsigned id = 0; id < pools->id_count; id++) {
        uint32_t percent = own_percent(pools, id, old);

        wanted += percent;
        edited += percent > 0 ? 0 : pools->pool[id].reserve.share;
    }
    /* Large edited reserves leave init half of what the parser still allows. */
    uint64_t room =
        num_max_u64(SUM_MAX - num_min_u64(edited, SUM_MAX), (POOLS_RESERVE_MAX - edited) / 2);
    uint32_t factor = wanted > 0 ? (uint32_t)num_min_u64(room / wanted, FACTOR_FULL) : FACTOR_FULL;

    while (factor / unit >= 100) {
        unit *= 10;
    }
    return factor - factor % unit;
}

static void
factor_write(struct file_set *s, struct rescale r)
{
    uint32_t unused;

    pools_text_edit(s, line_rescale, &r);
    const char *text = file_set_create(s, POOLS_TEXT_FILE, "");
    struct slice mark = mark_find(text, &unused);

    text = mark.len > 0 ? file_set_cut_line(s, text, mark) : text;
    text = r.to < FACTOR_FULL ? file_set_text(s, MARK "%u\n%s", r.to, text) : text;
    file_set_put(s, POOLS_TEXT_FILE, text, FILE_SET_PRIVATE);
}

static struct rescale
rescale_plan(struct file_set *s, uint32_t more)
{
    struct pools *pools = pools_text_read(s);
    struct rescale r;

    (void)mark_find(file_set_get(s, POOLS_TEXT_FILE), &r.from);
    r.to = pools ? factor_choose(pools, r.from, more) : r.from;
    pools_free(pools);
    return r;
}

const char *
reserves_add(struct file_set *s, enum pools_text_use use)
{
    struct rescale r = rescale_plan(s, percent_of[use]);

    if (r.to == 0) {
        file_set_fail(s, "the reserves in " POOLS_TEXT_FILE " leave no room; lower some of them");
    } else if (r.to != r.from) {
        factor_write(s, r);
    }
    return file_set_text(s, "reserve=%s", share_text(s, percent_of[use] * r.to));
}

void
reserves_grow(struct file_set *s)
{
    struct rescale r = rescale_plan(s, 0);

    if (r.to > r.from) {
        factor_write(s, r);
    }
}

void
reserves_report(struct file_set *s, const char *earlier)
{
    struct rescale r;

    (void)mark_find(earlier, &r.from);
    (void)mark_find(file_set_get(s, POOLS_TEXT_FILE), &r.to);
    if (earlier && r.to < r.from) {
        const char *team = share_text(s, percent_of[POOLS_TEXT_TEAM] * r.to);
        const char *sessions = share_text(s, percent_of[POOLS_TEXT_SESSIONS] * r.to);

        file_set_notify(s, file_set_text(s,
                                         "to make room, the reserves in " POOLS_TEXT_FILE
                                         " have shrunk to %s for each team and %s for its "
                                         "sessions; edited reserves stay",
                                         team, sessions));
    }
}
