// members.js - the table of nodes: what gossip says of each, and what it says itself.

import { byId, say } from "./dom.js";
import { flashOf } from "./flash.js";
import { bytes, count, many, nameOf, NOTHING, percent, printable, roughly, usec } from "./format.js";
import { stateOf } from "./state.js";
import { survivalText } from "./survival.js";
import { Table } from "./table.js";

function state(node) {
    const { member, error, seen, lists } = node;
    const age = member.since ?? lists.general?.now.uptime;
    const old = error && seen ? `last seen ${roughly((Date.now() - seen) / 1000)} ago` : "";
    const since = typeof age === "number" ? `for ${roughly(age)}` : "";
    const note = [old || since, member.voter ? "voter" : ""].filter(Boolean).join(", ");
    return { ...stateOf(node), note, title: error ?? "" };
}

// Only of a node that answers: an old rate is none.
const live = (format, value) => (node) => (node.error ? NOTHING : format(value(node)));

function share({ member, color }) {
    if (member.witness) {
        return { text: "witness" };
    }
    const { share: now, next_share: next } = member;
    const changes = typeof next === "number" && Math.abs(next - now) > 0.0005;
    return { text: percent(now), note: changes ? `→ ${percent(next)}` : "", bar: now, color };
}

function memory({ lists, error, isFull }) {
    const { bytes: used, limit_maxbytes: limit, curr_items: items } = lists.general?.now ?? {};
    const saved = lists.compression?.now.saved_bytes;
    return {
        text: bytes(used),
        title: saved > 0 ? `${bytes(used + saved)} without compression` : "",
        note: typeof items === "number" ? `of ${bytes(limit)}${isFull ? ", full" : ""}` : "",
        bar: isFull ? 1 : used / limit || 0,
        tone: error ? "old" : "",
        color: isFull ? "var(--line-2)" : null,
    };
}

// With flash, full memory is normal, and the files tell how full the node is.
function storage(node) {
    if (node.member.witness) {
        return NOTHING;
    }
    const flash = flashOf(node);
    if (!flash) {
        return memory(node);
    }
    const share = flash.bytes / flash.limit_bytes;
    return {
        text: memory(node).text,
        title: `on flash: ${count(flash.items)} items, ${bytes(flash.bytes)}`,
        note: `flash ${percent(share)}`,
        bar: share || 0,
        color: flash.limited_by ? "var(--line-2)" : null,
    };
}

function copies({ member, lists, error, rates }) {
    const {
        ready,
        copying,
        in_sync: settled,
        sync_status: inSync = settled,
        copied_records: copied,
        confirmed_records: kept,
    } = lists.cluster?.now ?? {};
    if (error || ready === undefined) {
        return NOTHING;
    }
    const done = copied + kept;
    if (ready && !copying && inSync !== "all") {
        return { text: "not in sync", tone: "warn" };
    }
    if (ready && !copying && (member.copied_hits ?? 1) < 1) {
        return {
            text: "in sync",
            note: `${percent(member.copied_hits)} of hits`,
            title: `${percent(member.copied_hits)} of this node's hits are on keys with a copy`,
        };
    }
    if (ready && !copying) {
        return { text: "in sync", note: done > 0 ? `${count(done)} copied` : "" };
    }
    return { text: `${many(done, "record")}`, tone: "busy", note: `${count(rates.copied)}/s` };
}

// Links that are up are not worth a row each.
function linksNote({ findings }) {
    const faults = findings.filter(({ name }) => name.startsWith("link_")).map((one) => one.cause);
    const more = faults.length > 3 ? ` and ${faults.length - 3} more` : "";
    return faults.slice(0, 3).join("; ") + more;
}

// Dead nodes that new ones have replaced, the latest first.
function supersededNote(members) {
    const names = [...members].sort((a, b) => a.since - b.since).map(nameOf);
    const more = names.length > 3 ? ` and ${names.length - 3} more` : "";
    return names.length > 0 ? `Superseded by new nodes: ${names.slice(0, 3).join(", ")}${more}.` : "";
}

const figure = (name, format, value) => ({ name, end: true, cell: live(format, value) });

const COLUMNS = [
    {
        name: "Node",
        cell: (node) => ({
            text: node.name,
            color: node.color,
            mark: true,
            note: node.name === printable(node.client) ? "" : printable(node.client),
            title: `${node.name}, id ${node.id}`,
        }),
    },
    { name: "State", cell: state },
    { name: "Version", cell: ({ member }) => printable(member.magpie_version ?? NOTHING) },
    { name: "Share", cell: share },
    figure("Reads/s", count, ({ rates }) => rates.reads),
    figure("Writes/s", count, ({ rates }) => rates.writes),
    figure("Hit ratio", percent, ({ rates }) => Math.min(1, rates.hits / rates.reads)),
    figure("p99", usec, ({ rates }) => rates.p99),
    figure("Items", count, ({ lists }) => lists.general?.now.curr_items),
    { name: "Memory", cell: storage },
    { name: "Copies", cell: copies },
];

export class Members {
    #table;

    constructor(place) {
        this.#table = new Table(place, "Nodes", COLUMNS, "None.");
    }

    show({ nodes, cluster, superseded, verdict }) {
        this.#table.show(nodes, (node) => node.id);
        say(byId("links"), linksNote(verdict));
        say(byId("superseded"), supersededNote(superseded));
        say(byId("survival"), survivalText({ cluster }));
    }
}
