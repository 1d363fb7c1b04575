// voters.js - finds witnesses that are away, and a zone that the majority depends on.
// diagnose.js describes the findings.

import { printable } from "./format.js";

export function* lostWitnesses({ nodes }) {
    for (const { name, member } of nodes) {
        if (member.witness && (member.state === "dead" || member.state === "left")) {
            yield {
                level: "warn",
                key: `witness ${name}`,
                what: `The witness ${name} is away. No key is lost, but its vote is missing.`,
                todo: `Start it again. If it will not return: magpiectl forget ${name}`,
            };
        }
    }
}

export function* criticalZone({ cluster: { critical_zone: zone, quorum } }) {
    if (zone !== undefined && quorum !== "unused") {
        const place = zone === null ? "the nodes without a zone" : `zone ${printable(`${zone}`)}`;
        yield {
            level: "note",
            key: "zone",
            what: `The loss of ${place} would leave no majority for quorum keys.`,
            todo: "Run nodes in three zones, or in two with a witness in a third.",
        };
    }
}
