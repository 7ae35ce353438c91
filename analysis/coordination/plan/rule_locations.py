"""Names rules by their source lines, in the texts that a user reads.

The planner calls a rule by its id, such as `waiting_3`, which stands nowhere in the user's file.
"""

import os
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from bloomish import ir
from bloomish.ir.errors import location_text

_NAME = re.compile(r"(`?)\b([^\W\d][\w.]*\w)\1")
_LOCATIONS_IN_ONE_FILE = re.compile(r"(?<![\w./-])([\w./-]+):\d+(?:, \1:\d+)+")


class _RuleSource(NamedTuple):
    role: str
    head: str
    span: ir.Span
    location: str


@dataclass(frozen=True, slots=True)
class RuleLocations:
    """Where the rules of a deployment stand.  Two roles may each have a rule with one id."""

    sources: Mapping[str, Sequence[_RuleSource]] = field(default_factory=dict)
    collections: frozenset[str] = frozenset()
    """The names of the collections.  In a text, such a name never means a rule."""

    @classmethod
    def of(cls, deployment: ir.Deployment) -> RuleLocations:
        rules = [(role.name, rule) for role in deployment.roles for rule in role.program.rules]
        located = [(role, rule) for role, rule in rules if has_source(rule.span)]
        files = {rule.span.file for _, rule in located}
        are_names_unique = len({*map(os.path.basename, files)}) == len(files)
        sources: dict[str, list[_RuleSource]] = {}
        for role, rule in located:
            location = location_text(rule.span)
            if are_names_unique:
                location = os.path.basename(location)
            source = _RuleSource(role, rule.head, rule.span, location)
            sources.setdefault(rule.name, []).append(source)
        collections = frozenset(
            collection.name for role in deployment.roles for collection in role.program.collections
        )
        return cls(sources, collections)

    def with_meaning(self, rule: str, span: ir.Span) -> RuleLocations:
        """Return the locations for a text in which the id `rule` means the rule at `span`."""
        meant = [source for source in self.sources.get(rule, ()) if source.span == span]
        return replace(self, sources={**self.sources, rule: meant}) if meant else self

    def locate(self, rules: Iterable[str], roles: Collection[str] = ()) -> str:
        """Return the lines of some rules, as in `shop.py:12, 14`."""
        locations = dict.fromkeys(self._location_of(rule, roles) for rule in rules)
        return without_repeated_files(", ".join(locations))

    def rewrite(self, text: str, roles: Collection[str] = ()) -> str:
        """Return a text with a source line in place of each rule's id.

        Give `roles` only if the text is about their rules.  Otherwise an id of several roles means
        the one whose collection the text names.  If that is unclear, all their lines are given.
        """
        names = {found[2] for found in _NAME.finditer(text)}

        def located(found: re.Match[str]) -> str:
            name = found[2]
            if name not in self.sources or name in self.collections:
                return found[0]
            named = [role for role, head, *_ in self.sources[name] if f"{role}.{head}" in names]
            return self._location_of(name, roles or named)

        return without_repeated_files(_NAME.sub(located, text))

    def _location_of(self, rule: str, roles: Collection[str]) -> str:
        sources = self.sources.get(rule, ())
        meant = [source for source in sources if source.role in roles] or sources
        return " or ".join(dict.fromkeys(source.location for source in meant)) or rule


def has_source(span: ir.Span) -> bool:
    """Return whether a user can look a rule up.  Code that was run with `exec` has no file."""
    return bool(span.file and span.line) and span.file != "<string>"


def without_repeated_files(text: str) -> str:
    """Shorten `shop.py:14, shop.py:12` to `shop.py:12, 14`."""

    def shortened(found: re.Match[str]) -> str:
        lines = sorted({int(location.rpartition(":")[2]) for location in found[0].split(", ")})
        return f"{found[1]}:{', '.join(map(str, lines))}"

    return _LOCATIONS_IN_ONE_FILE.sub(shortened, text)
