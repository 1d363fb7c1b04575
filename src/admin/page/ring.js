// ring.js - the ring, drawn: outside each node's share; inside the partitions themselves.

import { draw } from "./dom.js";
import { percent, printable } from "./format.js";

const OUTER = 92,
    INNER = 74,
    WIDTH = 14,
    FINE = 12,
    MIDDLE = 100;

const point = (turn, radius) => {
    const angle = (turn - 0.25) * 2 * Math.PI;
    return [Math.cos(angle), Math.sin(angle)]
        .map((part) => (MIDDLE + radius * part).toFixed(2))
        .join(" ");
};

// From one part of a turn to another, less than a whole one.
function arc(from, to, radius) {
    const end = Math.min(to, from + 0.9999);
    const isLong = end - from > 0.5 ? 1 : 0;
    return `M${point(from, radius)}A${radius} ${radius} 0 ${isLong} 1 ${point(end, radius)}`;
}

const shareOf = ({ client, member }) => `${printable(client)}: ${percent(member.share)}`;

const band = (path, width) => draw("path", { d: path, "stroke-width": width });

// A node's share and its partitions.  They are one group, which a pointer brings out.
function slice(node, from, ranges, partitions) {
    const share = node.member.share ?? 0;
    const fine = ranges
        .filter((range) => range.node === node.id)
        .map(({ first, last }) => arc(first / partitions, (last + 1) / partitions, INNER));
    return draw(
        "g",
        { stroke: node.color, fill: "none", class: node.member.acts === false ? "idle" : "" },
        draw("title", {}, shareOf(node)),
        band(share > 0 ? arc(from, from + share, OUTER) : "", WIDTH),
        band(fine.join(""), FINE),
    );
}

const caption = ({ partitions, points, replicas, placement }) => [
    draw("text", { x: MIDDLE, y: 94 }, placement === "native" ? partitions : points),
    draw("text", { x: MIDDLE, y: 108 }, placement === "native" ? "partitions" : "points"),
    draw("text", { x: MIDDLE, y: 121 }, `${replicas} replicas per key`),
];

export class Ring {
    #place;
    #drawn = "";
    #needle = draw("path", { class: "needle" });

    constructor(place) {
        this.#place = place;
    }

    // nodes: with color, in the order of the page.
    show(ring, nodes) {
        const state = JSON.stringify([
            ring?.ring_digest,
            ring?.changing,
            nodes.map((node) => [node.id, node.member.share, node.member.acts]),
        ]);
        if (state === this.#drawn) {
            return;
        }
        this.#drawn = state;
        const svg = draw("svg", {
            viewBox: "0 0 200 200",
            role: "img",
            "aria-label": `The ring. ${nodes.map(shareOf).join("; ")}`,
        });
        let from = 0;
        for (const node of nodes) {
            svg.append(slice(node, from, ring?.ranges ?? [], ring?.partitions ?? 1));
            from += node.member.share ?? 0;
        }
        svg.append(...(ring ? caption(ring) : []), this.#needle);
        this.#place.replaceChildren(svg);
    }

    // Points at a partition, in the inner band; null: at none.
    point(partition, partitions) {
        this.#needle.setAttribute(
            "d",
            partition === null
                ? ""
                : `M${point((partition + 0.5) / partitions, INNER - 1.2 * FINE)}L${point(
                      (partition + 0.5) / partitions,
                      INNER + FINE / 2,
                  )}`,
        );
    }
}
