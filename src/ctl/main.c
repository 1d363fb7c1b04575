/*
 * main.c - starts magpiectl; command_table.c lists its subcommands. Tested in t/system/ctl.py.
 */
#include "base/lines.h"
#include "ctl/commands/commands.h"
#include <locale.h>
#include <stdlib.h>

int
main(int argc, char **argv)
{
    char *place = getenv(SUBCOMMAND_SERVER_VARIABLE);

    if (place) {
        place[lines_chomp(slice_of(place, strlen(place))).len] = '\0';
    }
    struct subcommand_session session = { .place = place && *place ? place : NULL };

    /* For character widths in tables. Number formats stay independent of the locale. */
    setlocale(LC_CTYPE, "");
    return subcommand_run(command_table_rows, &session, argc, argv);
}
