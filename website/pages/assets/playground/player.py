"""Answers the playground: plays a story, and says what `check` thinks of the program.

A program comes as the texts of its files.  They replace those on the disk of this Python, which
exists only in the browser.  So visitors can change any file, and all else works as it always does.
"""

from __future__ import annotations

import json
import linecache
import os
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import lru_cache
from pathlib import Path
from typing import TYPE_CHECKING, Any

import bloomish.programs
from bloomish.analysis.load_with_coordination import load_target
from bloomish.ir.errors import BloomishError, ProgramError
from bloomish.ir.nodes import Span
from bloomish.runtime.simulation.story.play import Played
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, cluster_of_target
from bloomish.targets.program_loading import Target
from bloomish.targets.target_spec import TargetSpec
from website.playing.scene import Scene, picture, play_text, scene

if TYPE_CHECKING:
    from bloomish.analysis.check_result import Report
    from bloomish.analysis.monotonicity_inference import Inference

PROGRAMS = Path(bloomish.programs.__path__[0])
SERVICE = "cinema.py"
Texts = tuple[tuple[str, str], ...]
"""The files of a program: their paths below PROGRAMS, and what they hold."""


def answer(question: str) -> str:
    """Answer a question of the page; both are JSON."""
    asked = json.loads(question)
    kinds = {"play": play, "draw": draw, "judge": judge, "serve": serve}
    about: Callable[..., dict[str, Any]] = kinds[asked["kind"]]
    try:
        found = about(asked)
    except ProgramError as wrong:
        found = {"error": _short(str(wrong), asked), "place": _place(wrong.span)}
    except BloomishError as wrong:
        found = {"error": _short(str(wrong), asked)}
    return json.dumps(found)


def play(asked: Mapping[str, Any]) -> dict[str, Any]:
    """Play the story."""
    return {"scene": _scene(asked["target"], _texts(asked["texts"]), asked["story"])}


def draw(asked: Mapping[str, Any]) -> dict[str, Any]:
    """Draw the run as `bloomish trace` does."""
    return {"picture": picture(_played(asked["target"], _texts(asked["texts"]), asked["story"]))}


def serve(asked: Mapping[str, Any]) -> dict[str, Any]:
    """Play calls of a service."""
    from website.playing.calls import played_service  # it takes seconds to load

    (PROGRAMS / SERVICE).write_text(asked["program"], encoding="utf-8")
    linecache.clearcache()
    return {"run": played_service(SERVICE, asked["calls"])}


def judge(asked: Mapping[str, Any]) -> dict[str, Any]:
    """Return the report of `check`, the rules that need coordination, and what is to blame.

    If a run fails that goes well with the original program, the visitor's changes are to blame.
    Otherwise it is the rule that makes the failed collection depend on the order, if there is one.
    """
    # Late, because it takes a second to load.
    from bloomish.analysis.check_pipeline import analyse, load_for_analysis
    from bloomish.analysis.fixes.fix_verification import with_verified_fixes
    from bloomish.analysis.report.text_report import render

    texts, original = _texts(asked["texts"]), _texts(asked["original"])
    target = _target(asked["target"], texts)
    inference, report = analyse(target)
    report = with_verified_fixes(report, load_for_analysis(target).data)
    failed = set(asked["failed"])
    changed = False
    if failed and texts != original:
        before = _scene(asked["target"], original, asked["story"])
        changed = not failed & {one["collection"] for one in before["failures"]}
    doubtful = _diverging(inference, report, asked["differ"]) | (set() if changed else failed)
    blamed = list(_to_blame(inference, report, doubtful))
    points = [_place(one.span) for one in report.points if not one.guards]
    text = _short(render(report), asked)
    return {"report": text, "points": points, "changed": changed, "blamed": blamed}


def _diverging(inference: Inference, report: Report, differ: Sequence[str]) -> set[str]:
    """Return those of the collections that replicas would share, if they were coordinated.

    Others differ for a good reason: each node has inputs of its own.
    """
    from bloomish.analysis.verdicts.verdict_selection import VerdictEvidence

    evidence = VerdictEvidence(inference.system, report.replicas)
    diverging = (one.collection for one in report.verdicts if one.label == "Diverge")
    diverging = (id for id in diverging if evidence.gets_same_messages(id))
    return set(differ) & {id.rpartition(".")[2] for id in diverging}


def _to_blame(inference: Inference, report: Report, failed: set[str]) -> Iterator[dict[str, Any]]:
    """Yield the nearest point of order of each collection that failed or differs."""
    from bloomish.analysis.monotonicity_modes import NONDET
    from bloomish.analysis.verdicts.blame import Blame

    system, blame = inference.system, Blame(inference)
    points = {(one.role, one.rule): one for one in report.points if not one.guards}
    for id in system.nodes:
        if (id in failed or id.partition(".")[2] in failed) and inference.modes[id] is NONDET:
            units = [system.units[finding.unit] for finding in blame.nearest_findings(id)]
            rules = [(unit.role, unit.rule.name) for unit in units]
            for point in [points[rule] for rule in rules if rule in points][:1]:
                collection = system.nodes[id].collection.name
                yield {**_place(point.span), "why": point.why, "collection": collection}


def _texts(texts: Mapping[str, str]) -> Texts:
    return tuple(sorted(texts.items()))


@lru_cache(maxsize=4)
def _scene(target: str, texts: Texts, story: str) -> Scene:
    return scene(_played(target, texts, story))


@lru_cache(maxsize=2)
def _played(target: str, texts: Texts, story: str) -> Played:
    return play_text(story, _cluster(target, texts))


@lru_cache(maxsize=4)
def _cluster(target: str, texts: Texts) -> SimulatedCluster:
    return cluster_of_target(_target(target, texts))


@lru_cache(maxsize=4)
def _target(target: str, texts: Texts) -> Target:
    """Load a program with these texts."""
    for name, text in texts:
        (PROGRAMS / name).write_text(text, encoding="utf-8")
    for module in [name for name in sys.modules if name.startswith("bloomish.programs.")]:
        del sys.modules[module]
    linecache.clearcache()
    return load_target(TargetSpec(target))


def _place(span: Span) -> dict[str, Any]:
    """Return the file and the lines of a rule."""
    file = os.path.relpath(span.file, PROGRAMS) if span.file else ""
    return {"file": file, "line": span.line, "lines": max(1, len(span.text.splitlines()))}


def _short(text: str, asked: Mapping[str, Any]) -> str:
    """Return a text without the folder of the system before the names of its files."""
    folder = asked.get("target", "").removeprefix("bloomish.programs.").rpartition(".")[0]
    return text.replace(f"{folder.replace('.', '/')}/", "") if folder else text


sys.dont_write_bytecode = True  # files change faster than the clock that tells old bytecode
os.chdir(PROGRAMS)  # so that messages name files below it
