// chart.js - shows one figure: its current value in large, and its history as lines of uPlot's.

/* global uPlot */
import { make, say } from "./dom.js";
import { clock } from "./format.js";

const HEIGHT = 96; // CSS pixels, axes included
const SYNC = "time"; // pointing at one chart points at that moment in all
const TICKS = [60, 120, 300, 600, 900, 1200, 1800, 3600]; // seconds

const color = (name) => getComputedStyle(document.documentElement).getPropertyValue(name).trim();

// The powers of ten around two values; two of them at least.
function decades(low, high) {
    const from = Math.floor(Math.log10(low || 10));
    return [10 ** from, 10 ** Math.max(from + 2, Math.ceil(Math.log10(high || 10)))];
}

function powers(low, high) {
    const count = Math.round(Math.log10(high / low)) + 1;
    const all = Array.from({ length: count }, (_, i) => low * 10 ** i);
    return all.filter((_, i) => count <= 4 || i % 2 === 0);
}

// The indexes of values without a neighbour: a line would not show them.
function isolated(plot, series) {
    const values = plot.data[series];
    const has = (i) => typeof values[i] === "number";
    return [...values.keys()].filter((i) => has(i) && !has(i - 1) && !has(i + 1));
}

export class Chart {
    #spec;
    #big = make("strong");
    #plot = null;
    #canvas = make("div", { class: "plot", "aria-hidden": "true" });
    #texts;
    #note = make("small");
    #rows = [];
    #now = {};

    // spec is a row of CHARTS in charts.js.
    constructor(place, spec) {
        this.#spec = spec;
        this.#texts = spec.lines.map(() => make("b"));
        const legend = spec.lines.map(([name], i) => {
            const item = make("li", {}, make("i"), `${name} `, this.#texts[i]);
            item.style.setProperty("--color", `var(--line-${i + 1})`);
            return item;
        });
        place.append(
            make(
                "section",
                { class: "panel chart", "aria-label": spec.title },
                make("h2", { title: spec.hint }, spec.title),
                make("p", { class: "now" }, this.#big, " ", this.#note),
                this.#canvas,
                make("ul", { class: "legend" }, ...legend),
            ),
        );
        new ResizeObserver(() => this.#resize()).observe(this.#canvas);
        matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => this.#build());
        this.#build();
    }

    // rows: the history, each with its time.  now: the current figures.
    show(rows, now) {
        this.#rows = rows;
        this.#now = now;
        this.#plot.setData(this.#data());
        this.#say();
    }

    #data() {
        const columns = this.#spec.lines.map(([, value]) => this.#rows.map(value));
        return [this.#rows.map(({ time }) => time), ...columns];
    }

    #resize() {
        if (this.#canvas.clientWidth > 0) {
            this.#plot.setSize({ width: this.#canvas.clientWidth, height: HEIGHT });
        }
    }

    // Writes the figures of the moment under the pointer, else the current ones.
    #say() {
        const { format, lines, big = lines[0][1], note = () => "" } = this.#spec;
        const row = this.#plot?.cursor.left >= 0 ? this.#rows[this.#plot.cursor.idx] : null;
        const figures = row ?? this.#now;
        say(this.#big, format(big(figures)));
        say(this.#note, row ? `at ${clock(new Date(row.time * 1000))}` : note(figures));
        lines.forEach(([, value], i) => say(this.#texts[i], format(value(figures))));
    }

    #axes() {
        const { format, top } = this.#spec;
        const axis = { stroke: color("--quiet"), font: "11px system-ui", ticks: { show: false } };
        return [
            {
                ...axis,
                size: 18,
                gap: 4,
                space: 40,
                incrs: TICKS,
                grid: { show: false },
                values: (_, times) => times.map((time) => clock(new Date(time * 1000)).slice(0, 5)),
            },
            {
                ...axis,
                size: 56,
                gap: 4,
                grid: { stroke: color("--grid"), width: 1 },
                splits: (_, __, low, high) => (top ? [0, high / 2, high] : powers(low, high)),
                filter: (_, splits) => splits,
                values: (_, values) => values.map((value) => format(value).replace(/\.0+ /, " ")),
            },
        ];
    }

    // Colours are in the canvas, so another scheme needs another chart.
    #build() {
        const { lines, top } = this.#spec;
        this.#plot?.destroy();
        this.#plot = new uPlot(
            {
                width: this.#canvas.clientWidth || 200,
                height: HEIGHT,
                legend: { show: false },
                padding: [7, 16, 0, 0],
                cursor: {
                    y: false,
                    points: { size: 6 },
                    drag: { x: false, y: false },
                    sync: { key: SYNC },
                },
                hooks: { setCursor: [() => this.#say()] },
                scales: {
                    y: top
                        ? { range: (_, __, high) => [0, top(high ?? 0)] }
                        : { distr: 3, range: (_, low, high) => decades(low, high) },
                },
                axes: this.#axes(),
                series: [
                    {},
                    ...lines.map((_, i) => ({
                        stroke: color(`--line-${i + 1}`),
                        width: i === 2 ? 1 : 1.5,
                        points: { show: false, size: 4, filter: isolated },
                        fill: i === 0 && top ? `${color("--line-1")}22` : undefined,
                    })),
                ],
            },
            this.#data(),
            this.#canvas,
        );
    }
}
