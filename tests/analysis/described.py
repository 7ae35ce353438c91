"""What one checkout says about a program, for `comparison`.  It uses only what 0.6.0 has.

Run with `python -c` in another checkout, it answers one question on each line of its input.
"""

import json
import sys

from bloomish import coordinate
from bloomish.analysis import check
from bloomish.analysis.report import json_report as json_report
from bloomish.analysis.report import sarif
from bloomish.ir.json import from_json
from tests.programs.decisions import decisions, target


def keys(data, path=""):
    """Yield the path of each key in a report, but for the keys that are names of the program."""
    for item in data if isinstance(data, (list, tuple)) else ():
        yield from keys(item, path)
    for key in data if isinstance(data, dict) and path not in (".modes", ".replicas") else ():
        yield f"{path}.{key}"
        yield from keys(data[key], f"{path}.{key}")


def described(name, text, with_plan):
    """Describe a program that is given as the text of its IR, or else by its name."""
    try:
        program = from_json(text) if text else target(name)
        report = check(program)
        rules = json.loads(sarif.render(report))["runs"][0]["tool"]["driver"]["rules"]
        return {
            "status": report.status,
            "verdicts": {one.collection: one.word for one in report.verdicts},
            "points": sorted({f"{one.kind} at {one.rule}" for one in report.unguarded}),
            "keys": sorted(set(keys(json.loads(json_report.render(report))))),
            "rules": [rule["id"] for rule in rules],
            "plan": decisions(coordinate(program)) if with_plan and report.status else [],
        }
    except Exception as error:  # the program, or a feature of it, may be newer than the checkout
        return {"error": f"{type(error).__name__}: {error}"[:200]}


if __name__ == "__main__":
    for line in sys.stdin:
        print(json.dumps(described(*json.loads(line))), flush=True)
