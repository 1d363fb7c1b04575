/*
 * How fast a data directory is read back, without a store behind it: nanoseconds of one core for
 * each record of 100 bytes, for both readings, and what keys that are gone cost.
 *
 * usage: recall FOLDER [MILLIONS]    writes about 140 MB for each million there, and removes it
 */
#include "base/clock.h"
#include "base/num.h"
#include "base/rng.h"
#include "datafile.h"
#include "disk/recovery_scan.h"

#include <pthread.h>
#include <stdio.h>

#define SEGMENT_BYTES (64u << 20)
#define BLOCK_BYTES   (256u << 10)
#define THREADS       2
#define VALUE_BYTES   100

/* Exits if a call failed. */
static void
must(int error, const char *what)
{
    if (error != 0) {
        fprintf(stderr, "%s: %s\n", what, strerror(error));
        exit(1);
    }
}

static void
put(struct vfs *v, struct datafile *f)
{
    char name[DATADIR_NAME_MAX];
    struct vfs_file *file;
    size_t n;

    datadir_name(f->head.kind, f->head.number, false, name);
    (void)v->ops->remove(v, name);
    must(v->ops->open(v, name, VFS_CREATE, &file), name);
    for (size_t at = 0; at < f->len; at += n) {
        struct iovec rest = { f->bytes + at, f->len - at };
        must(v->ops->write(file, &rest, 1, at, &n), name);
    }
    v->ops->close(file);
    datafile_free(f);
}

/* Of each `every` keys one is deleted at the end; 0: none. */
static uint64_t
write_log(struct vfs *v, uint64_t records, uint64_t every)
{
    char key[24], value[VALUE_BYTES] = "value";
    struct datafile f = datafile_begin(FILE_LOG, 0, 1);

    for (uint64_t i = 0; i < records + (every ? records / every : 0); i++) {
        uint64_t n = i < records ? i : (i - records) * every;
        struct record r = { .version = i + 1, .tombstone = i >= records };
        r.key = slice_of(key, (size_t)snprintf(key, sizeof key, "key:%012llu",
                                               (unsigned long long)(n * 7919 % records)));
        r.value = slice_of(value, r.tombstone ? 0 : sizeof value);
        datafile_record(&f, &r);
        if (f.len - f.open >= BLOCK_BYTES) {
            datafile_end_block(&f, BLOCK_ENTRIES, 0);
        }
        if (f.len >= SEGMENT_BYTES && f.open == 0) {
            uint64_t next = f.head.number + 1;
            put(v, &f);
            f = datafile_begin(FILE_LOG, 0, next);
        }
    }
    datafile_end_block(&f, BLOCK_ENTRIES, 0);
    uint64_t last = f.head.number;
    put(v, &f);
    return last;
}

static void
count(void *arg, const struct record *r)
{
    uint64_t *sum = arg;

    sum[0]++;
    sum[1] += r->value.len + r->version;
}

static void *
read_all(void *arg)
{
    uint64_t sum[2] = { 0 }, *ret = calloc(1, sizeof *ret);
    struct err_detail d;
    err_t e;

    while (recovery_scan_step(arg, count, sum, &e, &d)) {
        if (e) {
            fprintf(stderr, "%s\n", d.text);
            exit(1);
        }
    }
    *ret = sum[0];
    return ret;
}

static usec_t
cpu_used(void)
{
    usec_t user, system;

    clock_cpu(&user, &system);
    return user + system;
}

static void
measure(struct vfs *v, unsigned threads, const char *what)
{
    struct datadir dir = { .vfs = v };
    struct recovery_scan_config config = { .dir = &dir, .now = 1 };
    pthread_t thread[THREADS];
    struct recovery_scan_sum sum;
    struct err_detail d;
    struct recovery_scan *r;
    uint64_t records = 0;
    nsec_t start = clock_nsec(), done;
    usec_t cpu = cpu_used(), opened, used;

    if (recovery_scan_open(&config, &r, &d)) {
        fprintf(stderr, "%s\n", d.text);
        exit(1);
    }
    opened = cpu_used();
    recovery_scan_get_sum(r, &sum);
    for (unsigned i = 0; i < threads; i++) {
        must(pthread_create(&thread[i], NULL, read_all, r), "pthread_create");
    }
    for (unsigned i = 0; i < threads; i++) {
        void *n;
        must(pthread_join(thread[i], &n), "pthread_join");
        records += *(uint64_t *)n;
        free(n);
    }
    done = clock_nsec();
    used = cpu_used();
    printf("%-24s %u threads  %6.1f MB  %9llu records  first %5.1f ns, second %5.1f ns each; "
           "%.1f million a second\n", what, threads, (double)sum.bytes / 1e6,
           (unsigned long long)records, (double)(opened - cpu) * 1e3 / (double)sum.records,
           (double)(used - opened) * 1e3 / (double)sum.records,
           (double)sum.records * 1e3 / (double)(done - start));
    recovery_scan_free(r);
}

int
main(int argc, char **argv)
{
    uint64_t millions = 8, last;
    struct err_detail d;
    struct vfs *v;

    if (argc < 2 || (argc > 2 && !num_parse_u64(slice_of(argv[2], strlen(argv[2])), &millions))) {
        fputs("usage: recall FOLDER [MILLIONS]\n", stderr);
        return 2;
    }
    if (vfs_open(argv[1], true, &v, &d)) {
        fprintf(stderr, "%s\n", d.text);
        return 1;
    }
    for (uint64_t every = 0; every <= 10; every += 5) {
        char what[32];
        snprintf(what, sizeof what, every ? "1 key of %llu is gone" : "nothing is gone",
                 (unsigned long long)every);
        last = write_log(v, millions * 1000000, every);
        measure(v, 1, what);
        measure(v, THREADS, what);
        for (uint64_t n = 1; n <= last; n++) {
            char name[DATADIR_NAME_MAX];
            datadir_name(FILE_LOG, n, false, name);
            must(v->ops->remove(v, name), name);
        }
    }
    vfs_close(v);
    return 0;
}
