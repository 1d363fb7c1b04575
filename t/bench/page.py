"""Formats tables, and writes them between the markers of a page.

A table called speed stands between two lines of the page, and what stood there before is
replaced:

    <!-- bench: speed -->
    <!-- end of bench: speed -->
"""

import os
import statistics

Tables = dict[str, list[str]]  # the lines of each table, by name


class Bad(Exception):
    """The page does not have what is to be written."""


def number(value):
    """Returns a cell with three significant digits."""
    if value is None:
        return "-"
    digits = 0 if value >= 100 or value == 0 else 1 if value >= 10 else 2 if value >= 1 else 3
    return format(value, ",.%df" % digits)


def spread(values):
    """Returns a cell with the median, the smallest and the largest value."""
    return "%.2f (%.2f to %.2f)" % (statistics.median(values), min(values), max(values))


def row(cells):
    """Returns one line of a table."""
    return "|" + "".join(" %s |" % cell if cell != "" else " |" for cell in cells)


def table(head, rows):
    """Returns the lines of a table, or no lines if it has no rows."""
    return [row(head), "|" + "---|" * len(head), *map(row, rows)] if rows else []


def marks(name):
    """The lines around a table."""
    return "<!-- bench: %s -->" % name, "<!-- end of bench: %s -->" % name


def replaced(text, name, lines):
    """The text with the lines between the markers of that name."""
    rows = text.split("\n")
    for mark in marks(name):
        if rows.count(mark) != 1:
            raise Bad("there is not one line '%s' but %d" % (mark, rows.count(mark)))
    first, last = (rows.index(mark) for mark in marks(name))
    if last < first:
        raise Bad("'%s' ends before it begins" % name)
    return "\n".join(rows[:first + 1] + list(lines) + rows[last:])


def cells(text: str, name: str) -> list[list[str]]:
    """Returns the cells of the table with that name, row by row."""
    begin, end = marks(name)
    lines = text.partition(begin)[2].partition(end)[0].strip().splitlines()
    if not lines:
        raise Bad("there is no table '%s'" % name)
    return [[cell.strip() for cell in line.split("|")[1:-1]] for line in lines]


def updated(path, tables):
    """Returns the text of the page with these tables."""
    with open(path) as page:
        text = page.read()
    for name, lines in tables.items():
        text = replaced(text, name, lines)
    return text


def write(path, tables):
    """Replaces all tables (name to lines), or none if the page does not have one of them."""
    text = updated(path, tables)
    with open(path + ".tmp", "w") as page:
        page.write(text)
    os.replace(path + ".tmp", path)
