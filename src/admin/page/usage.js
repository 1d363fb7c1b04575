// usage.js - what is in the cache, by key prefix, and what more or less memory would change.

import { moreMemory, OTHER, SIZES } from "./advice.js";
import { byId, say } from "./dom.js";
import { bytes, count, NOTHING, printable, wholePercent } from "./format.js";
import { Table } from "./table.js";

const ROWS = 8;
const figure = (name, format, member) => ({ name, end: true, cell: (row) => format(row[member]) });

function largest({ largest: keys }) {
    return {
        text: keys.length > 0 ? bytes(keys[0].bytes) : NOTHING,
        title: keys.map((one) => `${printable(one.key)}: ${bytes(one.bytes)}`).join("\n"),
    };
}

// Returns phrases such as "70 % evicted", the commonest cause first.
function causesOf(shares) {
    return Object.entries(shares ?? {})
        .filter(([, share]) => share > 0.005)
        .sort((a, b) => b[1] - a[1])
        .map(([cause, share]) => `${wholePercent(share)} ${cause.replace("_", " ")}`);
}

function misses({ miss_causes: shares }) {
    const causes = causesOf(shares);
    return { text: causes[0] ?? NOTHING, title: causes.join(", ") };
}

function totals(usage, isAlone) {
    if (usage.distinct_keys === null) {
        return "";
    }
    const [keys, items] = [count(usage.distinct_keys), count(usage.keys_with_copies)];
    return isAlone ? `${keys} keys` : `${keys} distinct keys, ${items} with their copies`;
}

// What the table lacks.
function gaps({ missing, hidden, prefixes }) {
    if (hidden) {
        return "Keys are hidden (-X).";
    }
    if (missing.length > 0) {
        const more = missing.length > 1 ? ` and ${missing.length - 1} more` : "";
        return `Without ${printable(missing[0].name)} (${missing[0].error})${more}.`;
    }
    return prefixes.length > ROWS ? `magpiectl prefixes lists ${prefixes.length - ROWS} more.` : "";
}

export class Usage {
    #prefixes = new Table(
        byId("prefixes"),
        "Keys by prefix",
        [
            {
                name: "Prefix",
                cell: ({ prefix, memory_share: share }) => ({
                    text: printable(prefix),
                    title: prefix === OTHER ? "Keys without a common prefix" : printable(prefix),
                    bar: share ?? 0,
                }),
            },
            {
                name: "Memory",
                end: true,
                cell: (row) => ({
                    text: bytes(row.memory_bytes),
                    title:
                        "As stored, with copies" +
                        (row.flash_bytes > 0 ? `; ${bytes(row.flash_bytes)} more on flash` : ""),
                }),
            },
            figure("Share", wholePercent, "memory_share"),
            figure("Keys", count, "keys"),
            figure("Reads/s", count, "reads_per_second"),
            figure("Hits", wholePercent, "hit_ratio"),
            { name: "Misses", end: true, cell: misses },
            figure("Writes/s", count, "writes_per_second"),
            figure("Evicted/s", count, "evictions_per_second"),
            figure("No TTL", wholePercent, "no_ttl_share"),
            { name: "Largest", end: true, cell: largest },
        ],
        "No keys to show.",
    );

    #sizes = new Table(
        byId("sizes"),
        "Hit ratio by memory",
        [
            { name: "Memory", cell: ({ name, ratio }) => ({ text: name, bar: ratio }) },
            { name: "Hits", end: true, cell: ({ ratio }) => wholePercent(ratio) },
        ],
        "",
    );

    show(view) {
        const { usage, sizing, nodes } = view;
        this.#prefixes.show(usage?.prefixes.slice(0, ROWS) ?? [], ({ prefix }) => prefix);
        say(byId("prefixes-note"), usage ? totals(usage, nodes.length === 1) : "");
        const causes = causesOf(usage?.miss_causes).join(", ");
        say(byId("prefixes-misses"), causes && `Of all misses: ${causes}.`);
        say(byId("prefixes-gaps"), usage ? gaps(usage) : "");
        byId("prefixes-gaps").classList.toggle("lacks", usage?.missing.length > 0 && !usage.hidden);

        const more = moreMemory(view);
        const sizes = more ? SIZES.map(({ name, key }) => ({ name, ratio: sizing[key] })) : [];
        const hasFlash = nodes.some(({ lists }) => lists.flash?.now.flash);
        this.#sizes.show(sizes, ({ name }) => name);
        say(
            byId("sizes-text"),
            more?.text ??
                (hasFlash
                    ? "There is no estimate for nodes with flash."
                    : sizing?.state === "off" && !view.cluster.gateway
                      ? "There is no estimate with -M or an item limit."
                      : "Not known yet: too few reads, or a node does not report."),
        );
    }
}
