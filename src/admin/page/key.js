// key.js - looks up a key on request: its value and nodes, or why it is gone. It is no read.

import { ask } from "./api.js";
import { byId, make } from "./dom.js";
import { bytes, nameOf, printable, seconds } from "./format.js";

const SHOWN = 2000; // characters or bytes of a value

// Returns the size in bytes and the start of the value: text if it is UTF-8, else hexadecimal.
function contentOf({ value, value_base64: coded }) {
    if (coded === undefined) {
        const lines = value.slice(0, SHOWN).split(/\r?\n/);
        return {
            size: new TextEncoder().encode(value).length,
            text: lines.map(printable).join("\n") + (value.length > SHOWN ? " …" : ""),
        };
    }
    const raw = atob(coded);
    const hex = [...raw.slice(0, SHOWN)].map((c) => c.charCodeAt(0).toString(16).padStart(2, "0"));
    return { size: raw.length, text: hex.join(" ") + (raw.length > SHOWN ? " …" : "") };
}

function nodeFacts({ acting, holders }) {
    const others = holders.filter((one) => one && one.node !== acting?.node);
    return [
        ["Primary", acting ? nameOf(acting) : "none"],
        ["Other replicas", others.map(nameOf).join(", ") || "none"],
    ];
}

function itemFacts(item, { size }) {
    return [
        ["Size", bytes(size) + (size >= 1024 ? ` (${size} bytes)` : "")],
        ["Time to live", item.ttl < 0 ? "no expiry" : seconds(item.ttl)],
        ["Flags", String(item.flags)],
    ];
}

const list = (facts) =>
    make(
        "dl",
        {},
        ...facts.map(([name, text]) => make("div", {}, make("dt", {}, name), make("dd", {}, text))),
    );

const sentence = (text) => make("p", {}, printable(`${text[0].toUpperCase()}${text.slice(1)}.`));

// Each part is shown even if another one fails: -X refuses only the explanation.
async function lookUp(key) {
    const query = `?key=${encodeURIComponent(key)}`;
    const isAlone = document.body.classList.contains("alone");
    const why = await ask(`explain${query}`).catch(() => null);
    const pool = why?.pool && `pool ${why.pool}`;
    const lines = [why?.summary, why?.placement, pool].filter(Boolean).map(sentence);
    const nodes = isAlone ? [] : await ask(`where${query}`).then(nodeFacts, () => []);
    try {
        const item = await ask(`get${query}&peek=1`);
        const content = contentOf(item);
        const value = make("pre", { tabindex: 0, "aria-label": "Value" }, content.text);
        return [...lines, list([...itemFacts(item, content), ...nodes]), value];
    } catch (error) {
        if (why && error.status === 400) {
            return lines; // a long key of a Redis client
        }
        const text = error.status === 404 ? "No such key." : error.message;
        const failure = make("p", {}, printable(text || "The node requires a token."));
        return [failure, ...lines, list(nodes)];
    }
}

export function answerKeys() {
    let turn = 0;
    byId("lookup").addEventListener("submit", async (event) => {
        event.preventDefault();
        const own = ++turn;
        const found = await lookUp(byId("key").value);
        if (own === turn) {
            byId("found").replaceChildren(...found);
        }
    });
}
