// pools.js - what each pool uses and loses.

import { byId, say } from "./dom.js";
import { bytes, count, NOTHING, printable } from "./format.js";
import { Table } from "./table.js";

// The exact number is in the title.
const figure = (name, format, member) => ({
    name,
    end: true,
    cell: (row) => ({ text: format(row[member]), title: String(row[member]) }),
});
const ifAny = (format) => (value) => (value > 0 ? format(value) : NOTHING);
const roomOf = (pool) => pool.bytes + pool.flash_bytes;

function note({ missing, nodes, pools }) {
    if (missing.length > 0) {
        return `without ${missing.map(({ name }) => printable(name)).join(", ")}`;
    }
    if (pools.some((pool) => pool.counting)) {
        return "estimates, while the items are counted again";
    }
    return nodes > 1 ? "with copies" : "";
}

export class Pools {
    #total = 0;
    #table = new Table(
        byId("pools"),
        "Pools",
        [
            {
                name: "Pool",
                cell: (pool) => ({
                    text: pool.name,
                    title: pool.options,
                    bar: roomOf(pool) / (this.#total || 1),
                }),
            },
            figure("Items", count, "items"),
            figure("Memory", bytes, "bytes"),
            figure("Flash", ifAny(bytes), "flash_bytes"),
            figure("Reserve", ifAny(bytes), "reserve_bytes"),
            figure("Max", ifAny(bytes), "max_bytes"),
            figure("Hits", count, "hits"),
            figure("Misses", count, "misses"),
            figure("Near", ifAny(count), "near_reads"),
            figure("Evictions", count, "evictions"),
            figure("Refusals", count, "refusals"),
            figure("Computations saved", ifAny(count), "refill_saved"),
            figure("Waits in vain", ifAny(count), "refill_in_vain"),
        ],
        "",
    );

    show({ pools: report }) {
        const pools = report?.pools ?? [];
        this.#total = pools.reduce((sum, pool) => sum + roomOf(pool), 0);
        byId("pools-panel").hidden = pools.length === 0;
        this.#table.show(pools, ({ name }) => name);
        say(byId("pools-note"), report ? note(report) : "");
    }
}
