// ring.js - draws each node's share of the keys as an arc of the ring.

import { draw } from "./dom.js";
import { many, percent } from "./format.js";
import { copiedKeys } from "./survival.js";

const RADIUS = 88,
    WIDTH = 20,
    MIDDLE = 100,
    GAP = 0.004; // of a turn, between two nodes

const point = (turn) => {
    const angle = (turn - 0.25) * 2 * Math.PI;
    return [Math.cos(angle), Math.sin(angle)]
        .map((part) => (MIDDLE + RADIUS * part).toFixed(2))
        .join(" ");
};

// From one part of a turn to another, less than a whole one.
const arc = (from, to) =>
    `M${point(from)}A${RADIUS} ${RADIUS} 0 ${to - from > 0.5 ? 1 : 0} 1 ${point(to)}`;

const shareOf = ({ name, member }) => `${name}: ${percent(member.share)}`;

function slice(node, from) {
    const share = node.member.share ?? 0;
    return draw(
        "path",
        {
            d: share > 0 ? arc(from, from + share - Math.min(GAP, share / 4)) : "",
            stroke: node.color,
            "stroke-width": WIDTH,
            fill: "none",
            class: node.member.acts === false ? "idle" : "",
        },
        draw("title", {}, shareOf(node)),
    );
}

function replicasText({ ring, nodes }) {
    const isSure = ring?.replicas === 1 || copiedKeys({ nodes }) === "all";
    return ring ? (isSure ? "" : "up to ") + many(ring.replicas, "replica") : "";
}

function caption(nodes, ring) {
    const placed = nodes.filter(
        ({ member }) => !member.witness && (member.place || member.state === "dead"),
    );
    const serving = placed.filter(({ member }) => member.acts);
    return [
        draw("text", { x: MIDDLE, y: 92 }, `${serving.length} of ${placed.length}`),
        draw("text", { x: MIDDLE, y: 112 }, "nodes serve"),
        draw("text", { x: MIDDLE, y: 129 }, replicasText({ ring, nodes })),
    ];
}

export class Ring {
    #place;
    #drawn = "";

    constructor(place) {
        this.#place = place;
    }

    show({ ring, nodes }) {
        const state = JSON.stringify([
            replicasText({ ring, nodes }),
            nodes.map(({ name, member }) => [name, member.share, member.acts, member.place]),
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
            svg.append(slice(node, from));
            from += node.member.share ?? 0;
        }
        svg.append(...caption(nodes, ring));
        this.#place.replaceChildren(svg);
    }
}
