#!/usr/bin/env python3
"""Prints doc/messages.md from doc/gen/messages.txt.

usage: messages.py TOP_SRCDIR

Fails if a log statement or client error in src/ has no row, or a row matches none.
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
LOG, CAUSE, CLIENT = "log", "cause", "client"
TOOLS = {"ctl", "bench"}  # folders that parse errors but send none

HEAD = """\
# Messages

For operators and developers: what a [log line](#log-lines) or [client error](#client-errors) of
`magpied` means, and what to do. Search the page for your text; `*` stands for a variable part.
To start from a symptom, see [troubleshooting](troubleshooting.md). Made by `make docs`."""
SECTIONS = {
    LOG: """
## Log lines

Errors, warnings and notices are always logged. `-v` adds info, `-vv` adds debug.

| text | level | meaning | what to do |
|---|---|---|---|""",
    CAUSE: """
## Causes

Common startup errors, and texts that appear in place of a `*` above.

| text | meaning | what to do |
|---|---|---|""",
    CLIENT: """
## Client errors

The Redis port sends `ERR`, `OOM`, `LOADING`, `READONLY` or `NOREPLICAS` in place of
`CLIENT_ERROR` and `SERVER_ERROR`. HTTP errors are described in [http.md](http.md).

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
    """Returns {(section, text): (meaning, action)}."""
    rows = {}
    for block in re.sub(r"(?m)^#.*\n", "", path.read_text()).strip().split("\n\n"):
        lines = [line.partition(": ")[::2] for line in block.split("\n")]
        if len(lines) < 3 or [name for name, value in lines[-2:] if value] != ["means", "do"]:
            sys.exit("%s: a row needs a text, 'means:' and 'do:':\n%s" % (path, block))
        for key in lines[:-2]:
            if key in rows:
                sys.exit("%s: duplicate row: %s: %s" % (path, *key))
            rows[key] = lines[-2][1], lines[-1][1]
    return rows


def main(top):
    rows, notes, problems = read_table(top / "doc/gen/messages.txt"), {}, []
    for path in sorted((top / "src").rglob("*")):
        if path.suffix in (".c", ".h", ".def") and not TOOLS & set(path.relative_to(top).parts):
            for section, text, note in messages_in(path.read_text(encoding="utf-8")):
                if section != CAUSE and (section, text) not in rows:
                    problems.append("%s: no row in doc/gen/messages.txt: %s: %s"
                                    % (path, section, text))
                notes.setdefault((section, text), set()).update(note)
    problems += ["doc/gen/messages.txt: not in src/: %s: %s" % key for key in rows if key not in notes]
    if problems:
        sys.exit("\n".join(problems))
    print(HEAD)
    for section, head in SECTIONS.items():
        print(head)
        groups = {}  # texts that differ in nothing else share a row
        for key in sorted((key for key in rows if key[0] == section), key=lambda k: k[1].lower()):
            note = [] if section == CAUSE else [", ".join(sorted(notes[key]))]
            groups.setdefault((*note, *rows[key]), []).append("`%s`" % key[1])
        for rest, texts in groups.items():
            cells = "<br>".join(texts), *rest
            print("| %s |" % " | ".join(cell.replace("|", "\\|") for cell in cells))


if __name__ == "__main__":
    main(pathlib.Path(sys.argv[1]))
