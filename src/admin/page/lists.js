// lists.js - the three small tables: hot keys, memory by slab class, links between nodes.

import { byId, say } from "./dom.js";
import { bytes, count, many, NOTHING, percent, printable, word } from "./format.js";
import { Table } from "./table.js";

const ROWS = 10;

// -- hot keys -------------------------------------------------------------------------------------

function decoded(text) {
    try {
        return decodeURIComponent(text);
    } catch {
        return text; // not UTF-8: as it came
    }
}

function hotKeys(nodes) {
    const keys = new Map();
    for (const { lists, error } of nodes) {
        for (const { key, rate } of Object.values(error ? {} : (lists.hot?.now ?? {}))) {
            keys.set(word(key), (keys.get(word(key)) ?? 0) + rate);
        }
    }
    return [...keys]
        .map(([key, rate]) => ({ key, rate }))
        .sort((a, b) => b.rate - a.rate)
        .slice(0, ROWS);
}

// -- memory ---------------------------------------------------------------------------------------

// The classes of all nodes by the size of their chunks, the largest first.
function slabClasses(nodes) {
    const classes = new Map();
    for (const { lists } of nodes) {
        for (const one of Object.values(lists.slabs?.now ?? {})) {
            if (one?.chunk_size) {
                const sum = classes.get(one.chunk_size) ?? {
                    size: one.chunk_size,
                    all: 0,
                    used: 0,
                    items: 0,
                };
                sum.all += one.total_chunks * one.chunk_size;
                sum.used += one.used_chunks * one.chunk_size;
                sum.items += one.used_chunks;
                classes.set(one.chunk_size, sum);
            }
        }
    }
    return [...classes.values()].sort((a, b) => b.all - a.all);
}

// -- links ----------------------------------------------------------------------------------------

const WORST = ["open", "closed", "dialing", "half", "up"];
const TONES = { open: "bad", closed: "warn", dialing: "busy", half: "busy", up: "good" };

// A row for each pair of nodes, each worker's link counted; the worst first.
function pairs(nodes) {
    const found = [];
    for (const from of nodes) {
        for (const [id, peer] of Object.entries(from.error ? {} : (from.lists.peers?.now ?? {}))) {
            const links = Object.values(peer).filter((link) => link?.state);
            const to = nodes.find((node) => node.id === id);
            if (links.length > 0 && to) {
                const state =
                    WORST.find((name) => links.some((link) => link.state === name)) ?? "up";
                const sum = (name) => links.reduce((total, link) => total + link[name], 0);
                found.push({
                    from,
                    to,
                    state,
                    timeouts: sum("timeouts"),
                    flight: sum("in_flight"),
                    fault: links.find((link) => link.state === state)?.fault,
                });
            }
        }
    }
    return found.sort((a, b) => WORST.indexOf(a.state) - WORST.indexOf(b.state));
}

function linkState({ state, fault }) {
    const text = { open: "breaker open", half: "retrying" }[state] ?? state;
    return {
        text,
        tone: TONES[state] ?? "",
        note: state !== "up" && fault !== "none" ? word(fault) : "",
    };
}

export class Lists {
    #hot = new Table(
        byId("hot"),
        "Hot keys",
        [
            {
                name: "Key",
                cell: ({ key, rate, most }) => ({
                    text: printable(decoded(key)),
                    title: key,
                    bar: rate / most,
                }),
            },
            { name: "Rate", end: true, cell: ({ rate }) => count(rate) },
        ],
        "No hot keys.",
    );

    #slabs = new Table(
        byId("slabs"),
        "Memory by slab class",
        [
            { name: "Items up to", cell: ({ size }) => bytes(size) },
            {
                name: "Memory",
                cell: ({ all, used, most }) => ({
                    text: bytes(all),
                    note: `${percent(used / all)} used`,
                    bar: all / most,
                }),
            },
            { name: "Items", end: true, cell: ({ items }) => count(items) },
        ],
        "Nothing is stored.",
    );

    #links = new Table(
        byId("links"),
        "Links between nodes",
        [
            {
                name: "From",
                cell: ({ from }) => ({
                    text: printable(from.client),
                    color: from.color,
                    mark: true,
                }),
            },
            {
                name: "To",
                cell: ({ to }) => ({ text: printable(to.client), color: to.color, mark: true }),
            },
            { name: "State", cell: linkState },
            {
                name: "Late",
                end: true,
                cell: ({ timeouts }) => (typeof timeouts === "number" ? count(timeouts) : NOTHING),
            },
        ],
        "No links.",
    );

    show({ nodes }) {
        const hot = hotKeys(nodes),
            slabs = slabClasses(nodes),
            links = pairs(nodes);
        this.#hot.show(
            hot.map((one) => ({ ...one, most: hot[0].rate })),
            ({ key }) => key,
        );
        this.#slabs.show(
            slabs.slice(0, ROWS).map((one) => ({ ...one, most: slabs[0].all })),
            ({ size }) => size,
        );
        this.#links.show(links.slice(0, ROWS), ({ from, to }) => `${from.id} ${to.id}`);
        say(
            byId("memory-note"),
            slabs.length > ROWS ? `the largest ${ROWS} of ${slabs.length}` : "",
        );
        const bad = links.filter(({ state }) => state !== "up").length;
        say(
            byId("links-note"),
            links.length === 0
                ? ""
                : bad
                  ? `${bad} of ${links.length} are not up`
                  : `${links.length > 1 ? "all " : ""}${many(links.length, "pair")} up`,
        );
    }
}
