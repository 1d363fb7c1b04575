// sample.js - what the page knows: the answers of all nodes, kept until there are newer ones.
//
// A node that stops answering keeps its last figures, with the time they are of.

import { ask } from "./api.js";
import { nameOf } from "./format.js";
import { History } from "./history.js";

// What is asked each second, and what every third: the name of the list in "stats", and here.
const FAST = [
    ["", "general"],
    ["latency", "latency"],
];
const SLOW = [
    ["cluster", "cluster"],
    ["slabs", "slabs"],
    ["compression", "compression"],
    ["hotkeys", "hot"],
    ["clients", "clients"],
    ["slow", "slow"],
    ["persist", "persist"],
    ["flash", "flash"],
];
const SLOW_EVERY = 3;
const REGIONS_LEVEL = 5; // CAN_REGIONS in member_level.h
const USAGE_EVERY = 5000; // ms at least; each node surveys its items for the answer

// Each list is kept with the one of two looks before: over one second the moments at which nodes
// are asked would count for too much.
function keep(lists, name, stats) {
    const last = lists[name];
    lists[name] = { at: performance.now(), now: stats, last, before: last?.last ?? last };
    if (last) {
        last.last = last.before = null; // no chain of all that ever was
    }
}

// An older node would count each request for "stats apps" as an error of a client.
const isOlder = (member) => /^0\.[123]\./.test(member.magpie_version ?? "0.1.0");

export class Sampler {
    #turn = 0;
    #nodes = new Map(); // by id
    #history = new History();
    #ring = null;
    #ringView = null;
    #gateways = {}; // by id
    #gateway = null; // the page's own, while no node reports for it
    #sizing = null;
    #usage = null;
    #pools = null;
    #regions = []; // the answers of the nodes; none is kept, since it might say "in sync"
    #usageDue = 0;

    // Looks at the whole cluster once.  Throws if the node that serves the page does not answer.
    async look() {
        const isSlow = this.#turn++ % SLOW_EVERY === 0;
        const lists = isSlow ? [...FAST, ...SLOW] : FAST;
        const members = ask("cluster");
        const [cluster, apps, ...answers] = await Promise.all([
            members,
            members.then((answer) => this.#listApps(answer)),
            ...lists.map(([of]) => this.#list(of)),
        ]);
        this.#members(cluster);
        answers.forEach((nodes, i) => this.#take(lists[i][1], nodes));
        this.#take("apps", apps);
        const isUnreported = cluster.gateway && !apps.some(({ stats }) => stats);
        this.#gateway = isUnreported ? await this.#lookAtOwnGateway() : null;
        const hasChanged = await this.#lookAtRing(cluster);
        if (isSlow || hasChanged) {
            const since = this.#history.since();
            this.#history.take(await this.#list(`history&since=${since}`), since);
        }
        if (isSlow) {
            [this.#sizing, this.#regions] = await Promise.all([
                this.#own("sizing"),
                this.#listRegions(cluster),
                this.#lookAtGateways(),
            ]);
        }
        if (performance.now() >= this.#usageDue) {
            this.#lookAtUsage();
        }
        return {
            at: Date.now(),
            cluster,
            ring: this.#ring,
            gateways: this.#gateways,
            gateway: this.#gateway,
            sizing: this.#sizing,
            usage: this.#usage,
            pools: this.#pools,
            regions: this.#regions,
            history: this.#history,
            nodes: [...this.#nodes.values()],
            superseded: cluster.members.filter((member) => member.superseded),
        };
    }

    // A list that the node does not know is empty: it may be older than the page's wishes.
    async #list(of) {
        try {
            return (await ask(`stats?${of && `of=${of}&`}node=all`)).nodes;
        } catch (error) {
            if (of && error.status) {
                return [];
            }
            throw error;
        }
    }

    // A list of the page's own node, or null.
    async #own(of) {
        return (await ask(`stats?of=${of}`).catch(() => null))?.stats ?? null;
    }

    async #listApps(cluster) {
        const living = cluster.members.filter(({ state }) => !["dead", "left"].includes(state));
        const newer = living.filter((member) => !isOlder(member));
        if (newer.length === living.length) {
            return this.#list("apps");
        }
        return Promise.all(
            newer.map(({ node }) => ask(`stats?of=apps&node=${node}`).catch(() => ({ node }))),
        );
    }

    // An older node counts this request as an error, so it is asked only if pools travel.
    async #listRegions(cluster) {
        const travels = this.#pools?.pools.some(({ options }) => /(^| )regions=(?!none)/.test(options));
        const areNew = cluster.members.every((member) => member.protocol_level >= REGIONS_LEVEL);
        return travels || areNew ? this.#list("regions") : [];
    }

    async #lookAtOwnGateway() {
        const gateway = this.#gateway ?? { name: "this gateway", lists: {} };
        keep(gateway.lists, "general", (await ask("stats")).stats);
        for (const name of ["apps", "clients"]) {
            keep(gateway.lists, name, (await this.#own(name)) ?? {});
        }
        return gateway;
    }

    // No look waits for this.  It is rarer where it takes long, in a large cluster.
    async #lookAtUsage() {
        const start = performance.now();
        this.#usageDue = Infinity;
        [this.#usage, this.#pools] = await Promise.all(
            ["prefixes", "pools"].map((path) => ask(path).catch(() => null)),
        );
        this.#usageDue = start + Math.max(USAGE_EVERY, 10 * (performance.now() - start));
    }

    #members(cluster) {
        const members = cluster.members.filter((member) => !member.superseded);
        const here = new Set(members.map((member) => member.node));
        for (const id of this.#nodes.keys()) {
            if (!here.has(id)) {
                this.#nodes.delete(id);
            }
        }
        for (const member of members) {
            const node = this.#nodes.get(member.node) ?? {
                id: member.node,
                lists: {},
                error: null,
            };
            node.client = member.client;
            node.name = nameOf(member);
            node.member = member;
            if (isOlder(member)) {
                delete node.lists.apps; // after a rollback
            }
            node.isSelf = member.node === cluster.self;
            this.#nodes.set(member.node, node);
        }
    }

    #take(name, answers) {
        for (const answer of answers) {
            const node = this.#nodes.get(answer.node);
            if (!node) {
                continue; // it came between two questions
            }
            if (answer.stats) {
                keep(node.lists, name, answer.stats);
            }
            if (name === "general") {
                node.error = answer.error ?? null;
                node.seen = answer.stats ? Date.now() : node.seen;
            }
        }
    }

    // Each node knows all gateways, unless it runs an older release.
    async #lookAtGateways() {
        const node = [...this.#nodes.values()].find(
            ({ error, lists }) => !error && lists.cluster?.now.gateways > 0,
        );
        const path = `stats?of=gateways&node=${node?.id}`;
        const answer = node ? await ask(path).catch(() => null) : null;
        this.#gateways = answer?.stats ?? {};
    }

    // Returns true if the cluster has changed since the last look.
    async #lookAtRing(cluster) {
        const view = `${cluster.view} ${cluster.ring_digest}`;
        if (cluster.cluster === false || view === this.#ringView) {
            return false;
        }
        this.#ring = (await ask("stats?of=ring")).stats;
        this.#ringView = view;
        return true;
    }
}
