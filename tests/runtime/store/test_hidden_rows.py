"""A replica hides and restores the same rows, whether it takes them from memory or from its disk.

A generated service has optional columns and tables.  It goes back and forth between versions that
have some of them.  In the end, the version with all of them must have the first rows again.
"""

from collections import Counter
from contextlib import closing
from dataclasses import replace
from datetime import UTC, datetime
from decimal import Decimal
from functools import partial
from random import Random

import pytest

from bloomish import ir
from bloomish.ir.migrations import PAST, service_rules_digest
from bloomish.ir.rollback_hidden_data import HIDDEN_ROWS, HIDDEN_SHAPES
from bloomish.ir.value_order import order_key
from bloomish.lattices.values import Values
from bloomish.runtime.evaluate.evaluator import split_table_rows
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.store import rollback_hiding
from bloomish.runtime.store.lazy_table_loading import convert_from_memory
from bloomish.runtime.store.schema_compatibility import durable_tables
from bloomish.runtime.store.store import Store
from bloomish.runtime.store.upgrade import replace_store, upgrade_tables
from tests.services.test_upgraded_calls import as_stored

HEAD = """
from datetime import datetime
from decimal import Decimal
from bloomish import *
class Shop(Service, offline=True):
"""
TYPES = {  # the first value is the default
    "int": ("0", [0, 1, -7, 2**62]),
    "str": ('"nothing at all"', ["nothing at all", "", "a", "a text that is interned"]),
    "float": ("1", [1.0, 0.1, -2.5]),
    "bool": ("False", [False, True]),
    "Decimal": ("Decimal(1)", [Decimal(1), Decimal("1.5"), Decimal("1e-20")]),
    "datetime | None": ("None", [None, datetime(2026, 1, 2, tzinfo=UTC)]),
    "list[str]": ("[]", [(), ("x",), ("a text that is interned", "y")]),
    "Any": ("1", [1, True, 1.0, None, "1", (1, (2,)), frozenset({1, "x"}), b"1"]),
}
LATTICES = {
    "SetUnion(int)": ("frozenset()", [frozenset(), frozenset({1}), frozenset({1, 2**62})]),
    "Max(int)": ("0", [0, 5, -5]),
}
KINDS = TYPES | LATTICES
KEYS = ("int", "str", "Decimal", "Any")
OWN = tuple(
    ir.Collection(name, "table", tuple(ir.Column(*one) for one in columns), True)
    for name, columns in {
        PAST: [("mark", ir.Plain("str"))],
        HIDDEN_SHAPES: [("table", ir.Plain("str"), True), ("text", ir.Plain("str"))],
        HIDDEN_ROWS: [
            ("table", ir.Plain("str"), True),
            ("key", ir.Plain("Any"), True),
            ("cells", ir.Plain("Any")),
            ("block", ir.Plain("int")),
        ],
    }.items()
)
VALUES = Values(())


class Shop:
    """Three tables.  Each of the `additions` is a column, or the name of a whole table."""

    def __init__(self, chance, folder):
        self.folder, self.tables, self.rows, self.additions = folder, {}, {}, ["t1", "t2"]
        for name in ("t0", "t1", "t2"):
            size = chance.randint(0, 2)
            merges = chance.random() < 0.25
            others = chance.choices([*(LATTICES if merges else TYPES)], k=4)
            kinds, key = [*chance.choices(KEYS, k=size), *others], size if size or merges else None
            columns = {f"{name}_{place}": kind for place, kind in enumerate(kinds)}
            self.tables[name] = size, columns
            self.additions += chance.sample([*columns][max(size, 1) :], chance.randint(0, 3))
            rows = (
                tuple(chance.choice(KINDS[kind][1][: chance.choice((1, 9, 9))]) for kind in kinds)
                for _ in range(chance.choice((0, 5, 40)))
            )
            self.rows[name] = [*{order_key(row[:key]): row for row in rows}.values()]

    def version(self, lacking):
        def declared(column, kind, is_key):
            if column in self.additions:
                return f"{column}=Default({kind}, {KINDS[kind][0]})"
            return f"{column}=Key({kind})" if is_key else f"{column}={kind}"

        lines = []
        for name, (size, columns) in self.tables.items():
            parts = (
                declared(column, kind, place < size)
                for place, (column, kind) in enumerate(columns.items())
                if column not in lacking
            )
            lines += [f"    {name} = table({', '.join(parts)})\n"] * (name not in lacking)
        file = self.folder / f"shop_{len([*self.folder.glob('*.py')])}.py"
        program = as_stored(HEAD + "".join(lines), file)
        return replace(program, collections=(*program.collections, *OWN))


def evaluator_of(program, which):
    """Return an evaluator for the tables of a version.  `new.NAME` inserts at the next tick."""
    tables, inputs, rules = durable_tables(program).values(), [], []
    for one in tables:
        inputs.append(replace(one, name=f"new.{one.name}", kind="input", durable=False))
        row = tuple(ir.Var(f"v{place}") for place in range(len(one.columns)))
        rules.append(ir.Rule(one.name, one.name, row, "<+", (ir.Atom(inputs[-1].name, row),)))
    return make_evaluator(ir.Program("shop", (*tables, *inputs), tuple(rules)), which=which)


def exactly(tables):
    return {name: sorted(map(order_key, rows)) for name, rows in tables.items()}


def running(program, tables, which, chance):
    """Return an evaluator that has committed these rows.  Some of them enter at its next tick."""
    evaluator = evaluator_of(program, which)
    empty = evaluator.snapshot()
    mixed = {name: chance.sample(rows, len(rows)) for name, rows in tables.items()}
    evaluator.load({name: rows[2:] for name, rows in mixed.items()})
    for name, rows in mixed.items():
        evaluator.insert(f"new.{name}", rows[:2])
    evaluator.tick()
    return evaluator, partial(evaluator.restore, empty)


def switched(old, new, tables, path, which, chance, happened):
    """Switch as a node does.  Return the rows of the next evaluator, and those on the disk."""
    (evaluator, free), following = running(old, tables, which, chance), evaluator_of(new, which)
    replace_store(path, "shop-0", old, VALUES, (), tables, 0, {})
    convert = partial(upgrade_tables, old, new, values=VALUES, path=path)
    with closing(Store(path, "shop-0", old, VALUES)) as store:
        held = partial(convert_from_memory, evaluator, durable_tables(old), convert)
        store.rewrite_for_program(new, VALUES, (), held, {}, later=True)
        rows = store.rows()
        following.load(rows)
        following.tick()
        free()
    for one in (one for some in rows.values() for _, one in split_table_rows(some) if one):
        happened[bool(one.collection), bool(one.revealing), bool(one.hiding)] += 1
    with closing(Store(path, "shop-0", new, VALUES)) as store:
        return {name: following.contents(name) for name in durable_tables(new)}, store.tables()


def play(seed, folder, happened):
    chance = Random(seed)
    shop, lacking = Shop(chance, folder), set()
    old, tables = shop.version(lacking), {**shop.rows, HIDDEN_SHAPES: [], HIDDEN_ROWS: []}
    first = exactly(tables)
    for number, step in enumerate(("back", *chance.choices(("back", "forth"), k=3), "all")):
        some = set(chance.sample(shop.additions, chance.randint(1, len(shop.additions))))
        lacking = {"back": lacking | some, "forth": lacking - some, "all": set()}[step]
        new, path = shop.version(lacking), folder / f"{seed}-{number}.sqlite"
        tables[PAST] = [(service_rules_digest(new),)]
        plain = {n: [*rows] for n, rows in upgrade_tables(old, new, tables, VALUES, path).items()}
        which = chance.choice(("auto", "auto", "reference"))
        in_memory, on_disk = switched(old, new, tables, path, which, chance, happened)
        assert exactly(in_memory) == exactly(on_disk) == exactly(plain), (seed, number)
        old, tables = new, plain
    del tables[PAST]
    assert exactly(tables) == first, seed


@pytest.fixture(autouse=True)
def small_blocks(monkeypatch):
    monkeypatch.setattr(rollback_hiding, "BLOCK", 3)


@pytest.mark.slow
@pytest.mark.parametrize("seeds", [6, pytest.param(20, marks=pytest.mark.campaign)])
def test_memory_and_disk_give_the_same_rows(tmp_path, seeds):
    happened = Counter()
    for seed in range(seeds):
        play(seed, tmp_path, happened)
    assert len(happened) == 6, "a visible or hidden table, revealed or not, and hidden or not"


@pytest.mark.campaign
def test_memory_and_disk_give_the_same_rows_in_a_campaign(tmp_path, many_seeds):
    for seed in many_seeds:
        (folder := tmp_path / str(seed)).mkdir()
        play(seed, folder, Counter())
