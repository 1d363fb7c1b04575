// format.js - figures and names as a person reads them.  Nothing known is "–".

export const NOTHING = "–";

const UNITS = [
    ["d", 86400],
    ["h", 3600],
    ["min", 60],
    ["s", 1],
];

const known = (value) => typeof value === "number" && Number.isFinite(value);

function digits(value) {
    return value >= 100 || Number.isInteger(value)
        ? value.toFixed(0)
        : value.toPrecision(value < 10 ? 2 : 3);
}

function scaled(value, step, units) {
    let unit = 0;
    while (value >= step * 0.9995 && unit < units.length - 1) {
        value /= step;
        unit++;
    }
    return digits(value) + units[unit];
}

// Whole from 1 on: nobody wants 94.3 requests.
export const count = (value) =>
    known(value)
        ? scaled(value < 1 ? value : Math.round(value), 1000, ["", " k", " M", " G"])
        : NOTHING;

export const bytes = (value) =>
    known(value)
        ? scaled(Math.round(value), 1024, [" B", " KiB", " MiB", " GiB", " TiB"])
        : NOTHING;

// Never 100 % unless it is all.
export function percent(share) {
    if (!known(share)) {
        return NOTHING;
    }
    const value = share * 100;
    const isWhole = value === 100 || value === 0;
    return `${isWhole ? value : Math.min(value, 99.9).toFixed(1)} %`;
}

// For estimates.  Never 0 % or 100 % unless it is so.
export function wholePercent(share) {
    if (!known(share)) {
        return NOTHING;
    }
    return share > 0 && share < 0.005
        ? "< 1 %"
        : `${Math.min(Math.round(share * 100), share < 1 ? 99 : 100)} %`;
}

export const usec = (value) =>
    known(value) ? scaled(Math.round(value), 1000, [" µs", " ms", " s"]) : NOTHING;

export function seconds(value) {
    if (!known(value)) {
        return NOTHING;
    }
    const at = UNITS.findIndex(([, size]) => value >= size);
    if (at < 0) {
        return "0 s";
    }
    const [unit, size] = UNITS[at];
    const rest = Math.floor((value % size) / (UNITS[at + 1]?.[1] ?? 1));
    const more = size > 1 && size < 86400 * 10 && rest > 0 ? ` ${rest} ${UNITS[at + 1][0]}` : "";
    return `${Math.floor(value / size)} ${unit}${more}`;
}

// A duration in its largest unit only: "9 min".
export function roughly(value) {
    if (!known(value)) {
        return NOTHING;
    }
    const [unit, size] = UNITS.find(([, one]) => value >= 2 * one || value === one) ?? UNITS.at(-1);
    return `${Math.round(value / size)} ${unit}`;
}

// CPU microseconds per second, as a share of one core.
export const cores = (value) =>
    known(value) ? `${(value / 1e4).toFixed(value > 0 && value < 99500 ? 1 : 0)} %` : NOTHING;

export const clock = (date) => date.toLocaleTimeString("en-GB");

// The time, with the date unless that is today.
export function moment(date) {
    const day = date.toLocaleDateString("en-GB", { day: "numeric", month: "short" });
    return (date.toDateString() === new Date().toDateString() ? "" : `${day} `) + clock(date);
}

// "1 node", "3 nodes".
export const many = (number, word) => `${count(number)} ${word}${number === 1 ? "" : "s"}`;

// A name or key that somebody else chose: what cannot be seen, or turns the text around, is shown
// by its number.
export function printable(text) {
    return String(text).replace(
        /[\p{C}\p{Zl}\p{Zp}]/gu,
        (char) => `\\u{${char.codePointAt(0).toString(16)}}`,
    );
}

// A node of the API, by its name.
export const nameOf = ({ name, client }) => printable(name ?? client);

// The API makes numbers, truth and null of words that look so; a key was a word.
export function word(value) {
    return value === null ? "-" : value === true ? "yes" : value === false ? "no" : String(value);
}
