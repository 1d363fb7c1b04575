#include "encoding/sanitize.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <string.h>

static char *
tame(const char *text)
{
    static char room[64];

    strcpy(room, text);
    sanitize_text(room, strlen(room));
    return room;
}

Test(sanitize, text_stays_as_it_is)
{
    cr_expect(eq(str, tame("two\tcells\nand a line"), "two\tcells\nand a line"));
    cr_expect(eq(str, tame("\xc3\xa4 \xc2\xa0 \xe2\x82\xac"), "\xc3\xa4 \xc2\xa0 \xe2\x82\xac"));
}

Test(sanitize, terminal_control_codes_are_removed)
{
    cr_expect(eq(str, tame("a\033[2Jb"), "a?[2Jb"));
    cr_expect(eq(str, tame("ok\rno\b\x7f"), "ok?no??"));
    cr_expect(eq(str, tame("\xc2\x9b""2J"), "??2J"));
    cr_expect(eq(str, tame("cut \xc2"), "cut ?"));
    cr_expect(eq(str, tame("a\x9b""2J"), "a?2J"));
    cr_expect(eq(str, tame("a\xe2\x80\xaez"), "a???z"));
}
