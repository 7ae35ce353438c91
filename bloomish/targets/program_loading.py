"""From the text of a TARGET to the programs that it names.

A TARGET is `path/to/file.py[:Name]`, `package.module[:Name]`, or a file in another notation, which
its suffix tells.
"""

import os
import re
import sys
import types
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from bloomish.ir.diagnostics import Diagnostic
from bloomish.ir.errors import BloomishError
from bloomish.ir.limits import EXPRESSION
from bloomish.ir.python_references import Externals
from bloomish.notation.cluster import Cluster, CompiledCluster
from bloomish.notation.elaborate import Compiled, class_scope, compiled
from bloomish.notation.embedding import Embedding
from bloomish.notation.lint import lint_declarations, warnings_by_program
from bloomish.notation.program import Program, ProgramMeta, RoleNodes
from bloomish.readers.text_decoding import read_text
from bloomish.targets.module_loading import import_module, is_module_of, run_file
from bloomish.targets.target_spec import TargetSpec


@dataclass(frozen=True, slots=True)
class Target:
    """What a TARGET names: a cluster with the programs of its roles, or one program.

    `warnings` tells of text that a reader accepted but that is probably a mistake.
    `diagnostics` has the warnings about Python classes, by the name of their program.
    """

    spec: TargetSpec
    programs: tuple[Compiled, ...]
    cluster: CompiledCluster | None = None
    warnings: tuple[str, ...] = ()
    diagnostics: Mapping[str, tuple[Diagnostic, ...]] = field(default_factory=dict, compare=False)
    uncoordinated: Target | None = field(default=None, compare=False, repr=False)
    """The target as it was written, if this one has been coordinated."""
    runs_as_written: bool = field(default=False, compare=False)
    """Whether the source states that mode, or has a notation that cannot answer a plan."""
    accepts_missing_proofs: bool = field(default=False, compare=False)

    def with_default_mode(self, spec: TargetSpec) -> TargetSpec:
        """Return the spec for a new cluster.  It is coordinated unless somebody asks for less.

        A service needs no plan, because it is compiled with its log.
        """
        has_service = any(compiled.program.service for compiled in self.programs)
        is_decided = spec.coordinate is not None or self.runs_as_written or has_service
        return spec if is_decided else replace(spec, coordinate=True)

    def as_written(self) -> Target:
        """Return the target without coordination.  If possible, do not run its file again."""
        return self.uncoordinated or load(self.spec.text)


Reader = Callable[[Path], tuple[tuple[Compiled, ...], tuple[str, ...]]]


def _load_dedalus(path: Path) -> tuple[tuple[Compiled, ...], tuple[str, ...]]:
    from bloomish.readers.dedalus import read_dedalus

    reading = read_dedalus([path])
    if not reading.program.rules and not reading.program.facts:
        raise BloomishError(f"{path}: this text has no fact and no rule")
    return (Compiled(reading.program, Externals()),), tuple(map(str, reading.warnings))


def _load_pydatalog(path: Path) -> tuple[tuple[Compiled, ...], tuple[str, ...]]:
    from bloomish.readers.pydatalog import read

    return (read(read_text(path), str(path)),), ()


def _load_sql(path: Path) -> tuple[tuple[Compiled, ...], tuple[str, ...]]:
    from bloomish.readers.sql.reader import read_sql_with_errors

    program, errors = read_sql_with_errors(read_text(path), str(path))
    return (program,), errors


READERS: dict[str, Reader] = {
    ".ded": _load_dedalus,
    ".dl": _load_pydatalog,
    ".pydatalog": _load_pydatalog,
    ".sql": _load_sql,
}
"""The readers of other notations, by the suffix of their files."""


def load(target: str) -> Target:
    """Find and compile what a TARGET names; raise BloomishError if something is wrong with it."""
    where, name = split_path_and_name(target)
    suffix = Path(where).suffix.lower()
    if suffix in READERS:
        if name:
            raise BloomishError(f"{target}: a {suffix} file is one program and takes no `:{name}`")
        try:
            programs, warnings = READERS[suffix](_require_file(Path(where)))
        except RecursionError, MemoryError:  # Python's parser raises the second for deep text
            raise BloomishError(
                f"{where}: the file is too large, or an expression is nested deeper than the "
                f"limit of {EXPRESSION} operators"
            ) from None
        return Target(TargetSpec(target), programs, None, warnings, runs_as_written=True)
    path = Path(where)
    folder = path.is_dir() and not (path / "__init__.py").exists()
    if suffix == ".py" or os.sep in where or path.is_file() or folder:
        _require_file(path)
        if suffix != ".py":
            known = ", ".join((".py", *READERS))
            raise BloomishError(f"{where}: not a program file; it ends in one of {known}")
        module = run_file(path)
    else:
        module = import_module(where)
    return _select_from_module(target, module, name)


def source_file(target: str) -> Path | None:
    """Return the file of a TARGET that has been loaded, or None if it has none."""
    where, _ = split_path_and_name(target)
    file = where if Path(where).is_file() else getattr(sys.modules.get(where), "__file__", None)
    return Path(file) if file else None


def split_path_and_name(target: str) -> tuple[str, str]:
    where, colon, name = target.rpartition(":")
    if colon and re.fullmatch(r"[^\W\d]\w*(\.[^\W\d]\w*)*", name):
        return where, name
    if colon and not Path(target).exists():
        raise BloomishError(
            f"{target!r} is not a target", fix="write path/to/file.py:Name or package.module:Name"
        )
    return target, ""


def _require_file(path: Path) -> Path:
    if path.is_dir():
        programs = sorted(path.glob("*.py"))
        example = f", such as {programs[0]}" if programs else ""
        raise BloomishError(f"{path} is a folder; name a file in it{example}")
    if not path.is_file():
        raise BloomishError(f"{path}: there is no such file")
    return path


def all_targets(file: str, module: types.ModuleType) -> list[Target]:
    """Return each cluster that a loaded file defines, and each program that is in none of them."""
    outermost = _top_level_programs(_defined_programs(module))
    alone = [cls for cls in outermost if not hasattr(cls, "_bloomish_claims")]
    targets = []
    for name, cluster in _module_clusters(module).items():
        classes = [role.program for role in cluster.roles.values()]
        if is_module_of(cluster.span.file, module) or any(cls in classes for cls in alone):
            alone = [cls for cls in alone if cls not in classes]
            targets.append(cluster_target(f"{file}:{name}", name, cluster))
    if not targets and len(alone) == 1:
        return [_program_target(file, alone[0])]
    return targets + [_program_target(f"{file}:{cls.__name__}", cls) for cls in alone]


def _module_clusters(module: types.ModuleType) -> dict[str, Cluster]:
    return {name: value for name, value in vars(module).items() if isinstance(value, Cluster)}


def _defined_programs(module: types.ModuleType) -> dict[str, Any]:
    """Return the programs that a module defines, without those that it imports."""
    return {
        name: value
        for name, value in vars(module).items()
        if isinstance(value, ProgramMeta)
        and value is not Program
        and value.__module__ == module.__name__
    }


def _select_from_module(target: str, module: types.ModuleType, name: str) -> Target:
    """Return what `name` stands for in a module; without a name, its only cluster or program."""
    clusters = _module_clusters(module)
    programs = _defined_programs(module)
    if name:
        value: Any = module
        for part in name.split("."):
            value = getattr(value, part, None)
        if isinstance(value, Cluster):
            return cluster_target(target, name, value)
        if isinstance(value, RoleNodes):
            return cluster_target(target, name, Cluster(**{value.program.__name__.lower(): value}))
        if isinstance(value, ProgramMeta):
            return _program_target(target, value)
        raise BloomishError(
            f"{target}: there is no `{name}`; {_available_targets_text(clusters, programs)}"
        )
    if len(clusters) == 1:
        ((only, cluster),) = clusters.items()
        return cluster_target(target, only, cluster)
    if not clusters:
        outer = _top_level_programs(programs)
        if len(outer) == 1:
            return _program_target(target, outer[0])
        if not outer:
            raise BloomishError(f"{target}: no Program class and no Cluster in it")
    where = split_path_and_name(target)[0]
    raise BloomishError(
        f"{target}: which one is meant? {_available_targets_text(clusters, programs)}",
        fix=f"write {where}:{next(iter(clusters or programs))}",
    )


def _program_target(target: str, cls: type[Any]) -> Target:
    lint_declarations(cls)
    return Target(TargetSpec(target), (compiled(cls),), diagnostics=warnings_by_program([cls]))


def cluster_target(target: str, name: str, cluster: Cluster) -> Target:
    compiled_cluster = cluster.compile(name)
    programs = {id(role.program): compiled(role.program) for role in cluster.roles.values()}
    diagnostics = warnings_by_program(role.program for role in cluster.roles.values())
    found = Target(TargetSpec(target), tuple(programs.values()), compiled_cluster, (), diagnostics)
    return replace(
        found,
        runs_as_written=cluster.runs_as_written,
        accepts_missing_proofs=cluster.accepts_missing_proofs,
    )


def _top_level_programs(programs: dict[str, Any]) -> list[Any]:
    """Return the programs that no other program of the module inherits or uses."""
    inner: set[Any] = set()
    for cls in programs.values():
        inner.update(cls.__mro__[1:])
        for declared in class_scope(cls).statements.declared:
            if isinstance(declared, Embedding):
                inner.update(declared._programs)
    return list(dict.fromkeys(cls for cls in programs.values() if cls not in inner))


def _available_targets_text(clusters: dict[str, Any], programs: dict[str, Any]) -> str:
    listed = [f"the cluster {name}" for name in clusters] + [
        f"the program {name}" for name in programs
    ]
    return f"it has {', '.join(listed)}" if listed else "it has no Program class and no Cluster"
