// history.js - collects the samples and events that the nodes keep, and adds them up.
//
// Each node has its own history ("stats history").  The page keeps what it has read, so the past
// of a node that dies stays in the charts.

import { percentiles, sum } from "./rates.js";

const STEP = 5; // seconds between samples
const HOUR = 3600;
const LEAST = 120; // seconds that a chart shows at least
const LATE = 15; // seconds that the totals wait for a node's sample
const OWN = "0000000000000000"; // the ID in an event about the reporting node

const RATES = {
    reads: "reads",
    hits: "hits",
    writes: "writes",
    evictions: "evictions",
    errors: "errors",
    unanswered: "unanswered",
    rejected: "rejected",
    received: "received_bytes",
    sent: "sent_bytes",
    cpu: "cpu_us",
    flashHits: "flash_hits",
    flashRead: "flash_read_bytes",
    flashWritten: "flash_written_bytes",
};
const LEVELS = {
    connections: "connections",
    memory: "memory_bytes",
    saved: "saved_bytes",
    limit: "limit_bytes",
    flashUsed: "flash_bytes",
    flashLimit: "flash_limit_bytes",
};
const WAITS = {
    p50: "p50_us",
    p99: "p99_us",
    p999: "p999_us",
    flashP50: "flash_p50_us",
    flashP99: "flash_p99_us",
};

const total = (rows, name) => sum(rows.map((row) => row[name]));
const highest = (rows, name) => Math.max(0, ...rows.map((row) => row[name] ?? 0)) || null;
const mapped = (names, value) =>
    Object.fromEntries(Object.entries(names).map(([name, from]) => [name, value(from)]));

// The mean of a column, weighted by evictions.
const meanIdle = (rows, name) =>
    total(rows, "evictions") > 0
        ? sum(rows.map((row) => row[name] * row.evictions)) / total(rows, "evictions")
        : null;

// The lowest value of a column.  A node that never evicts has -1, an older one none.
const lowest = (rows, name) => {
    const values = rows.map((row) => row[name] ?? -1).filter((value) => value >= 0);
    return values.length > 0 ? Math.min(...values) : null;
};

// A node's share of what applications have experienced; null if it is too old to tell.
function appsOf(samples) {
    if (samples[0].app_errors === undefined) {
        return null;
    }
    const rate = (name) => (1000 * total(samples, name)) / (total(samples, "ms") || 1);
    const buckets = Object.keys(samples[0]).filter((name) => /^app_(\d+|longer)$/.test(name));
    return {
        errors: rate("app_errors"),
        unanswered: rate("app_unanswered"),
        rejected: rate("app_rejected"),
        connections: total(samples, "gateway_connections") / samples.length,
        buckets: buckets.map((name) => [Number(name.slice(4)) || Infinity, total(samples, name)]),
    };
}

// The figures of one node over some of its samples.  Rates are per second.
function figuresOf(samples) {
    return {
        ...mapped(RATES, (name) => (1000 * total(samples, name)) / (total(samples, "ms") || 1)),
        ...mapped(LEVELS, (name) => total(samples, name) / samples.length),
        ...mapped(WAITS, (name) => highest(samples, name)),
        idle: meanIdle(samples, "evicted_idle_seconds"),
        safe: lowest(samples, "safe_seconds"),
        apps: appsOf(samples),
    };
}

// The figures of several nodes together.  Percentiles do not add up: the slowest node counts.
export function combine(figures) {
    const names = (table) => Object.fromEntries(Object.keys(table).map((name) => [name, name]));
    return {
        ...mapped(names({ ...RATES, ...LEVELS }), (name) => total(figures, name)),
        ...mapped(names(WAITS), (name) => highest(figures, name)),
        idle: meanIdle(
            figures.filter(({ idle }) => typeof idle === "number"),
            "idle",
        ),
        safe: lowest(figures, "safe"),
    };
}

// The same for all nodes, with the clients of gateways.  Histograms do add up.
export function combineAll(figures) {
    const all = combine(figures);
    const shares = figures.flatMap(({ apps }) => apps ?? []);
    const older = figures.filter(({ apps }) => !apps);
    const times = new Map();
    for (const { buckets } of shares) {
        let upTo = 0;
        for (const [bound, commands] of buckets) {
            upTo += commands;
            times.set(bound, (times.get(bound) ?? 0) + upTo);
        }
    }
    for (const name of ["errors", "unanswered", "rejected"]) {
        all[name] = total([...shares, ...older], name);
    }
    for (const name of times.get(Infinity) > 0 ? ["p50", "p99", "p999"] : []) {
        all[name] = highest([percentiles(times), ...older], name);
    }
    return { ...all, connections: sum([all.connections, highest(shares, "connections")]) };
}

class NodeHistory {
    samples = new Map(); // by Unix time
    events = new Map(); // by their text
    newest = 0; // time of the last sample
    complete = 0; // nothing before this time is missing
    answers = false;

    take({ columns, samples = {}, events = {} }, since) {
        const names = columns.split(",");
        const times = Object.keys(samples).map(Number);
        for (const time of times) {
            const values = samples[time].split(",").map(Number);
            this.samples.set(time, Object.fromEntries(names.map((name, i) => [name, values[i]])));
        }
        for (const text of Object.values(events)) {
            const [time, what, id, ...label] = text.split(",");
            this.events.set(text, { time: Number(time), what, id, label: label.join(",") });
        }
        if (times.length > 0) {
            this.newest = Math.max(...times);
            this.complete = since <= this.complete ? this.newest : this.complete;
        } else {
            this.complete = 0; // it has restarted, or its clock was set back
        }
    }

    forget(time) {
        for (const old of this.samples.keys()) {
            if (old < time) {
                this.samples.delete(old);
            }
        }
        for (const text of [...this.events.keys()].slice(0, -256)) {
            this.events.delete(text);
        }
    }

    // The figures after one time, up to another; null without samples.
    between(from, to) {
        const samples = [];
        for (let time = from + STEP; time <= to; time += STEP) {
            samples.push(...(this.samples.has(time) ? [this.samples.get(time)] : []));
        }
        return samples.length > 0 ? figuresOf(samples) : null;
    }

    // The time in ms from which it has seen all events of the cluster.
    witnessSince() {
        const all = [...this.events.values()];
        const starts = all.filter(({ what }) => what === "started");
        return starts.length > 0
            ? Math.max(...starts.map(({ time }) => time))
            : Math.min(...all.map(({ time }) => time));
    }
}

export class History {
    #nodes = new Map(); // by id

    // The Unix time from which the next request must ask.
    since() {
        const times = this.#answering().map(({ complete }) => complete);
        return times.length > 0 ? Math.min(...times) : 0;
    }

    // answers: of all nodes, to a request from since on.
    take(answers, since) {
        this.#nodes.forEach((node) => (node.answers = false));
        for (const { node: id, stats } of answers.filter((one) => one.stats?.columns)) {
            this.#nodes.set(id, this.#nodes.get(id) ?? new NodeHistory());
            this.#nodes.get(id).answers = true;
            this.#nodes.get(id).take(stats, since);
        }
        const end = this.#end(this.#answering());
        this.#nodes.forEach((node) => node.forget(end - HOUR));
    }

    // True if samples of a node after that time are lost: it is dead, older, or has restarted.
    lacks(id, since) {
        const first = Math.min(...(this.#nodes.get(id)?.samples.keys() ?? []));
        const isEnd = (event) =>
            event.id === id &&
            ["died", "left"].includes(event.what) &&
            event.time > since * 1000 &&
            event.time < first * 1000;
        return (
            !this.#nodes.has(id) ||
            [...this.#nodes.values()].some(({ events }) => [...events.values()].some(isEnd))
        );
    }

    // A node's figures of the last seconds; null if it has none, or does not answer.
    recent(id, seconds = STEP) {
        const node = this.#nodes.get(id);
        return node?.answers ? node.between(node.newest - seconds, node.newest) : null;
    }

    // Rows of { time, ...figures } for at most span seconds, of one node or (null) of all.
    rows(id, span) {
        const nodes = [...this.#nodes].filter(([key]) => !id || key === id).map(([, one]) => one);
        const end = this.#end(this.#answering());
        const first = Math.min(end - LEAST, ...nodes.map((one) => Math.min(...one.samples.keys())));
        const shown = Math.min(span, end - first);
        const step = shown <= 600 ? STEP : shown <= 1800 ? 3 * STEP : 6 * STEP;
        const rows = [];
        // Multiples of the step, so that a line keeps its shape while it moves.
        for (let from = Math.floor((end - shown) / step) * step; from < end; from += step) {
            const time = Math.min(from + step, end);
            const figures = nodes.map((node) => node.between(from, time)).filter(Boolean);
            rows.push({ time, ...(id ? combine : combineAll)(figures) });
        }
        return rows;
    }

    // All events as { time, what, id, label }, the oldest first.  Every node reports the changes of
    // the cluster; the report of the longest-running one counts.
    events() {
        const found = [];
        let covered = -Infinity;
        for (const [id, node] of [...this.#nodes].sort(
            ([, a], [, b]) => a.witnessSince() - b.witnessSince(),
        )) {
            const from = Math.max(covered, node.witnessSince());
            for (const event of node.events.values()) {
                if (event.id === OWN || event.time >= from) {
                    found.push({ ...event, id: event.id === OWN ? id : event.id });
                    covered = event.id === OWN ? covered : Math.max(covered, event.time + 1);
                }
            }
            covered = node.answers ? Infinity : Math.max(covered, node.newest * 1000);
        }
        return found.sort((a, b) => a.time - b.time);
    }

    #answering() {
        return [...this.#nodes.values()].filter(({ answers }) => answers);
    }

    // The last time for which all nodes have a sample; a later total would lack some.
    #end(nodes) {
        const times = nodes.map(({ newest }) => newest).filter(Boolean);
        const last = times.length > 0 ? Math.max(...times) : STEP * Math.floor(Date.now() / 5000);
        return Math.min(last, ...times.filter((time) => time >= last - LATE));
    }
}
