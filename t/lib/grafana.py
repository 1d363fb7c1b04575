"""Reads the queries of the Grafana dashboard, and fills in its variables as Grafana does."""

import json
import os
import re

FILE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "contrib",
                    "monitoring", "grafana.json")

with open(FILE, encoding="utf-8") as _file:
    _DASHBOARD = json.load(_file)


def lines() -> list[tuple[tuple[str, str], str]]:
    """Returns ((title, legend), expression) for each query of each panel."""
    return [((panel["title"], target["legendFormat"]), target["expr"])
            for panel in _DASHBOARD["panels"] for target in panel["targets"]]


def expand(expression: str, selected: dict[str, str]) -> str:
    """Replaces each variable by its selected value, or by that of "All"."""
    values = {variable["name"]: selected.get(variable["name"], variable.get("allValue"))
              for variable in _DASHBOARD["templating"]["list"]}
    values["__rate_interval"] = "5m"
    return re.sub(r"\$(\w+)", lambda found: values[found[1]], expression)
