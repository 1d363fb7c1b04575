#include "settings/settings.h"

#include "base/lines.h"
#include "base/num.h"
#include "settings/memcached_errors.h"

#include <assert.h>
#include <stdio.h>

#define WORD_MAX_BYTES 1200 /* of one element of -o, NUL included */

/* Returns a number's text without surrounding blanks and a plus sign, which memcached ignores.
 * May use room. */
static const char *
number_trim(const char *text, char *room, size_t size)
{
    size_t len;

    text += strspn(text, SETTINGS_BLANKS);
    text += text[0] == '+' && text[1] >= '0' && text[1] <= '9';
    len = strcspn(text, SETTINGS_BLANKS);
    if (len >= size || text[len + strspn(text + len, SETTINGS_BLANKS)] != '\0') {
        return text;
    }
    memcpy(room, text, len);
    room[len] = '\0';
    return room;
}

static bool
is_fraction(const char *text)
{
    size_t digits = strspn(text, "0123456789");

    return digits > 0 && text[digits] == '.';
}

/* As settings_set_row(), with memcached's error messages. */
static err_t
option_set(struct settings *s, const struct setting *row, const char *text, enum setting_unit unit,
           struct err_detail *d)
{
    char room[2 * NUM_PRINT_MAX];
    err_t e;

    if (row->type != SETTING_TYPE_TEXT) {
        text = number_trim(text, room, sizeof room);
    }
    e = settings_set_row(s, row, text, unit, d);
    /* memcached reads "1.5m" as 1, so its message would name the wrong cause. */
    if (e == ERR_RANGE || (e == ERR_INVALID && !is_fraction(text))) {
        memcached_errors_value(d, settings_id(row),
                               settings_is_below(row, text, unit) ? MC_ERROR_LOW
                               : e == ERR_RANGE                   ? MC_ERROR_HIGH
                                                                  : MC_ERROR_UNREADABLE,
                               text);
    }
    return e;
}

/* -- short options ----------------------------------------------------------------------------- */

/* Appends to the list from earlier short options; replaces one from a file or the environment.
 * As in memcached, a repeated entry counts once. */
static err_t
list_extend(struct settings *s, const struct setting *row, const char *text, struct err_detail *d)
{
    char joined[2 * SETTINGS_TEXT_MAX], old[SETTINGS_TEXT_MAX];
    int  n;

    if (s->given[settings_id(row)] != SETTINGS_FROM_LETTER ||
        settings_print(s, row, old, sizeof old) == 0) {
        return settings_set_row(s, row, text, row->unit, d);
    }
    if (*text == '\0' || slice_is_listed(slice_of(text, strlen(text)), old, ',')) {
        return ERR_OK;
    }
    n = snprintf(joined, sizeof joined, "%s,%s", old, text);
    if (n < 0 || (size_t)n >= sizeof joined) {
        return err_set(d, ERR_RANGE, "%s: longer than %d bytes", row->name, SETTINGS_TEXT_MAX - 1);
    }
    return settings_set_row(s, row, joined, row->unit, d);
}

static err_t
verbosity_count(struct settings *s, const struct setting *row, struct err_detail *d)
{
    bool    again = s->given[SETTING_verbosity] == SETTINGS_FROM_LETTER;
    int64_t level = again ? s->admin.verbosity + 1 : 1;
    char    text[NUM_PRINT_MAX + 1];

    text[num_print_i64(text, level)] = '\0';
    return settings_set_row(s, row, text, SETTING_UNIT_ONE, d);
}

/* As in memcached, -D uses the first character and enables prefix statistics. */
static err_t
prefix_set(struct settings *s, const struct setting *row, const char *text, struct err_detail *d)
{
    char  first[2] = { text[0], '\0' };
    err_t e = option_set(s, row, first, SETTING_UNIT_ONE, d);

    return e == ERR_OK ? settings_set(s, "detail_enabled", "yes", d) : e;
}

/* A UDP port alone sets the TCP port too. */
static err_t
udp_set(struct settings *s, const struct setting *row, const char *text, struct err_detail *d)
{
    err_t e = option_set(s, row, text, SETTING_UNIT_ONE, d);

    if (e == ERR_OK && s->net.udp_port != 0 && !s->given[SETTING_port]) {
        s->net.port = s->net.udp_port;
    }
    return e;
}

/* napi_ids=0 means disabled, but -N 0 is an error. */
static err_t
napi_ids_set(struct settings *s, const struct setting *row, const char *text, struct err_detail *d)
{
    int64_t before = s->net.napi_ids;
    err_t e = option_set(s, row, text, SETTING_UNIT_ONE, d);

    if (e == ERR_OK && s->net.napi_ids == 0) {
        s->net.napi_ids = before;
        memcached_errors_value(d, SETTING_napi_ids, MC_ERROR_LOW, text);
        return ERR_RANGE;
    }
    return e;
}

err_t
settings_set_letter(struct settings *s, char letter, const char *arg, struct err_detail *d)
{
    const struct setting *row = settings_find_letter(letter);
    err_t                 e;

    if (row == NULL) {
        return err_set(d, ERR_UNKNOWN, "no option is called '-%c'", letter);
    }
    if (row->alone == NULL && arg == NULL) {
        return err_set(d, ERR_INVALID, "option '-%c' needs a value", letter);
    }
    switch (letter) {
    case 'v':
        e = verbosity_count(s, row, d);
        break;
    case 'l':
        e = list_extend(s, row, arg, d);
        break;
    case 'D':
        e = prefix_set(s, row, arg, d);
        break;
    case 'U':
        e = udp_set(s, row, arg, d);
        break;
    case 'N':
        e = napi_ids_set(s, row, arg, d);
        break;
    default:
        e = option_set(s, row, row->alone != NULL ? row->alone : arg, row->unit, d);
        break;
    }
    if (e == ERR_OK) {
        s->given[settings_id(row)] = SETTINGS_FROM_LETTER;
    }
    return e;
}

/* -- o options --------------------------------------------------------------------------------- */

enum word_verdict {
    WORD_IGNORED, /* has no effect, or only with an unsupported option */
    WORD_REFUSED, /* unsupported feature */
};

/* The value that memcached expects. */
enum word_value {
    WORD_ALONE, /* none; a value is ignored */
    WORD_MAYBE, /* anything or nothing */
    WORD_NUMBER, /* 32 bits */
};

/* memcached options without a row in settings.def. */
static const struct {
    const char       *word;
    enum word_verdict verdict;
    enum word_value   value;
} idle_words[] = {
    { "modern", WORD_IGNORED, WORD_ALONE },
    { "no_hashexpand", WORD_IGNORED, WORD_ALONE },
    { "resp_obj_mem_limit", WORD_IGNORED, WORD_MAYBE },
    { "ext_page_size", WORD_IGNORED, WORD_NUMBER },
    { "ext_io_depth", WORD_IGNORED, WORD_NUMBER },
    { "proxy_config", WORD_REFUSED, WORD_MAYBE },
    { "proxy_arg", WORD_IGNORED, WORD_MAYBE },
    { "proxy_uring", WORD_IGNORED, WORD_ALONE },
    { "proxy_memprofile", WORD_IGNORED, WORD_ALONE },
};

/* Settings that an option implies. */
static const struct {
    const char *word, *name, *value;
} implied[] = {
    { "no_modern", "no_modern", "yes" },
    { "no_modern", "slab_reassign", "no" },
    { "no_modern", "slab_automove", "0" },
    { "no_modern", "lru_segmented", "no" },
    { "no_modern", "lru_crawler", "no" },
    { "no_modern", "lru_maintainer", "no" },
    { "no_modern", "maxconns_fast", "no" },
    { "no_modern", "slab_chunk_max", "1m" },
    { "no_modern", "hash_algorithm", "jenkins" },
    { "no_chunked_items", "slab_chunk_max", "1m" },
    { "lru_maintainer", "lru_segmented", "yes" },
    { "no_lru_maintainer", "lru_segmented", "no" },
    { "temporary_ttl", "temp_lru", "yes" },
};

/* Applies the settings that an option implies.  False if there are none. */
static bool
word_spread(struct settings *s, struct slice word)
{
    bool found = false;

    for (size_t i = 0; i < sizeof implied / sizeof *implied; i++) {
        if (slice_is(word, implied[i].word)) {
            err_t e = settings_set(s, implied[i].name, implied[i].value, NULL);

            assert(e == ERR_OK);
            found = true;
        }
    }
    return found;
}

/* A setting that "word" turns on and "no_word" off, without a value. */
static bool
row_is_switch(const struct setting *row)
{
    return row->type == SETTING_TYPE_BOOL || settings_id(row) == SETTING_slab_automove;
}

/* memcached's help lists key formats by name, but it accepts OpenSSL's numbers. */
static const char *
key_format_named(const char *value)
{
    return strcmp(value, "1") == 0 ? "PEM" : strcmp(value, "2") == 0 ? "DER" : value;
}

static err_t
row_set(struct settings *s, const struct setting *row, const char *value, struct err_detail *d)
{
    if (settings_id(row) == SETTING_flash_path) {
        return settings_flash_add(s, value, d);
    }
    if (row->type == SETTING_TYPE_BOOL) {
        /* As in memcached, a switch ignores its value. */
        return settings_set_row(s, row, "yes", row->unit, d);
    }
    if (value == NULL && row_is_switch(row)) {
        return settings_set_row(s, row, "1", row->unit, d);
    }
    if (value == NULL) {
        err_set(d, ERR_INVALID, "option -o %s needs a value", row->word);
        memcached_errors_value(d, settings_id(row), MC_ERROR_MISSING, "");
        return ERR_INVALID;
    }
    if (settings_id(row) == SETTING_tls_key_format) {
        value = key_format_named(value);
    }
    return option_set(s, row, value, row->unit, d);
}

/* Checks that memcached would accept the value. */
static err_t
idle_value_check(const char *word, enum word_value wants, const char *value, struct err_detail *d)
{
    struct slice name = slice_of(word, strlen(word)), none = { 0 };
    char room[2 * NUM_PRINT_MAX];
    uint32_t n;

    if (wants == WORD_ALONE || wants == WORD_MAYBE) {
        return ERR_OK;
    }
    if (value == NULL) {
        return memcached_errors_set(d, ERR_INVALID, MC_ERROR_WORD_MISSING, name, none);
    }
    value = number_trim(value, room, sizeof room);
    if (!num_token_u32(slice_of(value, strlen(value)), &n)) {
        return memcached_errors_set(d, ERR_INVALID, MC_ERROR_WORD_UNREADABLE, name, none);
    }
    return ERR_OK;
}

/* element is the whole of "word" or "word=value". */
static err_t
idle_word_set(struct slice word, const char *value, const char *element, struct err_detail *d)
{
    for (size_t i = 0; i < sizeof idle_words / sizeof *idle_words; i++) {
        if (slice_is(word, idle_words[i].word)) {
            if (idle_words[i].verdict == WORD_REFUSED) {
                return err_set(d, ERR_DENIED, "option -o %s is not supported", idle_words[i].word);
            }
            return idle_value_check(idle_words[i].word, idle_words[i].value, value, d);
        }
    }
    return memcached_errors_set(d, ERR_UNKNOWN, MC_ERROR_SUBOPTION,
                                slice_of(element, strlen(element)), (struct slice){ 0 });
}

/* One element of the list. */
static err_t
word_set(struct settings *s, const char *element, struct err_detail *d)
{
    struct slice          word = slice_of(element, strcspn(element, "="));
    const char           *value = element[word.len] == '=' ? element + word.len + 1 : NULL;
    const struct setting *row = settings_find_word(word);
    bool                  spread;
    err_t                 e;

    if (row != NULL) {
        e = row_set(s, row, value, d);
        if (e == ERR_OK) {
            word_spread(s, word);
        }
        return e;
    }
    spread = word_spread(s, word);
    if (word.len > 3 && memcmp(word.ptr, "no_", 3) == 0) {
        row = settings_find_word(slice_from(word, 3));
        if (row != NULL && row_is_switch(row)) {
            return settings_set_row(s, row, row->type == SETTING_TYPE_BOOL ? "no" : "0", row->unit,
                                    d);
        }
    }
    return spread ? ERR_OK : idle_word_set(word, value, element, d);
}

err_t
settings_set_words(struct settings *s, const char *list, struct err_detail *d)
{
    while (*list != '\0') {
        char   element[WORD_MAX_BYTES];
        size_t len = strcspn(list, ",");
        err_t  e;

        if (len >= sizeof element) {
            return err_set(d, ERR_RANGE, "option -o %.32s... is longer than %d bytes", list,
                           WORD_MAX_BYTES - 1);
        }
        memcpy(element, list, len);
        element[lines_chomp(slice_of(element, len)).len] = '\0';
        list += list[len] == ',' ? len + 1 : len;
        e = word_set(s, element, d);
        if (e != ERR_OK) {
            return e;
        }
    }
    return ERR_OK;
}
