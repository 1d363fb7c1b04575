#include "ctl/cli/interrupt.h"
#include <signal.h>
#include <stddef.h>

static volatile sig_atomic_t came;

static void
signal_take(int signal)
{
    came = signal;
}

void
interrupt_catch(void)
{
    static const int ends[] = { SIGINT, SIGTERM, SIGHUP };
    struct sigaction a = { .sa_handler = signal_take, .sa_flags = (int)SA_RESETHAND };

    for (size_t i = 0; i < sizeof ends / sizeof *ends; i++) {
        sigaction(ends[i], &a, NULL);
    }
}

bool
interrupt_came(void)
{
    return came != 0;
}

void
interrupt_expect(void)
{
    struct sigaction a = { .sa_handler = signal_take };

    sigaction(SIGINT, &a, NULL);
}

void
interrupt_forget(void)
{
    if (came == SIGINT) {
        came = 0;
        interrupt_catch();
    }
}
