/*
 * cmd_version.c - prints the server's version. Tested in t/system/ctl.py.
 */
#include "ctl/cli/output.h"
#include "ctl/cli/server_request.h"
#include "ctl/commands/commands.h"

#include <stdio.h>

err_t
cmd_version_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct slice line;
    struct output s;
    err_t e = server_request_line(&c->link, &line, d, "version");

    (void)ret;
    if (e || !slice_is(server_request_word(line, 0), "VERSION")) {
        return e ? e : server_request_refuse(&c->link, line, d);
    }
    line = slice_from(line, sizeof "VERSION" - 1);
    line = slice_from(line, line.len > 0);
    if ((c->given & SUBCOMMAND_JSON) == 0) {
        printf("%.*s\n", (int)line.len, line.ptr);
        return ERR_OK;
    }
    output_begin(&s);
    json_put_string(&s.json, "version", line);
    return output_end(&s, d);
}
