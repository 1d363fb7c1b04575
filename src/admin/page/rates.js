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

// A node's current figures, by the names of history.js.  recent: those of its last sample.
export function ratesOf(node, recent) {
    if (node.error) {
        return {};
    }
    const { general, cluster, compression } = node.lists;
    const cpu = rate(general, ["rusage_user", "rusage_system"]);
    const times = waits(node);
    const live = {
        reads: rate(general, READS),
        hits: rate(general, HITS),
        writes: rate(general, WRITES),
        evictions: rate(general, ["evictions"]),
        refused: rate(general, ["store_no_memory"]),
        rejected: rate(general, ["rejected_connections"]),
        unanswered: rate(cluster, ["forward_misses", "forward_errors"]),
        copied: rate(cluster, ["copied_records", "confirmed_records"]),
        received: rate(general, ["bytes_read"]),
        sent: rate(general, ["bytes_written"]),
        cpu: cpu === null ? null : cpu * 1e6,
        connections: general?.now.curr_connections,
        memory: general?.now.bytes,
        saved: compression?.now.saved_bytes,
        limit: node.member?.witness ? 0 : general?.now.limit_maxbytes,
        ...(general?.now.get_extstore !== undefined && {
            flashHits: rate(general, ["get_extstore"]),
            flashRead: rate(general, ["extstore_bytes_read"]),
            flashWritten: rate(general, ["extstore_bytes_written"]),
            flashUsed: general.now.extstore_bytes_used,
            flashLimit: general.now.extstore_limit_maxbytes,
        }),
    };
    const isLive = live.reads !== null;
    return {
        ...recent,
        ...Object.fromEntries(Object.entries(live).filter(([, value]) => value !== null)),
        ...(isLive && percentiles(times)),
    };
}

// The sum over all that know it; null if nobody does.
export function sum(values) {
    const known = values.filter((value) => typeof value === "number");
    return known.length ? known.reduce((a, b) => a + b, 0) : null;
}

// -- latency ------------------------------------------------------------------------------------

// Adds how often each bound was kept between two looks to totals: bound -> count.
export function addBuckets(totals, now, before) {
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

// How long clients of a node waited between the last two looks: bound in us -> how many commands
// took no longer.  Not of "other" kinds: those are mostly this page's own questions.
//
// A node executes about as many commands for other nodes as it forwards.  Those have no client
// here, so that many are taken from its own.
function waits({ lists: { latency } }) {
    const own = new Map(),
        forwarded = new Map();
    for (const [kind, now] of Object.entries(latency?.before ? latency.now : {})) {
        if (kind !== "other" && typeof now?.count === "number") {
            addBuckets(kind === "forwarded" ? forwarded : own, now, latency.before.now[kind]);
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

export const percentiles = (totals) => ({
    p50: quantile(totals, 0.5),
    p99: quantile(totals, 0.99),
    p999: quantile(totals, 0.999),
});

// The time that a share of the commands did not exceed, read off a straight line between bounds.
function quantile(totals, share) {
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

// -- memory -------------------------------------------------------------------------------------

const FULL = 0.95; // of the memory limit
const NEARLY = 0.8; // the same, for a node that has just evicted

// True if a node evicts, or has no room left.
export function isFull({ error, rates, lastMinute, lists }) {
    const used = Object.values(lists.slabs?.now ?? {}).reduce(
        (total, one) => total + (one?.chunk_size ? one.used_chunks * one.chunk_size : 0),
        lists.general?.now.hash_bytes ?? 0,
    );
    const share = lastMinute?.evictions > 0 ? NEARLY : FULL;
    const isUsedUp = rates.limit > 0 && used >= share * rates.limit; // a witness has no limit
    return !error && (rates.evictions > 0 || rates.refused > 0 || isUsedUp);
}
