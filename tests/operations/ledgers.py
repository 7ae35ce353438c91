"""Generates versions of a service that stores payments, each with some changes to the one before.

Every version means the same: `pay` stores one payment, and credits it to a shop.  `payments_in`
reads that meaning from the tables of any version, in plain Python.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from random import Random
from typing import Any, NamedTuple


class Payment(NamedTuple):
    key: str
    user: str
    shop: str
    cents: int


@dataclass(frozen=True)
class Ledger:
    """What differs between versions."""

    groups: int = 0
    is_free: bool = False
    # The call.
    amount: str = "cents"
    former_amount: str = ""
    amount_type: str = "int"
    has_caller: bool = False
    notes: int = 0
    """How many parameters, and columns of the answer, have been added with a default."""
    # The tables.
    scale: int = 1
    is_text: bool = False
    is_split: bool = False
    has_legacy: bool = True
    has_level: bool = False
    migration: str = ""
    """The declaration and the rules of the migration with which this version begins."""
    earlier: int = 0
    """How many versions there were."""

    def tables(self) -> dict[str, str]:
        stored = f"word=str, stored={'str' if self.is_text else 'int'}"
        legacy = f", legacy={self.amount_type}" * self.has_legacy
        level = ", level=Default(int, 7)" * self.has_level
        key = "user=Key(str), id=Key(str)"
        if not self.is_split:
            return {"payments": f"table({key}, {stored}, shop=str{legacy}{level})"}
        return {
            "payments": f"table({key}, {stored}{legacy}{level})",
            "shops": f"table({key}, shop=str)",
        }

    def puts(self, cents: str, body: str) -> Iterator[str]:
        """Yield the rules that store a payment."""
        stored = f"{cents} * {self.scale}"
        stored = f'formatted("{{}}", {stored})' if self.is_text else stored
        more = ", shop" * (not self.is_split) + ", 0" * self.has_legacy
        yield f"payments(user, id_, word, {stored}{more}) <+ {body}"
        if self.is_split:
            yield f"shops(user, id_, shop) <+ {body}"

    def source(self) -> str:
        amount = self.amount_type
        if self.former_amount:
            amount = f'Renamed({amount}, "{self.former_amount}")'
        notes = "".join(f', note{number}=Default(str, "none")' for number in range(self.notes))
        user = "" if self.has_caller else "user=str, "
        call = f"pay(shop=shop, word=word, {self.amount}=n)"
        call += " & (user == caller())" if self.has_caller else " & pay(user=user)"
        ordered = "" if self.is_free else ", ordered=True"
        cents = "whole(n)" if self.amount_type == "float" else "n"
        lines = [
            *[f'partition(by="user", groups={self.groups})'] * bool(self.groups),
            *(f"{name} = {table}" for name, table in self.tables().items()),
            "credit = counter(user=str)",
            "only = table(user=Key(str), word=str)",
            f"pay = operation({user}shop=str, word=str, {self.amount}={amount}{notes}{ordered})"
            f".returns(word=str{notes})",
            *(
                rule.replace("(user,", "(caller(),") if self.has_caller else rule
                for rule in self.puts(cents, f"{call} & pay.id(id_)")
            ),
            f"credit.add(shop, {cents} * {self.scale}) <+ {call}",
            f"pay.answer(word) <= {call}",
            *self.migration.splitlines(),
        ]
        return _HEAD + "".join(f"    {line}\n" for line in lines)


_HEAD = """
from bloomish import *
id_, n, shop, user, word = variables("id_ n shop user word")
@function
def whole(number: float) -> int:
    return int(number)
@function
def parsed(text: str) -> int:
    return int(text)
class Ledger(Service, offline=True):
"""

CHANGES: dict[str, Callable[[Ledger], Ledger]] = {
    "rename": lambda one: replace(one, amount=f"{one.amount}_", former_amount=one.amount),
    "tidy": lambda one: replace(one, former_amount=""),
    "widen": lambda one: replace(one, amount_type="float"),
    "default": lambda one: replace(one, notes=one.notes + 1),
    "caller": lambda one: replace(one, has_caller=True),
    "column": lambda one: replace(one, has_level=True),
    "scale": lambda one: replace(one, scale=one.scale * 10),
    "retype": lambda one: replace(one, is_text=not one.is_text),
    "split or merge": lambda one: replace(one, is_split=not one.is_split),
    "drop": lambda one: replace(one, has_legacy=False),
}
LONER = "loner"
"""A migration with `may_conflict` fails if this user has made two payments."""


def changed(old: Ledger, changes: Sequence[str], may_conflict: bool) -> Ledger:
    """Return the next version, with a migration if it needs one."""
    new = replace(old, migration="", earlier=old.earlier + 1)
    for name in sorted(changes, key="tidy".__ne__):  # a new `Renamed` stays for one version
        new = CHANGES[name](new)
    wider = replace(old, has_level=new.has_level, amount_type=new.amount_type)
    stays = (new.scale, new.tables()) == (old.scale, wider.tables())
    if stays and not may_conflict:
        return new
    name = f"step{new.earlier}"
    tables = "".join(f"{table}={declared}, " for table, declared in old.tables().items())
    body = f"{name}.payments(user=user, id=id_, word=word, stored=n)"
    body += f" & {name}.{'shops' if old.is_split else 'payments'}(user=user, id=id_, shop=shop)"
    lines = [
        f"{name} = migration({tables}credit=counter(user=str))",
        *new.puts(f"({'parsed(n)' if old.is_text else 'n'} // {old.scale})", body),
        f"credit.add(user, n * {new.scale // old.scale}) <+ {name}.credit(user, n)",
        *[f'only(user, word) <+ {body} & (user == "{LONER}")'] * may_conflict,
    ]
    return replace(new, migration="\n".join(lines))


def some_changes(chance: Random) -> list[str]:
    return chance.sample(sorted(CHANGES), chance.randint(2, 5))


def payments_in(
    ledger: Ledger, rows: Callable[[str], Sequence[Any]]
) -> tuple[list[tuple[str, Payment]], Mapping[str, float]]:
    """Return each stored payment with its id, and the credit of each shop."""
    shops = {id_: shop for _, id_, shop in rows("shops")} if ledger.is_split else {}
    payments = [
        (id_, Payment(word, user, shops.get(id_) or rest[0], int(stored) / ledger.scale))
        for user, id_, word, stored, *rest in rows("payments")
    ]
    return payments, {shop: total / ledger.scale for shop, total in rows("credit")}
