// settings.js - finds changes of the cluster's settings, and nodes that ask for other values.
//
// The server words them in "stats cluster".  diagnose.js describes a finding.

import { printable } from "./format.js";

const UNDER_WAY = { level: "busy", todo: "Nothing to do. Clients are served." };
const STATES = {
    waiting: { level: "warn", todo: "The change continues by itself after that." },
    older_node: { level: "note", todo: "Upgrade all nodes." },
    few_nodes: { level: "warn", todo: "Add nodes, or ask for fewer replicas." },
};

// Returns a Map from each text of a member's row to the nodes that have it.
function groups(nodes, rows, row) {
    const found = new Map();
    for (const node of nodes.filter(({ id }) => rows[id]?.[row])) {
        const text = printable(rows[node.id][row]);
        found.set(text, [...(found.get(text) ?? []), node]);
    }
    return found;
}

// names(nodes) lists nodes for a sentence.
export function* settingsFindings({ nodes }, names) {
    const lists = nodes.map(({ error, lists }) => (error ? null : lists.cluster?.now));
    const rows = lists.find((list) => list?.settings) ?? {}; // an older release has none
    if (rows.settings_change) {
        yield {
            ...(STATES[rows.settings] ?? UNDER_WAY),
            key: "settings",
            what: `Settings: ${printable(rows.settings_change)}.`,
        };
    }
    for (const [text, asking] of groups(nodes, rows, "asks")) {
        const ask = asking.length > 1 ? "ask" : "asks";
        yield {
            level: "note",
            key: `asks ${text}`,
            what: `${names(asking)} ${ask} for a value that is not in force: ${text}.`,
            todo: "It applies once all nodes ask for it. See magpiectl config diff --all",
        };
    }
    for (const [text, unsaved] of groups(nodes, rows, "unsaved")) {
        yield {
            level: "note",
            key: `unsaved ${text}`,
            what: `A restart of ${names(unsaved)} would undo ${text}.`,
            todo: "Put it in the configuration.",
        };
    }
    if (rows.settings_advice) {
        yield {
            level: "note",
            key: "settings advice",
            what: "Another setting would suit this cluster better.",
            todo: `Advice: ${printable(rows.settings_advice)}`,
        };
    }
}
