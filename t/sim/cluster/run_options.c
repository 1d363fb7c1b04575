#include "run_options.h"
#include "types/member_level.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

void
run_options_plan(const struct run_options *w, uint64_t seed, struct plan *p)
{
    bool is_plain = !w->cuts && !w->returns && !w->slow && !w->links && !w->fixed;

    *p = (struct plan){
        .nodes = w->nodes, .users = w->users, .keys = w->keys, .until = (usec_t)(w->until * 1e6)
    };
    if (w->flash && is_plain && !w->quorum && !w->upgrade && !w->nodes && seed % 4 == 1) {
        p->nodes = 1;
    }
    if (w->cuts) {
        plan_draw_cuts(p, seed);
    } else {
        plan_draw(p, seed);
    }
    if (w->quorum) {
        plan_make_exact(p, seed);
    }
    p->upgrades = (w->upgrade && !w->quorum) || w->protocol == 1;
    p->protocol = w->protocol == 0 && p->upgrades ? MEMBER_LEVEL : w->protocol;
    if (p->upgrades) { /* quorum is not exact beside 0.1.0 */
        p->level = p->level == WRITE_LEVEL_QUORUM ? WRITE_LEVEL_ALL : p->level;
        p->small_memory = false;
    }
    if (!w->basic) {
        plan_add_load(p, seed);
    }
    if (w->returns && !w->basic && !w->cuts && !w->quorum && !w->upgrade) {
        plan_add_returns(p, seed, w->slow || w->links);
    }
    if (w->slow) {
        plan_add_slow(p, seed);
    }
    if (w->links && !w->fixed && (!w->slow || p->slow == PLAN_SLOW_MIXED)) {
        plan_add_link_fault(p, seed);
    }
    if (w->flash) {
        plan_add_flash(p, seed, is_plain);
    }
    p->prefixes = w->prefixes && !w->quorum && !w->slow && !w->links && !w->flash;
    p->flushes = p->flushes || p->prefixes;
    for (unsigned i = 0; i < p->faults; i++) {
        p->fault[i].skip =
            (w->skip >> i & 1) != 0 || (w->fixed && p->fault[i].kind >= FAULT_LEAVE);
    }
    p->until = w->cut > 0 && (usec_t)(w->cut * 1e6) < p->until ? (usec_t)(w->cut * 1e6) : p->until;
    p->gateways = w->gateways && !w->fixed && p->nodes > 1 ? p->nodes : 0;
    p->disturbs_gateways = seed % 2 == 0;
    p->watch = w->watch;
    p->fixed = w->fixed;
    p->depth = w->depth ? w->depth : p->depth;
    p->large = w->large < p->large ? w->large : p->large;
}

struct run_options
run_options_mix(const struct run_options *w, uint64_t seed)
{
    struct run_options one = *w;

    one.cuts = seed % 3 == 0;
    one.quorum = seed % 5 == 0;
    one.upgrade = seed % 7 == 0;
    one.returns = seed % 4 == 0;
    one.links = seed % 11 == 0;
    one.slow = seed % 13 == 0;
    one.gateways = seed / 17 % 2 == 0;
    one.prefixes = seed % 19 < 3;
    return one;
}

const char *
run_options_text(const struct run_options *w, uint64_t seed)
{
    static char text[400];
    int n = snprintf(text, sizeof text, "t/sim/nodes --seed %" PRIu64, seed);
    size_t room = sizeof text;

#define WORD(cond, ...)                                                                            \
    if (cond) {                                                                                    \
        n += snprintf(text + n, room - (size_t)n, __VA_ARGS__);                                    \
    }
    WORD(w->nodes, " --nodes %u", w->nodes)
    WORD(w->users, " --users %u", w->users)
    WORD(w->keys, " --keys %u", w->keys)
    WORD(w->until > 0, " --until %g", w->until)
    WORD(w->cut > 0, " --cut %g", w->cut)
    WORD(w->depth, " --depth %u", w->depth)
    WORD(w->large != UINT32_MAX, " --large %u", w->large)
    WORD(w->fixed, " --fixed")
    WORD(w->cuts, " --cuts")
    WORD(w->quorum, " --quorum")
    WORD(w->upgrade, " --upgrade")
    WORD(w->protocol, " --protocol %u", w->protocol)
    WORD(w->returns, " --returns")
    WORD(w->links, " --links")
    WORD(w->slow, " --slow")
    WORD(w->gateways, " --gateways")
    WORD(w->flash, " --flash")
    WORD(w->prefixes, " --prefixes")
    WORD(w->basic, " --basic")
    WORD(w->mutant, " --plant %s", mutant_word(w->mutant))
    for (unsigned i = 0; i < FAULTS_MAX; i++) {
        WORD(w->skip >> i & 1, "%s%u", (w->skip & ((1u << i) - 1)) ? "," : " --skip ", i)
    }
#undef WORD
    return text;
}

uint64_t
run_options_run(const struct run_options *w, uint64_t seed, struct run_figures *figures)
{
    struct plan p;

    run_options_plan(w, seed, &p);
    if (w->plan) {
        printf("seed %" PRIu64 ": ", seed);
        plan_print(&p, stdout);
    }
    return run_plan(&p, seed, run_options_text(w, seed), w->trace, w->mutant, figures);
}

/* -- in a child process ------------------------------------------------------------------------ */

#define CPU_SECONDS 120u /* ends a run that loops, however busy the machine is */

static void
run_apart(const struct run_options *w, uint64_t seed, int errors)
{
    struct run_figures figures = { 0 };

    (void)setrlimit(RLIMIT_CPU, &(struct rlimit){ CPU_SECONDS, CPU_SECONDS });
    if (errors >= 0 && dup2(errors, STDERR_FILENO) < 0) {
        _exit(2);
    }
    if (w->quiet && !freopen("/dev/null", "w", stdout)) {
        _exit(2);
    }
    (void)run_options_run(w, seed, &figures);
    _exit(0);
}

/* Keeps the line that names the failure: sim_fail()'s, or else the last one. */
static void
why_read(int errors, char why[RUN_WHY_MAX])
{
    FILE *f = fdopen(errors, "r");
    char line[RUN_WHY_MAX];
    bool found = false;

    strcpy(why, "no message");
    while (f && fgets(line, sizeof line, f)) {
        line[strcspn(line, "\n")] = '\0';
        if (!found && line[0] != '\0') {
            strcpy(why, line);
            found = strncmp(line, "sim: ", 5) == 0;
        }
    }
    if (f) {
        fclose(f);
    }
}

bool
run_options_fails(const struct run_options *w, uint64_t seed, char why[RUN_WHY_MAX])
{
    char ignored[RUN_WHY_MAX];
    int status = 0, errors[2] = { -1, -1 };
    pid_t pid;

    fflush(stdout);
    if (w->quiet && pipe(errors) != 0) {
        perror("nodes: pipe");
        exit(1);
    }
    pid = fork();
    if (pid == 0) {
        run_apart(w, seed, errors[1]);
    }
    if (w->quiet) {
        close(errors[1]);
        why_read(errors[0], why ? why : ignored);
    }
    if (pid < 0 || waitpid(pid, &status, 0) != pid) {
        perror("nodes: fork");
        exit(1);
    }
    return status != 0;
}
