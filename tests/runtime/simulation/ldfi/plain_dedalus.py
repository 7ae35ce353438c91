"""Runs the programs of `random_dedalus.py` under all faults, without any code of the product.

The search and `--exhaustive` share the reader, the joins and the meaning of `pre` and `post`.  A
mistake there would hide itself if they were only compared with each other.
"""

import operator
import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence, Set
from dataclasses import dataclass
from itertools import combinations, product
from typing import Any

Rows = defaultdict[str, set[tuple[Any, ...]]]
Values = dict[str, Any]

ATOM = re.compile(r"(notin )?(\w+)\(([^)]*)\)(?:@(\w+))?")
TEST = re.compile(r"N (==|<|>) (\d)")
TESTS = {"==": operator.eq, "<": operator.lt, ">": operator.gt}
AGGREGATES = {"count<X>": len, "max<X>": max, "min<X>": min}
ORDER = ("peer", "e", "cp0", "p0", "cp1", "p1", "cp2", "p2", "cp3", "p3", "post", "pre")
"""Within a tick, a relation only depends on earlier ones."""


@dataclass(frozen=True)
class Atom:
    negated: str
    name: str
    terms: list[str]
    when: str


class PlainProgram:
    """A program, and the nodes that run it."""

    def __init__(self, text: str, nodes: Sequence[str], ticks: int, frozen: bool) -> None:
        self.nodes, self.ticks, self.frozen = nodes, ticks, frozen
        self.rules = []
        for line in text.splitlines():
            head, *body = (Atom(a, b, c.split(", "), d) for a, b, c, d in ATOM.findall(line))
            self.rules.append((head, body, TEST.findall(line)))
        self.rules.sort(
            key=lambda rule: (bool(rule[1] and rule[0].when), ORDER.index(rule[0].name))
        )
        self.goals = self.run({}, set())["post"]

    def can_break(self, lossy_ticks: int, crashes: int) -> bool:
        """Return whether some faults within these bounds break the program."""
        links = [(a, b) for a in self.nodes for b in self.nodes if a != b]
        messages = [(a, b, tick) for a, b in links for tick in range(1, lossy_ticks + 1)]
        return any(
            self.breaks(dict(zip(victims, times, strict=True)), set(lost))
            for count in range(crashes + 1)
            for victims in combinations(self.nodes, count)
            for times in product(range(1, self.ticks + 1), repeat=count)
            for size in range(len(messages) + 1)
            for lost in combinations(messages, size)
        )

    def breaks(self, crashed: Mapping[str, int], lost: Set[tuple[str, str, int]]) -> bool:
        """Return whether these faults take a row from `post` that `pre` still has."""
        last = self.run(crashed, lost)
        return bool(self.goals & last["pre"] - last["post"])

    def run(self, crashed: Mapping[str, int], lost: Set[tuple[str, str, int]]) -> Rows:
        """Return the rows of the last tick."""
        ticks: list[Rows] = [defaultdict(set) for _ in range(self.ticks + 2)]
        for now in range(1, self.ticks + 1):
            down = {node for node, time in crashed.items() if time <= now}
            deaf = {node for node, time in crashed.items() if self.frozen and time <= now + 1}
            ticks[now]["crash"] = {(one, *crash) for one in self.nodes for crash in crashed.items()}
            for head, body, tests in self.rules:
                if not body:
                    ticks[int(head.when)][head.name].add(tuple(t.strip('"') for t in head.terms))
                    continue
                groups = defaultdict(set)
                for values in self._matches(body, ticks, now):
                    here, there = values["A"], values[head.terms[0]]
                    stopped = here in down or there in deaf or (here, there, now) in lost
                    if (self.frozen and here in down) or (here != there and stopped):
                        continue
                    if all(TESTS[sign](values["N"], int(bound)) for sign, bound in tests):
                        groups[there].add(values.get(head.terms[1], values.get("X")))
                for node, found in groups.items():
                    total = AGGREGATES.get(head.terms[1])
                    made = [total(found)] if total else found
                    ticks[now + bool(head.when)][head.name] |= {(node, one) for one in made}
        return ticks[self.ticks]

    def _matches(self, body: Sequence[Atom], ticks: Sequence[Rows], now: int) -> list[Values]:
        found = [{"A": node} for node in self.nodes]
        for atom in sorted(body, key=lambda atom: atom.negated):
            rows = ticks[int(atom.when or now)][atom.name]
            if atom.negated:
                found = [values for values in found if not any(_fitting(atom, rows, values))]
            else:
                found = [more for values in found for more in _fitting(atom, rows, values)]
        return found


def _fitting(atom: Atom, rows: Set[tuple[Any, ...]], values: Values) -> Iterator[Values]:
    for row in rows:
        more = dict(values)
        pairs = zip(atom.terms, row, strict=True)
        if all(term == "_" or more.setdefault(term, value) == value for term, value in pairs):
            yield more
