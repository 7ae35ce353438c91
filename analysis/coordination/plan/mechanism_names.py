"""Names the logs, queues and commits of a plan, so that no name depends on a feature's position.

| mechanism | its path | if it is the only one |
|---|---|---|
| a queue | `turn_` or `serial_`, and its first channel | the same |
| a commit | `commit_`, and its first channel | `commit` |
| a log | `order_`, and its role, which has no other log | `order` |

Peers and clients address a log or a commit by its path.  So the only one has the path under which
every stored cluster knows it.  A stored mechanism always keeps its path: see `StoredPlan.paths`.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from bloomish.analysis.coordination.plan.ledger import QUEUE
from bloomish.analysis.coordination.plan.saved_plan import Step
from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.analysis.dependency_graph import DependencyGraph
from bloomish.notation.cluster import CompiledCluster

LOG, COMMIT = "order", "commit"


class _Mechanism(NamedTuple):
    word: str
    """What its path begins with."""
    subjects: Sequence[str]
    """The role of a log, the entries of a commit, or "ROLE LABEL" for each entry of a queue."""
    path: str


def word_of(path: str) -> str:
    """Return a path without its name or its number, such as "turn" for "turn_claim"."""
    return re.sub(r"[\d_].*", "", path)


def stored_path(kept: StoredPlan, word: str, subjects: Iterable[str]) -> str:
    """Return the path that a mechanism for one of these subjects has in the stores, or ""."""
    return next(filter(None, (kept.paths.get(f"{word} {one}") for one in subjects)), "")


def path_after(word: str, subjects: Sequence[str], declared: Iterable[str] = ()) -> str:
    """Return a path that is named after the subject which is `declared` first."""
    first = next((one for one in declared if one in subjects), subjects[0])
    # An underscore and a number at the end would mean a shard.
    return re.sub(r"_+(\d+)$", r"\1", f"{word}_{first.rpartition('.')[2]}")


def paths_for_several(
    steps: Sequence[Step], kept: StoredPlan, source: CompiledCluster
) -> dict[str, str]:
    """Return the `paths` of the new logs and commits that are not alone in a plan."""
    paths: dict[str, str] = {}
    for word in () if kept.wants_numbers else (LOG, COMMIT):
        alike = [one.subjects for one in _mechanisms(steps) if one.word == word]
        for subjects in alike if len(alike) > 1 else ():
            if not (
                stored_path(kept, word, subjects) or (word == LOG and subjects[0] in kept.logs)
            ):
                path = path_after(word, subjects, DependencyGraph(source.deployment).nodes)
                paths |= {f"{word} {one}": path for one in subjects}
    return paths


def names_of(steps: Sequence[Step]) -> StoredPlan:
    """Return the choices with which another plan calls its mechanisms as these steps do."""
    paths = {
        f"{one.word} {subject}": one.path for one in _mechanisms(steps) for subject in one.subjects
    }
    places: dict[str, int] = {}
    for place, (name, facts) in enumerate(steps):
        for id in _collections_of(name, facts):
            places.setdefault(id, place)
    return StoredPlan(paths=paths, places=places)


def has_other_paths(own: StoredPlan, stored: StoredPlan) -> bool:
    """Return whether a plan with its `own` names gives a stored mechanism another path."""
    if stored.wants_numbers:
        return any("_" in path for path in own.paths.values())
    return any(stored.paths.get(key, path) != path for key, path in own.paths.items())


def _mechanisms(steps: Iterable[Step]) -> Iterator[_Mechanism]:
    for name, facts in steps:
        if name == "transactions":
            yield _Mechanism(COMMIT, [id for _, id in facts["entries"]], facts.get("path", COMMIT))
        elif name == "order":
            role, (path, *shards) = facts["role"], facts["paths"]
            if facts["kind"] == QUEUE:
                subjects = [f"{role} {entry['label']}" for entry in facts["entries"]]
                yield _Mechanism(word_of(path), subjects, path)
            else:
                yield _Mechanism(LOG, [role], re.sub(r"_\d+$", "", path) if shards else path)


def _collections_of(name: str, facts: Mapping[str, Any]) -> Iterator[str]:
    """Yield the ids of the collections that a step is about."""
    yield from (*facts.get("channels", ()), *filter(None, [facts.get("channel")]))
    if name == "transactions":
        yield from (id for _, id in facts["entries"])
    elif name == "order":
        for entry in facts["entries"]:
            yield from (entry["label"], f"{facts['role']}.{entry['label']}")
