/*
 * log.c - what it costs to write records to a log: without syncs, and with one for each block.
 *
 * usage: log DIR    DIR is made, and must hold nothing else
 *
 * Each figure is the median of some rounds, in which all rows take turns.  Syncs are measured by
 * their lower quartile, since a disk is rarely one's own.
 */
#include "base/clock.h"
#include "base/num.h"
#include "disk/wal.h"
#include "proto/record_codec.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define VALUE_BYTES 100
#define APPENDS     2000000u /* records a round */
#define SYNCS       200u     /* blocks a round */
#define ROUNDS      5
#define LENGTH(array) (sizeof(array) / sizeof *(array))

struct row {
    size_t   block; /* bytes */
    uint64_t ahead; /* bytes of zeros */
    double   figure[ROUNDS], cpu[ROUNDS];
};

static const struct block no_flush;

static void
need(bool ok, const char *what)
{
    if (!ok) {
        fprintf(stderr, "log: %s\n", what);
        exit(1);
    }
}

static double
cpu_nsec(void)
{
    struct timespec t;

    need(clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t) == 0, "no clock");
    return (double)t.tv_sec * 1e9 + (double)t.tv_nsec;
}

static size_t
put_record(char *out, uint64_t number)
{
    static const char value[VALUE_BYTES] = "v";
    char key[16] = "key:............";
    struct record r = { .key = { key, sizeof key }, .value = { value, sizeof value } };

    memcpy(key + 4, &number, sizeof number);
    r.version = number + 1;
    size_t n = record_codec_write(&r, out);
    memcpy(out + n, value, sizeof value);
    return n + sizeof value;
}

/* Blocks of about so many bytes, no syncs. */
static void
measure_appends(struct datadir *dir, struct row *row, int round)
{
    char *bytes = malloc(row->block + RECORD_CODEC_HEAD_MAX + VALUE_BYTES);
    struct wal_config config = { .dir = dir };
    struct err_detail d = { "" };
    struct wal *l;

    need(bytes != NULL, "no memory");
    need(wal_open(&config, &l, &d) == ERR_OK && wal_rotate(l, &d) == ERR_OK, d.text);
    double cpu = cpu_nsec();
    nsec_t began = clock_nsec();
    for (uint64_t i = 0; i < APPENDS;) {
        struct iovec entries = { bytes, 0 };

        while (entries.iov_len < row->block && i < APPENDS) {
            entries.iov_len += put_record(bytes + entries.iov_len, i++);
        }
        need(wal_append(l, &entries, 1, &no_flush, &d) == ERR_OK, d.text);
    }
    row->figure[round] = APPENDS / (double)(clock_nsec() - began) * 1e3;
    row->cpu[round] = (cpu_nsec() - cpu) / APPENDS;
    wal_close(l);
    free(bytes);
}

static int
compare(const void *a, const void *b)
{
    const double *x = a, *y = b;

    return (*x > *y) - (*x < *y);
}

static double
median(double figure[ROUNDS])
{
    qsort(figure, ROUNDS, sizeof *figure, compare);
    return figure[ROUNDS / 2];
}

/* Each block is synced, with so many bytes of zeros ahead. */
static void
measure_syncs(struct datadir *dir, struct row *row, int round)
{
    static double took[SYNCS];
    char *bytes = calloc(1, row->block);
    struct wal_config config = { .dir = dir, .ahead = row->ahead };
    struct iovec entries = { bytes, row->block - BLOCK_HEAD };
    struct err_detail d = { "" };
    struct wal *l;

    need(bytes != NULL, "no memory");
    need(wal_open(&config, &l, &d) == ERR_OK && wal_rotate(l, &d) == ERR_OK, d.text);
    for (unsigned i = 0; i < SYNCS; i++) {
        nsec_t began = clock_nsec();

        need(wal_append(l, &entries, 1, &no_flush, &d) == ERR_OK, d.text);
        need(wal_sync(l, &d) == ERR_OK, d.text);
        took[i] = (double)(clock_nsec() - began) / 1e3;
    }
    qsort(took, SYNCS, sizeof *took, compare);
    row->figure[round] = took[SYNCS / 4];
    wal_close(l);
    free(bytes);
}

/* As if there were a snapshot behind all segments: one stays. */
static void
clean(struct datadir *dir)
{
    struct err_detail d = { "" };

    need(datadir_clean(dir, dir->next, &d) == ERR_OK, d.text);
}

int
main(int argc, char **argv)
{
    static struct row appends[] = {
        { .block = 16 << 10 }, { .block = 64 << 10 }, { .block = 256 << 10 }, { .block = 1 << 20 },
    };
    static struct row syncs[] = {
        { .block = 4 << 10, .ahead = 0 },        { .block = 4 << 10, .ahead = 256 << 10 },
        { .block = 4 << 10, .ahead = 1 << 20 },  { .block = 4 << 10, .ahead = 4 << 20 },
        { .block = 64 << 10, .ahead = 0 },       { .block = 64 << 10, .ahead = 256 << 10 },
        { .block = 64 << 10, .ahead = 1 << 20 }, { .block = 64 << 10, .ahead = 4 << 20 },
    };
    struct err_detail d = { "" };
    struct datadir dir;
    struct vfs *v;

    need(argc == 2, "usage: log DIR");
    need(vfs_open(argv[1], true, &v, &d) == ERR_OK, d.text);
    need(datadir_open(v, 0, "bench", &dir, &d) == ERR_OK, d.text);
    for (int round = 0; round < ROUNDS; round++) {
        for (size_t i = 0; i < LENGTH(appends); i++) {
            measure_appends(&dir, &appends[i], round);
            clean(&dir);
        }
        for (size_t i = 0; i < LENGTH(syncs); i++) {
            measure_syncs(&dir, &syncs[i], round);
        }
        clean(&dir);
    }
    for (struct row *r = appends; r < appends + LENGTH(appends); r++) {
        printf("blocks of %4zu KiB, no sync: %5.2f million records/s, %3.0f ns of CPU each\n",
               r->block >> 10, median(r->figure), median(r->cpu));
    }
    for (struct row *r = syncs; r < syncs + LENGTH(syncs); r++) {
        printf("blocks of %4zu KiB, synced, %4zu KiB of zeros ahead: %4.0f us\n", r->block >> 10,
               (size_t)r->ahead >> 10, median(r->figure));
    }
    vfs_close(v);
    return 0;
}
