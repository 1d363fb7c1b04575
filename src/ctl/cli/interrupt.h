/*
 * interrupt.h - signals that would end the program, in a shell that has something to clean up.
 */
#pragma once
#include <stdbool.h>

/* From now on the first of them is only noted; the second one ends the program as ever. */
void interrupt_catch(void);
/* True if one has come.  Whatever waits for long looks here. */
bool interrupt_came(void);
/* At a prompt Ctrl-C drops a line, however often: none ends the program until interrupt_catch(). */
void interrupt_expect(void);
/* A Ctrl-C was for what ran, and not for the shell: forgets it.  Others stay. */
void interrupt_forget(void);
