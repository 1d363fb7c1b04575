// survival.js - says which keys have replicas, and what the loss of a node would cost.

import { percent, printable } from "./format.js";

const isLive = ({ member }) => member.state !== "dead" && member.state !== "left";

// An older release does not say whether it lacks copies.  It has all unless it has evicted.
function isPartial({ member, lists }) {
    return member.partial_copies ?? (lists.general?.now.evictions === 0 ? false : null);
}

// Returns "all" if each key has its replicas, "hot" if hot keys do, else "unknown".
export function copiedKeys({ nodes }) {
    const partial = nodes.filter(isLive).map(isPartial);
    return partial.includes(null) ? "unknown" : partial.includes(true) ? "hot" : "all";
}

// "each key on 2", in the words of magpiectl.
export function copiesText(view) {
    const holders = view.nodes.filter((node) => isLive(node) && !node.member.witness);
    const copies = Math.min(view.cluster.replicas, holders.length);
    const words = { all: "each key on", hot: "hot keys on", unknown: "keys on up to" };
    const keys = copies > 1 ? copiedKeys(view) : "all";
    return `${words[keys]} ${keys === "hot" && copies > 2 ? "2 to " : ""}${copies}`;
}

export function survivalText({ cluster: { surviving_hits: share, worst_node: worst } }) {
    if (typeof share !== "number") {
        return "The cost of losing a node is unknown: too few hits, or a node does not report.";
    }
    const node = worst ? `${printable(worst)}, the worst case` : "any node";
    return `${percent(share)} of hits would survive the loss of ${node}.`;
}
