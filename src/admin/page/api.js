// api.js - asks the node that this page is from.  Paths are relative, so that a proxy may put the
// page below a folder.

const PATIENCE = 5000; // ms
const KEPT = "magpie-token";

export class TokenWanted extends Error {}

// What a server says of an error, without losing the answer's status.
export class Refusal extends Error {
    constructor(status, text) {
        super(text);
        this.status = status;
    }
}

export const hasToken = () => Boolean(sessionStorage.getItem(KEPT));
export const keepToken = (token) => sessionStorage.setItem(KEPT, token);

// A browser opens six connections, and the event stream has one.  Further requests wait here, where
// their timeout does not run yet.
const lanes = Array.from({ length: 5 }, () => Promise.resolve());

export function ask(path) {
    const answer = lanes.shift().then(() => send(path));
    lanes.push(answer.catch(() => null));
    return answer;
}

async function send(path) {
    const signal = AbortSignal.timeout(PATIENCE);
    const token = sessionStorage.getItem(KEPT);
    // So the browser does not ask for a name and a password by itself, see admin.c.
    const headers = { "X-Requested-With": "fetch" };
    if (token) {
        headers.Authorization = `Bearer ${token}`;
    }
    const answer = await fetch(path, { headers, signal, cache: "no-store" });
    if (answer.status === 401) {
        throw new TokenWanted();
    }
    if (!answer.ok) {
        const body = await answer.json().catch(() => ({}));
        throw new Refusal(answer.status, body.error ?? `the answer was ${answer.status}`);
    }
    return answer.json();
}
