// lists.js - the two small tables: hot keys, and memory by slab class.

import { byId, say } from "./dom.js";
import { bytes, count, percent, printable, word } from "./format.js";
import { Table } from "./table.js";

const ROWS = 8;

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
    for (const { lists } of nodes.filter(({ error }) => !error)) {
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

    show({ nodes }) {
        const hot = hotKeys(nodes),
            slabs = slabClasses(nodes);
        this.#hot.show(
            hot.map((one) => ({ ...one, most: hot[0].rate })),
            ({ key }) => key,
        );
        this.#slabs.show(
            slabs.slice(0, ROWS).map((one) => ({ ...one, most: slabs[0].all })),
            ({ size }) => size,
        );
        say(
            byId("memory-note"),
            slabs.length > ROWS ? `the largest ${ROWS} of ${slabs.length}` : "",
        );
    }
}
