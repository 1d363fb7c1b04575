/*
 * pools.c - fuzzes pools_file, and replies to "stats pools": a valid file prints as one with the
 * same meaning, and any part of the input finds the pool of its longest prefix. Also fuzzes the
 * lists and the known names of logins.
 *
 * parser: src/settings/pools_file.c src/encoding/pool_sum.c src/settings/login_names.c
 */
#include "encoding/pool_sum.h"
#include "settings/login_names.h"
#include "settings/pools_file.h"
#include "settings/pools_print.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

static bool
user_exists(void *arg, struct slice name)
{
    (void)arg;
    return name.ptr[0] != 'x';
}

static void
error_check(void *arg, unsigned line, const char *what)
{
    assert(line <= ((struct slice *)arg)->len);
    for (; *what != '\0'; what++) {
        assert(*what >= ' ' && *what <= '~');
    }
}

static void
print_check(struct pools_file f, const struct pools *p)
{
    struct buf first = { 0 }, second = { 0 };

    assert(pools_print_file(p, &first));
    f.text = slice_of(first.ptr, first.len);
    f.previous = p;
    struct pools *again = pools_file_parse(&f);

    assert(again && f.errors == 0 && pools_print_file(again, &second));
    assert(slice_eq(f.text, slice_of(second.ptr, second.len)));
    for (unsigned i = 0; i < p->prefix_count; i++) {
        assert(pools_id_of(again, p->prefix[i].bytes) == p->prefix[i].pool);
    }
    pools_free(again);
    buf_free(&first);
    buf_free(&second);
}

static void
report_check(struct slice text)
{
    struct pool_sum report = { .row = NULL };
    struct buf out = { 0 };
    struct json j = json_to(&out);

    for (int node = 0; node < 2 && !pool_sum_add(&report, text); node++) {
        pool_sum_json(&report, &j, NULL);
        assert(json_valid_text(slice_of(out.ptr, out.len)));
    }
    pool_sum_fini(&report);
    buf_free(&out);
}

static void
names_check(struct slice text)
{
    struct buf list = { 0 }, lines = { 0 };
    struct login_name n;
    const char *names = NULL;

    assert(buf_add(&list, text.ptr, text.len) && buf_add(&list, "", 1));
    bool is_valid = login_names_check_list(list.ptr, NULL) == ERR_OK;

    for (struct slice rest = login_names_text(list.ptr); login_names_take_listed(&rest, &n);) {
        assert(lines.len > 1000 || login_names_list_has(list.ptr, n.name));
        assert(login_names_add(&lines, LOGIN_TENANT, n.name));
    }
    assert(!is_valid || list.ptr[0] == '\0' || lines.len > 0);
    for (struct slice rest = text; login_names_take(&rest, &n);) {
        assert(n.mark >= LOGIN_OPERATOR && n.mark <= LOGIN_TENANT);
    }
    assert(login_names_of_line(text).len <= text.len);
    if (text.len <= 10) { /* a merged text is kept for ever */
        assert(login_names_merge(&names, text));
        assert(login_names_merge(&names, slice_of(lines.ptr, lines.len)));
        const char *once = names;

        assert(login_names_merge(&names, text) && names == once);
    }
    buf_free(&list);
    buf_free(&lines);
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct slice text = slice_of(bytes, len);
    struct pools_file f = { .text = text,
                            .write_levels = "lock:=quorum",
                            .has_user = user_exists,
                            .on_error = error_check,
                            .arg = &text };
    struct pools *p = pools_file_parse(&f);
    const char *normal;

    assert(p);
    for (size_t i = 0; i < len && i < 512; i++) {
        const struct pool_prefix *match = pools_prefix_of(p, slice_from(text, i));

        assert(pools_id_of(p, slice_from(text, i)) == (match ? match->pool : POOLS_DEFAULT));
    }
    if (f.errors == 0) {
        print_check(f, p);
    }
    if (len <= 10) { /* a valid text is kept for ever */
        err_t e = pools_file_normalize(&f, &normal, NULL);

        assert((e == ERR_OK) == (f.errors == 0));
    }
    pools_free(p);
    report_check(text);
    names_check(text);
    return 0;
}
