// apps.js - what applications experience at nodes and gateways together, from "stats apps".
//
// ctl/cli/app_sum.c does the same for magpiectl.

import { printable, usec, word } from "./format.js";
import { combine } from "./history.js";
import { addBuckets, percentiles, rate, sum } from "./rates.js";

const ROOT_WEIGHT = 3;

// The servers that answer.  The page's gateway is among them only if no node reports for it.
export const serversOf = ({ nodes, gateway }) => [
    ...nodes.filter(({ error }) => !error),
    ...(gateway ? [gateway] : []),
];

// A server's entries of one kind: delay, slow or client.
export const entriesOf = ({ lists }, kind) =>
    Object.entries(lists.apps?.now ?? {})
        .filter(([name]) => name.startsWith(`${kind}_`))
        .map(([, entry]) => entry);

// The highest value of a figure that each node has of all gateways.
export const ofGateways = (view, name) =>
    Math.max(0, ...serversOf(view).map(({ lists }) => lists.apps?.now[name] ?? 0));

// The current figures, by the names of history.js.  An older node has only those of its own.
export function appFigures(view) {
    const servers = serversOf(view);
    const total = (name) =>
        sum(servers.map(({ lists, rates }) => rate(lists.apps, [name]) ?? rates[name]));
    const times = new Map();
    for (const { lists } of servers) {
        if (lists.apps?.before) {
            addBuckets(times, lists.apps.now, lists.apps.before.now);
        }
    }
    const older = servers.filter(({ lists }) => !lists.apps).map(({ rates }) => rates);
    const { p50, p99, p999 } = combine([percentiles(times), ...older]);
    return {
        errors: total("errors"),
        unanswered: total("unanswered"),
        rejected: total("rejected"),
        connections: sum([
            ...servers.map(({ rates }) => rates.connections),
            ofGateways(view, "gateway_connections"),
        ]),
        ...(times.get(Infinity) > 0 && { p50, p99, p999 }),
    };
}

// The longest delay of each node or gateway, with all of its causes.
function delaysOf(view) {
    const all = new Map();
    for (const server of serversOf(view)) {
        for (const { name: given, cause, longest_us: took } of entriesOf(server, "delay")) {
            const name = given === null ? server.name : printable(word(given));
            const subject = `${cause === "gateway" ? "through gateway" : "for"} ${name}`;
            const known = all.get(subject) ?? { subject, took };
            all.set(subject, { ...known, took: Math.max(known.took, took), [cause]: true });
        }
    }
    return [...all.values()];
}

function adviceFor({ gateway, pause, replica }) {
    if (gateway || pause) {
        const what = gateway ? "The gateway was paused or busy" : "Its process was paused";
        return `${what}. Check its log, CPU quota, swap and host.`;
    }
    return (
        (replica ? "Writes waited for it as a replica. " : "") +
        "Check its log, load, disk and network, and the slow commands below."
    );
}

// A paused node or a late replica also delays the commands for other nodes, so it weighs more.
export function* delayed(view) {
    const weight = ({ took, pause, replica }) => took * (pause || replica ? ROOT_WEIGHT : 1);
    const [worst] = delaysOf(view).sort((a, b) => weight(b) - weight(a));
    if (worst) {
        yield {
            level: "warn",
            key: "delayed",
            what: `Commands ${worst.subject} took up to ${usec(worst.took)} in the last minute.`,
            todo: adviceFor(worst),
        };
    }
}

// Nodes or gateways that take no new clients.
export function* crowded({ nodes, rates }, names) {
    const named = nodes.filter(
        (node) =>
            node.rates.rejected > 0 || [0, false].includes(node.lists.general?.now.accepting_conns),
    );
    if (named.length > 0 || rates.rejected > 0) {
        const subject = `${names(named) || "A gateway"} ${named.length > 1 ? "are" : "is"}`;
        yield {
            level: "bad",
            key: "connections",
            patience: named.length > 0 ? 2000 : 5000,
            what: `${subject} at max_connections: new clients fail.`,
            todo: "Raise max_connections, or find the client that opens so many.",
        };
    }
}
