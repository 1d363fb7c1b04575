// charts.js - declares the charts, and shows them for the cluster or for one node.
//
// contrib/monitoring/grafana.json has a panel with the same title for each.

import { ofGateways } from "./apps.js";
import { Chart } from "./chart.js";
import { byId, make, say } from "./dom.js";
import { flashOf } from "./flash.js";
import { bytes, cores, count, many, percent, roughly, usec } from "./format.js";
import { combine, combineAll } from "./history.js";
import { sum } from "./rates.js";

// The top of an axis: a round number that is not below the highest value.
const among = (tops) => (high) => tops.find((top) => top >= high) ?? high;
const series = (base, factors) =>
    Array.from({ length: 16 }, (_, i) => factors.map((factor) => factor * base ** i)).flat();
const DECIMAL = among(series(10, [2, 4, 6, 10]).slice(3));
const BINARY = among(series(1024, [2, 4, 10, 20, 40, 100, 200, 400, 1024]).slice(8));
const CORES = among([1e5, 2e5, 5e5, ...series(2, [1e6])]);
const TIMES = among([20, 60, 120, 240, 600, 1200, 3600, 7200, 21600, ...series(2, [43200])]);

// lines: [name, value of a set of figures].  big: the figure in large; default: the first line.
// A chart without top has a logarithmic axis.
export const CHARTS = [
    {
        title: "Requests/s",
        hint: "Keys read and written",
        format: count,
        top: DECIMAL,
        big: (f) => sum([f.reads, f.writes]),
        lines: [
            ["reads", (f) => f.reads],
            ["writes", (f) => f.writes],
        ],
    },
    {
        title: "Hit ratio",
        hint: "Reads that found their key",
        format: percent,
        top: () => 1,
        lines: [["hits of reads", (f) => (f.reads > 0 ? Math.min(1, f.hits / f.reads) : null)]],
    },
    {
        title: "Latency",
        hint: "Time from receiving a command to its reply, at gateways and nodes together",
        format: usec,
        big: (f) => f.p99,
        note: () => "p99",
        lines: [
            ["p50", (f) => f.p50],
            ["p99", (f) => f.p99],
            ["p99.9", (f) => f.p999],
        ],
    },
    {
        title: "Errors/s",
        hint: "Error replies, and forwarded commands that the key's primary did not answer",
        format: count,
        top: DECIMAL,
        lines: [
            ["error replies", (f) => f.errors],
            ["unanswered", (f) => f.unanswered],
        ],
    },
    {
        title: "Connections",
        hint: "Client connections at gateways and nodes, and those rejected at max_connections",
        format: count,
        top: DECIMAL,
        lines: [
            ["open", (f) => f.connections],
            ["rejected/s", (f) => f.rejected],
        ],
    },
    {
        title: "Memory",
        hint: "Bytes of items, including copies. A full cache stays somewhat below its limit",
        format: bytes,
        top: (high) => high || 1024,
        note: (f) => (f.evictions > 0 ? "full" : percent(f.memory / f.limit)),
        lines: [
            ["items", (f) => f.memory],
            ["limit", (f) => f.limit],
            ["uncompressed", (f) => (f.saved > 0 ? f.memory + f.saved : null)],
        ],
    },
    {
        title: "Evictions/s",
        hint: "Unexpired items removed to free memory",
        format: count,
        top: DECIMAL,
        note: (f) => (typeof f.safe === "number" ? `new items safe for ${roughly(f.safe)}` : ""),
        lines: [["items", (f) => f.evictions]],
    },
    {
        title: "Eviction age",
        hint: "Mean time from the last use of an item to its eviction",
        format: roughly,
        top: TIMES,
        note: (f) => (f.evictions === 0 ? "no evictions" : ""),
        lines: [
            ["since last use", (f) => f.idle],
            ["new items safe", (f) => (f.evictions > 0 ? f.safe : null)],
        ],
    },
    {
        title: "CPU",
        hint: "CPU time of the nodes; 100 % is one core",
        format: cores,
        top: CORES,
        note: () => "of a core",
        lines: [["used", (f) => f.cpu]],
    },
    {
        title: "Network",
        hint: "Bytes a second to and from clients",
        format: bytes,
        top: BINARY,
        big: (f) => sum([f.sent, f.received]),
        note: () => "/s",
        lines: [
            ["sent", (f) => f.sent],
            ["received", (f) => f.received],
        ],
    },
];

// Shown if a node has flash.  Grafana has them in a row of their own.
const FLASH_CHARTS = [
    {
        title: "Hits/s by tier",
        hint: "Hits that were served from memory, and from flash",
        format: count,
        top: DECIMAL,
        big: (f) => f.hits,
        note: (f) => (f.hits > 0 ? `${percent(Math.min(1, f.flashHits / f.hits))} from flash` : ""),
        lines: [
            ["memory", (f) => (f.hits === null ? null : Math.max(0, f.hits - f.flashHits))],
            ["flash", (f) => f.flashHits],
        ],
    },
    {
        title: "Flash",
        hint: "Bytes of the values on flash. Full files stay somewhat below their size",
        format: bytes,
        top: (high) => high || 1024,
        note: (f) => percent(f.flashUsed / f.flashLimit),
        lines: [
            ["values", (f) => f.flashUsed],
            ["size", (f) => f.flashLimit],
        ],
    },
    {
        title: "Flash traffic",
        hint: "Bytes a second to and from the device. Writes wear it",
        format: bytes,
        top: BINARY,
        note: () => "/s written",
        lines: [
            ["written", (f) => f.flashWritten],
            ["read", (f) => f.flashRead],
        ],
    },
    {
        title: "Flash latency",
        hint: "Time to read a value from the device, on the slowest node",
        format: usec,
        big: (f) => f.flashP99,
        note: () => "p99",
        lines: [
            ["p50", (f) => f.flashP50],
            ["p99", (f) => f.flashP99],
        ],
    },
];

export class Charts {
    #charts;
    #flashCharts = null; // made when a node first has flash
    #view = null;
    #options = "";

    constructor(place) {
        this.#charts = CHARTS.map((spec) => new Chart(place, spec));
        byId("scope").addEventListener("change", () => this.#view && this.show(this.#view));
    }

    show(view) {
        this.#view = view;
        this.#offer(view.nodes);
        const id = byId("of").value;
        const nodes = view.nodes.filter((node) => !id || node.id === id);
        const rows = view.history.rows(id, Number(byId("span").value));
        const figures = nodes.map((node) => node.rates);
        const now = id ? combine(figures) : { ...combineAll(figures), ...view.rates };
        if (!this.#flashCharts && view.nodes.some(flashOf)) {
            byId("flash-charts").hidden = false;
            this.#flashCharts = FLASH_CHARTS.map((spec) => new Chart(byId("flash-charts"), spec));
        }
        [...this.#charts, ...(this.#flashCharts ?? [])].forEach((chart) => chart.show(rows, now));
        const lacking = nodes.filter((node) => view.history.lacks(node.id, rows[0].time));
        const names =
            lacking.length > 2
                ? `${lacking.length} nodes`
                : lacking.map(({ name }) => name).join(", ");
        const older = ofGateways(view, "older_gateways");
        const notes = [
            lacking.length > 0 && `the past of ${names} is missing`,
            id && Object.keys(view.gateways).length > 0 && "measured at the node, not at gateways",
            !id && older > 0 && `without latency and errors at ${many(older, "older gateway")}`,
        ];
        say(byId("scope-note"), notes.filter(Boolean).join("; "));
    }

    // Rebuilds the list only if it changed: the reader may have it open.
    #offer(nodes) {
        const choices = [["", "All nodes"], ...nodes.map(({ id, name }) => [id, name])];
        const select = byId("of");
        const chosen = select.value;
        if (this.#options !== JSON.stringify(choices)) {
            this.#options = JSON.stringify(choices);
            select.replaceChildren(
                ...choices.map(([value, text]) => make("option", { value }, text)),
            );
            select.value = nodes.some(({ id }) => id === chosen) ? chosen : "";
        }
    }
}
