/*
 * interrupt.h - catches SIGINT, SIGTERM and SIGHUP, so that the shell can clean up.
 *
 * Tested in t/system/shell.py and t/integration/shell_terminal.py.
 */
#pragma once
#include <stdbool.h>

/* Records the first delivery of each signal; the second terminates the program. */
void interrupt_catch(void);
/* True if a signal was recorded. Long waits must poll this. */
bool interrupt_came(void);
/* Makes any number of SIGINTs harmless until interrupt_catch(). For use at the prompt. */
void interrupt_expect(void);
/* Clears a recorded SIGINT, which was meant for a subcommand. Other signals stay recorded. */
void interrupt_forget(void);
