// flash.js - finds what is wrong with the flash of the nodes, and why they evict.
//
// The memory of a node with flash is always full, so that alone is no finding.

import { percent } from "./format.js";

// The rows of "stats flash" of a node that has flash and answers; else null.
export const flashOf = ({ error, lists }) =>
    !error && lists.flash?.now.flash ? lists.flash.now : null;

const used = (nodes) => {
    const total = (name) => nodes.reduce((sum, node) => sum + flashOf(node)[name], 0);
    return percent(total("bytes") / total("limit_bytes"));
};

// By "limited_by": what has happened, and the remedy.  where: " on NAME", or nothing.
export const LIMITS = {
    file: {
        what: (where) => `Flash is full${where}.`,
        remedy: "enlarge flash_path",
    },
    memory: {
        what: (where, nodes) =>
            `Memory, not flash, limits the values${where}: flash is ${used(nodes)} full.`,
        remedy: "raise memory_limit",
    },
    write_rate: {
        what: (where) => `flash_write_rate keeps values off flash${where}.`,
        remedy: "raise flash_write_rate",
    },
};

// By "state": what has happened, and what to do.
export const DEVICES = {
    failing: {
        what: "Flash is failing",
        todo: "The node's log has the error. Check for a full or faulty disk.",
    },
    slow: {
        what: "Flash is too slow",
        todo: "Check the load of the device and the limits of the volume, or add a node.",
    },
};
