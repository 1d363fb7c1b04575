// state.js - names a member's state, in the words of magpiectl (encoding/member_summary.c).

// A row of the member, its value, the state and its tone.  The first match counts.
const STATES = [
    ["superseded", true, "superseded", "old"],
    ["state", "left", "stopped", "bad"],
    ["unreachable", true, "unreachable", "bad"],
    ["state", "dead", "dead", "bad"],
    ["state", "suspect", "not answering", "warn"],
    ["place", "leaving", "leaving", "busy"],
    ["phase", "draining", "stopping", "busy"],
    ["slow", "demoted", "demoted", "warn"],
    ["phase", "joining", "joining", "busy"],
    ["place", "joining", "joining", "busy"],
    ["place", null, "joining", "busy"],
    ["isolated", true, "isolated", "bad"],
    ["witness", true, "voting", "good"],
    ["acts", false, "catching up", "busy"],
    ["slow", true, "slow", "warn"],
];

export function stateOf({ member, error }) {
    const [, , text = "serving", tone = "good"] =
        STATES.find(([row, value]) => member[row] === value) ?? [];
    return error && tone !== "bad" ? { text: "not answering", tone: "bad" } : { text, tone };
}
