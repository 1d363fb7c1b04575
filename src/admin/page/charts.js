// charts.js - the four charts at the top: what clients of the whole cluster get.

import { Chart } from "./chart.js";
import { count, percent, usec } from "./format.js";
import { quantile, waits } from "./rates.js";

export class Charts {
    #load;
    #hits;
    #wait;
    #evictions;

    constructor(place) {
        this.#load = new Chart(place, {
            title: "Requests/s",
            format: count,
            lines: [
                { name: "reads", color: "--line-1" },
                { name: "writes", color: "--line-2" },
            ],
        });
        this.#hits = new Chart(place, {
            title: "Hit ratio",
            format: percent,
            top: 1,
            lines: [{ name: "hits of reads", color: "--line-1" }],
        });
        this.#wait = new Chart(place, {
            title: "Latency",
            of: "p99",
            isLog: true,
            format: usec,
            hint: "Time from receiving a command to its reply, including forwarding",
            lines: [
                { name: "p50", color: "--line-1" },
                { name: "p99", color: "--line-2" },
                { name: "p99.9", color: "--line-3" },
            ],
        });
        this.#evictions = new Chart(place, {
            title: "Evictions/s",
            format: count,
            hint: "Unexpired items removed to free memory",
            lines: [{ name: "items", color: "--line-2" }],
        });
    }

    show({ at, nodes, rates }) {
        const now = at / 1000;
        const ratio = rates.reads > 0 ? rates.hits / rates.reads : null;
        const totals = waits(nodes);
        const times = [0.5, 0.99, 0.999].map((share) => quantile(totals, share));
        const load = rates.reads === null ? null : rates.reads + rates.writes;
        this.#load.add(now, [rates.reads, rates.writes], count(load));
        this.#hits.add(now, [ratio], percent(ratio));
        this.#wait.add(now, times, usec(times[1]));
        this.#evictions.add(now, [rates.evictions], count(rates.evictions));
    }

    gap(at) {
        for (const chart of [this.#load, this.#hits, this.#wait, this.#evictions]) {
            chart.gap(at / 1000);
        }
    }
}
