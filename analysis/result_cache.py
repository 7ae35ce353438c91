"""Remembers coordinated programs, compiled services and plans, because finding them takes long.

They are files in the user's cache folder.  The name of a file depends on the program, on what was
asked for, and on bloomish itself.  So a file is never out of date.  It can be deleted at any time.
The name does not depend on the numbers of lines: see `moved_lines.py`.
"""

from __future__ import annotations

import fcntl
import json
import logging
import os
import pickle
import re
import stat
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import cache, lru_cache
from hashlib import blake2b
from pathlib import Path
from tempfile import NamedTemporaryFile
from typing import TYPE_CHECKING, Any, cast

from bloomish import ir
from bloomish.analysis.cache_folder import cache_folder
from bloomish.analysis.coordination.editing.steps import steps_of, with_steps
from bloomish.analysis.coordination.plan.saved_plan import steps_as_data, steps_from_data
from bloomish.analysis.moved_lines import LineMoves, movable_lines, with_ranks
from bloomish.ir.json import from_json, to_json
from bloomish.ir.python_references import Externals
from bloomish.notation.cluster import CompiledCluster
from bloomish.targets.program_loading import Target
from bloomish.targets.python_reference_lookup import find_externals
from bloomish.targets.target_spec import TargetSpec

if TYPE_CHECKING:
    from bloomish.analysis.coordination.plan.coordination_plan import LogKind

PlannedDeployment = tuple[CompiledCluster, tuple[str, ...]]
"""A coordinated deployment, and the warnings about it."""
logger = logging.getLogger("bloomish.coordination")
PACKAGE = Path(ir.__file__).parent.parent
MOST_CACHED_FILES = 200
"""The newest files of each kind are kept, up to this number."""
RECENT = 3600.0
"""Any file that was used within this many seconds is kept, too."""
_IN_MEMORY = 8
"""How many files of each kind stay decoded.  Nodes in one process then share their program."""
_CHECKSUM_BYTES = 16
_NO_SOURCE = ("__pycache__", "engine")
"""Folders without Python source."""
_FILE_OF_SPAN = re.compile(r'(?<="is": "Span", "file": )"(?:[^"\\]|\\.)*"')


def plan_cache_file(plain: Target, spec: TargetSpec, log: LogKind, *more: str) -> Path:
    """Return where the coordinated form of a program is remembered.  `more` has other options."""
    return _cache_file_for(spec.mechanism, str(spec.shards), log, *more, program_key(plain))


def program_key(target: Target) -> str:
    """Return the rules of a target as text.

    The text is the same however the user names the file, and however many lines lie between rules.
    """
    text = with_ranks(program_text(target))
    return _with_files(text, _real_paths(text))


def program_text(target: Target) -> str:
    """Return a target as JSON, with the places of its statements."""
    return to_json(target.cluster.deployment if target.cluster else target.programs[0].program)


def _real_paths(text: str) -> dict[str, str]:
    """Map each file that the spans in a text name to its real path.  Both are quoted."""
    return {
        quoted: json.dumps(os.path.realpath(file), ensure_ascii=False)
        for quoted in {*_FILE_OF_SPAN.findall(text)}
        if os.path.isfile(file := json.loads(quoted))
    }


def _with_files(text: str, files: Mapping[str, str]) -> str:
    return _FILE_OF_SPAN.sub(lambda found: files.get(found[0], found[0]), text)


def _cache_file_for(*question: str, suffix: str = ".json") -> Path:
    text = "\n".join([bloomish_source_fingerprint(), *question])
    return cache_folder() / f"{blake2b(text.encode(), digest_size=16).hexdigest()}{suffix}"


@cache
def bloomish_source_fingerprint() -> str:
    """Return a text that changes with every change of bloomish."""
    files = []
    # In a clone, some folders of the package are links.
    for folder, inner, names in os.walk(PACKAGE.resolve(), followlinks=True):
        inner[:] = (folder_name for folder_name in inner if folder_name not in _NO_SOURCE)
        files += [f"{folder}/{file_name}" for file_name in names if file_name.endswith(".py")]
    return "\n".join(f"{path} {os.stat(path).st_mtime_ns}" for path in sorted(files))


def cached_plan(
    file: Path, plain: Target, find_out: Callable[[], PlannedDeployment]
) -> PlannedDeployment:
    """Return the deployment that a file caches.  It names files and lines as `plain` does.

    If there is none, compute it with `find_out`, and write the file.
    """
    source = program_text(plain)
    real = {old: new for old, new in _real_paths(source).items() if old != new}
    as_named = {new: old for old, new in real.items()}
    lines = movable_lines(source)

    def read(data: bytes) -> PlannedDeployment | None:
        old, steps, text = data.decode().split("\n", 2)
        moves = LineMoves(json.loads(old), lines)
        found = deserialize_plan(moves.in_json(_with_files(text, as_named)), plain)
        if found is None:
            return None
        cluster = with_steps(found[0], steps_from_data(json.loads(steps)))
        return cluster, tuple(map(moves.in_message, found[1]))

    def written(plan: PlannedDeployment) -> bytes:
        head = map(json.dumps, ([*lines.values()], steps_as_data(steps_of(plan[0]))))
        return "\n".join((*head, _with_files(serialize_plan(plan), real))).encode()

    return _read_or_compute(file, find_out, read, written)


def cached_message(question: str, plain: Target, find_out: Callable[[], str]) -> str:
    """Return a text about a target, and compute it only once.  It names the present lines."""
    lines = movable_lines(program_text(plain))
    old, text = cached_json(question, lambda: ([*lines.values()], find_out()))
    return LineMoves(old, lines).in_message(text)


def cached_json(question: str, find_out: Callable[[], Any]) -> Any:
    """Return the answer to a question in its JSON form, and compute it only once."""
    return _read_or_compute(
        _cache_file_for(question), find_out, _parse_json, lambda value: json.dumps(value).encode()
    )


def cached_object[T](question: str, find_out: Callable[[], T]) -> T:
    """Return the answer to a question, and cache it as a pickle.

    The caller must not change the answer, because it is shared.  A process gets the same object
    each time, so what is cached by the identity of a program stays valid.
    """
    file = _cache_file_for(question, suffix=".pickle")
    answers = _answers_in_memory(file)
    if not answers:
        if _is_private_folder(file.parent):
            answers.append(
                _read_or_compute(file, find_out, _unpickle_with_checksum, _pickle_with_checksum)
            )
        else:
            answers.append(find_out())
    return cast(T, answers[0])


@lru_cache(_IN_MEMORY)
def _answers_in_memory(file: Path) -> list[object]:
    """Return the list that holds the answer in a cache file, once this process has that answer."""
    return []


def _is_private_folder(folder: Path) -> bool:
    """Return whether only this user can put files into a folder.  Reading a pickle runs code."""
    if not hasattr(os, "geteuid"):  # in a browser
        return False
    try:
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        status = folder.stat()
    except OSError:
        return False
    return status.st_uid == os.geteuid() and not status.st_mode & (stat.S_IWGRP | stat.S_IWOTH)


def _read_or_compute[T](
    file: Path,
    find_out: Callable[[], T],
    read: Callable[[bytes], T | None],
    written: Callable[[T], bytes],
) -> T:
    """Return what a file holds, or compute it.

    If nodes start together, one computes it while the others wait.
    """

    def cached_result() -> T | None:
        return read(file.read_bytes()) if file.exists() else None

    try:
        # Readers need no lock, because the file appears as a whole.
        if (found := cached_result()) is not None:
            with suppress(OSError):
                os.utime(file)
            return found
        file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        with file.with_suffix(".lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if (found := cached_result()) is None:
                found = find_out()
                _write_atomically(file, written(found))
            return found
    except OSError as fault:
        logger.info("plans are not remembered: %s", fault)
        return find_out()


def _parse_json(text: bytes) -> Any:
    with suppress(ValueError):
        return json.loads(text)


def _pickle_with_checksum(value: object) -> bytes:
    data = pickle.dumps(value)
    return _checksum(data) + data


def _unpickle_with_checksum(content: bytes) -> Any:
    """Return what `_pickle_with_checksum` wrote, or None if the file is damaged."""
    checksum = content[:_CHECKSUM_BYTES]
    data = content[_CHECKSUM_BYTES:]
    return pickle.loads(data) if checksum == _checksum(data) else None


def _checksum(data: bytes) -> bytes:
    return blake2b(data, digest_size=_CHECKSUM_BYTES).digest()


def serialize_plan(planned: PlannedDeployment) -> str:
    """Return a deployment and its warnings as text."""
    return f"{json.dumps(planned[1])}\n{to_json(planned[0].deployment)}"


_deployment_in = lru_cache(_IN_MEMORY)(from_json)


def deserialize_plan(text: str, plain: Target | None = None) -> PlannedDeployment | None:
    """Return the deployment in a text, or None if its functions are missing."""
    warnings, _, text = text.partition("\n")
    deployment = _deployment_in(text)
    assert isinstance(deployment, ir.Deployment)
    cluster = with_externals(deployment, plain)
    return None if cluster is None else (cluster, tuple(json.loads(warnings)))


def with_externals(deployment: ir.Deployment, plain: Target | None) -> CompiledCluster | None:
    """Return the coordinated form of `plain` with its functions, or None if some are missing.

    The user's functions are those of `plain`.  Their paths may lead nowhere, or to newer ones.
    """
    externals: dict[str, Externals] = {}
    for role in deployment.roles:
        own = _written_externals(plain, role.name)
        program = role.program
        inserted = replace(
            program,
            functions=tuple(one for one in program.functions if one.name not in own.functions),
            lattices=tuple(one for one in program.lattices if one.name not in own.lattices),
        )
        if (found := find_externals(inserted)) is None:
            return None
        externals[role.name] = Externals(
            {**found.functions, **own.functions}, {**found.lattices, **own.lattices}
        )
    return CompiledCluster(deployment, externals)


def _written_externals(plain: Target | None, role: str) -> Externals:
    if plain is None:
        return Externals()
    if plain.cluster is None:
        return plain.programs[0].externals
    return plain.cluster.externals.get(role, Externals())


def _write_atomically(file: Path, content: bytes) -> None:
    with NamedTemporaryFile(dir=file.parent, delete=False) as draft:
        draft.write(content)
    Path(draft.name).replace(file)
    # Clean up after one write in 16, because the folder may have thousands of files.
    if file.name.startswith("0"):
        _evict_old_files(file.parent, file.suffix)


def _evict_old_files(folder: Path, suffix: str) -> None:
    with suppress(FileNotFoundError):  # another process forgets the same files
        known = sorted((path.stat().st_mtime, path) for path in folder.glob(f"*{suffix}"))
        for used, path in known[:-MOST_CACHED_FILES]:
            if abs(time.time() - used) > RECENT:
                path.unlink()
                path.with_suffix(".lock").unlink(missing_ok=True)
