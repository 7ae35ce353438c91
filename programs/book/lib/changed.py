"""Defines a program as a copy of another program with a few lines changed, written as a diff.

cluster = changed(__file__, '''
- done(number) <= acked(number, replicas) & (size(replicas) == size(backups))
+ done(number) <= put(number, _)
''')
"""

import io
import linecache
import re
import sys
import tokenize
import types
from collections.abc import Sequence
from importlib import import_module
from pathlib import Path

import bloomish
from bloomish import BloomishError, Cluster

PROGRAMS = "bloomish.programs."


def changed(file: str, difference: str, *, of: str = "system", module: str = "") -> Cluster:
    """Return the cluster of a program that stands beside `file`, with some lines changed.

    `difference` has the lines as `diff` prints them: `-` before a line that goes, `+` before a new
    one, and a space before a line that stays.  An empty line separates places.

    `of` names the program.  If the lines are not there but in a program that it imports, `module`
    names that one.
    """
    original = Path(file).with_name(f"{of}.py")
    copy = f"{original.parent.name}_changed"
    if not module:
        return _cluster(_run(copy, original, difference))
    imported = import_module(module).__file__
    assert imported is not None
    # Import the modules that depend on the changed program again, so that they see the change.
    ours = {name: sys.modules.pop(name) for name in list(sys.modules) if name.startswith(PROGRAMS)}
    try:
        _run(module, Path(imported), difference)
        return _cluster(_run(copy, original, ""))
    finally:
        for name in [name for name in sys.modules if name.startswith(PROGRAMS)]:
            del sys.modules[name]
        sys.modules.update(ours)


def _cluster(module: types.ModuleType) -> Cluster:
    cluster: Cluster = module.cluster
    return cluster


def changed_text(path: Path, difference: str) -> str:
    """Return the text of a program file with some lines changed.

    New lines may use words of the language that the program does not import yet.
    """
    text = path.read_text(encoding="utf-8")
    lines = text.splitlines()
    for place in filter(None, difference.strip("\n").split("\n\n")):
        lines = _replaced(lines, place.splitlines(), path)
    changed = "".join(f"{line}\n" for line in lines)
    added = re.findall(r"\w+", " ".join(re.findall(r"(?m)^\+.*", difference)))
    tokens = tokenize.generate_tokens(io.StringIO(text).readline)  # so comments do not count
    missing = (bloomish.LANGUAGE & set(added)) - {token.string for token in tokens}
    if missing:
        imported = f"\\1{', '.join(sorted(missing))}, \\2"
        changed = re.sub(r"(?m)^(from bloomish import \(?)(.*)$", imported, changed, count=1)
    return changed


def _run(name: str, path: Path, difference: str) -> types.ModuleType:
    """Run a changed copy of a program file as a module."""
    text = changed_text(path, difference)
    file = f"{path} (changed)"
    linecache.cache[file] = len(text), None, text.splitlines(keepends=True), file
    module = types.ModuleType(name)
    module.__file__ = file
    sys.modules[name] = module
    exec(compile(text, file, "exec", dont_inherit=True), module.__dict__)
    return module


def _replaced(lines: Sequence[str], difference: Sequence[str], path: Path) -> list[str]:
    """Return the lines with one place changed; how far they are indented does not matter."""
    old = [line[1:].strip() for line in difference if line[0] in "- "]
    new = [line[1:] for line in difference if line[0] in "+ "]
    stripped = [line.strip() for line in lines]
    found = [at for at in range(len(lines)) if stripped[at : at + len(old)] == old]
    if not old or len(found) != 1:
        raise BloomishError(
            f"{path.name} has these lines {len(found)} times, not once:\n  "
            + "\n  ".join(old)
            + "\n  help: copy them from the file, and put `-` or a space before each"
        )
    start = lines[found[0]]
    indent = start[: len(start) - len(start.lstrip())]
    begins = min((len(line) - len(line.lstrip()) for line in new), default=0)
    return [
        *lines[: found[0]],
        *(indent + line[begins:] for line in new),
        *lines[found[0] + len(old) :],
    ]
