// neighbours.js - finds a prefix that pushes other keys out, and the pool that would stop it.

import { OTHER } from "./advice.js";
import { printable, wholePercent } from "./format.js";
import { roomOf } from "./pools.js";

const FLOOD = 0.6; // of the written bytes
const LARGE = 0.3; // of the used room
const RARELY = 0.3; // hit ratio
const NO_POOL = { name: "default", options: "", max_bytes: 0 };

const sum = (rows, of) => rows.reduce((total, row) => total + of(row), 0);
const written = (row) => (row.keys > 0 ? (row.writes_per_second * row.bytes) / row.keys : 0);
const room = (row) => row.memory_bytes + row.flash_bytes;
const words = (pool) => pool.options.split(" ").filter(Boolean);
const named = ({ prefix }) => (prefix === OTHER ? "other keys" : `“${printable(prefix)}”`);

// Returns a row's prefix as a line of pools has it.
function encoded({ prefix }) {
    const hex = (byte) => `%${byte.toString(16).toUpperCase().padStart(2, "0")}`;
    return (prefix === OTHER ? "" : prefix)
        .replace(/^%28/, "(")
        .replace(/[^!-~]|["',*]/gu, (c) => [...new TextEncoder().encode(c)].map(hex).join(""));
}

// Returns the pool of a row, and the option that puts it there.
function place(row, pools) {
    let found = { pool: pools.find(({ name }) => name === "default") ?? NO_POOL, option: "" };
    for (const pool of pools) {
        for (const option of words(pool)) {
            if (`prefix=${encoded(row)}`.startsWith(option) && option.length > found.option.length) {
                found = { pool, option };
            }
        }
    }
    return found;
}

function freeName(row, pools) {
    const stem = /[A-Za-z]{1,32}/.exec(row.prefix.replace(/%../g, ""))?.[0] ?? "flood";
    let name = stem;
    for (let n = 2; name === "default" || pools.some((pool) => pool.name === name); n++) {
        name = `${stem}${n}`;
    }
    return name;
}

// A new pool keeps the level and the users that its keys have now.
function remedy(flood, victims, pools, share) {
    const { pool, option } = place(flood, pools);
    const max = `max=${5 * Math.max(1, Math.round(10 * share))}%`;
    const prefix = `prefix=${encoded(flood)}`;
    const isShared = victims.some((row) => place(row, pools).pool === pool);
    const hasLine = option !== "" && !pool.name.startsWith("write_levels.");
    const without = (pattern) => words(pool).filter((word) => !pattern.test(word));
    if (!isShared && pool.max_bytes > 0 && roomOf(pool) > 0.95 * pool.max_bytes) {
        return null; // its max already decides
    }
    if (!isShared && roomOf(pool) < 1.05 * pool.reserve_bytes) {
        return null; // the operator has given it that room
    }
    if (pools.some(({ options }) => options.startsWith("..."))) {
        return `To stop that, give these keys a pool with ${max}.`;
    }
    if (hasLine && !isShared) {
        const isBelow = pool.reserve_bytes < 0.4 * roomOf(pool);
        const line = [pool.name, ...without(isBelow ? /^max=/ : /^(max|reserve)=/), max].join(" ");
        return `To stop that, change its line in pools_file on all nodes to: ${line}`;
    }
    const line = [freeName(flood, pools), prefix, ...without(/^(prefix|reserve|max)=/), max];
    const first = hasLine && option === prefix ? `remove the prefix from ${pool.name}, and ` : "";
    return `To stop that, ${first}add this line to pools_file on all nodes: ${line.join(" ")}`;
}

function* pushing({ usage, pools: report }) {
    const isKnown = usage?.missing.length === 0 && report?.missing.length === 0;
    const rows = isKnown ? usage.prefixes : [];
    const flood = rows.find((row) => written(row) > FLOOD * sum(rows, written));
    const loss = (row) =>
        row.evictions_per_second +
        row.reads_per_second * (1 - (row.hit_ratio ?? 1)) * (row.miss_causes?.evicted ?? 0);
    const victims = rows.filter((row) => row !== flood && loss(row) >= 1);
    if (!flood || flood.prefix === OTHER || victims.length === 0) {
        return;
    }
    victims.sort((a, b) => loss(b) - loss(a));
    const share = room(flood) / sum(rows, room);
    const todo = share >= LARGE && remedy(flood, victims, report.pools, share);
    if (todo) {
        yield {
            // The main application of a full cache also writes the most.
            level: (flood.hit_ratio ?? 0) < RARELY ? "warn" : "note",
            key: "pushing",
            patience: 10000,
            what:
                `Keys with ${named(flood)} push out ${victims.slice(0, 3).map(named).join(", ")}: ` +
                `they are ${wholePercent(written(flood) / sum(rows, written))} of the written bytes.`,
            todo,
        };
    }
}

export function* poolFindings(view) {
    const cut = (view.pools?.pools ?? []).filter((pool) => pool.reserve_cut);
    if (cut.length > 0) {
        yield {
            level: "warn",
            key: "reserves",
            what: `The reserves exceed 90 % of a node, so ${cut[0].name} gets less than it asks for.`,
            todo: "Lower the reserves in pools_file, or add memory.",
        };
    }
    yield* pushing(view);
}
