/*
 * lines.h - splits a text file that people edit into lines, whichever editor has saved it.
 *
 * A line ends with LF, CR LF or CR.  Slices point into the text.  Any thread.
 * Tested through its users, in t/system/convert.py.
 */
#pragma once
#include "base/err.h"
#include "base/slice.h"

/* Removes a UTF-8 byte order mark from the start of a file.  ERR_INVALID: the file is UTF-16. */
MUST_CHECK err_t lines_begin(struct slice *text, struct err_detail *d);
/* Consumes the next line and returns it without its end. */
struct slice lines_take(struct slice *text);
/* Removes a final CR or CR LF.  A shell or an environment file with CRLF leaves it in a value. */
struct slice lines_chomp(struct slice text);
/* Removes outer blanks, including the no-break spaces of text that is pasted from a web page. */
struct slice lines_trim(struct slice text);
/* Returns the length of such a blank at the start of text, or 0. */
size_t lines_blank_len(struct slice text);
