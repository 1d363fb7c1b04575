/*
 * flash_report.h - logs each trouble of the flash device once, and sets the state's metric.
 *
 * The maintenance thread does it, because the flash thread may hang in the device.
 * Tested in t/system/flash.py.
 */
#pragma once
#include "base/clock.h"

struct node;

/* Call it about once a second, with the result of the last call or 0.  Does nothing without flash.
 */
unsigned flash_report(struct node *n, unsigned reported, usec_t now);
