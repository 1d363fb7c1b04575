// verdict.js - the line at the top: is all well, and if not what to do.

import { byId, make, say } from "./dom.js";

const SIGNS = { bad: "Act now", warn: "Warning", busy: "Under way", note: "Note", good: "" };

function lines({ level, what, todo }) {
    const sign = make("b", { class: "sign" }, SIGNS[level]);
    return [
        make("p", { class: "what" }, ...(SIGNS[level] ? [sign, " "] : []), what),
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
