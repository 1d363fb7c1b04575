#include "ctl/setup/pools_text.h"
#include "base/buf.h"
#include "base/lines.h"
#include "encoding/config_line.h"
#include "settings/pools_file.h"

struct pools *
pools_text_parse(struct file_set *s, const char *text)
{
    struct pools_file file = { .text = file_set_slice(text) };
    struct pools *pools = pools_file_parse(&file);

    if (!pools || file.errors > 0) {
        file_set_fail(s, POOLS_TEXT_FILE " would be invalid: %s", file.first.text);
        pools_free(pools);
        return NULL;
    }
    return pools;
}

struct pools *
pools_text_read(struct file_set *s)
{
    return pools_text_parse(s, file_set_get(s, POOLS_TEXT_FILE));
}

const struct pool *
pools_text_find(const struct pools *pools, const char *name)
{
    const struct pool *pool = pools_find(pools, file_set_slice(name));

    return pool && pool->line > 0 ? pool : NULL;
}

bool
pools_text_has_other_tenant(const struct pools *pools, unsigned id, const char *team)
{
    for (unsigned i = 0; i < pools->tenant_count; i++) {
        if (pools->tenant[i].right[id] != POOL_RIGHT_NONE &&
            !slice_is(pools->tenant[i].name, team)) {
            return true;
        }
    }
    return false;
}

bool
pools_text_has_user(const struct pools *pools, unsigned id, const char *team)
{
    const struct pool_tenant *tenant = pools_find_tenant(pools, file_set_slice(team));

    return tenant && tenant->right[id] == POOL_RIGHT_WRITE;
}

const char *
pools_text_use_name(enum pools_text_use use)
{
    return use == POOLS_TEXT_SESSIONS ? "sessions" : use == POOLS_TEXT_LOCKS ? "locks" : "";
}

enum pools_text_use
pools_text_use_of(const struct pool *pool, struct slice *ret_team)
{
    struct slice rest = file_set_slice(pool->name);

    *ret_team = slice_take(&rest, '.');
    rest.len = strcspn(rest.ptr, "0123456789");
    for (enum pools_text_use use = POOLS_TEXT_SESSIONS; use <= POOLS_TEXT_LOCKS; use++) {
        if (slice_is(rest, pools_text_use_name(use))) {
            return use;
        }
    }
    *ret_team = file_set_slice(pool->name);
    return POOLS_TEXT_TEAM;
}

void
pools_text_edit(struct file_set *s, pools_text_editor *editor, const void *arg)
{
    struct slice rest = file_set_slice(file_set_get(s, POOLS_TEXT_FILE));
    struct pools *pools = rest.len > 0 ? pools_text_read(s) : NULL;
    struct buf text = { 0 };

    if (!pools) {
        return;
    }
    while (rest.len > 0) {
        struct slice old = lines_take(&rest), words = old;
        const struct pool *pool = pools_find(pools, config_line_take_word(&words));
        const char *line = file_set_copy(s, old);

        line = pool ? editor(s, pools, (unsigned)(pool - pools->pool), line, arg) : line;
        if (line && !buf_printf(&text, "%s\n", line)) {
            file_set_fail(s, "out of memory");
        }
    }
    file_set_put(s, POOLS_TEXT_FILE, file_set_copy(s, slice_of(text.ptr, text.len)),
                 FILE_SET_PRIVATE);
    buf_free(&text);
    pools_free(pools);
}

/* Consumes the words up to the next option with one of these names. Returns false at the end. */
static bool
option_take(struct slice *rest, const char *names, struct slice *ret_word, struct slice *ret_value)
{
    while ((*ret_word = config_line_take_word(rest)).len > 0) {
        *ret_value = *ret_word;
        if (slice_is_listed(slice_take(ret_value, '='), names, ' ') && ret_value->len > 0) {
            return true;
        }
    }
    return false;
}

/* Returns the line without a word and the space before it. */
static const char *
word_cut(struct file_set *s, const char *line, struct slice word)
{
    size_t before = word.ptr > line && word.ptr[-1] == ' ';

    return file_set_splice(s, line, slice_of(word.ptr - before, word.len + before), "");
}

static struct slice
line_of(const char *text, const struct pool *pool)
{
    struct slice rest = file_set_slice(text), line = rest;

    for (unsigned number = 0; number < pool->line; number++) {
        line = lines_take(&rest);
    }
    return line;
}

/* Inserts more at a place in the file's text. */
static void
text_insert(struct file_set *s, const char *text, const char *at, const char *more)
{
    file_set_put(s, POOLS_TEXT_FILE, file_set_splice(s, text, slice_of(at, 0), more),
                 FILE_SET_PRIVATE);
}

void
pools_text_insert(struct file_set *s, const struct pool *pool, const char *option)
{
    const char *text = file_set_create(s, POOLS_TEXT_FILE, "");
    struct slice line = line_of(text, pool), name = config_line_take_word(&line);

    text_insert(s, text, name.ptr + name.len, file_set_text(s, " %s", option));
}

void
pools_text_add_user(struct file_set *s, const struct pool *pool, const char *team)
{
    const char *text = file_set_create(s, POOLS_TEXT_FILE, "");
    struct slice line = line_of(text, pool), word, users;

    if (option_take(&line, "users", &word, &users)) {
        text_insert(s, text, users.ptr, file_set_text(s, "%s,", team));
    } else {
        pools_text_insert(s, pool, file_set_text(s, "users=%s", team));
    }
}

const char *
pools_text_replace_option(struct file_set *s, const char *line, const char *name, const char *value)
{
    struct slice rest = file_set_slice(line), word, old;

    if (!option_take(&rest, name, &word, &old)) {
        return line;
    }
    return value ? file_set_splice(s, line, old, value) : word_cut(s, line, word);
}

/* Changes the first mention of a login. Returns NULL if there is none. */
static const char *
user_replace(struct file_set *s, const char *line, const char *team, const char *other)
{
    struct slice rest = file_set_slice(line), word, users;

    while (option_take(&rest, "users readers", &word, &users)) {
        for (const char *first = users.ptr; users.len > 0;) {
            struct slice user = slice_take(&users, ',');

            if (!slice_is(user, team)) {
                continue;
            }
            if (other) {
                return file_set_splice(s, line, user, other);
            }
            if (user.ptr == first && users.len == 0) {
                return word_cut(s, line, word);
            }
            /* With one of the commas beside it. */
            user = slice_of(user.ptr == first ? first : user.ptr - 1, user.len + 1);
            return file_set_splice(s, line, user, "");
        }
    }
    return NULL;
}

const char *
pools_text_replace_user(struct file_set *s, const char *line, const char *team, const char *other)
{
    for (const char *next; !s->error && (next = user_replace(s, line, team, other));) {
        line = next;
    }
    return line;
}
