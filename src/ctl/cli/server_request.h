/*
 * server_request.h - sends one-line commands and validates arguments for subcommands.
 *
 * Tested in t/system/ctl.py.
 */
#pragma once
#include "base/err.h"
#include "base/slice.h"
#include "ctl/cli/subcommand.h"
#include <stdio.h>

/* Sends a line, adding CRLF, and reads the first line of the reply. */
MUST_CHECK PRINTF(4, 5) err_t server_request_line(struct text_client *l, struct slice *ret,
                                                  struct err_detail *d, const char *fmt, ...);
/* Returns the word after count blanks; empty if there is none. */
struct slice server_request_word(struct slice line, unsigned count);
/* Converts an unexpected reply to an error. */
err_t server_request_refuse(const struct text_client *l, struct slice line, struct err_detail *d);
/* Sends a line and expects "OK". With --json, prints {"ok":true}. */
MUST_CHECK PRINTF(3, 4) err_t server_request_tell(struct subcommand_call *c, struct err_detail *d,
                                                  const char *fmt, ...);
/* Confirms a write: prints "OK" at a prompt, and nothing in scripts. */
void server_request_confirm(const struct subcommand_call *c);
/* Checks a command argument: not empty, no blanks, no control characters. */
MUST_CHECK err_t server_request_check(const char *word, const char *what, struct err_detail *d);
/* Parses an option value in min..max. Uses standard if text is NULL. */
MUST_CHECK err_t server_request_number(const char *text, const char *option, uint32_t min,
                                       uint32_t max, uint32_t standard, uint32_t *ret,
                                       struct err_detail *d);
/* Converts a TTL in seconds to exptime: relative up to 30 days, then Unix time. */
int64_t server_request_ttl(int64_t ttl);
/* Reads a whole file of at most max bytes. name is for error messages. */
MUST_CHECK err_t server_request_file(FILE *file, const char *name, size_t max, struct buf *ret,
                                     struct err_detail *d);
/* The same for a file of up to 1 MiB; "-" is standard input. */
MUST_CHECK err_t server_request_path(const char *path, struct buf *ret, struct err_detail *d);
