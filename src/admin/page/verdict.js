// verdict.js - the line at the top: is all well, and if not what to do.  The server decides.

import { byId, make, say } from "./dom.js";
import { many } from "./format.js";
import { copiesText } from "./survival.js";

const SIGNS = { bad: "Act now", warn: "Warning", busy: "Under way", note: "Note", good: "" };

const TONES = { warning: "warn", busy: "busy", note: "note" };

// Names of nodes and settings keep their case.
function sentence(text, { nodes }) {
    const isName = !/^[a-z]+[:,]? /.test(text) || nodes.some(({ name }) => text.startsWith(name));
    return isName ? text : text[0].toUpperCase() + text.slice(1);
}

// Returns the server's findings for tell(); at least one.
export function findingsOf(view) {
    const count = view.cluster.alive ?? 1;
    const todo = count > 1 ? `${many(count, "node")}, ${copiesText(view)}.` : null;
    const found = view.verdict.findings.map(({ name, level, cause, remedy }) => ({
        name,
        level: TONES[level] ?? "bad",
        what: `${sentence(cause, view)}.`,
        todo: sentence(remedy, view), // may end with a command to copy
    }));
    return found.length > 0
        ? found
        : [{ level: "good", what: "All is well.", todo: todo ?? "Single node, without replicas." }];
}

function lines({ name = "", level, what, todo }) {
    const sign = make("b", { class: "sign" }, SIGNS[level]);
    return [
        make("p", { class: "what", title: name }, ...(SIGNS[level] ? [sign, " "] : []), what),
        make("p", { class: "todo" }, todo),
    ];
}

let told = "";

// Shows the first finding in large.  The others open on request, so that the page does not move.
// Unchanged text stays, for screen readers.
export function tell(findings) {
    const text = JSON.stringify(findings);
    if (told === text) {
        return;
    }
    told = text;
    const [first, ...further] = findings;
    byId("verdict").dataset.level = first.level;
    byId("first").replaceChildren(...lines(first));
    byId("more").hidden = further.length === 0;
    say(byId("more-count"), `${further.length} more`);
    byId("further").replaceChildren(
        ...further.map((one) => make("li", { "data-level": one.level }, ...lines(one))),
    );
    document.title = `${first.level === "good" ? "" : `${SIGNS[first.level] || "…"}: `}Magpie`;
}
