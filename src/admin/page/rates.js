// rates.js - figures of a second, from the counters of two looks.

const READS = ["cmd_get"];
const HITS = ["get_hits"];
const WRITES = [
    "cmd_set",
    "cmd_touch",
    "delete_hits",
    "delete_misses",
    "incr_hits",
    "incr_misses",
    "decr_hits",
    "decr_misses",
];

// How much the counters of a list grew in a second; null: not known, or they were reset.
export function rate(list, names) {
    if (!list?.before) {
        return null;
    }
    const sum = (stats) => names.reduce((total, name) => total + (stats[name] ?? 0), 0);
    const more = sum(list.now) - sum(list.before.now);
    return more < 0 ? null : (more * 1000) / (list.at - list.before.at);
}

export function ratesOf(node) {
    if (node.error) {
        return {};
    }
    const { general, cluster } = node.lists;
    return {
        reads: rate(general, READS),
        hits: rate(general, HITS),
        writes: rate(general, WRITES),
        evictions: rate(general, ["evictions"]),
        refused: rate(general, ["store_no_memory"]),
        unanswered: rate(cluster, ["forward_misses", "forward_errors"]),
        copied: rate(cluster, ["copied_records", "confirmed_records"]),
    };
}

// The sum over all that know it; null if nobody does.
export function sum(values) {
    const known = values.filter((value) => typeof value === "number");
    return known.length ? known.reduce((a, b) => a + b, 0) : null;
}

// -- latency ------------------------------------------------------------------------------------

// Adds how often each bound was kept between two looks to totals: bound -> count.
function addBuckets(totals, now, before) {
    for (const [name, value] of Object.entries(now)) {
        if (name.startsWith("le_")) {
            const bound = Number(name.slice(3));
            const more = Math.max(0, value - (before?.[name] ?? 0));
            totals.set(bound, (totals.get(bound) ?? 0) + more);
        }
    }
    const all = Math.max(0, now.count - (before?.count ?? 0));
    totals.set(Infinity, (totals.get(Infinity) ?? 0) + all);
}

// How long clients of these nodes waited between the last two looks: bound in us -> how many
// commands took no longer.  Not of "other" kinds: those are mostly this page's own questions.
//
// A command for another node's key is counted twice: by that node, and as "forwarded" by the one
// that the client asked, which is what the client saw.  So that many are taken from the others.
export function waits(nodes) {
    const own = new Map(),
        forwarded = new Map();
    for (const {
        lists: { latency },
        error,
    } of nodes) {
        for (const [kind, now] of Object.entries(!error && latency?.before ? latency.now : {})) {
            if (kind !== "other" && !kind.startsWith("turn_")) {
                addBuckets(kind === "forwarded" ? forwarded : own, now, latency.before.now[kind]);
            }
        }
    }
    const all = own.get(Infinity) ?? 0,
        away = forwarded.get(Infinity) ?? 0;
    const direct = all > 0 ? Math.max(0, 1 - away / all) : 0;
    const totals = new Map();
    for (const bound of new Set([...own.keys(), ...forwarded.keys()])) {
        totals.set(bound, (own.get(bound) ?? 0) * direct + (forwarded.get(bound) ?? 0));
    }
    return totals;
}

// The time that a share of the commands did not exceed, read off a straight line between bounds.
export function quantile(totals, share) {
    const bounds = [...totals.keys()].sort((a, b) => a - b);
    const wanted = (totals.get(Infinity) ?? 0) * share;
    let low = 0,
        below = 0;
    if (!wanted) {
        return null;
    }
    for (const bound of bounds) {
        const upTo = totals.get(bound);
        if (upTo >= wanted) {
            return bound === Infinity
                ? low
                : low + ((bound - low) * (wanted - below)) / (upTo - below);
        }
        low = bound;
        below = upTo;
    }
    return low;
}
