// advice.js - says what fills a full cache, and whether more memory would help.

import { printable, wholePercent } from "./format.js";

const LARGE = 0.3; // of the memory
const RARELY = 0.3; // hit ratio
const WORTH = 0.02; // of the hit ratio; the estimates are no more precise

export const OTHER = "(other)"; // the row of keys without a common prefix

// The factors of memory_limit, with their keys in "stats sizing".
export const SIZES = [
    { name: "A quarter", key: "cluster_hit_ratio_quarter" },
    { name: "Half", key: "cluster_hit_ratio_half" },
    { name: "Now", key: "cluster_hit_ratio" },
    { name: "Twice", key: "cluster_hit_ratio_double" },
    { name: "Four times", key: "cluster_hit_ratio_quadruple" },
];
const [, , NOW, TWICE, FOUR_TIMES] = SIZES;

// "Twice the memory: 91 % instead of 84 % hits." and whether that is worth it; null if unknown.
export function moreMemory({ sizing }) {
    const [now, twice, most] = [NOW, TWICE, FOUR_TIMES].map(({ key }) => sizing?.[key]);
    if ([now, twice, most].some((ratio) => typeof ratio !== "number")) {
        return null;
    }
    const [size, ratio] =
        twice - now < WORTH && most - now >= WORTH ? [FOUR_TIMES, most] : [TWICE, twice];
    const helps = ratio - now >= WORTH;
    const [before, then] = [now, ratio].map(wholePercent);
    return {
        helps,
        text: helps
            ? `${size.name} the memory: ${then} instead of ${before} hits.`
            : `More memory would not raise the hit ratio of ${before}.`,
    };
}

// The prefix that takes much memory and rarely hits, else the one that takes the most, if any.
export function largestPrefix({ usage }) {
    const all = usage?.missing.length === 0 ? usage.prefixes : [];
    const large = all.filter((row) => row.memory_share >= LARGE && row.prefix !== OTHER);
    const isRead = all.some((row) => row.hit_ratio !== null);
    const isUnread = (row) => isRead && row.reads_per_second === 0;
    const wasted = large.find((row) => (row.hit_ratio ?? 1) < RARELY || isUnread(row));
    const row = wasted ?? large[0];
    if (!row) {
        return null;
    }
    const hits = row.hit_ratio === null ? "" : ` and hit ${wholePercent(row.hit_ratio)}`;
    return {
        isWasted: Boolean(wasted),
        text:
            `Keys with “${printable(row.prefix)}” take ${wholePercent(row.memory_share)} of the ` +
            `memory${isUnread(row) ? " and are not being read" : hits}.`,
    };
}

// What to do about full memory.  usual: the advice while nothing better is known.
export function memoryAdvice(view, usual) {
    const prefix = largestPrefix(view);
    const more = moreMemory(view);
    const sentences = [prefix?.text, prefix?.isWasted && "Cache fewer of them."];
    if (more) {
        sentences.push(more.text, more.helps && !prefix?.isWasted && "Raise memory_limit for that.");
    } else if (!prefix?.isWasted) {
        sentences.push(usual);
    }
    return sentences.filter(Boolean).join(" ");
}
