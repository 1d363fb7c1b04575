// table.js - a table that changes in place: rows and cells stay while their text changes, so that a
// selection, and the reader's place, stay too.

import { make, say } from "./dom.js";

// A column is { name, cell, end }.  end: figures, which are set to the right.  cell(item) gives
// text, or { text, note, tone, title, bar, color, mark }.  bar: how much of the cell's width, 0 to
// 1; mark: a spot of that color stands before the text.
//
// The roles are said since a phone's style takes them away.
export class Table {
    #columns;
    #body = make("tbody", { role: "rowgroup" });
    #rows = new Map(); // key -> row
    #empty;

    constructor(table, caption, columns, empty) {
        this.#columns = columns;
        this.#empty = make("caption", { class: "empty" }, empty);
        this.#empty.hidden = true;
        table.setAttribute("role", "table");
        table.setAttribute("aria-label", caption);
        const heading = { role: "columnheader", scope: "col" };
        const heads = columns.map(({ name, end }) =>
            make("th", { ...heading, "data-name": name, class: end ? "end" : "" }, name),
        );
        table.append(
            this.#empty,
            make("thead", { role: "rowgroup" }, make("tr", { role: "row" }, ...heads)),
            this.#body,
        );
    }

    // Shows the items, in their order.
    show(items, keyOf) {
        const before = this.#rows;
        this.#rows = new Map();
        items.forEach((item, at) => {
            const key = keyOf(item, at);
            const row = before.get(key) ?? this.#newRow();
            before.delete(key);
            this.#rows.set(key, row);
            if (this.#body.children[at] !== row) {
                this.#body.insertBefore(row, this.#body.children[at] ?? null);
            }
            this.#columns.forEach((column, i) => fill(row.cells[i], column.cell(item)));
        });
        before.forEach((row) => row.remove());
        this.#empty.hidden = items.length > 0;
        this.#empty.parentElement.classList.toggle("is-empty", items.length === 0);
    }

    #newRow() {
        return make(
            "tr",
            { role: "row" },
            ...this.#columns.map(({ name, end }) =>
                make(
                    "td",
                    { role: "cell", "data-name": name, class: end ? "end" : "" },
                    make("span", { class: "text" }),
                    make("small"),
                    make("i", { class: "bar" }),
                ),
            ),
        );
    }
}

function fill(cell, content) {
    const {
        text,
        note = "",
        tone = "",
        bar = null,
        color = null,
        mark = false,
        title = "",
    } = typeof content === "string" ? { text: content } : content;
    const [main, small, line] = cell.children;
    say(main, text);
    say(small, note);
    main.dataset.tone = tone;
    main.title = title;
    line.hidden = bar === null;
    line.style.setProperty("--share", bar ?? 0);
    cell.style.setProperty("--color", color);
    cell.classList.toggle("marked", mark);
}
