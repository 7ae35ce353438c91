"""Names for programs and collections that are made from other texts."""

import keyword
from collections import Counter
from collections.abc import Iterable
from dataclasses import replace
from pathlib import PureWindowsPath

from bloomish import ir


def program_name(filename: str, otherwise: str) -> str:
    """Return a file's name in CamelCase, or `otherwise` if that is no valid class name."""
    stem = PureWindowsPath(filename).name.split(".")[0]
    name = "".join(part.capitalize() for part in stem.replace("-", "_").split("_"))
    return name if name.isidentifier() and not keyword.iskeyword(name) else otherwise


def unique_name(stem: str, taken: set[str]) -> str:
    """Return `stem`, with a number appended if it is taken.  Add the result to `taken`."""
    name = stem
    number = 1
    while name in taken:
        number += 1
        name = f"{stem}_{number}"
    taken.add(name)
    return name


def name_rules_by_head(rules: Iterable[ir.Rule]) -> tuple[ir.Rule, ...]:
    """Name each rule after its head, and number those with the same head."""
    numbers = Counter[str]()
    found = []
    for rule in rules:
        numbers[rule.head] += 1
        found.append(replace(rule, name=f"{rule.head}_{numbers[rule.head]}"))
    return tuple(found)
