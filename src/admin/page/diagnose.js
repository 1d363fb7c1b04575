// diagnose.js - is all well?  For a person who was woken up: what is wrong, what clients feel of
// it, and what to do.  Looks only at what it is given.
//
// A finding is { level, key, what, todo }.  Levels, the worst first:
//   bad   clients feel it, or data is in danger
//   warn  clients are served; look into it, but not before the morning
//   busy  something is under way that ends by itself
//   note  nothing fails, but the operator should know
//   good

import { largestPrefix, memoryAdvice } from "./advice.js";
import { poolFindings } from "./neighbours.js";
import { crowded, delayed } from "./apps.js";
import { DEVICES, flashOf, LIMITS } from "./flash.js";
import { clock, count, many, percent, printable, roughly, seconds, usec } from "./format.js";
import { combine } from "./history.js";
import { settingsFindings } from "./settings.js";
import { copiedKeys, copiesText, survivalText } from "./survival.js";
import { criticalZone, lostWitnesses } from "./voters.js";

export const LEVELS = ["bad", "warn", "busy", "note", "good"];

const SOON = 15000; // ms in which what comes with any change of the cluster is over
const EARLY = 60; // seconds; the alert MagpieEvictsEarly has the same limit
const FRAGILE = 0.85; // of hits; the alert MagpieFewHitsSurvive has the same limit
const FULL = 0.95; // of the memory limit
const NEARLY = 0.8; // the same, for a node that has just evicted
const name = (node) => node.name;
const names = (nodes) => (nodes.length > 3 ? `${nodes.length} nodes` : nodes.map(name).join(", "));
const capital = (text) => text[0].toUpperCase() + text.slice(1);
const isGone = ({ state }) => state === "dead" || state === "left";
const are = (nodes) => (nodes.length > 1 ? "are" : "is");

// Nodes that are away and have a place: dead, or stopped and expected back.
function* away({ nodes, cluster, at }) {
    const gone = nodes.filter(({ member }) => isGone(member) && member.place && !member.witness);
    if (gone.length === 0) {
        return;
    }
    const one = gone.length === 1;
    const how = gone.some(({ member }) => member.state === "dead") ? "dead" : "stopped";
    const since = new Date(at - 1000 * Math.max(...gone.map(({ member }) => member.since)));
    const isSafe = cluster.replicas > gone.length;
    const its = one ? "its" : "their";
    const kept = { all: `${its} keys`, hot: `${its} hot keys`, unknown: `some of ${its} keys` };
    yield {
        level: isSafe ? "warn" : "bad",
        key: how,
        what:
            `${names(gone)} ${are(gone)} ${how} since ${clock(since).slice(0, 5)}. ` +
            (isSafe
                ? `Clients are served: other nodes have copies of ${kept[copiedKeys({ nodes })]}.`
                : "Keys with no live replica are misses."),
        todo:
            (one
                ? "Start it again: it stays in the ring"
                : "Start them again: they stay in the ring") +
            ` for a while. If ${one ? "it" : "one"} will not return: ` +
            `magpiectl forget ${name(gone[0])}`,
    };
}

// Dead nodes whose keys belong to the other nodes by now.
function* replaced({ nodes }) {
    const dead = nodes.filter(
        ({ member }) => member.state === "dead" && !member.place && !member.witness,
    );
    if (dead.length > 0) {
        const longest = Math.max(...dead.map(({ member }) => member.since));
        yield {
            level: "warn",
            key: "replaced",
            what:
                `${names(dead)} ${are(dead)} dead for ${roughly(longest)}. Clients are served ` +
                `by ${nodes.length - dead.length} of ${nodes.length} nodes, with less memory.`,
            todo:
                `Start ${dead.length > 1 ? "them" : "it"} again, or as many new nodes. ` +
                `If the cluster is to stay smaller: magpiectl forget ${name(dead[0])}`,
        };
    }
}

function* silent({ nodes }) {
    const quiet = nodes.filter((node) => node.error && !isGone(node.member));
    if (quiet.length > 0) {
        yield {
            level: "warn",
            key: "silent",
            patience: 3000,
            what:
                `${names(quiet)} ${quiet.length > 1 ? "do" : "does"} not answer. Requests for ` +
                "the affected keys may be delayed or miss.",
            todo:
                "A hung node is declared dead within seconds, and replicas take over. " +
                "If this lasts, check its load and any firewall on its client port.",
        };
    }
}

function* unanswered({ rates }) {
    if (rates.unanswered > 0) {
        yield {
            level: "bad",
            key: "unanswered",
            patience: 5000,
            what:
                `${count(Math.ceil(rates.unanswered))} requests a second get no answer from the ` +
                "key's primary. Clients see misses and errors.",
            todo: "Normal for a few seconds when a node dies. If it lasts: magpiectl stats peers",
        };
    }
}

function* disagreeing({ nodes }) {
    const digests = new Set(
        nodes
            .filter((node) => !node.error && node.member.state === "alive")
            .map((node) => node.lists.cluster?.now.ring_digest)
            .filter(Boolean),
    );
    if (digests.size > 1) {
        yield {
            level: "bad",
            key: "digest",
            patience: SOON,
            what: "The nodes disagree about the ring: clients may read old values.",
            todo:
                "Some nodes cannot reach each other. Check TCP and UDP on the " +
                "cluster port.",
        };
    }
}

// A node that is away has other keys until it is back, and is named already.
function* keys({ nodes }) {
    const odd = nodes.filter((node) => !node.error && node.lists.cluster?.now.keys_behind > 0);
    if (odd.length > 0 && !nodes.some(({ member }) => isGone(member) && member.place)) {
        yield {
            level: "warn",
            key: "keys",
            patience: SOON,
            what: "The nodes' cluster_keys differ. A node without the active key is cut off.",
            todo: "Normal during key rotation. If it lasts: magpiectl keys install",
        };
    }
}

function* unprotected({ nodes, cluster }) {
    if (cluster.unprotected || nodes.some((node) => node.lists.cluster?.now.unprotected)) {
        yield {
            level: "warn",
            key: "unprotected",
            what:
                "The cluster port bypasses logins and TLS. Any host that reaches it can read and " +
                "change all data.",
            todo: "Set cluster_keys on all nodes and gateways, with cluster_encrypt = require.",
        };
    }
}

// The page is that of a gateway which cannot serve.
function* stranded({ cluster }) {
    if (cluster.problem) {
        yield {
            level: "bad",
            key: "gateway",
            what: `${capital(cluster.problem)}. Its clients see misses and errors.`,
            todo: "The gateway's log has the details.",
        };
    }
}

function* clocks({ nodes }) {
    const skew = (node) => Math.abs(node.error ? 0 : (node.lists.cluster?.now.clock_skew ?? 0));
    const worst = Math.max(...nodes.map(skew));
    if (worst > 0) {
        yield {
            level: "bad",
            key: "clocks",
            what: `The clocks of the nodes differ by ${seconds(worst)}: replication fails.`,
            todo: "Check NTP, and stop no node until then. magpiectl sync-status names the nodes.",
        };
    }
}

const RELAYED = "has only a relayed link to";
const FAULTS = new Map([
    ["down", "has no link to"],
    ["silent", "gets no answer on its link to"],
    ["breaker", "has an open circuit breaker for"],
    ["writes", "has writes that are missing on"],
    ["relayed", RELAYED],
]);

// The faults between two nodes that `from` reports, as sentences without a full stop.
export function linkFaults(from, nodes) {
    const rows = from.error ? {} : (from.lists.cluster?.now ?? {});
    return nodes.flatMap((to) =>
        [rows[to.id]?.link, rows[to.id]?.lacks_writes && "writes"]
            .filter((fault) => FAULTS.has(fault))
            .map((fault) => `${name(from)} ${FAULTS.get(fault)} ${name(to)}`),
    );
}

function* links({ nodes }) {
    const answering = nodes.filter((node) => !node.error);
    const faults = answering.flatMap((from) => linkFaults(from, answering));
    if (faults.length > 0) {
        const more = faults.length > 3 ? ` (and ${faults.length - 3} more)` : "";
        const works = faults.every((fault) => fault.includes(RELAYED));
        yield {
            level: works ? "warn" : "bad",
            key: "links",
            patience: 2000,
            what: `${faults.slice(0, 3).join("; ")}${more}.`,
            todo:
                (works ? "Commands work. Stop no node. " : "Stop no node: writes could be lost. ") +
                "Check TCP on the cluster port between these nodes, and their load.",
        };
    }
    const out = nodes.filter(({ member }) => member.unreachable);
    if (out.length > 0) {
        yield {
            level: "bad",
            key: "unreachable",
            what: `Most nodes cannot use the data links to ${names(out)}.`,
            todo: "Check TCP on the cluster port there. A node returns when its links work.",
        };
    }
}

// The longest round trip that another node reports of a slow one, in seconds; 0 if none does.
function slowRoundTrip(node, nodes) {
    const rows = nodes.map((from) => (from.error ? null : from.lists.cluster?.now[node.id]));
    const slow = [node.member, ...rows].filter((row) => row?.slow);
    return Math.max(0, ...slow.map((row) => row.round_trip ?? 0));
}

function* slow({ nodes }) {
    for (const node of nodes.filter(({ member }) => member.slow)) {
        const isDemoted = node.member.slow === "demoted";
        const trip = slowRoundTrip(node, nodes);
        yield {
            level: isDemoted ? "warn" : "bad",
            key: `slow ${node.id}`,
            what:
                `${name(node)} ${isDemoted ? "is demoted for being slow" : "is slow"}` +
                (trip > (isDemoted ? 0.01 : 0) ? `, round trip ${usec(1e6 * trip)}` : "") +
                (isDemoted && !(trip > 0.01) ? ", or for its flash device. " : ". ") +
                (isDemoted ? "Replicas serve its keys." : "Requests for its keys wait."),
            todo:
                "Check its CPU quota, swap, host, network and flash device. " +
                (isDemoted ? "It returns by itself once it is healthy." : "Look for a hot key."),
        };
    }
}

function* disks({ nodes }) {
    for (const node of nodes) {
        const state = node.error ? null : node.lists.persist?.now.state;
        if (state === "failed" || state === "readonly") {
            yield {
                level: state === "failed" ? "warn" : "bad",
                key: `disk ${node.id}`,
                what:
                    `Disk writes fail on ${name(node)}. ` +
                    (state === "failed" ? "Clients are served." : "It refuses writes."),
                todo: "Check for a full or faulty disk. Fix it before you restart the node.",
            };
        } else if (state === "behind") {
            yield {
                level: "warn",
                key: `disk ${node.id}`,
                what: `A restart of ${name(node)} would lose its data: the log is incomplete.`,
                todo: "Wait for the next snapshot before you restart it.",
            };
        }
    }
}

function* flashDevices({ nodes }) {
    for (const [state, { what, todo }] of Object.entries(DEVICES)) {
        const named = nodes.filter((node) => flashOf(node)?.state === state);
        if (named.length > 0) {
            yield {
                level: "warn",
                key: `flash ${state}`,
                what: `${what} on ${names(named)}. Clients are served, with more misses.`,
                todo,
            };
        }
    }
}

function* memory({ rates }) {
    if (rates.refused > 0) {
        yield {
            level: "bad",
            key: "memory",
            what: `There is no memory for ${count(Math.ceil(rates.refused))} writes a second.`,
            todo: "Give the nodes more memory (memory_limit), or let them evict.",
        };
    }
}

// True if a node evicts, or has no room left.
export function isFull({ error, rates, lastMinute, lists }) {
    const used = Object.values(lists.slabs?.now ?? {}).reduce(
        (total, one) => total + (one?.chunk_size ? one.used_chunks * one.chunk_size : 0),
        lists.general?.now.hash_bytes ?? 0,
    );
    const share = lastMinute?.evictions > 0 ? NEARLY : FULL;
    const isUsedUp = rates.limit > 0 && used >= share * rates.limit; // a witness has no limit
    return !error && (rates.evictions > 0 || rates.refused > 0 || isUsedUp);
}

// A cache is meant to be full.  The age of evicted items tells whether it is large enough.
// limitOf(named) gives the cause, as a row of LIMITS in flash.js.
function* evictions(key, filled, nodes, limitOf) {
    if (filled.length === 0) {
        return;
    }
    const figures = ({ rates, lastMinute }) => (rates.idle ? rates : (lastMinute ?? {}));
    const early = filled.filter((node) => (figures(node).idle ?? Infinity) < EARLY);
    const named = early.length > 0 ? early : filled;
    const age = combine(named.map(figures)).idle;
    const { what, remedy, advise = (usual) => usual } = limitOf(named);
    yield {
        level: early.length > 0 ? "warn" : "note",
        key,
        what:
            what(named.length === nodes.length ? "" : ` on ${names(named)}`, named) +
            (age !== null ? ` Items last used ${roughly(age)} ago are evicted.` : ""),
        todo: advise(
            early.length > 0
                ? "Clients miss items that they used a moment ago. " +
                      `${capital(remedy)} or add a node.`
                : age === null && key === "full"
                  ? "New items displace old ones; with evict=no they are refused."
                  : `This is normal for a cache. If the hit ratio is too low, ${remedy}.`,
        ),
    };
}

function limitWithoutFlash(view, named) {
    const hasRoom = named.every(
        ({ lists, rates }) => lists.slabs?.now.total_malloced < rates.limit / 2,
    );
    return hasRoom
        ? { what: (where) => `max_items is reached${where}.`, remedy: "raise max_items" }
        : {
              what: (where) => `Memory is full${where}.`,
              remedy: "raise memory_limit",
              advise: (usual) => memoryAdvice(view, usual),
          };
}

function* evicting(view) {
    const { nodes } = view;
    const filled = nodes.filter((node) => node.isFull && !flashOf(node));
    yield* evictions("full", filled, nodes, (named) => limitWithoutFlash(view, named));
    for (const [cause, limit] of Object.entries(LIMITS)) {
        const limited = nodes.filter((node) => flashOf(node)?.limited_by === cause);
        yield* evictions(`flash ${cause}`, limited, nodes, () => limit);
    }
}

function* minority({ cluster, nodes }) {
    if (cluster.majority !== false) {
        return;
    }
    const voters = nodes.filter(({ member }) => member.voter).map(name);
    const isUsed = cluster.quorum !== undefined && cluster.quorum !== "unused";
    yield {
        level: isUsed ? "bad" : "warn",
        key: "minority",
        patience: isUsed ? 0 : 3000,
        what:
            "No majority here: this node reaches too few " +
            (isUsed && voters.length > 0 ? `of the voters (${voters.join(", ")}). ` : "nodes. ") +
            (isUsed
                ? "It refuses quorum keys and serves the others."
                : "It serves clients, but replaces no node."),
        todo:
            "Start the missing nodes, or repair the network. " +
            "Only if a node has ended for good: magpiectl forget NODE",
    };
}

function* orphaned({ cluster, nodes }) {
    if (cluster.orphaned > 0 && cluster.majority !== false) {
        const dead = nodes.filter(({ member }) => isGone(member) && member.place);
        yield {
            level: "bad",
            key: "orphaned",
            what:
                `${percent(cluster.orphaned)} of the quorum keys are refused: they wait for ` +
                `${names(dead) || "the nodes"}, which alone had their last writes.`,
            todo:
                "Start the dead nodes, or repair the network. " +
                "To give these keys up: magpiectl forget NODE",
        };
    }
}

// Refusals that the two checks above do not explain.
function* quorum({ cluster, nodes }) {
    const status = (node) => (node.error || isGone(node.member) ? {} : node.lists.cluster?.now);
    const refusing = nodes.filter((node) => status(node)?.quorum === "refused");
    if (refusing.length > 0 && cluster.majority !== false && !(cluster.orphaned > 0)) {
        const isPending = refusing.some((node) => status(node).epoch_pending);
        yield {
            level: "bad",
            key: "quorum",
            patience: 3000,
            what:
                `Quorum keys are refused on ${names(refusing)}: ` +
                (isPending
                    ? "the voters have not confirmed the ring."
                    : "too few of their replicas are alive."),
            todo: isPending
                ? "Normal while nodes compare records. If it lasts: magpiectl sync-status"
                : "Start the missing nodes, or add a node.",
        };
    }
}

function* versions({ nodes }) {
    const living = nodes.filter(({ member }) => !isGone(member));
    const all = new Set(living.map(({ member }) => printable(member.magpie_version ?? "older")));
    if (all.size > 1) {
        yield {
            level: "note",
            key: "versions",
            what: `The nodes run different versions: ${[...all].sort().join(", ")}.`,
            todo: "Normal during an upgrade. Finish it node by node.",
        };
    }
}

function* starting({ cluster, nodes }) {
    if (cluster.cluster === false && cluster.ready === false) {
        const progress = nodes[0].lists.persist?.now.recovery_progress ?? 0;
        yield {
            level: "busy",
            key: "starting",
            what:
                nodes[0].member.phase === "recovering"
                    ? `This node is recovering its data from disk: ${progress} % read.`
                    : "This node is joining its cluster.",
            todo: "Wait. The node serves clients when it is done.",
        };
    }
}

function* copying({ nodes, ring }) {
    const busy = nodes.filter(
        ({ error, lists, member }) =>
            !error && lists.cluster?.now.ready === false && member.slow !== "demoted",
    );
    const leaving = nodes.filter(({ member }) => member.place === "leaving");
    if (leaving.length > 0) {
        yield {
            level: "busy",
            key: "leaving",
            what: `${names(leaving)} ${are(leaving)} leaving: other nodes copy the data.`,
            todo: "Nothing to do. It ends by itself.",
        };
    }
    if (busy.length > 0) {
        yield {
            level: "busy",
            key: "copying",
            what:
                names(busy) +
                (busy.length > 1 ? " copy their" : " copies its") +
                " share of the keys. Clients are served.",
            todo: "Nothing to do, but stop no other node before it is done.",
        };
    } else if (ring?.changing && leaving.length === 0) {
        yield {
            level: "busy",
            key: "changing",
            what: "Copies are being created for the new ring.",
            todo: "Nothing to do, but stop no other node before it is done.",
        };
    }
}

function* suspects({ nodes }) {
    const suspect = nodes.filter(({ member }) => member.state === "suspect");
    if (suspect.length > 0) {
        yield {
            level: "busy",
            key: "suspect",
            what:
                `${names(suspect)} ${suspect.length > 1 ? "do" : "does"} not answer other nodes. ` +
                "If this lasts a few seconds, replicas take over.",
            todo: "Wait a moment.",
        };
    }
}

// With one replica or one node, the operator has chosen to lose keys.  A cluster that is not in
// sync has a finding with the cause.
function* fragile(view) {
    const { surviving_hits: share, replicas, in_sync: inSync } = view.cluster;
    if ((share ?? 1) < FRAGILE && replicas > 1 && view.nodes.length > 1 && inSync !== false) {
        const limits = view.nodes.map((node) => LIMITS[flashOf(node)?.limited_by]);
        const remedy = limits.find(Boolean)?.remedy ?? "raise memory_limit";
        const prefix = largestPrefix(view);
        const first = prefix?.isWasted ? `${prefix.text} Cache fewer of them, ${remedy}` : remedy;
        yield {
            level: "warn",
            key: "fragile",
            patience: 60000,
            what: `Only ${survivalText(view)}`,
            todo: `${capital(first)} or add a node, so that more keys have copies.`,
        };
    }
}

const CHECKS = [
    stranded,
    minority,
    orphaned,
    quorum,
    unanswered,
    away,
    memory,
    (view) => crowded(view, names),
    disagreeing,
    clocks,
    silent,
    keys,
    links,
    disks,
    flashDevices,
    delayed,
    slow,
    replaced,
    lostWitnesses,
    criticalZone,
    unprotected,
    starting,
    (view) => settingsFindings(view, names),
    copying,
    suspects,
    versions,
    fragile,
    poolFindings,
    evicting,
];

function well({ nodes, cluster }) {
    if (cluster.in_sync === false) {
        return {
            level: "busy",
            key: "sync",
            what: "The nodes are not in sync.",
            todo: "Stop no node for now. If it lasts: magpiectl sync-status",
        };
    }
    const here = nodes.filter(({ member }) => !isGone(member)).length;
    return {
        level: "good",
        key: "good",
        what: "All is well.",
        todo:
            here === 1
                ? "Single node, without replicas."
                : `${many(here, "node")}, ${copiesText({ nodes, cluster })}.`,
    };
}

export class Doctor {
    #since = new Map(); // key of a finding -> when it was first seen

    // The findings, the worst first; at least one.  now: ms.  Some count only when they last.
    examine(view, now) {
        const found = CHECKS.flatMap((check) => [...check(view)]);
        this.#since = new Map(found.map(({ key }) => [key, this.#since.get(key) ?? now]));
        const lasting = found
            .filter(({ key, patience = 0 }) => now - this.#since.get(key) >= patience)
            .sort((a, b) => LEVELS.indexOf(a.level) - LEVELS.indexOf(b.level));
        return lasting.length > 0 ? lasting : [well(view)];
    }
}
