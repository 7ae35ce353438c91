"""The cells of a group hold the rows of its node, whatever is still in the journal."""

import random
from collections import Counter
from datetime import date
from decimal import Decimal
from pathlib import Path

import pytest

from bloomish import Any, Key, Max, Program, input, table, variables
from bloomish.ir.python_references import Externals
from bloomish.runtime.evaluate.changes import join_changes, pack_changes
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.node.group import row_encoding
from bloomish.runtime.node.group.replicated_disk import GroupDisk
from bloomish.runtime.node.group.storage_program import LogHead, machine_independent_text
from bloomish.runtime.node.replica.program_versions import Version

title, text = variables("title text")


class Tables(Program):
    keyed = table(key=Key(Any), value=Any, durable=True)
    plain = table(a=Any, b=Any, durable=True)
    merged = table(most=Max(int), durable=True)


@pytest.mark.parametrize(("part", "entries"), [(40, 0), (400, 5), (1 << 18, 9)])
def test_cells_hold_the_rows_that_any_changes_leave(monkeypatch, part, entries):
    monkeypatch.setattr(row_encoding, "PART", part)
    monkeypatch.setattr(row_encoding, "ENTRIES", entries)
    values = [1, "a", b"x" * 99, None, (2, "b"), frozenset("abc"), date(2030, 1, 1), Decimal("1.5")]
    chance, version = random.Random(0), Version(Tables.ir, Externals({}, {}))
    stored, wanted, journals = {}, {"keyed": {}, "plain": {}, "merged": {}}, set()
    written = []

    def read():
        kept = [one for some in stored.values() for one in some if one[1] != row_encoding.GONE]
        journals.add(sum(len(key) < 16 for key, _, _ in kept))
        return row_encoding.decode_cells(kept)

    for step in range(300):
        if step % 41 == 0:  # a failover
            disk = GroupDisk(version, read(), 1, lambda row: written.extend(row[2]), Path("unused"))
        name, row = chance.choice([*wanted]), (chance.choice(values), chance.choice(values))
        key, row = {"keyed": (row[0], row), "plain": (row, row), "merged": ((), (step,))}[name]
        old = [wanted[name].pop(key)] if key in wanted[name] else []
        new = [wanted[name].setdefault(key, row)] if chance.random() < 0.7 else []
        disk.apply(pack_changes({name: (old, new)}))
        if step % 3 == 0 or step % 41 == 40:
            disk.start_commit()
            while not disk.on_log_applied(LogHead(1, "", "", disk.commands)):
                assert disk.is_committing
            stored |= {key: [one for one in written if one[0] == key] for key, _, _ in written}
            written.clear()
            found = read().tables
            assert {n: Counter(found.get(n, ())) for n in wanted} == {
                n: Counter(rows.values()) for n, rows in wanted.items()
            }
    assert 0 in journals and entries // 2 <= max(journals) <= entries


class Notes(Program):
    notes = table(title=Key(str), text=str, durable=True)
    put = input(title=str, text=str)
    drop = input(title=str)

    notes(title, text) < +-put(title, text)
    notes(title, text) < -drop(title) & notes(title, text)


def test_a_fold_follows_the_long_values_that_an_evaluator_packs():
    node, chance = make_evaluator(Notes.ir, node="notes-0"), random.Random(0)
    writes, stored = row_encoding.CellWrites(Notes.ir), {}
    writes.change_rows(row_encoding.NOTES, (), [("program", machine_independent_text(Notes.ir))])
    for step in range(200):
        title = chance.choice("abc") * 5_000
        row = chance.choice([(title,), (title, chance.choice("xy") * 5_000)])
        node.insert("drop" if len(row) == 1 else "put", [row])
        writes.append(join_changes(node.series(float(step), 9, 1e6).packed or {}))
        stored |= {one[0]: one for part in writes.take_command_cells() for one in part}
        found = row_encoding.decode_cells(
            one for one in stored.values() if one[1] != row_encoding.GONE
        )
        assert sorted(found.tables.get("notes", ())) == sorted(node.contents("notes"))
