// colors.js - a colour for each node, the same everywhere on the page for as long as it is open.
//
// It starts with the order of the names, so that all browsers that look at a cluster show it alike.

const COUNT = 8; // in style.css; then they come again
const places = new Map(); // id -> number

export function nodeColor(id) {
    if (!places.has(id)) {
        places.set(id, places.size);
    }
    return `var(--node-${places.get(id) % COUNT})`;
}
