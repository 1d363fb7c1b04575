// members.js - the table of nodes: what gossip says of each, and what it says itself.

import { bytes, count, many, NOTHING, percent, printable, seconds, usec } from "./format.js";
import { quantile, waits } from "./rates.js";
import { Table } from "./table.js";

// How a member is, in a word and a tone.
function condition({ member, error, lists }) {
    if (member.state === "dead" || member.state === "left") {
        return { text: member.state, tone: "bad" };
    }
    if (error) {
        return { text: "does not answer", tone: "bad" };
    }
    if (member.state === "suspect") {
        return { text: "suspect", tone: "warn" };
    }
    if (lists.cluster?.now.ready === false || member.acts === false) {
        return { text: member.place ?? member.phase, tone: "busy" };
    }
    return { text: member.place ?? member.phase, tone: "good" };
}

function state(node) {
    const { member, error, seen } = node;
    const old = error && seen ? `figures are ${seconds((Date.now() - seen) / 1000)} old` : "";
    const since = typeof member.since === "number" ? `for ${seconds(member.since)}` : "";
    return { ...condition(node), note: old || since, title: error ?? "" };
}

// Only of a node that answers: an old rate is none.
const live = (format, value) => (node) => (node.error ? NOTHING : format(value(node)));

function share({ member, color }) {
    const { share: now, next_share: next } = member;
    const changes = typeof next === "number" && Math.abs(next - now) > 0.0005;
    return { text: percent(now), note: changes ? `→ ${percent(next)}` : "", bar: now, color };
}

function memory({ lists, error }) {
    const { bytes: used, limit_maxbytes: limit, curr_items: items } = lists.general?.now ?? {};
    return {
        text: bytes(used),
        note: typeof items === "number" ? `of ${bytes(limit)}` : "",
        bar: used / limit || 0,
        tone: error ? "old" : "",
    };
}

function copies({ lists, error, rates }) {
    const {
        ready,
        copying,
        copied_records: copied,
        confirmed_records: kept,
    } = lists.cluster?.now ?? {};
    if (error || ready === undefined) {
        return NOTHING;
    }
    const done = copied + kept;
    if (ready && !copying) {
        return { text: "in sync", note: done > 0 ? `${count(done)} copied` : "" };
    }
    return { text: `${many(done, "record")}`, tone: "busy", note: `${count(rates.copied)}/s` };
}

export class Members {
    #table;

    constructor(place) {
        this.#table = new Table(
            place,
            "Nodes",
            [
                {
                    name: "Node",
                    cell: (node) => ({
                        text: printable(node.client),
                        color: node.color,
                        mark: true,
                        note: node.isSelf ? "this node" : "",
                        title: `id ${node.id}`,
                    }),
                },
                { name: "State", cell: state },
                { name: "Share", cell: share },
                { name: "Reads/s", end: true, cell: live(count, (node) => node.rates.reads) },
                { name: "Writes/s", end: true, cell: live(count, (node) => node.rates.writes) },
                {
                    name: "Hits",
                    end: true,
                    cell: live(percent, ({ rates }) =>
                        rates.reads > 0 ? rates.hits / rates.reads : null,
                    ),
                },
                {
                    name: "p99",
                    end: true,
                    cell: live(usec, (node) => quantile(waits([node]), 0.99)),
                },
                { name: "Memory", cell: memory },
                { name: "Replicas", cell: copies },
            ],
            "None.",
        );
    }

    show({ nodes }) {
        this.#table.show(nodes, (node) => node.id);
    }
}
