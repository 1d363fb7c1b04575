#include "daemon/os/thread_team.h"
#include "base/panic.h"
#include "daemon/os/thread.h"

#include <assert.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdlib.h>

struct member {
    struct thread_team *team;
    pthread_t id;
    sem_t go;
};

struct thread_team {
    const char *name;
    thread_team_fn *fn; /* NULL: the threads end */
    void *arg;
    _Atomic unsigned running;
    sem_t done;
    unsigned count, next;
    struct member member[];
};

static void
semaphore_wait(sem_t *s)
{
    while (sem_wait(s) != 0) { /* a signal has interrupted it */
    }
}

static void *
member_main(void *arg)
{
    struct member *m = arg;
    struct thread_team *team = m->team;
    unsigned index = (unsigned)(m - team->member);

    thread_begin("%s-%u", team->name, index);
    for (semaphore_wait(&m->go); team->fn != NULL; semaphore_wait(&m->go)) {
        team->fn(team->arg, index);
        if (atomic_fetch_sub(&team->running, 1) == 1) {
            (void)sem_post(&team->done);
        }
    }
    panic_thread_stop();
    return NULL;
}

struct thread_team *
thread_team_start(const char *name, unsigned count)
{
    struct thread_team *team = calloc(1, sizeof *team + count * sizeof team->member[0]);

    if (team == NULL) {
        return NULL;
    }
    team->name = name;
    (void)sem_init(&team->done, 0, 0);
    for (; team->count < count; team->count++) {
        struct member *m = &team->member[team->count];

        m->team = team;
        (void)sem_init(&m->go, 0, 0);
        if (!thread_start(&m->id, member_main, m)) {
            (void)sem_destroy(&m->go);
            thread_team_stop(team);
            return NULL;
        }
    }
    return team;
}

void
thread_team_run(struct thread_team *team, unsigned count, thread_team_fn *fn, void *arg)
{
    assert(count > 0 && count <= team->count && fn != NULL);
    team->fn = fn;
    team->arg = arg;
    atomic_store(&team->running, count);
    for (unsigned i = 0; i < count; i++) {
        (void)sem_post(&team->member[(team->next + i) % team->count].go);
    }
    team->next = (team->next + 1) % team->count; /* the first one often does the most */
    semaphore_wait(&team->done);
}

void
thread_team_stop(struct thread_team *team)
{
    if (team == NULL) {
        return;
    }
    team->fn = NULL;
    for (unsigned i = 0; i < team->count; i++) {
        (void)sem_post(&team->member[i].go);
        (void)pthread_join(team->member[i].id, NULL);
        (void)sem_destroy(&team->member[i].go);
    }
    (void)sem_destroy(&team->done);
    free(team);
}
