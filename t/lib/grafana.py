"""Reads the queries of the Grafana dashboard, and fills in its variables as Grafana does."""

import json
import os
import re
from typing import Any

FILE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "contrib",
                    "monitoring", "grafana.json")

with open(FILE, encoding="utf-8") as _file:
    _DASHBOARD = json.load(_file)


def panels(row: str | None = None) -> list[dict[str, Any]]:
    """Returns the panels of a collapsed row, or those outside of rows."""
    if row is None:
        return [panel for panel in _DASHBOARD["panels"] if panel["type"] != "row"]
    return [panel for one in _DASHBOARD["panels"] if (one["type"], one["title"]) == ("row", row)
            for panel in one["panels"]]


def lines(row: str | None = None) -> list[tuple[tuple[str, str], str]]:
    """Returns ((title, legend), expression) for each query of those panels."""
    return [((panel["title"], target["legendFormat"]), target["expr"])
            for panel in panels(row) for target in panel["targets"]]


def expand(expression: str, selected: dict[str, str]) -> str:
    """Replaces each variable by its selected value, or by that of "All"."""
    values = {variable["name"]: selected.get(variable["name"], variable.get("allValue"))
              for variable in _DASHBOARD["templating"]["list"]}
    values["__rate_interval"] = "5m"
    return re.sub(r"\$(\w+)", lambda found: values[found[1]], expression)
