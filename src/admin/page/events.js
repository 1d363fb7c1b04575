// events.js - lists the events that the nodes remember, the newest first.

import { byId, make } from "./dom.js";
import { moment, nameOf, printable } from "./format.js";

const SHOWN = 200;

// The words and the tone of each event of "stats history".
const WORDS = {
    started: ["started", ""],
    evicting: ["is full and evicts items", "warn"],
    evicting_ended: ["has not evicted for a minute", ""],
    refusing: ["refuses writes for lack of memory", "bad"],
    refusing_ended: ["has not refused writes for a minute", ""],
    rejecting: ["rejects connections at max_connections", "bad"],
    rejecting_ended: ["has not rejected connections for a minute", ""],
    disk_failed: ["cannot write to its disk", "bad"],
    disk_failed_ended: ["writes to its disk again", ""],
    flash_degraded: ["has a slow or failing flash device", "warn"],
    flash_degraded_ended: ["has a working flash device again", ""],
    minority: ["reaches no majority", "warn"],
    minority_ended: ["reaches a majority again", ""],
    quorum_refused: ["refuses quorum keys", "bad"],
    quorum_refused_ended: ["no longer refuses quorum keys", ""],
    orphaned: ["waits for dead nodes that alone have some quorum keys", "bad"],
    orphaned_ended: ["no longer waits for dead nodes", ""],
    joined: ["joined", ""],
    suspected: ["is not answering", "warn"],
    refuted: ["answers again", ""],
    died: ["is dead", "bad"],
    returned: ["is back", ""],
    left: ["has stopped", "warn"],
    forgotten: ["is forgotten", ""],
    up: ["is serving", ""],
    leaving: ["is leaving", ""],
    joining: ["is joining, and copies its share", ""],
    syncing: ["is not serving until it has caught up", ""],
    lost: ["is away: other nodes re-create its copies", "bad"],
    doubted: ["is declared dead by a minority", "warn"],
    missed: ["is away: a minority re-creates its copies", "warn"],
    removed: ["is out of the ring", ""],
};

function item(time, name, what) {
    const date = new Date(time);
    const [text, tone] = WORDS[what];
    return make(
        "li",
        { "data-tone": tone },
        make("time", { datetime: date.toISOString() }, moment(date)),
        make("span", {}, `${name} ${text}`),
    );
}

// The ring may report a node's state several times.
function withoutRepeats(events) {
    const last = new Map(); // by node
    return events.filter(({ id, what }) => {
        const isNew = what === "started" || last.get(id) !== what;
        last.set(id, what === "started" ? last.get(id) : what);
        return isNew;
    });
}

export class Events {
    #list = byId("events");
    #items = new Map(); // they stay in place, so that a screen reader reads only new ones

    show({ history, nodes, superseded }) {
        const events = history.events().filter(({ what }) => Object.hasOwn(WORDS, what));
        const names = new Map([
            ...events.filter(({ label }) => label).map(({ id, label }) => [id, printable(label)]),
            ...superseded.map((member) => [member.node, nameOf(member)]),
            ...nodes.map(({ id, name }) => [id, name]),
        ]);
        const before = this.#items;
        this.#items = new Map();
        withoutRepeats(events)
            .slice(-SHOWN)
            .reverse()
            .forEach(({ time, id, what }, at) => {
                const name = names.get(id) ?? printable(id);
                const key = `${time} ${name} ${what}`;
                const element = this.#items.get(key) ?? before.get(key) ?? item(time, name, what);
                before.delete(key);
                this.#items.set(key, element);
                if (this.#list.children[at] !== element) {
                    this.#list.insertBefore(element, this.#list.children[at] ?? null);
                }
            });
        before.forEach((element) => element.remove());
    }
}
