"""Adds the keys that JSON reports had in earlier releases.  Each function changes its argument."""

from __future__ import annotations

from dataclasses import asdict
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from bloomish.analysis.sql.verdicts import SqlReport

Data = dict[str, Any]
SQL_WORDS = {
    "Const": "monotone",
    "Grow": "monotone",
    "Flux": "eventual",
    "Nondet": "needs coordination",
}
"""Maps the mode of a SQL view to the verdict that `check` gives a collection with that mode."""


def _also(data: Data, **present: str) -> Data:
    data.update({old: data[key] for old, key in present.items()})
    return data


def of_check(data: Data) -> Data:
    """Add the old keys of `bloomish check`."""
    for entry in (*data["points"], *data["notes"], *data["invariants"]):
        _also(entry, mends="fixes")
    return data


def of_need(data: Data) -> Data:
    """Add the old key of a need in `bloomish coordinate`."""
    return _also(data, cure="fix")


def of_sql(data: Data, report: SqlReport) -> Data:
    """Add the old keys of `bloomish check` for SQL."""
    for verdict in data["verdicts"]:
        for clause in (*verdict["reasons"], *verdict["gaps"]):
            clause.setdefault("gate", [])
            clause["mends"] = [clause["fix"]] if clause["fix"] else []
        _also(verdict, not_analysed="gaps")
        verdict["word"] = SQL_WORDS.get(verdict["mode"], "not analysed")
        verdict["needs_coordination_when_acted_upon"] = verdict["mode"] in ("Flux", "Nondet")
    statements = (verdict for verdict in data["verdicts"] if verdict["what"] == "statement")
    return data | {
        "name": ", ".join(report.dialects),
        "dialect": next(iter(report.dialects.values()), ""),
        "tables": [
            {"name": table.name, "declared": table.said or "stream", "span": asdict(table.span)}
            for table in report.tables
        ]
        + [{**assumption, "declared": "undeclared"} for assumption in data["assumed"]],
        "not_analysed": [gap for statement in statements for gap in statement["gaps"]],
    }


def of_sim(data: Data) -> Data:
    """Add the old keys of `bloomish sim`."""
    return _also(data, set_aside="rejected")


def of_lineage_search(data: Data) -> Data:
    """Add the old keys to the report of a lineage search by `bloomish ldfi`.

    Each run but the first one, which has no faults, tests a hypothesis.
    """
    return data | {"hypotheses": max(0, data["runs"] - 1)}


def of_sweep(data: Data) -> Data:
    """Add the old keys to the report of a sweep over all faults by `bloomish ldfi`."""
    return _also(data, checks="properties")


def of_status(data: Data) -> Data:
    """Add the old keys of the status of a node.  `bloomish run` prints its counters."""
    counters = data["counters"]
    _also(counters, rows_set_aside="rows_rejected", readers_disconnected="clients_disconnected")
    return _also(data, quiet="idle_seconds", set_aside="rejected_rows", taken="received")
