// regions.js - how the cluster stands with each other region.  The worst node counts, as in
// "magpiectl regions".

import { byId } from "./dom.js";
import { count, printable, roughly } from "./format.js";
import { Table } from "./table.js";

// From worst to best, with their tones.
const TONES = new Map([
    ["unknown", "warn"],
    ["unreachable", "bad"],
    ["refused", "bad"],
    ["comparing", "busy"],
    ["behind", "warn"],
    ["in_sync", "good"],
]);
const rank = ({ state }) => [...TONES.keys()].indexOf(state);
const isDown = ({ state }) => ["dead", "left"].includes(state);
const holdsKeys = ({ member }) => !member.witness && !(isDown(member) && !member.place);
const regionsOf = (stats) => new Map(Object.entries(stats ?? {}).filter(([, row]) => row?.state));

function rowOf(name, node) {
    const row = node.regions.get(name);
    if (row?.state === "in_sync" && row.flushed_for > 0) {
        const reason = "its older values miss here, because of a local flush";
        return { ...row, state: "behind", reason };
    }
    return row ?? { state: "unknown", reason: `${node.name} does not report it` };
}

function sumOf(name, nodes) {
    const rows = nodes.map((node) => rowOf(name, node));
    const [worst] = [...rows].sort((a, b) => rank(a) - rank(b) || a.percent - b.percent);
    return {
        ...worst,
        name,
        behind: Math.max(...rows.map((row) => row.behind ?? Infinity)),
        queued: rows.reduce((sum, row) => sum + (row.queued ?? 0), 0),
        isFull: rows.some((row) => row.queue_full),
        gaps: Math.max(...rows.map((row) => row.gaps ?? 0)),
    };
}

function stateCell({ state, percent, reason }) {
    const word = state === "comparing" ? `${state} ${percent} %` : String(state).replace("_", " ");
    const text = printable(reason ? `${word}: ${reason}` : word);
    return { text, title: text, tone: TONES.get(state) ?? "warn" };
}

function lagText({ behind }) {
    if (!Number.isFinite(behind)) {
        return "unknown";
    }
    return behind < 10 ? `${behind.toFixed(1)} s` : roughly(behind);
}

export class Regions {
    #names = new Set();
    #table = new Table(
        byId("regions"),
        "Regions",
        [
            { name: "Region", cell: ({ name }) => printable(name) },
            { name: "State", cell: stateCell },
            { name: "Behind", end: true, cell: lagText },
            { name: "Queued", end: true, cell: (sum) => (sum.isFull ? "full" : count(sum.queued)) },
            { name: "Gaps", end: true, cell: ({ gaps }) => count(gaps) },
        ],
        "",
    );

    show({ nodes: all, regions: answers }) {
        const nodes = all.filter(holdsKeys).map(({ id, name }) => {
            const stats = answers.find(({ node }) => node === id)?.stats;
            return { name, hasAnswered: Boolean(stats), regions: regionsOf(stats) };
        });
        // A region stays, as unknown, while the nodes that may have it are silent.
        const kept = nodes.every((node) => node.hasAnswered) ? [] : this.#names;
        this.#names = new Set([...kept, ...nodes.flatMap((node) => [...node.regions.keys()])]);
        const sums = [...this.#names].sort().map((name) => sumOf(name, nodes));
        byId("regions-panel").hidden = sums.length === 0;
        this.#table.show(sums, ({ name }) => name);
    }
}
