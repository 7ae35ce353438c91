"""Imports point one way, and by absolute names.

Imports inside functions and under TYPE_CHECKING count like any other.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import networkx as nx
import pytest

ROOT = Path(__file__).parent.parent
LINKED = ("analysis", "runtime", "programs")
"""Folders of the clone that `bloomish/` links to."""

ROOMS = (
    "version",
    "_engine",
    "operating_system",
    "output_files",
    "ir",
    "lattices",
    "checks",
    "notation",
    "readers",
    "targets",
    "analysis.coordination.templates",
    "programs.log.interface",
    "programs.log.restoring",
    "programs.serving",
    "analysis",
    "runtime",
    *(
        f"runtime.{room}"
        for room in "evaluate trace input network store client node inspect operate web".split()
    ),
    "runtime.simulation",
    "pipes",
    "editor",
    "cli",
)
"""Each room may import itself and the rooms before it."""
PROGRAMS = ("programs", "programs.serving", "analysis.coordination.templates")
"""Rooms of programs, which import only the language."""

SERVED_ROOMS = {
    "function_paths": "ir",
    "lock_files": "analysis",
    "plan_choices": "analysis",
    "format_2": "runtime.store",
    "format_2_migration": "runtime.store",
}
"""A file of `earlier_releases` is in the room that it serves.  The others serve the node."""

PLANNER = "bloomish.analysis.coordination."
STAGES = (
    *("templates", "plan", "editing", "facts", "intent", "attempt", "questions"),
    *("channels", "seal", "order", "commit", "waits", "subtraction"),
)
"""The folders of the planner.  Each may import only itself and those before it."""

MEASUREMENTS = "programs.book measurements"
"""The room of the files `measure.py` of the book, which run programs in the simulator."""

LANGUAGE = ("bloomish", "bloomish.notation.internal")
"""What the rules of a program may import."""
COMPILER = "bloomish.programs.state.replication"
"""Writes the rules of a program from those of a service, so it needs the inside of the notation."""

EXCEPTIONS = {
    # Which names `from bloomish import ...` offers: asked for messages and for printed programs.
    ("bloomish/notation/printer_names.py", "bloomish"),
    ("bloomish/notation/program.py", "bloomish"),
    # A start refuses the plans that `coordinate` refuses after a few runs.
    ("runtime/node/plan_validation.py", "bloomish.runtime.simulation.explore.plan_refutation"),
    ("runtime/node/plan_validation.py", "bloomish.runtime.simulation.plan_rehearsal"),
    # The members of a replicated node run this program, which no file of the user names.
    ("runtime/node/group/storage_program.py", "bloomish.programs.protocols.keeper"),
}


def sources() -> Iterator[Path]:
    """Yield every Python file of the product once."""
    for folder in ("bloomish", *LINKED):
        for path in sorted((ROOT / folder).rglob("*.py")):
            parts = path.relative_to(ROOT).parts
            through_link = parts[0] == "bloomish" and parts[1] in LINKED
            if not through_link and "target" not in parts:
                yield path


def module_of(path: Path) -> str:
    """Return the dotted name of a file's module."""
    parts = path.relative_to(ROOT).with_suffix("").parts
    parts = parts[:-1] if parts[-1] == "__init__" else parts
    return ".".join(parts if parts[0] == "bloomish" else ("bloomish", *parts))


def room_of(module: str) -> str:
    """Return the room of a module: `notation`, `runtime.simulation`, "" for `bloomish`."""
    if module.startswith("bloomish.programs.book.") and module.endswith(".measure"):
        return MEASUREMENTS
    if module == "bloomish.__main__":
        return "cli"
    name = module.removeprefix("bloomish").removeprefix(".")
    if name.startswith("earlier_releases"):
        return SERVED_ROOMS.get(name.partition(".")[2], "runtime.node")
    rooms = (room for room in (*ROOMS, "programs") if f"{name}.".startswith(f"{room}."))
    return max(rooms, key=len, default="")


@cache
def modules() -> frozenset[str]:
    return frozenset({"bloomish._engine", *(module_of(path) for path in sources())})


@cache
def imports(path: Path) -> list[tuple[int, int, str]]:
    """Return line, level and module of every import; `from bloomish import ir` names a module."""
    return list(_imports(ast.parse(path.read_text())))


def _imports(node: ast.AST) -> Iterator[tuple[int, int, str]]:
    if isinstance(node, ast.Import):
        for alias in node.names:
            yield node.lineno, 0, alias.name
    elif isinstance(node, ast.ImportFrom):
        module = node.module or ""
        submodules = [
            f"{module}.{one.name}" for one in node.names if f"{module}.{one.name}" in modules()
        ]
        if len(submodules) < len(node.names):
            yield node.lineno, node.level, module
        for submodule in submodules:
            yield node.lineno, node.level, submodule
    elif not isinstance(node, ast.expr):
        for child in ast.iter_child_nodes(node):
            yield from _imports(child)


def may_import(here: str, there: str) -> bool:
    """Return whether a file of one room may import a module of another."""
    if here in ("", MEASUREMENTS):  # `bloomish` imports each public name at its first use
        return there != "cli"
    if (here, there) == ("programs.serving", "programs"):
        return True
    if here.startswith("programs") and there in ("", "programs.log.interface"):
        return True
    if here in PROGRAMS:
        return there in (here, "")
    return there in ROOMS[: ROOMS.index(here) + 1]


def wrong_imports(path: Path) -> Iterator[str]:
    name = str(path.relative_to(ROOT))
    here = room_of(module_of(path))
    for line, level, module in imports(path):
        where, top = f"{name}:{line}", module.split(".")[0]
        if level:
            yield f"{where}: a relative import; write bloomish.… in full"
        elif top in LINKED:
            yield f"{where}: write bloomish.{module}"
        elif top == "bloomish" and (name, module) not in EXCEPTIONS:
            there = room_of(module)
            if here in PROGRAMS and module in LANGUAGE:
                continue
            if module_of(path) == COMPILER and may_import("notation", there):
                continue
            if not may_import(here, there):
                yield f"{where}: {here} may not import {module} ({there})"


@pytest.mark.slow
def test_imports_go_downwards() -> None:
    wrong = [one for path in sources() for one in wrong_imports(path)]
    assert not wrong, "\n".join(wrong)


def test_the_folders_of_the_planner_import_one_way() -> None:
    def place(module: str) -> int:
        folder = module.removeprefix(PLANNER).partition(".")[0]
        return STAGES.index(folder) if folder in STAGES else len(STAGES)

    folder = ROOT / "analysis/coordination"
    assert {path.parent.name for path in folder.glob("*/__init__.py")} == {*STAGES}
    assert not [
        f"{path.relative_to(ROOT)}:{line}: {module}"
        for path in folder.rglob("*.py")
        for line, _, module in imports(path)
        if module.startswith((PLANNER, "bloomish.analysis.coordinate"))
        if place(module) > place(module_of(path))
    ]


def test_each_exception_is_needed() -> None:
    for name, module in EXCEPTIONS:
        assert module in [imported for _, _, imported in imports(ROOT / name)]


@pytest.mark.slow
def test_no_files_import_each_other_in_a_circle() -> None:
    graph = nx.DiGraph(
        (module_of(path), module)
        for path in sources()
        for _, _, module in imports(path)
        if module in modules() and path.name != "__init__.py"
    )
    circles = {frozenset(c) for c in nx.strongly_connected_components(graph) if len(c) > 1}
    assert not circles


def test_the_nodes_of_a_program_import_only_the_table_of_aggregates() -> None:
    files = [ROOT / "bloomish/ir" / name for name in ("nodes.py", "frozen_dataclasses.py")]
    ours = [m for file in files for _, _, m in imports(file) if "bloomish" in m]
    assert ours == ["bloomish.ir.aggregates", "bloomish.ir.frozen_dataclasses"]


def test_a_program_needs_one_import() -> None:
    """A program imports everything from `bloomish` itself."""
    patterns = ("programs/[!_]*.py", "programs/log/*.py", "programs/protocols/*.py")
    for path in sorted(path for pattern in patterns for path in ROOT.glob(pattern)):
        for line, _, module in imports(path):
            if (str(path.relative_to(ROOT)), module) in EXCEPTIONS:
                continue
            if module.startswith("bloomish") and not room_of(module).startswith("programs"):
                where = f"{path.relative_to(ROOT)}:{line}"
                assert module in LANGUAGE, f"{where}: write `from bloomish import ...`"
