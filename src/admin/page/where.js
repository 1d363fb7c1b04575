// where.js - the question below the ring: which nodes have a key?

import { ask } from "./api.js";
import { byId, say } from "./dom.js";
import { printable } from "./format.js";

export function answerWhere(ring) {
    byId("where").addEventListener("submit", async (event) => {
        event.preventDefault();
        try {
            const found = await ask(`where/${encodeURIComponent(byId("key").value)}`);
            const others = found.holders
                .filter(({ node }) => node !== found.acting.node)
                .map(({ client }) => printable(client));
            say(
                byId("found"),
                `${printable(found.acting.client)} is the primary` +
                    (others.length > 0 ? `; replicas: ${others.join(", ")}` : ""),
            );
            ring.point(found.partition ?? null, 4096);
        } catch (error) {
            say(byId("found"), printable(error.message || "The node requires a token"));
            ring.point(null);
        }
    });
}
