"""What `check` says about the flagged rules of a program with a watermark."""

from __future__ import annotations

from collections.abc import Mapping
from functools import lru_cache

from bloomish import ir
from bloomish.analysis.streams.flow import Flow
from bloomish.analysis.streams.watermarks import marked_columns, survey_of
from bloomish.checks.watermarks import watermarks
from bloomish.ir.waits import inserted_paths

WAITS = (
    "run it with `--coordinate`: the rule then emits each window once, when the watermarks of all "
    "producers have passed that window"
)
CANNOT = "`--coordinate` cannot make the rule wait for its windows"


def advice(roles: tuple[ir.Role, ...]) -> Mapping[tuple[str, str], str]:
    """Map `(role, rule)` to a text that says that the rule will wait, or why it cannot."""
    return _advice(roles) if any(watermarks(role.program) for role in roles) else {}


@lru_cache(4)
def _advice(roles: tuple[ir.Role, ...]) -> Mapping[tuple[str, str], str]:
    if any(inserted_paths(role.program) for role in roles):
        return {}
    flow = Flow(ir.Deployment("", roles))
    survey = survey_of(flow, marked_columns(flow))
    found = {(one.role, one.rule.name): WAITS for one in survey.sinks}
    for one, why in survey.hindrances():
        found[one.role, one.rule.name] = f"{CANNOT}: {why}"
    return found
