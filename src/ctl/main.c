/*
 * main.c - magpiectl: the operator's tool.  What it can do stands in subcommand.c.
 */
#include "ctl/commands/commands.h"
#include <locale.h>

#define PLACE "127.0.0.1:11211"

int
main(int argc, char **argv)
{
    struct subcommand_session session = { .place = PLACE };

    /* For the width of characters in tables; numbers stay as they are everywhere. */
    setlocale(LC_CTYPE, "");
    return subcommand_run(command_table_rows, &session, argc, argv);
}
