// events.js - what happens in the cluster, as it happens, the newest first.

import { events, TokenWanted } from "./api.js";
import { byId, make, say } from "./dom.js";
import { clock, many, printable, word } from "./format.js";

const KEPT = 100;
const AGAIN = 3000; // ms until a lost stream is asked for again

const MEMBER = {
    joined: "joined",
    suspected: "is suspected to be dead",
    refuted: "refuted the suspicion",
    died: "is dead",
    returned: "is back",
    left: "has stopped",
    forgotten: "is forgotten",
};
const PLACES = {
    up: "is the primary of its keys",
    leaving: "is leaving",
    joining: "is joining, and copies its share",
    syncing: "is not a primary until it has resynced",
    lost: "is lost: other nodes re-create its replicas",
    doubted: "is declared dead by a minority",
    missed: "is declared lost by a minority",
};
const TONES = {
    died: "bad",
    lost: "bad",
    suspected: "warn",
    syncing: "busy",
    joining: "busy",
    up: "good",
    returned: "good",
    joined: "good",
};

export class Events {
    #list = byId("events");
    #names = new Map(); // id -> address
    #evicted = { item: null, count: 0 };

    // Follows the node's events for ever.  wantToken() is waited for when it refuses.
    async follow(wantToken) {
        for (;;) {
            try {
                for await (const event of events("events", () =>
                    say(byId("events-note"), "live"),
                )) {
                    this.#take(event);
                }
            } catch (error) {
                if (error instanceof TokenWanted) {
                    await wantToken();
                    continue;
                }
            }
            say(byId("events-note"), "interrupted");
            await new Promise((done) => setTimeout(done, AGAIN));
        }
    }

    // Addresses for the ids that events have.
    know(nodes) {
        this.#names = new Map(nodes.map((node) => [node.id, node.client]));
    }

    #add(text, tone = "", time = Date.now()) {
        const date = new Date(time);
        const item = make(
            "li",
            { "data-tone": tone },
            make("time", { datetime: date.toISOString() }, clock(date)),
            make("span", {}, text),
        );
        this.#list.prepend(item);
        while (this.#list.children.length > KEPT) {
            this.#list.lastChild.remove();
        }
        return item.lastChild;
    }

    #take({ name, data }) {
        const time = typeof data.time === "number" ? data.time * 1000 : Date.now();
        if (data.client) {
            this.#names.set(word(data.node), data.client);
        }
        const node = printable(this.#names.get(word(data.node)) ?? word(data.node ?? ""));
        if (name === "eviction") {
            this.#evict(data.count ?? 1, time);
        } else if (name === "member") {
            this.#tell(node, MEMBER[data.event], TONES[data.event], time);
        } else if (name === "ring") {
            const place = data.place === null ? "is out of the ring" : PLACES[data.place];
            this.#tell(node, place, TONES[data.place], time);
        }
    }

    // Leaves out what has no words here, and what was just said.
    #tell(node, what, tone, time) {
        if (what && this.#list.firstChild?.lastChild.textContent !== `${node} ${what}`) {
            this.#add(`${node} ${what}`, tone, time);
        }
    }

    // Evictions come each second: they share a line until something else happens.
    #evict(count, time) {
        if (
            this.#evicted.item === null ||
            this.#list.firstChild !== this.#evicted.item.parentElement
        ) {
            this.#evicted = { item: this.#add("", "", time), count: 0 };
            this.#evicted.item.setAttribute("aria-live", "off"); // nobody wants to hear each number
        }
        this.#evicted.count += count;
        say(
            this.#evicted.item,
            `memory is full: ${many(this.#evicted.count, "item")} evicted so far`,
        );
    }
}
