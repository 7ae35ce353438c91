"""Formulas as circuits: literals, joined by "and" and "or".

A literal is a number, and its negation is the negative number, as in every SAT solver.  Equal
formulas get the same literal, and formulas with a known value become constants.  So most rows that
stay the same from tick to tick need no new literals.
"""

from collections.abc import Iterable, Iterator

TRUE, FALSE = 1, -1


class Circuit:
    """Literals, and how they are defined."""

    def __init__(self) -> None:
        self._last = TRUE
        self._inputs: dict[int, tuple[int, ...]] = {}
        """For each literal that is a conjunction: its parts."""
        self._known: dict[tuple[int, ...], int] = {}

    def __len__(self) -> int:
        return self._last

    def new_variable(self) -> int:
        """Return a literal that is free to be true or false."""
        self._last += 1
        return self._last

    def all_of(self, parts: Iterable[int]) -> int:
        """Return a literal that is true if all `parts` are true."""
        distinct = set(parts)
        distinct.discard(TRUE)
        if FALSE in distinct or any(-part in distinct for part in distinct):
            return FALSE
        if len(distinct) < 2:
            return distinct.pop() if distinct else TRUE
        key = tuple(sorted(distinct))
        literal = self._known.get(key)
        if literal is None:
            literal = self._known[key] = self.new_variable()
            self._inputs[literal] = key
        return literal

    def any_of(self, parts: Iterable[int]) -> int:
        """Return a literal that is true if at least one of the `parts` is true."""
        return -self.all_of([-part for part in parts])

    def defining_clauses(self, roots: Iterable[int]) -> Iterator[list[int]]:
        """Yield the clauses that define these literals and everything that they depend on."""
        yield [TRUE]
        waiting = [abs(root) for root in roots]
        done = set[int]()
        while waiting:
            literal = waiting.pop()
            if literal in done:
                continue
            done.add(literal)
            if parts := self._inputs.get(literal):
                yield [literal, *(-part for part in parts)]
                for part in parts:
                    yield [-literal, part]
                    waiting.append(abs(part))

    def evaluate(self, true: Iterable[int]) -> list[bool]:
        """Return the value of every literal, given the free literals that are `true`.

        The list is indexed by literal.  All other free literals are false.
        """
        values = [False] * (self._last + 1)
        values[TRUE] = True
        for literal in true:
            values[literal] = True
        for literal, parts in self._inputs.items():
            values[literal] = all(values[part] if part > 0 else not values[-part] for part in parts)
        return values
