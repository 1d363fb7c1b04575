// main.js - looks at the cluster once a second and shows what it sees.

import { ask, hasToken, keepToken, TokenWanted } from "./api.js";
import { appFigures } from "./apps.js";
import { Charts } from "./charts.js";
import { nodeColor } from "./colors.js";
import { byId, say } from "./dom.js";
import { Events } from "./events.js";
import { clock, printable } from "./format.js";
import { Gateways } from "./gateways.js";
import { answerKeys } from "./key.js";
import { Lists } from "./lists.js";
import { Members } from "./members.js";
import { isFull, ratesOf } from "./rates.js";
import { Ring } from "./ring.js";
import { Sampler } from "./sample.js";
import { Pools } from "./pools.js";
import { Regions } from "./regions.js";
import { Usage } from "./usage.js";
import { findingsOf, tell } from "./verdict.js";

const PACE = 1000; // ms

const sampler = new Sampler();
const charts = new Charts(byId("charts"));
const members = new Members(byId("members"));
const ring = new Ring(byId("ring"));
const gateways = new Gateways();
const usage = new Usage();
const pools = new Pools();
const regions = new Regions();
const lists = new Lists();
const events = new Events();

let isPaused = false;
let last = null; // what was seen when the node last answered
let asked = null; // the question for a token that is open

// Adds what all parts of the page need: a colour and rates for each node, and their sums.
function complete(view) {
    view.nodes.sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
    for (const node of view.nodes) {
        node.color = nodeColor(node.id);
        node.rates = ratesOf(node, view.history.recent(node.id));
        node.lastMinute = view.history.recent(node.id, 60);
        node.isFull = isFull(node);
    }
    if (view.gateway) {
        view.gateway.rates = { connections: view.gateway.lists.general?.now.curr_connections };
    }
    view.rates = appFigures(view);
    return view;
}

function show(view) {
    const self = view.nodes.find((node) => node.isSelf);
    document.body.classList.remove("stale");
    say(byId("name"), view.cluster.name ? `cluster ${printable(view.cluster.name)}` : self?.name);
    const source = view.nodes.length > 1 ? `as ${self?.name ?? location.host} sees it, ` : "";
    say(byId("seen"), source + clock(new Date(view.at)));
    document.body.classList.toggle("alone", view.nodes.length === 1);
    say(byId("nodes-title"), view.nodes.length === 1 ? "Node" : "Nodes");
    tell(findingsOf(view));
    charts.show(view);
    members.show(view);
    ring.show(view);
    say(byId("ring-note"), view.ring?.changing ? "changing" : "");
    gateways.show(view);
    usage.show(view);
    pools.show(view);
    regions.show(view);
    lists.show(view);
    events.show(view);
}

// The node of this page does not answer: what is shown is old, and says so.
function showSilence(error) {
    const others = (last?.nodes ?? [])
        .filter((node) => !node.isSelf && node.member.state === "alive")
        .map((node) => node.name);
    document.body.classList.add("stale");
    const since = last ? ` since ${clock(new Date(last.at))}; all figures are from then` : "";
    tell([
        {
            level: "bad",
            what: `The node at ${location.host} does not answer${since}.`,
            todo:
                (error.status ? `Error: ${printable(error.message)}. ` : "") +
                "Check that magpied is running. " +
                (others.length > 0
                    ? `Try the dashboard of another node: ${others.join(", ")}.`
                    : ""),
        },
    ]);
}

// Asks the reader for the token, once for all who want it.
function wantToken() {
    asked ??= new Promise((done) => {
        const dialog = byId("token");
        dialog.addEventListener(
            "close",
            () => {
                keepToken(byId("bearer").value);
                byId("bearer").value = "";
                asked = null;
                done();
            },
            { once: true },
        );
        say(byId("token-note"), hasToken() ? "The token was rejected." : "");
        dialog.showModal();
    });
    return asked;
}

async function look() {
    try {
        const [verdict, view] = await Promise.all([ask("findings"), sampler.look()]);
        last = complete({ ...view, verdict });
    } catch (error) {
        if (error instanceof TokenWanted) {
            await wantToken();
        } else {
            showSilence(error);
        }
        return;
    }
    show(last);
}

// A mistake of this page must not leave figures that look alive.
function fail(error) {
    console.error(error);
    document.body.classList.add("stale");
    tell([
        {
            level: "bad",
            what: "The dashboard failed; the state of the cluster is unknown.",
            todo: `Use magpiectl status. Error: ${error.message}`,
        },
    ]);
}

// One look after the other, a second from start to start, none while nobody sees the page.  Where a
// look takes long, in a large cluster, there are fewer.
async function run() {
    for (;;) {
        const start = performance.now();
        if (!isPaused && !document.hidden) {
            await look().catch(fail);
        }
        const took = performance.now() - start;
        await new Promise((done) => setTimeout(done, Math.max(PACE - took, took / 2)));
    }
}

byId("pause").addEventListener("click", () => {
    isPaused = !isPaused;
    byId("pause").setAttribute("aria-pressed", isPaused);
    document.body.classList.toggle("paused", isPaused);
});
answerKeys();
run();
