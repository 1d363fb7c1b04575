/*
 * main.c - starts magpiectl; command_table.c lists its subcommands. Tested in t/system/ctl.py.
 */
#include "ctl/commands/commands.h"
#include <locale.h>

#define PLACE "127.0.0.1:11211"

int
main(int argc, char **argv)
{
    struct subcommand_session session = { .place = PLACE };

    /* For character widths in tables. Number formats stay independent of the locale. */
    setlocale(LC_CTYPE, "");
    return subcommand_run(command_table_rows, &session, argc, argv);
}
