// lists.js - what causes the load: the busiest clients, hot keys, and the last slow commands.

import { byId, say } from "./dom.js";
import { bytes, clock, count, NOTHING, printable, usec, word } from "./format.js";
import { Table } from "./table.js";

const ROWS = 6;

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

function slowCommands(nodes) {
    return listsOf(nodes, "slow")
        .flatMap((list, i) => entriesOf(list).map((one) => ({ ...one, node: nodes[i].name })))
        .sort((a, b) => a.age_ms - b.age_ms)
        .slice(0, ROWS);
}

function slowCommand({ command, key, node, primary, commands }) {
    const text = printable(`${command ?? NOTHING} ${decoded(key ?? "")}`);
    const where = primary ? `${node}, forwarded to ${printable(primary)}` : node;
    const batch = commands > 1 ? `, with ${commands - 1} other commands` : "";
    return { text, note: key ? "" : node, title: `${text} on ${where}${batch}` };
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

    show({ nodes, gatewayClients }) {
        const clients = [...listsOf(nodes, "clients"), gatewayClients];
        const limits = listsOf(nodes, "slow").flatMap((list) => list?.limit_us ?? []);
        this.#clients.show(busiest(clients, "address"), ({ name }) => name);
        this.#hot.show(busiest(listsOf(nodes, "hot"), "key"), ({ name }) => name);
        this.#slow.show(slowCommands(nodes), (_, at) => at);
        say(byId("slow-note"), limits.length > 0 ? `above ${usec(Math.min(...limits))}` : "");
    }
}
