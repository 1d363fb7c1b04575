#!/usr/bin/env python3
"""Prints doc/messages.md from doc/gen/messages.txt.

usage: messages.py TOP_SRCDIR

Fails if a client error or a log statement above the level info has no row, if a row matches nothing
in src/ or names an unknown finding, or if an omitted log line is too short to explain itself.
Rows are keyed by text, so source files can move.
"""
import pathlib
import re
import sys

STRING = r'"(?:\\.|[^"\\])*"'
# Adjacent strings, and macros between them, are one token.
TOKEN = re.compile(r"/\*.*?\*/|'(?:\\.|[^'\\])+'|%s(?:\s*(?:[A-Z]\w+\s*)?%s)*|\w+|\S"
                   % (STRING, STRING), re.S)
CONVERSION = re.compile(r"%[-+#\d.*]*[hlzjt]*[a-zX%]?")
FORMAT_ARGUMENT = {"log_line": 1, "log_fields": 3}
ERROR = re.compile(r"-?((?:ERR|OOM|NOAUTH|NOPROTO|WRONGPASS|(?:CLIENT_|SERVER_)?ERROR) \w.*)")
LOG, CAUSE, CLIENT, FINDING = "log", "cause", "client", "finding"
ENDINGS = (["means", "do"], [FINDING], ["omit"])
VERBOSE_LEVELS = {"info", "debug"}
TOOLS = {"ctl", "bench"}  # folders that parse errors but send none

HEAD = """\
# Messages

For operators and developers: the [log lines](#log-lines) and [client errors](#client-errors) of
`magpied` that need an explanation. Search the page for your text; `*` stands for a variable part.
Texts that name their own cause or remedy are not listed, nor are reports of normal progress. To
start from a symptom, see [troubleshooting](troubleshooting.md). Made by `make docs`."""
SECTIONS = {
    FINDING: """
## Messages that are findings

`magpiectl status` reports these faults too. [Findings](findings.md) has the remedies.

| text | finding |
|---|---|""",
    LOG: """
## Log lines

Errors, warnings and notices are always logged. `-v` adds info, `-vv` adds debug. The field
`not_logged` counts similar lines that a rate limit has dropped.

| text | meaning | what to do |
|---|---|---|""",
    CAUSE: """
## Causes

Common startup errors, and texts that appear in place of a `*` above.

| text | meaning | what to do |
|---|---|---|""",
    CLIENT: """
## Client errors

The Redis port sends `ERR`, `OOM`, `LOADING`, `READONLY` or `NOREPLICAS` in place of
`CLIENT_ERROR` and `SERVER_ERROR`. HTTP errors are described in [http.md](http.md). "The owner" is
the key's primary. In the binary protocol, most unlisted errors have the status 0x04 (invalid
arguments), 0x20 (authentication error) or 0x86 (temporary failure).

| text | binary status | meaning | what to do |
|---|---|---|---|""",
}


def text_of(token):
    """Returns the text of a string token, with * for each variable part."""
    text = "".join(part[1:-1] if part[0] == '"' else "*"
                   for part in re.findall(STRING + r"|\w+", token))
    text = re.sub(r"\\[rn]", "", text).replace('\\"', '"')
    text = CONVERSION.sub(lambda m: "%" if m[0] == "%%" else "*", text)
    return re.sub(r"\*+", "*", text)


def texts_of(tokens):
    return [text_of(token) for token in tokens if token[0] == '"']


def arguments(tokens, start):
    """Returns the tokens of each argument; start is the index after the opening parenthesis."""
    found, depth = [[]], 0
    for token in tokens[start:]:
        depth += (token in ("(", "{")) - (token in (")", "}"))
        if depth < 0:
            break
        if token == "," and depth == 0:
            found.append([])
        else:
            found[-1].append(token)
    return found


def messages_in(source):
    """Yields (section, text, log levels or binary status) for each message of a source file."""
    tokens = [token for token in TOKEN.findall(source) if not token.startswith("/*")]
    for i, token in enumerate(tokens[:-1]):
        is_call = tokens[i + 1] == "(" and tokens[i - 1] not in ("void", "define")
        if is_call and token in FORMAT_ARGUMENT:
            args = arguments(tokens, i + 2)
            levels = re.findall(r"log_level_(\w+)", " ".join(args[0]).lower())
            levels = levels or ["varies"]
            texts = texts_of(args[FORMAT_ARGUMENT[token]]) or ["(format is not a literal)"]
            for n, text in enumerate(texts):
                yield LOG, text, [levels[n]] if len(levels) == len(texts) else levels
        elif is_call and token == "REPLY":
            _, line, meta, status = arguments(tokens, i + 2)
            if meta == ["NULL"] and status != ["0x00"]:
                for text in texts_of(line):
                    yield CLIENT, text, status
        elif token[0] == '"':
            yield CAUSE, text_of(token), []
            error = ERROR.match(text_of(token))
            if error:
                yield CLIENT, error[1], []


def read_table(path):
    """Returns {(section, text): {name: value}}, with the names of one of the ENDINGS."""
    rows = {}
    for block in re.sub(r"(?m)^#.*\n", "", path.read_text()).strip().split("\n\n"):
        lines = [line.partition(": ")[::2] for line in block.split("\n")]
        keys = [line for line in lines if line[0] in (LOG, CAUSE, CLIENT)]
        ending = lines[len(keys):]
        if not keys or [name for name, value in ending if value] not in ENDINGS:
            sys.exit("%s: a row needs a text, then 'means:' and 'do:', 'finding:' or 'omit:':\n%s"
                     % (path, block))
        for key in keys:
            if key in rows:
                sys.exit("%s: duplicate row: %s: %s" % (path, *key))
            rows[key] = dict(ending)
    return rows


def row_problems(rows, notes, findings):
    """Yields what is wrong with the rows; notes has a key for each message of the source."""
    for (section, text), row in rows.items():
        if (section, text) not in notes:
            yield "not in src/: %s: %s" % (section, text)
        for name in set(row.get(FINDING, "").split()) - findings:
            yield "no finding %s: %s: %s" % (name, section, text)
        # The subsystem and three words are the least that can name an event.
        if section == LOG and "omit" in row and len(re.findall(r"\w+", text)) < 4:
            yield "too short to explain itself: %s: %s" % (section, text)


def print_page(rows, notes):
    tables = {section: {} for section in SECTIONS}  # texts that differ in nothing else share a row
    for key in sorted(rows, key=lambda key: key[1].lower()):
        section, row = key[0], rows[key]
        if FINDING in row:
            section, rest = FINDING, [", ".join("`%s`" % name for name in row[FINDING].split())]
        elif "omit" in row:
            continue
        else:
            status = [", ".join(sorted(notes[key]))] if section == CLIENT else []
            rest = [*status, row["means"], row["do"]]
        tables[section].setdefault(tuple(rest), []).append("`%s`" % key[1])
    print(HEAD)
    for section, head in SECTIONS.items():
        print(head)
        for rest, texts in tables[section].items():
            cells = "<br>".join(texts), *rest
            print("| %s |" % " | ".join(cell.replace("|", "\\|") for cell in cells))


def main(top):
    rows, notes, problems = read_table(top / "doc/gen/messages.txt"), {}, []
    for path in sorted((top / "src").rglob("*")):
        if path.suffix in (".c", ".h", ".def") and not TOOLS & set(path.relative_to(top).parts):
            for section, text, note in messages_in(path.read_text(encoding="utf-8")):
                needs_row = section == CLIENT or (section == LOG and set(note) - VERBOSE_LEVELS)
                if needs_row and (section, text) not in rows:
                    problems.append("%s: no row in doc/gen/messages.txt: %s: %s"
                                    % (path, section, text))
                notes.setdefault((section, text), set()).update(note)
    findings = set(re.findall(r"(?m)^FINDING\((\w+),",
                              (top / "src/types/findings.def").read_text(encoding="utf-8")))
    problems += ["doc/gen/messages.txt: " + text for text in row_problems(rows, notes, findings)]
    if problems:
        sys.exit("\n".join(problems))
    print_page(rows, notes)


if __name__ == "__main__":
    main(pathlib.Path(sys.argv[1]))
