#define _DEFAULT_SOURCE /* mincore() */
#include "crypto/secret.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

/* The flags that the kernel shows of the mapping in which the address lies. */
static void
mapping_flags(const void *address, char *out, size_t size)
{
    FILE              *maps = fopen("/proc/self/smaps", "r");
    unsigned long long from;
    unsigned long long to;
    char               line[512];
    bool               inside = false;

    cr_assert(ne(ptr, maps, NULL));
    out[0] = '\0';
    while (fgets(line, sizeof line, maps) != NULL) {
        if (sscanf(line, "%llx-%llx ", &from, &to) == 2) {
            inside = (uintptr_t)address >= from && (uintptr_t)address < to;
        } else if (inside && strncmp(line, "VmFlags:", 8) == 0) {
            snprintf(out, size, "%s", line);
        }
    }
    (void)fclose(maps);
}

/* "dd" is do not dump. */
Test(secret, stays_out_of_core_dumps)
{
    char *secret = secret_new(100);
    char  flags[256];

    cr_assert(ne(ptr, secret, NULL));
    cr_expect(eq(int, secret[0] | secret[99], 0), "it is zeroed");
    mapping_flags(secret, flags, sizeof flags);
    cr_expect(ne(ptr, strstr(flags, " dd"), NULL), "%s", flags);
    mapping_flags(&stdout, flags, sizeof flags);
    cr_expect(eq(ptr, strstr(flags, " dd"), NULL), "as everything would: %s", flags);
    secret_free(secret, 100);
    secret_free(NULL, 100);
}

Test(secret, is_wiped)
{
    char password[] = "swordfish";

    secret_wipe(password, sizeof password);
    for (size_t i = 0; i < sizeof password; i++) {
        cr_expect(eq(int, password[i], 0));
    }
}

Test(secret, wiped_stack_does_not_stay_resident)
{
    size_t page = (size_t)sysconf(_SC_PAGESIZE);
    char *below = (char *)__builtin_frame_address(0) - (256u << 10);
    unsigned char resident = 1;

    secret_wipe_stack();
    cr_assert_eq(mincore(below - (uintptr_t)below % page, page, &resident), 0);
    cr_expect_eq(resident & 1, 0);
}
