/*
 * settings.c - any bytes as a file of settings, as an -o list, as options and as a variable of the
 * environment.
 *
 * Whatever is accepted must come back as it was printed, and whatever is refused must say why and
 * change nothing.
 *
 * parser: src/settings/settings.c src/settings/settings_parse.c
 * parser: src/settings/settings_hints.c src/encoding/config_line.c
 * parser: src/settings/settings_ports.c src/settings/settings_set.c src/settings/settings_tls.c
 */
#include "settings/settings.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

static struct settings now;
static struct settings before;

static void
require(bool condition)
{
    if (!condition) {
        abort();
    }
}

/* Every value printed and read again is the same value. */
static void
values_round_trip(void)
{
    for (size_t i = 0; i < setting_count; i++) {
        char printed[SETTINGS_TEXT_MAX];
        char again[SETTINGS_TEXT_MAX];

        require(settings_print(&now, &setting_table[i], printed, sizeof printed) <
                sizeof printed);
        require(settings_set(&now, setting_table[i].name, printed, NULL) == ERR_OK);
        settings_print(&now, &setting_table[i], again, sizeof again);
        require(strcmp(printed, again) == 0);
    }
}

static void
pair_check(void *arg, const char *key, const char *value)
{
    (void)arg;
    require(key[0] != '\0' && strlen(value) < SETTINGS_TEXT_MAX);
}

/* A list that passes the check has files, and these lie within the text. */
static void
flash_check(void)
{
    struct settings_flash_file files[SETTINGS_FLASH_FILES_MAX];
    const char *list = now.flash.flash_path;
    unsigned count = settings_flash_files(&now, files);

    require((count > 0) == (list[0] != '\0' && settings_flash_check(&now, NULL) == ERR_OK));
    for (unsigned i = 0; i < count; i++) {
        require(files[i].path.len > 0 && files[i].path.ptr >= list &&
                files[i].path.ptr + files[i].path.len < list + strlen(list));
        require(files[i].bytes >= UINT64_C(16) << 20 && files[i].bytes <= UINT64_C(16) << 40);
    }
}

/* What a node does with its settings when it starts. */
static void
start_check(void)
{
    struct err_detail why = { "" };
    err_t e = settings_check(&now, &why);

    require(e == ERR_OK || why.text[0] != '\0');
    why.text[0] = '\0';
    e = settings_refuse(&now, &why);
    require(e == ERR_OK || why.text[0] != '\0');
    (void)settings_has_geometry(&now);
    flash_check();
    settings_each(&now, pair_check, NULL);
    settings_each_stat(&now, pair_check, NULL);
}

static void
outcome_check(err_t e, const struct err_detail *d)
{
    if (e == ERR_OK) {
        start_check();
        values_round_trip();
    } else {
        require(d->text[0] != '\0' && memchr(d->text, '\0', sizeof d->text) != NULL);
    }
}

/* Each line is an option: its letter and what follows it. */
static err_t
letters_set(char *text, struct err_detail *d)
{
    err_t e = ERR_OK;

    while (!e && *text != '\0') {
        size_t len = strcspn(text, "\n");
        bool is_last = text[len] == '\0';

        text[len] = '\0';
        e = len > 0 ? settings_set_letter(&now, text[0], len > 1 ? text + 1 : NULL, d) : ERR_OK;
        text += is_last ? len : len + 1;
    }
    return e;
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct err_detail d = { "" };
    char             *text = malloc(len + 1);
    char             *environment[] = { text, NULL };
    err_t             e;

    require(text != NULL);
    settings_defaults(&now);
    before = now;
    e = settings_parse_text(&now, "fuzz", slice_of(bytes, len), &d);
    require(e == ERR_OK || memcmp(&before, &now, sizeof now) == 0);
    outcome_check(e, &d);

    memcpy(text, bytes, len);
    text[len] = '\0';
    now = before;
    d.text[0] = '\0';
    (void)settings_hint_variable(&now, text);
    e = settings_env(&now, environment, &d);
    require(e == ERR_OK || memcmp(&before, &now, sizeof now) == 0);
    outcome_check(e, &d);

    now = before;
    d.text[0] = '\0';
    outcome_check(settings_set_words(&now, text, &d), &d);

    now = before;
    d.text[0] = '\0';
    outcome_check(letters_set(text, &d), &d);
    free(text);
    return 0;
}
