"""The steps that let a stream wait.  `stream_wait_selection.py` decides on them."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Any, Literal

from bloomish import ir
from bloomish.analysis.coordination.editing.steps import plan_step
from bloomish.analysis.streams.closing_window_filters import GuardedWaitInserter
from bloomish.analysis.streams.keys_as_invariants import with_checked_keys
from bloomish.analysis.streams.min_time_rewrite import with_earliest_rows
from bloomish.analysis.streams.quiescence_waits import with_merging_channels, with_quiescence_waits
from bloomish.analysis.streams.round_barriers import with_rounds
from bloomish.analysis.streams.stream_graph import CollectionName, StreamGraph
from bloomish.analysis.streams.wait_insertion import DeploymentWithWaits
from bloomish.analysis.streams.watermark_insertion import (
    analyse_windows,
    watermarked_columns,
    with_watermarks,
)
from bloomish.ir.text import expr_text
from bloomish.notation.cluster import CompiledCluster

WaitKind = Literal["for windows", "for rounds", "for quiescence"]
Form = tuple[DeploymentWithWaits, list[CollectionName]]
"""A program with its waits, and the collections whose keys were turned into invariants."""


class OtherWindows(ValueError):
    """A recorded step does not give these rules the waits that it has recorded."""


def programs_with_waits(
    deployed: CompiledCluster,
    kind: WaitKind,
    is_narrow: bool = False,
    ordered: tuple[str, ...] = (),
) -> Iterator[Form]:
    """Yield the forms of a program with its waits.  The roles `ordered` get the order of time.

    The first form keeps all keys.  The second checks the keys of intermediate collections by
    invariants instead.
    """
    for waiting, keys in _forms(deployed, kind, is_narrow, ordered):
        facts: dict[str, Any] = {"kind": kind, "is_narrow": is_narrow, "ordered": ordered}
        facts |= {"checks_keys": bool(keys), "windows": _windows(waiting)}
        yield replace(waiting, deployed=_wait.noted(deployed, waiting.deployed, **facts)), keys


def _forms(
    deployed: CompiledCluster, kind: WaitKind, is_narrow: bool, ordered: tuple[str, ...]
) -> Iterator[Form]:
    def insert(program: CompiledCluster) -> DeploymentWithWaits | None:
        if kind == "for windows":
            return with_watermarks(program, is_narrow, ordered=ordered)
        return (
            with_rounds(program, is_narrow)
            if kind == "for rounds"
            else with_quiescence_waits(program)
        )

    if waiting := insert(deployed):
        yield waiting, []
        deployed, keys = with_checked_keys(deployed, waiting)
        if keys and (waiting := insert(deployed)):
            yield waiting, keys


def _windows(waiting: DeploymentWithWaits) -> tuple[str, ...]:
    """Return each waiting rule with its window."""
    return tuple(
        f"{wait.stated.role}.{wait.stated.rule.name} by {expr_text(wait.window)}"
        for wait in waiting.waits
    )


@plan_step("waits")
def _wait(
    deployed: CompiledCluster,
    *,
    kind: WaitKind,
    is_narrow: bool = False,
    ordered: tuple[str, ...] = (),
    checks_keys: bool = False,
    windows: tuple[str, ...] = (),
) -> CompiledCluster:
    for waiting, keys in _forms(deployed, kind, is_narrow, ordered):
        if bool(keys) == checks_keys and _windows(waiting) == windows:
            return waiting.deployed
    raise OtherWindows("the rules have other windows")


@plan_step("earliest rows")
def keep_earliest_rows(deployed: CompiledCluster) -> CompiledCluster:
    """Rewrite each minimum over a time that keeps a rule from waiting."""
    flow = StreamGraph(deployed.deployment)
    survey = analyse_windows(flow, watermarked_columns(flow))
    return with_earliest_rows(deployed, survey) or deployed


@plan_step("merging channels")
def merge_in_channels(deployed: CompiledCluster) -> CompiledCluster:
    return with_merging_channels(deployed)


@plan_step("end of input")
def declare_end(
    deployed: CompiledCluster, *, role: str, input: ir.Collection, assumption: ir.Assume
) -> CompiledCluster:
    """Declare an input with which clients say that their rows have ended."""
    splice = GuardedWaitInserter(deployed, StreamGraph(deployed.deployment))
    if not splice.has_collection(role, input.name):
        splice.declare(role, input)
        splice.add_facts_or_assumptions(role, assumptions=(assumption,))
    return splice.deployed
