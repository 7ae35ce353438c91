"""Write docs/reference/api.md from the signatures and docstrings of the package.

    python -m tests.api_page

A test holds the page to this.
"""

from __future__ import annotations

import inspect
import re
from collections.abc import Iterator
from pathlib import Path
from pkgutil import resolve_name
from typing import Any

import bloomish

PAGE = Path(__file__).parent.parent / "docs" / "reference" / "api.md"
HEAD = """\
# API reference

<!-- made by `python -m tests.api_page` -->

This page has the signature and the docstring of each name that `bloomish` exports, and of the
objects that these return. [The Python API](python.md) and [the language](language.md) show how
they work together.
"""
RETURNED = [
    "bloomish.analysis.result:Report",
    "bloomish.analysis.result:Verdict",
    "bloomish.runtime.cluster.cluster:RunningCluster",
    "bloomish.runtime.simulation.random.testing:SimulatedRun",
    *(
        f"bloomish.runtime.state.{name}"
        for name in [
            "map:Map",
            "lock:Lock",
            "lock:Leader",
            "lock:Held",
            "queue:Queue",
            "queue:Job",
            "limiter:Limiter",
            "limiter:Permit",
            "counter:Counter",
            "set:Set",
            "latest:Latest",
            "leaderboard:Leaderboard",
        ]
    ),
]
"""Classes that users get from a function, and need not import."""
VALUES = {
    "_": "Any value, in a column of a literal.",
    "here": "The address of this node.",
    "Any": "The type of a column that may hold any value. It is `typing.Any`.",
}
"""Names without a docstring of their own."""
WIDTH = 100


def page() -> str:
    """Return the text of the page."""
    names = sorted((one for one in bloomish.__all__ if not one.startswith("__")), key=str.lower)
    exported = {name: getattr(bloomish, name) for name in names}
    errors = {name for name, one in exported.items() if _is_exception(one)}
    sections = {
        "Functions and connections": [n for n in names if n not in bloomish.LANGUAGE | errors],
        "What they return": [name.partition(":")[2] for name in RETURNED],
        "Exceptions": sorted(errors),
        "Words of the language": [n for n in names if n in bloomish.LANGUAGE - errors],
    }
    objects = exported | {name.partition(":")[2]: resolve_name(name) for name in RETURNED}
    parts = [HEAD.strip()]
    for title, inside in sections.items():
        parts.append(f"## {title}")
        parts += (part for name in inside for part in _entry(name, objects[name]))
    return "\n\n".join(parts) + "\n"


def _is_exception(thing: Any) -> bool:
    return isinstance(thing, type) and issubclass(thing, Exception)


def _entry(name: str, thing: Any) -> Iterator[str]:
    yield f"### `{name}`"
    if name in VALUES:
        yield VALUES[name]
        return
    is_word = name in bloomish.LANGUAGE
    if inspect.isfunction(thing) or (name.islower() and callable(thing)):
        yield _signature(name, thing, typed=not is_word)
    yield _text(thing, name)
    if _is_exception(thing):
        yield f"It is a kind of `{thing.__base__.__name__}`."
    elif isinstance(thing, type) and not is_word:
        yield from _members(name, thing)


def _members(owner: str, kind: type) -> Iterator[str]:
    """Yield the fields of a class, and its public methods and properties."""
    if fields := getattr(kind, "__dataclass_fields__", {}):
        lines = (f"{name}: {one.type}" for name, one in fields.items() if name[0] != "_")
        yield "\n".join(["```text", *lines, "```"])
    for name, member in inspect.getmembers_static(kind):
        function = member.fget if isinstance(member, property) else member
        if name.startswith("_") or not inspect.isfunction(function) or not function.__doc__:
            continue
        yield f"#### `{owner}.{name}`"
        if function is member:
            yield _signature(name, function, typed=True)
        yield _text(function, name)


def _signature(name: str, function: Any, typed: bool) -> str:
    """Return a call with its parameters.  Words of the language get no types."""
    signature = inspect.signature(function)
    parameters = [
        one.replace(annotation=_Written(one.annotation) if typed else one.empty)
        if one.annotation is not one.empty
        else one
        for one in signature.parameters.values()
        if one.name != "self"
    ]
    parts = re.sub(r" at 0x\w+", "", str(inspect.Signature(parameters)))[1:-1]
    returns = typed and inspect.isfunction(function) and signature.return_annotation
    begin = f"{'await ' if inspect.iscoroutinefunction(function) else ''}{name}("
    end = f") -> {returns}" if isinstance(returns, str) else ")"
    if len(begin + parts + end) > WIDTH:
        parts = "".join(f"\n    {one}," for one in re.split(r", (?=\*|\w+[:=])", parts)) + "\n"
    return f"```text\n{begin}{parts}{end}\n```"


class _Written(str):
    """An annotation that is printed as it was written, without quotes."""

    def __repr__(self) -> str:
        return str(self)


def _text(thing: Any, name: str) -> str:
    text = inspect.getdoc(thing)
    assert text, f"{name} has no docstring"
    return re.sub(r"(?<=[.?])  (?=\S)", " ", text)


if __name__ == "__main__":
    PAGE.write_text(page())
