#include "daemon/flash/read_pool.h"
#include "base/panic.h"
#include "daemon/os/thread.h"
#include "disk/flash_file.h"

#include <stdlib.h>

#define THREADS_MAX 64u
#define SLOW_READ   ((usec_t)500) /* a few threads cannot keep such a device busy */

struct read_pool {
    const struct flash_file *file;
    pthread_mutex_t lock; /* protects the queue and stop; never held during a read */
    pthread_cond_t changed;
    struct flash_io *first, *last;
    bool stop;
    pthread_mutex_t growing; /* protects the rest */
    size_t count, count_max;
    pthread_t thread[THREADS_MAX];
};

static void *pool_main(void *arg);

/* Returns NULL at the stop. */
static struct flash_io *
pool_take(struct read_pool *p)
{
    struct flash_io *io;

    pthread_mutex_lock(&p->lock);
    while (p->first == NULL && !p->stop) {
        pthread_cond_wait(&p->changed, &p->lock);
    }
    io = p->stop ? NULL : p->first;
    if (io != NULL) {
        p->first = io->next;
        p->last = p->first != NULL ? p->last : NULL;
    }
    pthread_mutex_unlock(&p->lock);
    return io;
}

/* Starts a further thread if reads are waiting. Workers must not wait for that. */
static void
pool_grow(struct read_pool *p)
{
    pthread_mutex_lock(&p->lock);
    bool is_wanted = p->first != NULL && !p->stop;

    pthread_mutex_unlock(&p->lock);
    if (is_wanted && pthread_mutex_trylock(&p->growing) == 0) {
        p->count += p->count < p->count_max && thread_start(&p->thread[p->count], pool_main, p);
        pthread_mutex_unlock(&p->growing);
    }
}

static void *
pool_main(void *arg)
{
    struct read_pool *p = arg;

    thread_begin("mp-flash-read");
    for (struct flash_io *io; (io = pool_take(p)) != NULL;) {
        struct read_pool_inbox *inbox = io->driver;
        usec_t began = clock_now();

        io->error = flash_file_read(p->file, io->room, io->bytes, io->offset);
        flash_read_check(io);
        io->next = atomic_load(&inbox->first);
        while (!atomic_compare_exchange_weak(&inbox->first, &io->next, io)) {
        }
        loop_wake(inbox->loop);
        if (clock_now() - began > SLOW_READ) {
            pool_grow(p);
        }
    }
    panic_thread_stop();
    return NULL;
}

struct read_pool *
read_pool_new(const struct flash_file *file, size_t threads, bool grows)
{
    struct read_pool *p = calloc(1, sizeof *p);

    if (p == NULL) {
        return NULL;
    }
    threads = threads < 1 ? 1 : threads < THREADS_MAX ? threads : THREADS_MAX;
    p->file = file;
    p->count_max = grows ? THREADS_MAX : threads;
    pthread_mutex_init(&p->growing, NULL);
    pthread_mutex_init(&p->lock, NULL);
    thread_cond_init(&p->changed);
    while (p->count < threads && thread_start(&p->thread[p->count], pool_main, p)) {
        p->count++;
    }
    if (p->count < threads) {
        read_pool_free(p);
        return NULL;
    }
    return p;
}

void
read_pool_free(struct read_pool *p)
{
    if (p == NULL) {
        return;
    }
    pthread_mutex_lock(&p->lock);
    p->stop = true;
    pthread_cond_broadcast(&p->changed);
    pthread_mutex_unlock(&p->lock);
    pthread_mutex_lock(&p->growing);
    while (p->count > 0) {
        pthread_join(p->thread[--p->count], NULL);
    }
    pthread_mutex_unlock(&p->growing);
    pthread_mutex_destroy(&p->growing);
    pthread_cond_destroy(&p->changed);
    pthread_mutex_destroy(&p->lock);
    free(p);
}

const struct flash_file *
read_pool_file(const struct read_pool *p)
{
    return p->file;
}

void
read_pool_add(struct read_pool *p, struct flash_io *io)
{
    io->next = NULL;
    pthread_mutex_lock(&p->lock);
    *(p->last != NULL ? &p->last->next : &p->first) = io;
    p->last = io;
    pthread_mutex_unlock(&p->lock);
    pthread_cond_signal(&p->changed);
}
