/*
 * heap.h - keeps the C library's heap from holding on to freed buffers.
 *
 * Has an effect only with glibc. Any thread. Tested in t/scenarios/memory.py and t/system/abuse.py.
 */
#pragma once

/* Maps large buffers separately from now on. That is slower, but they leave no holes as they grow.
 * Call while buffers take much memory. */
void heap_tighten(void);
/* Returns free memory to the system, and ends heap_tighten(). Call once at the start too. */
void heap_trim(void);
/* Makes all threads share one heap, which saves 64 MiB of address space for each. Call before
 * threads start. */
void heap_share(void);
