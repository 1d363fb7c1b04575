"""Draws ratios as horizontal bars, and rates as lines, in SVG."""

from __future__ import annotations

import math
from html import escape
from typing import Sequence

WIDTH, HEIGHT = 410, 290
LEFT, RIGHT, TOP, BOTTOM = 160, 370, 62, 268  # of the bars' area
BAR = 11
COLORS = ("#1f68c9", "#c2570c")  # of the first and the second peer

Point = tuple[float, float]


def text(x: float, y: float, words: str, style: str = "") -> str:
    return '<text x="%.0f" y="%.0f"%s>%s</text>' % (x, y, style and " " + style, escape(words))


def box(x: float, y: float, width: float, height: float, color: str) -> str:
    return '<rect x="%.0f" y="%.0f" width="%.0f" height="%.0f" fill="%s"/>' % (
        x, y, width, height, color)


def picture(parts: Sequence[str]) -> str:
    return ('<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" '
            'font-family="sans-serif" font-size="12">\n%s\n</svg>\n' % (
                WIDTH, HEIGHT, "\n".join(parts)))


def bars(title: str, peers: Sequence[str], rows: dict[str, list[float]]) -> str:
    """Returns a picture. A row has one ratio for each peer, or for the first ones."""
    unit = (RIGHT - LEFT) / max(1, *map(max, rows.values()))
    pitch = (BOTTOM - TOP) / len(rows)
    parts = [box(0, 0, WIDTH, HEIGHT, "white"),
             text(10, 22, title, 'font-size="14" font-weight="bold"'),
             box(LEFT + unit, TOP, 1, BOTTOM - TOP, "#999"),
             text(LEFT + unit, BOTTOM + 14, "1 = the same", 'text-anchor="middle"')]
    for index, peer in enumerate(peers):
        parts += [box(10 + 160 * index, 35, BAR, BAR, COLORS[index]),
                  text(26 + 160 * index, 45, "ratio to " + peer)]
    for number, (label, ratios) in enumerate(rows.items()):
        middle = TOP + (number + 0.5) * pitch
        parts.append(text(LEFT - 8, middle + 4, label, 'text-anchor="end"'))
        for index, ratio in enumerate(ratios):
            y = middle + (index - len(ratios) / 2) * (BAR + 1)
            end = LEFT + ratio * unit
            parts += [box(end, y, 32, BAR + 1, "white"),  # hides the line behind the figure
                      box(LEFT, y, ratio * unit, BAR, COLORS[index]),
                      text(end + 4, y + BAR - 1, "%.2f" % ratio, 'font-size="11"')]
    return picture(parts)


def ticks(most: float) -> range:
    """Returns at most six round numbers for an axis, from 0 to at least most."""
    power = 10 ** int(math.log10(max(1, most / 5)))
    step = next(factor * power for factor in (1, 2, 4, 5, 10) if 5 * factor * power >= most)
    return range(0, math.ceil(max(1, most)) + step, step)


def lines(title: str, x_title: str, rows: dict[str, list[Point]]) -> str:
    """Returns a picture with a line for each row. All lines have the same scale."""
    left, right, top, bottom = 50, WIDTH - 30, TOP + 14, BOTTOM - 16
    colors = ("#1a7f37", *COLORS, "#8250df")
    xs, ys = (ticks(max((point[axis] for row in rows.values() for point in row), default=0))
              for axis in (0, 1))

    def place(x: float, y: float) -> Point:
        return left + (right - left) * x / xs[-1], bottom - (bottom - top) * y / ys[-1]

    parts = [box(0, 0, WIDTH, HEIGHT, "white"),
             text(10, 22, title, 'font-size="14" font-weight="bold"'),
             text((left + right) / 2, HEIGHT - 6, x_title, 'text-anchor="middle"')]
    for tick in ys:
        y = place(0, tick)[1]
        parts += [box(left, y, right - left, 1, "#ccc"),
                  text(left - 6, y + 4, format(tick, ","), 'text-anchor="end"')]
    parts += [text(place(tick, 0)[0], bottom + 16, format(tick, ","), 'text-anchor="middle"')
              for tick in xs]
    for index, (name, row) in enumerate(rows.items()):
        x, y = 10 + 160 * (index % 2), 32 + 16 * (index // 2)
        points = " ".join("%.0f,%.0f" % place(*point) for point in row)
        parts += [box(x, y, BAR, BAR, colors[index]), text(x + 16, y + 10, name),
                  '<polyline points="%s" fill="none" stroke="%s" stroke-width="2"/>' % (
                      points, colors[index])]
    return picture(parts)
