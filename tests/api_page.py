"""Write docs/reference/api.md from the signatures and docstrings of the package.

    python -m tests.api_page

A test holds the page to this.
"""

import builtins
import inspect
import math
import re
import textwrap
from annotationlib import Format, get_annotations
from collections import ChainMap, defaultdict
from collections.abc import Iterator
from pathlib import Path
from pkgutil import resolve_name
from typing import Any

import bloomish

PAGE = Path(__file__).parent.parent / "docs" / "reference" / "api.md"
HEAD = """\
# API reference

<!-- made by `python -m tests.api_page` -->

This page has the signature and the docstring of the functions and classes of `bloomish`, and of
the objects that these return. A `target` is as on [the command line](command-line.md).
[Use a cluster from Python](../how-to/embed.md) and [the language](language.md) have examples.
"""
RETURNED = [
    "bloomish.analysis.check_result:Report",
    "bloomish.analysis.check_result:Verdict",
    "bloomish.runtime.operate.cluster.cluster:RunningCluster",
    "bloomish.runtime.simulation.random.simulate_decorator:SimulatedRun",
    *(
        f"bloomish.runtime.client.state.{name}"
        for name in [
            "map:Map",
            "lock:Lock",
            "lock:Leader",
            "lock:Held",
            "queue:Queue",
            "queue:Job",
            "rate_limiter:Limiter",
            "rate_limiter:Permit",
            "counter:Counter",
            "set:Set",
            "last_write_wins:Latest",
            "leaderboard:Leaderboard",
        ]
    ),
]
"""Classes that users get from a function, and need not import."""
WORDS = """\
[The language](language.md), [types](types.md), [lattices](lattices.md), [modules](modules.md),
[services](services.md) and [claims](claims.md) explain these names:"""
PLUMBING = {
    "Ok": "with_rows",
    "RemoteNode": "checksums drain introduce program_text selected",
    "Token": "sendable without",
    "Watch": "begins begins_again fail updated",
}
"""Methods that only bloomish itself calls."""
WIDTH = 100
PUBLIC = {*bloomish.__all__, *bloomish.LANGUAGE}


def page() -> str:
    """Return the text of the page."""
    names = sorted((one for one in PUBLIC if not one.startswith("__")), key=str.lower)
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
    described: dict[Any, str] = {}
    for title, inside in sections.items():
        parts.append(f"## {title}")
        if title == "Exceptions":
            parts.append("\n".join(_exception(name, objects[name]) for name in inside))
        elif title == "Words of the language":
            words = ", ".join(f"`{_word(name, objects[name])}`" for name in inside)
            parts += [WORDS, f"{words}."]
        else:
            parts += (part for name in inside for part in _entry(name, objects[name], described))
    return "\n\n".join(parts) + "\n"


def _is_exception(thing: Any) -> bool:
    return isinstance(thing, type) and issubclass(thing, Exception)


def _exception(name: str, thing: type[Exception]) -> str:
    """Return the item of an exception, with its nearest public base class."""
    public = (*bloomish.__all__, *vars(builtins))
    base = next(one.__name__ for one in thing.__mro__[1:] if one.__name__ in public)
    return _item(f"{name}({base})", _text(thing, name))


def _word(name: str, thing: Any) -> str:
    """Return a word of the language, with its parameters unless it declares columns."""
    if not inspect.isfunction(thing):
        return name
    return re.sub(r"\(\*args, \*\*\w+\)", "(...)", _signature(name, thing, typed=False))


def _is_called(name: str, thing: Any) -> bool:
    return inspect.isfunction(thing) or (name.islower() and callable(thing))


def _item(code: str, text: str) -> str:
    """Return an item of a list, whose text may have several paragraphs."""
    return f"- `{code}`: {textwrap.indent(text, '    ').lstrip()}" + "\n" * ("\n\n" in text)


def _entry(name: str, thing: Any, described: dict[Any, str]) -> Iterator[str]:
    yield f"### `{name}`"
    if _is_called(name, thing):
        yield f"```text\n{_signature(name, thing, typed=True, width=WIDTH)}\n```"
    yield _text(thing, name)
    if isinstance(thing, type):
        yield from _members(name, thing, described)


def _members(owner: str, kind: type, described: dict[Any, str]) -> Iterator[str]:
    """Yield the fields of a class, and its public methods and properties.

    `described` has the class under which the page has shown each method, so none is shown twice.
    """
    if fields := getattr(kind, "__dataclass_fields__", {}):
        written = ChainMap(*(get_annotations(one, format=Format.STRING) for one in kind.__mro__))
        lines = (f"{name}: {written[name]}" for name in fields if name[0] != "_")
        yield "\n".join(["```text", *lines, "```"])
    items, inherited = [], defaultdict(list)
    for name, member in inspect.getmembers_static(kind):
        function = member.fget if isinstance(member, property) else member
        if name.startswith("_") or name in PLUMBING.get(owner, "").split():
            continue
        if not inspect.isfunction(function) or not function.__doc__:
            continue
        if described.setdefault(function, owner) != owner:
            inherited[described[function]].append(f"`{name}`")
            continue
        shown = _signature(name, function, typed=True) if function is member else name
        items.append(_item(shown, _text(function, name)))
    items += (f"- {', '.join(names)}: as in `{other}`." for other, names in inherited.items())
    if items:
        yield "\n".join(items).rstrip()


def _signature(name: str, function: Any, typed: bool, width: float = math.inf) -> str:
    """Return a call with its parameters, each on a line of its own if they exceed `width`."""
    signature = inspect.signature(function, annotation_format=Format.STRING)
    parameters = [
        one.replace(annotation=_Written(one.annotation) if typed else one.empty)
        if one.annotation is not one.empty
        else one
        for one in signature.parameters.values()
        if one.name != "self"
    ]
    parts = re.sub(r"= <.*?>+(?=[,)])", "= ...", str(inspect.Signature(parameters)))[1:-1]
    returns = typed and inspect.isfunction(function) and signature.return_annotation
    begin = f"{'await ' if inspect.iscoroutinefunction(function) else ''}{name}("
    end = f") -> {returns}" if isinstance(returns, str) and returns not in ("None", "Any") else ")"
    if len(begin + parts + end) > width:
        parts = "".join(f"\n    {one}," for one in re.split(r", (?=\*|\w+[:=])", parts)) + "\n"
    return begin + parts + end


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
