"""Generates releases of a service that only add things to each other, and says what they mean.

Any set of `ADDITIONS` is a release.  A call means the same in each release that can take it.  So
`Books` judges all of them: it is one machine that always runs the release with all additions.
"""

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

ADDITIONS = ("memo", "level", "notes", "names")
"""A column with its parameter; a column and an operation that sets it; a table; other names."""
OPERATIONS = ("pay", "mend", "void", "promote", "note")


class Release(NamedTuple):
    groups: int
    is_free: bool
    additions: frozenset[str] = frozenset()

    @property
    def table(self) -> str:
        return "bills" if "names" in self.additions else "paid"

    def takes(self, step: Step) -> bool:
        """Return whether this release has the operation and the parameters of a call."""
        return step.needs in ("", *self.additions)

    def source(self) -> str:
        def only(addition: str, text: str) -> str:
            return text * (addition in self.additions)

        table, cents = self.table, only("names", "amount") or "cents"
        typed = f"{cents}=" + (only("names", 'Renamed(int, "cents")') or "int")
        memo = only("memo", ', memo=Default(str, "")')
        columns = f"user=Key(str), {typed}{memo}" + only("level", ", level=Default(int, 7)")
        calls = {"pay": f", {typed}{memo}", "mend": ", n=int", "void": ""}
        calls |= {"promote": ", n=int"} if "level" in self.additions else {}
        calls |= {"note": ", n=int"} if "notes" in self.additions else {}
        lines = [
            f'partition(by="user", groups={self.groups})' * bool(self.groups),
            f"{table} = table({columns}" + only("names", ', renamed="paid"') + ")",
            only("notes", "notes = table(user=Key(str), n=int)"),
            "effects = counter(user=str)",
            *(f"{name} = operation(user=str, shop=str{more})" for name, more in calls.items()),
            *(f"effects.add(shop, 1) <+ {name}(shop=shop)" for name in calls),
            f"{table}(user=user, {cents}=n{only('memo', ', memo=memo')}) <+- "
            f"pay(user, _, n{only('memo', ', memo')})",
            f"{table}(user).set({cents}=n) <+ mend(user, _, n)",
            f"{table}(user) <- void(user, _)",
            only("level", f"{table}(user).set(level=n) <+ promote(user, _, n)"),
            only("notes", "notes(user, n) <+- note(user, _, n)"),
        ]
        return _HEAD + "".join(f"    {line}\n" for line in lines if line)


_HEAD = """
from bloomish import *
from bloomish import _
memo, n, shop, user = variables("memo n shop user")
class Books(Service, offline=True):
"""


class Step(NamedTuple):
    """A call with its idempotency key."""

    key: str
    operation: str
    user: str
    shop: str
    number: int
    memo: str = ""

    @property
    def needs(self) -> str:
        """The addition without which no release can take it."""
        return (
            "memo" if self.memo else {"promote": "level", "note": "notes"}.get(self.operation, "")
        )

    @property
    def arguments(self) -> tuple[Any, ...]:
        number = [self.number] * (self.operation != "void")
        return (self.user, self.shop, *number, *[self.memo] * bool(self.memo))


@dataclass
class Books:
    """The tables of one machine."""

    paid: dict[str, dict[str, Any]] = field(default_factory=dict)
    notes: dict[str, int] = field(default_factory=dict)
    effects: Counter[str] = field(default_factory=Counter)

    def apply(self, step: Step) -> None:
        self.effects[step.shop] += 1
        if step.operation == "pay":
            self.paid[step.user] = {"cents": step.number, "memo": step.memo, "level": 7}
        elif step.operation == "void":
            self.paid.pop(step.user, None)
        elif step.operation == "note":
            self.notes[step.user] = step.number
        else:
            self.paid[step.user]["cents" if step.operation == "mend" else "level"] = step.number

    def forget(self, additions: frozenset[str]) -> None:
        """Drop what these additions have stored."""
        if "notes" in additions:
            self.notes.clear()
        for row in self.paid.values():
            row |= {name: one for name, one in (("memo", ""), ("level", 7)) if name in additions}

    def are_in(self, rows: Callable[[str], Sequence[Any]]) -> bool:
        """Return whether the tables of the release with all additions say the same."""
        return [sorted(rows(name)) for name in ("bills", "notes", "effects")] == [
            sorted((user, *row.values()) for user, row in self.paid.items()),
            sorted(self.notes.items()),
            sorted(self.effects.items()),
        ]
