#define _GNU_SOURCE /* syscall() */
#include "daemon/flash/flash_port.h"
#include "disk/flash_file.h"
#include "node/flash/flash_admit.h"

#include <sys/eventfd.h>
#include <sys/syscall.h>
#include <unistd.h>

#define SUBMIT_BYTES (64u << 10) /* the worker verifies no larger read itself */
#define SUBMIT_MAX   64u         /* reads in one loop iteration, which keeps that short */

static void
pool_add(struct flash_port *p, struct flash_io *io)
{
    io->driver = &p->inbox;
    read_pool_add(p->pool, io);
}

static void
port_on_ended(struct ev_loop *ev, struct ev_io *w, int events)
{
    struct flash_port *p = w->data;
    struct io_event event[FLASH_READS_MAX];
    struct timespec no_wait = { 0 };
    eventfd_t signals;

    (void)ev;
    (void)events;
    (void)eventfd_read(w->fd, &signals);
    long count = syscall(SYS_io_getevents, p->context, 0L, (long)FLASH_READS_MAX, event, &no_wait);
    for (long i = 0; i < count; i++) {
        struct flash_io *io = (struct flash_io *)(uintptr_t)event[i].data;

        p->submitted--;
        if (event[i].res == (int64_t)io->bytes) {
            flash_read_check(io);
            flash_read_end(p->worker, io);
        } else {
            pool_add(p, io); /* it would have blocked; or the pool finds the error again */
        }
    }
}

/* Only wakes the loop; session_poll() follows. */
static void
port_on_timer(struct ev_loop *ev, struct ev_timer *w, int events)
{
    (void)ev;
    (void)events;
    ((struct flash_port *)w->data)->timer_at = INT64_MAX;
}

void
flash_port_init(struct flash_port *p, struct worker *w, struct loop *loop, struct read_pool *pool)
{
    int fd = read_pool_file(pool)->is_direct ? eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK) : -1;

    *p =
        (struct flash_port){ .worker = w, .pool = pool, .inbox.loop = loop, .timer_at = INT64_MAX };
    ev_timer_init(&p->timer, port_on_timer, 0., 0.);
    p->timer.data = p;
    if (fd >= 0 && syscall(SYS_io_setup, (long)FLASH_READS_MAX, &p->context) == 0) {
        ev_io_init(&p->ended, port_on_ended, fd, EV_READ);
        p->ended.data = p;
        ev_io_start(loop->ev, &p->ended);
    } else if (fd >= 0) {
        (void)close(fd);
    }
}

void
flash_port_fini(struct flash_port *p)
{
    if (p->worker == NULL) {
        return;
    }
    ev_timer_stop(p->inbox.loop->ev, &p->timer);
    if (p->context != 0) {
        ev_io_stop(p->inbox.loop->ev, &p->ended);
        if (p->submitted > 0) { /* it takes long, and the exit does it for all workers at once */
            (void)syscall(SYS_io_destroy, p->context);
        }
        (void)close(p->ended.fd);
    }
    p->worker = NULL;
}

void
flash_port_receive(struct flash_port *p)
{
    struct flash_io *io, *next;

    if (atomic_load_explicit(&p->inbox.first, memory_order_relaxed) == NULL) {
        return;
    }
    for (io = atomic_exchange(&p->inbox.first, NULL); io != NULL; io = next) {
        next = io->next;
        flash_read_end(p->worker, io);
    }
}

/* Returns true if there may be more. */
static bool
reads_start(struct flash_port *p)
{
    struct iocb block[SUBMIT_MAX], *list[SUBMIT_MAX];
    struct flash_io *io;
    long count = 0, taken;

    while (count < (long)SUBMIT_MAX && (io = flash_read_next(p->worker)) != NULL) {
        uint64_t offset;

        if (p->context == 0 || io->bytes > SUBMIT_BYTES) {
            pool_add(p, io);
            continue;
        }
        int fd = flash_file_locate(read_pool_file(p->pool), io->offset, &offset);
        block[count] = (struct iocb){ .aio_data = (uintptr_t)io,
                                      .aio_rw_flags = RWF_NOWAIT,
                                      .aio_lio_opcode = IOCB_CMD_PREAD,
                                      .aio_fildes = (uint32_t)fd,
                                      .aio_buf = (uintptr_t)io->room,
                                      .aio_nbytes = io->bytes,
                                      .aio_offset = (int64_t)offset,
                                      .aio_flags = IOCB_FLAG_RESFD,
                                      .aio_resfd = (uint32_t)p->ended.fd };
        list[count] = &block[count];
        count++;
    }
    taken = count > 0 ? syscall(SYS_io_submit, p->context, count, list) : 0;
    taken = taken > 0 ? taken : 0;
    p->submitted += (unsigned)taken;
    for (long i = taken; i < count; i++) {
        pool_add(p, (struct flash_io *)(uintptr_t)block[i].aio_data);
    }
    return count == (long)SUBMIT_MAX;
}

void
flash_port_turn_end(struct flash_port *p)
{
    struct worker *w = p->worker;
    struct loop *loop = p->inbox.loop;

    if (reads_start(p) || w->queues.woken.first != NULL) {
        loop_wake(loop);
    }
    usec_t reads = flash_read_due(w), writes = flash_admit_due(w);
    usec_t due = reads < writes ? reads : writes;
    if (due < p->timer_at) { /* a timer that is too early only costs an iteration */
        p->timer_at = due;
        loop_set_timer(loop, &p->timer, due > w->now ? due - w->now : 0);
    }
}
