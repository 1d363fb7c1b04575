// flash.js - gives access to the flash of a node.

// The rows of "stats flash" of a node that has flash and answers; else null.
export const flashOf = ({ error, lists }) =>
    !error && lists.flash?.now.flash ? lists.flash.now : null;
