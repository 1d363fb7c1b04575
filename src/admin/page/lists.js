// lists.js - what causes the load: the busiest clients, hot keys, and slow commands.

import { entriesOf as appEntriesOf, serversOf } from "./apps.js";
import { byId, say } from "./dom.js";
import { bytes, clock, count, NOTHING, printable, usec, word } from "./format.js";
import { Table } from "./table.js";

const ROWS = 6;
const RECENT = 60000; // ms

function decoded(text) {
    try {
        return decodeURIComponent(text);
    } catch {
        return text; // not UTF-8: as it came
    }
}

// The entries of a list, which also has single values.
const entriesOf = (stats) => Object.values(stats ?? {}).filter((one) => one instanceof Object);
const listsOf = (nodes, name) => nodes.map(({ error, lists }) => (error ? {} : lists[name]?.now));

// Adds up the entries with one name.  Those with the highest share of requests or bytes are first.
function busiest(lists, member) {
    const sums = new Map();
    for (const entry of lists.flatMap(entriesOf)) {
        const name = word(entry[member]);
        const sum = sums.get(name) ?? { name, rate: 0, traffic: null };
        sum.rate += entry.rate;
        sum.traffic = entry.byte_rate === undefined ? sum.traffic : sum.traffic + entry.byte_rate;
        sums.set(name, sum);
    }
    const all = [...sums.values()];
    const [rate, traffic] = ["rate", "traffic"].map((of) =>
        Math.max(1, ...all.map((one) => one[of])),
    );
    return all
        .map((one) => ({ ...one, byRate: one.rate / rate, byTraffic: one.traffic / traffic }))
        .sort((a, b) => Math.max(b.byRate, b.byTraffic) - Math.max(a.byRate, a.byTraffic))
        .slice(0, ROWS)
        .sort((a, b) => b.rate - a.rate);
}

function ranking(id, caption, first, empty) {
    const columns = [
        {
            name: first,
            cell: ({ name }) => ({ text: printable(decoded(name)), title: printable(decoded(name)) }),
        },
        {
            name: "Requests/s",
            end: true,
            cell: ({ rate, byRate }) => ({ text: count(rate), bar: byRate }),
        },
        {
            name: "Traffic/s",
            end: true,
            cell: ({ traffic, byTraffic }) => ({ text: bytes(traffic), bar: byTraffic }),
        },
    ];
    return new Table(byId(id), caption, columns, empty);
}

// Each node lists the clients of all gateways, so the highest figure of each counts.
function gatewayClients(servers) {
    const all = servers
        .flatMap((server) => appEntriesOf(server, "client"))
        .map((one) => ({ ...one, address: one.via ? `${one.via}: ${one.address}` : one.address }))
        .sort((a, b) => a.rate - b.rate);
    return [...new Map(all.map((one) => [one.address, one])).values()];
}

// The slowest of the last minute come first, then the newest.
function slowCommands(servers) {
    const weight = (one) => (one.age_ms < RECENT ? one.us : -one.age_ms);
    const listOf = (server) =>
        server.lists.apps ? appEntriesOf(server, "slow") : entriesOf(server.lists.slow?.now);
    return servers
        .flatMap((server) => listOf(server).map((one) => ({ ...one, at: one.via ?? server.name })))
        .sort((a, b) => weight(b) - weight(a))
        .slice(0, ROWS);
}

function slowCommand({ command, key, at, primary, commands }) {
    const text = printable(`${command ?? NOTHING} ${decoded(key ?? "")}`);
    const where = printable(primary ? `${at} → ${primary}` : at);
    const batch = commands > 1 ? `, with ${commands - 1} other commands` : "";
    return { text, note: where, title: `${text} on ${where}${batch}` };
}

export class Lists {
    #clients = ranking("clients", "Busiest clients", "Address", "No busy clients.");
    #hot = ranking("hot", "Hot keys", "Key", "No hot keys.");
    #slow = new Table(
        byId("slow"),
        "Slow commands",
        [
            { name: "Command", cell: slowCommand },
            { name: "Took", end: true, cell: ({ us }) => usec(us) },
            { name: "At", end: true, cell: (one) => clock(new Date(one.time_ms)) },
        ],
        "No slow commands.",
    );

    show(view) {
        const { nodes } = view;
        const servers = serversOf(view);
        const clients = [...listsOf(servers, "clients"), gatewayClients(servers)];
        const limits = listsOf(nodes, "slow").flatMap((list) => list?.limit_us ?? []);
        this.#clients.show(busiest(clients, "address"), ({ name }) => name);
        this.#hot.show(busiest(listsOf(nodes, "hot"), "key"), ({ name }) => name);
        this.#slow.show(slowCommands(servers), (_, at) => at);
        say(byId("slow-note"), limits.length > 0 ? `above ${usec(Math.min(...limits))}` : "");
    }
}
