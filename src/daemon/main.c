/*
 * main.c - starts magpied, the cache server.
 *
 * Tested in t/system/process.py.
 */
#include "config.h"

#include "base/log.h"
#include "base/panic.h"
#include "crypto/secret.h"
#include "daemon/options.h"
#include "daemon/server.h"

#include <stdlib.h>
#include <sysexits.h>

int
main(int argc, char **argv)
{
    struct settings *settings = secret_new(sizeof *settings); /* outlives every thread */

    log_set_program("magpied");
    panic_install("magpied " MAGPIE_VERSION);
    if (settings == NULL) {
        log_line(LOG_LEVEL_ERROR, "%s", err_text(ERR_NOMEM));
        return EX_OSERR;
    }
    switch (options_read(settings, argc, argv)) {
    case OPTIONS_RUN:
        return server_run(settings);
    case OPTIONS_DONE:
        return EXIT_SUCCESS;
    case OPTIONS_BAD:
        break;
    }
    return EX_USAGE;
}
