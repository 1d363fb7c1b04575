/*
 * main.c - starts magpied, the cache server.
 *
 * Tested in t/system/process.py.
 */
#include "base/log.h"
#include "base/panic.h"
#include "crypto/secret.h"
#include "daemon/options.h"
#include "daemon/os/build_info.h"
#include "daemon/server.h"

#include <stdlib.h>
#include <sysexits.h>

int
main(int argc, char **argv)
{
    struct settings *settings = secret_new(sizeof *settings); /* outlives every thread */
    const struct build_info *build = build_info_get();

    log_set_program("magpied");
    panic_set_functions(build->functions, build->load_address);
    panic_install(build->text);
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
