#include "ctl/cli/flash_text.h"

#include <criterion/criterion.h>

static const char *
printed(const char *general, const char *flash, const char *latency)
{
    static char text[512];
    FILE *out = fmemopen(text, sizeof text, "w");

    cr_assert(out != NULL);
    flash_text_print(out, slice_of(general, strlen(general)), slice_of(flash, strlen(flash)),
                     slice_of(latency, strlen(latency)));
    cr_assert(fclose(out) == 0);
    return text;
}

Test(flash_text, healthy_node_has_two_lines)
{
    cr_expect_str_eq(
        printed("STAT get_hits 8\r\nSTAT get_extstore 2\r\nSTAT extstore_bytes_written 3145728\r\n",
                "STAT state ok\r\nSTAT limited_by -\r\nSTAT items 7\r\nSTAT bytes 1048576\r\n"
                "STAT limit_bytes 67108864\r\n",
                "STAT flash_count 2\r\nSTAT flash_p50_us 120\r\nSTAT flash_p99_us 2500\r\n"),
        "flash        7 of the items, 1.0 of 64 MiB (1.6 %), 3.0 MiB written\n"
        "flash reads  25.00 % of the hits, p50 0.12 ms, p99 2.50 ms\n");
    cr_expect_str_eq(printed("", "", ""),
                     "flash        0 of the items, 0.0 of 0 MiB (0.0 %), 0.0 MiB written\n"
                     "flash reads  0.00 % of the hits\n");
}
