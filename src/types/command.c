#include "types/command.h"

const struct op_row op_rows[OPS] = {
#define COMMAND(id, word, kind, handler, wire, latency, flags, help) \
    [OP_##id] = { (word), (help), KIND_##kind, (flags), (wire) },
#include "types/commands.def"
};
