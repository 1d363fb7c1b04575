#include "settings/settings.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>

#define MIB (UINT64_C(1) << 20)

static struct settings settings;
static struct settings_flash_file files[SETTINGS_FLASH_FILES_MAX];
static struct err_detail why;

static void
start(void)
{
    settings_defaults(&settings);
}

static void
words_apply(const char *list)
{
    cr_assert(eq(int, settings_set_words(&settings, list, &why), ERR_OK), "%s", why.text);
}

Test(settings_flash, sizes_are_taken_as_written)
{
    static const struct {
        const char *option;
        uint64_t mib;
    } row[] = {
        { "ext_path=/f:16m", 16 },          { "ext_path=/f:9G", 9 << 10 },
        { "ext_path=/f:16T", 16 << 20 },    { "ext_path=/f:1.5g", 1536 },
        { "ext_path=/f:+64M:compact", 64 }, { "ext_path=:/f::1g:", 1 << 10 },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        start();
        words_apply(row[i].option);
        cr_assert(eq(uint, settings_flash_files(&settings, files), 1), "%s", row[i].option);
        cr_expect(slice_is(files[0].path, "/f"), "%s", row[i].option);
        cr_expect(eq(u64, files[0].bytes, row[i].mib * MIB), "%s", row[i].option);
    }
}

Test(settings_flash, invalid_list_is_refused_as_an_option_and_from_a_file)
{
    static const struct {
        const char *list, *says;
    } row[] = {
        { ":", "failed to parse ext_path argument" },
        { "/f", "must supply size to ext_path" },
        { "/f:64", "must supply size to ext_path" },
        { "/f:1GB", "must supply size to ext_path" },
        { "/f:0g", "supplied ext_path has zero size" },
        { "/f:g", "supplied ext_path has zero size" },
        { "/f:-1g", "supplied ext_path has zero size" },
        { "/f:1g:frob", "Unknown extstore bucket: frob" },
        { "/f:15m", "/f must have at least 16m" },
        { "/f:1e3g", "'1e3g' is not a size" },
        { "/f:1p", "more than 16t" },
        { "/f:17592186044416m", "more than 16t" }, /* 2^64 bytes */
        { "/f:99999999999999999999999t", "more than 16t" },
        { "/f:16t,/g:16m", "more than 16t" },
        { "/f:1g,/f:1g", "/f is given twice" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        start();
        cr_expect(settings_flash_add(&settings, row[i].list, &why) != ERR_OK, "%s", row[i].list);
        cr_expect(strstr(why.text, row[i].says) != NULL, "%s: %s", row[i].list, why.text);
        cr_expect(not(settings_has_flash(&settings)), "%s", row[i].list);
        cr_assert(eq(int, settings_set(&settings, "flash_path", row[i].list, NULL), ERR_OK));
        cr_expect(settings_check(&settings, &why) != ERR_OK, "%s", row[i].list);
        cr_expect(strstr(why.text, row[i].says) != NULL, "%s: %s", row[i].list, why.text);
    }
}

Test(settings_flash, options_replace_the_file_and_add_up_to_16, .init = start)
{
    char option[32];

    cr_assert(eq(int, settings_parse_line(&settings, SLICE("flash_path=/a:1g, /b:2g"), &why), 0));
    cr_assert(eq(uint, settings_flash_files(&settings, files), 2));
    cr_expect(slice_is(files[1].path, "/b"));
    for (unsigned i = 1; i <= SETTINGS_FLASH_FILES_MAX; i++) {
        snprintf(option, sizeof option, "ext_path=/%u:%ug", i, i);
        words_apply(option);
        cr_assert(eq(uint, settings_flash_files(&settings, files), i));
        cr_expect(eq(u64, files[i - 1].bytes, MIB * 1024 * i));
    }
    cr_expect(eq(int, settings_set_words(&settings, "ext_path=/x:1g", &why), ERR_RANGE));
    cr_expect(strstr(why.text, "more than 16 files") != NULL, "%s", why.text);
}

Test(settings_flash, gateway_has_no_flash, .init = start)
{
    cr_expect(zero(uint, settings_flash_files(&settings, files)));
    words_apply("ext_path=/f:1g");
    cr_assert(eq(int, settings_set(&settings, "join", "a", NULL), ERR_OK));
    cr_assert(eq(int, settings_set(&settings, "data_dir", "/d", NULL), ERR_OK));
    cr_expect(eq(int, settings_check(&settings, &why), ERR_OK), "%s", why.text);
    cr_expect(settings_has_flash(&settings));
    cr_assert(eq(int, settings_set(&settings, "weight", "0", NULL), ERR_OK));
    cr_expect(not(settings_has_flash(&settings)));
}

Test(settings_flash, memory_file_gives_a_warning_and_no_room, .init = start)
{
    settings.machine.total = 32 * MIB;
    cr_assert(eq(int, settings_set_letter(&settings, 'e', "/m", NULL), ERR_OK));
    cr_assert(eq(int, settings_set_letter(&settings, 'm', "64", NULL), ERR_OK));
    cr_expect(settings_warning(&settings, 0) == NULL);
    cr_expect(eq(int, settings_check(&settings, NULL), ERR_OK));
    words_apply("ext_path=/f:1g");
    cr_assert(settings_warning(&settings, 0) != NULL);
    cr_expect(strstr(settings_warning(&settings, 0), "memory_file (-e) has no effect") != NULL);
    cr_expect(eq(int, settings_check(&settings, NULL), ERR_RANGE));
}
