#define _GNU_SOURCE /* syscall() */
#include "daemon/peer/keyring_file.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#define ONE "AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE="
#define TWO "AgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgI="

static char directory[] = "/tmp/magpie-keys.XXXXXX";
static char path[64], temporary[64];
static unsigned folders; /* that were synced when the file had its name */

/* Replaces the system's fsync(). */
int
fsync(int fd)
{
    struct stat st;

    folders += fstat(fd, &st) == 0 && S_ISDIR(st.st_mode) && access(temporary, F_OK) != 0;
    return (int)syscall(SYS_fsync, fd);
}

static void
begin(void)
{
    cr_assert(mkdtemp(directory) != NULL);
    snprintf(path, sizeof path, "%s/keys", directory);
    snprintf(temporary, sizeof temporary, "%s/keys.new", directory);
}

static void
end(void)
{
    (void)unlink(path);
    (void)unlink(temporary);
    (void)rmdir(directory);
}

TestSuite(keyring_file, .init = begin, .fini = end);

static void
file_is(const char *name, const char *text)
{
    FILE *out = fopen(name, "w");

    cr_assert(out != NULL && fputs(text, out) >= 0 && fclose(out) == 0);
    cr_assert(chmod(name, 0600) == 0);
}

static struct keyring_file *
keys_of(const char *text, const char *cluster)
{
    struct err_detail d = { "" };
    struct keyring_file *k = NULL;

    file_is(path, text);
    cr_assert(keyring_file_open(path, cluster, &k, &d) == ERR_OK, "%s", d.text);
    return k;
}

Test(keyring_file, invalid_file_is_refused)
{
    struct keyring_file *k = NULL;
    struct err_detail d;
    char wanted[200];

    snprintf(wanted, sizeof wanted, "cluster_keys: %s: No such file or directory", path);
    cr_expect(eq(int, keyring_file_open(path, "a", &k, &d), ERR_IO));
    cr_expect(eq(str, d.text, wanted));
    snprintf(wanted, sizeof wanted, "cluster_keys: %s: Is a directory", directory);
    cr_expect(eq(int, keyring_file_open(directory, "a", &k, &d), ERR_IO));
    cr_expect(eq(str, d.text, wanted));
    file_is(path, "hello\n");
    cr_expect(eq(int, keyring_file_open(path, "a", &k, &d), ERR_INVALID));
    cr_expect(strstr(d.text, "line 1") != NULL, "%s", d.text);
    cr_expect(k == NULL);
}

Test(keyring_file, connections_use_separate_keys)
{
    struct keyring_file *k = keys_of(ONE "\n" TWO "\n", "a"), *other;
    struct keyring ring = keyring_file_ring(k);
    unsigned char first[KEYRING_KEY], found[KEYRING_KEY], second[KEYRING_KEY];
    uint64_t id = 0;

    cr_assert(keyring_file_first(k, &id, first) && keyring_file_find(k, id, "", found));
    cr_expect(eq(u64, id, ring.key[0].id));
    cr_expect(memcmp(first, found, sizeof first) == 0);
    cr_expect(memcmp(first, ring.key[0].bytes, sizeof first) != 0, "that one stays here");
    cr_assert(keyring_file_find(k, ring.key[1].id, "", second));
    cr_expect(memcmp(first, second, sizeof first) != 0);
    cr_expect(not(keyring_file_find(k, 1, "", found)));
    keyring_file_close(k);

    other = keys_of(ONE "\n", "b");
    cr_assert(keyring_file_first(other, &id, found));
    cr_expect(memcmp(first, found, sizeof first) != 0, "each cluster has its own");
    keyring_file_close(other);
}

Test(keyring_file, another_ring_is_written_to_the_file)
{
    struct keyring_file *k = keys_of(ONE " # ours\n", "a");
    uint8_t bytes[KEYRING_KEY] = { 5 };
    struct keyring ring = keyring_file_ring(k), again;
    struct err_detail d;
    struct stat st;

    file_is(temporary, "of a process that was killed");
    cr_assert(keyring_install(&ring, bytes, 1000) == ERR_OK);
    keyring_file_take(k, &ring);
    cr_expect(eq(uint, keyring_file_ring(k).count, 2));
    cr_assert(stat(path, &st) == 0);
    cr_expect(eq(uint, st.st_mode & 0777, 0600));
    cr_expect(access(temporary, F_OK) != 0);
    cr_expect(eq(uint, folders, 1), "its name is on the disk as well");
    keyring_file_close(k);

    cr_assert(keyring_file_open(path, "a", &k, &d) == ERR_OK, "%s", d.text);
    again = keyring_file_ring(k);
    cr_expect(eq(i64, again.stamp, 1000));
    cr_expect(eq(u32, keyring_digest(&again), keyring_digest(&ring)));
    keyring_file_close(k);
}

/* Something stands where the new file is written first; or not any more. */
static void
write_fails(bool fails)
{
    char inside[100];

    snprintf(inside, sizeof inside, "%s/file", temporary);
    if (fails) {
        cr_assert(mkdir(temporary, 0700) == 0);
        file_is(inside, "");
    } else {
        cr_assert(unlink(inside) == 0 && rmdir(temporary) == 0);
    }
}

Test(keyring_file, trial_write_leaves_the_new_file_of_another_node)
{
    struct keyring_file *k = keys_of(ONE "\n", "a");

    file_is(temporary, "that another node is about to rename");
    keyring_file_try(k);
    cr_expect(keyring_file_are_saved(k));
    cr_expect(access(temporary, F_OK) == 0);
    keyring_file_close(k);
}

/* The keys have changed, and the file could not: a HUP for the log must not bring the old ones. */
Test(keyring_file, stale_unwritable_file_is_not_reloaded)
{
    struct keyring_file *k = keys_of(ONE "\n", "a");
    struct keyring ring = keyring_file_ring(k), again;

    ring.key[0].bytes[0]++;
    ring.key[0].id = keyring_id(ring.key[0].bytes);
    keyring_file_try(k);
    cr_expect(keyring_file_are_saved(k));
    cr_expect(access(temporary, F_OK) != 0, "nothing stays behind");
    write_fails(true);
    keyring_file_try(k);
    cr_expect(not(keyring_file_are_saved(k)), "that is told before it matters");
    keyring_file_take(k, &ring);
    cr_expect(not(keyring_file_reload(k, &again)));
    cr_expect(not(keyring_file_are_saved(k)));
    cr_expect(eq(u64, keyring_file_ring(k).key[0].id, ring.key[0].id));
    file_is(path, TWO "\n");
    cr_expect(keyring_file_reload(k, &again), "but an operator is");
    keyring_file_close(k);
    write_fails(false);
}

/* For example, the disk was full; the operator frees space and sends SIGHUP. */
Test(keyring_file, failed_write_is_retried)
{
    struct keyring_file *k = keys_of(ONE "\n", "a");
    struct keyring ring = keyring_file_ring(k), again;
    struct err_detail d;

    ring.key[0].bytes[0]++;
    ring.key[0].id = keyring_id(ring.key[0].bytes);
    write_fails(true);
    keyring_file_take(k, &ring);
    cr_expect(not(keyring_file_are_saved(k)));
    write_fails(false);
    cr_expect(not(keyring_file_reload(k, &again)), "there is nothing new for this node");
    cr_expect(keyring_file_are_saved(k));
    keyring_file_close(k);
    cr_assert(keyring_file_open(path, "a", &k, &d) == ERR_OK, "%s", d.text);
    cr_expect(eq(u64, keyring_file_ring(k).key[0].id, ring.key[0].id));
    keyring_file_close(k);
}

/* ... or puts the right file there himself. */
Test(keyring_file, file_written_by_operator_counts_as_saved)
{
    struct keyring_file *k = keys_of(TWO "\n", "a");
    struct keyring ring = keyring_file_ring(k), again;

    keyring_file_close(k);
    k = keys_of(ONE "\n", "a");
    write_fails(true);
    keyring_file_take(k, &ring);
    cr_expect(not(keyring_file_are_saved(k)));
    write_fails(false);
    file_is(path, TWO "\n");
    cr_expect(not(keyring_file_reload(k, &again)));
    cr_expect(keyring_file_are_saved(k));
    keyring_file_close(k);
}

/* The file has no folder in its name. */
Test(keyring_file, file_in_the_working_directory_is_saved)
{
    struct keyring_file *k = NULL;
    struct keyring ring;

    file_is(path, ONE "\n");
    cr_assert(chdir(directory) == 0 && keyring_file_open("keys", "a", &k, NULL) == ERR_OK);
    ring = keyring_file_ring(k);
    ring.stamp = 7;
    keyring_file_take(k, &ring);
    cr_expect(keyring_file_are_saved(k));
    cr_expect(eq(uint, folders, 1));
    keyring_file_close(k);
    cr_assert(keyring_file_open(path, "a", &k, NULL) == ERR_OK);
    cr_expect(eq(i64, keyring_file_ring(k).stamp, 7));
    keyring_file_close(k);
}

Test(keyring_file, the_file_is_read_again)
{
    struct keyring_file *k = keys_of(ONE "\n", "a");
    struct keyring ring;

    cr_expect(not(keyring_file_reload(k, &ring)), "nothing changed");
    file_is(path, TWO "\n" ONE "\n");
    cr_assert(keyring_file_reload(k, &ring));
    cr_expect(eq(uint, ring.count, 2));
    cr_expect(eq(uint, keyring_file_ring(k).count, 1), "until it is taken");
    keyring_file_take(k, &ring);
    cr_expect(not(keyring_file_reload(k, &ring)));
    file_is(path, "nonsense");
    cr_expect(not(keyring_file_reload(k, &ring)));
    cr_expect(eq(uint, keyring_file_ring(k).count, 2), "it goes on with what it had");
    keyring_file_close(k);
}
