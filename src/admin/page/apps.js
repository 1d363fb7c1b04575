// apps.js - what applications experience at nodes and gateways together, from "stats apps".
//
// ctl/cli/app_sum.c does the same for magpiectl.

import { combine } from "./history.js";
import { addBuckets, percentiles, rate, sum } from "./rates.js";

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
