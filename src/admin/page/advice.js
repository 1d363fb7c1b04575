// advice.js - says whether more memory would help.

import { wholePercent } from "./format.js";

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
