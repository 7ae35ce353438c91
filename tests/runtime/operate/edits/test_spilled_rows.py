"""`load` keeps its rows in a file, and finds equal keys without a set of all keys."""

import tracemalloc
from array import array
from datetime import date

from bloomish.runtime.network.framing import pack
from bloomish.runtime.operate.edits import spilled_rows
from bloomish.runtime.operate.edits.spilled_rows import SpilledRows, find_duplicates


def test_rows_come_back_from_the_file_as_an_edit_carries_them():
    rows = [(n, frozenset({n, 500}), "é" * n, date(2030, 1, 31)) for n in range(100)]
    kept = SpilledRows(lambda row: (row[0], frozenset(row[1]), *row[2:]))
    for start in range(0, 100, 4):
        kept.extend(rows[start : start + 4])
    assert len(kept) == 100 and [kept[number] for number in range(100)] == rows
    for numbers in (range(100), range(11, 13), range(90, 100), range(5, 5), [99, 0, 50], []):
        wanted = [pack(rows[one]) for one in numbers]
        assert kept.packed_rows(numbers) == wanted and [*kept.row_sizes(numbers)] == [
            *map(len, wanted)
        ]


def test_a_row_takes_a_few_bytes_of_memory_however_long_it_is():
    kept = SpilledRows(tuple)
    tracemalloc.start()
    try:
        for number in range(2000):
            kept.extend([(number, f"{number:10000}")])
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak < 2_000_000 and kept[1999] == (1999, f"{1999:10000}")


def test_repeated_numbers_are_found_in_parts(monkeypatch):
    monkeypatch.setattr(spilled_rows, "AT_ONCE", 10)
    assert find_duplicates([array("q", range(-50, 50)), array("q", [70, -7, 49, 70, 71])]) == {
        -7,
        49,
        70,
    }
    assert find_duplicates([array("q")]) == set()
