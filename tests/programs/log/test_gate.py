"""Whatever order the second log gives to the copies, its gate lets each row pass once."""

from itertools import permutations

from bloomish import compile
from bloomish.programs.log.gate import Gate
from bloomish.runtime.evaluate.evaluators import make_evaluator

TICKS = [[(1, 0)], [(2, 0), (2, 1)], [(3, 0)], [(4, 0)]]
"""The numbers and ranks of the rows that each tick of the first log sends."""


def interleavings(first, second):
    if not (first and second):
        yield [*first, *second]
        return
    yield from ([first[0], *rest] for rest in interleavings(first[1:], second))
    yield from ([second[0], *rest] for rest in interleavings(first, second[1:]))


def logs(start):
    """Yield each log of the copies of two replicas.  The second begins at the tick `start`."""
    for middle in permutations(TICKS[1]):
        second = [row for tick in [TICKS[0], middle, *TICKS[2:]][start:] for row in tick]
        yield from interleavings([row for tick in TICKS for row in tick], second)


def results(start):
    """Yield the rows that pass for each log, and the rows that the gate then remembers."""
    compiled = compile(Gate)
    gate = make_evaluator(compiled.program, compiled.externals, node="listener")
    fresh = gate.snapshot()
    for log in logs(start):
        gate.restore(fresh)
        passed = []
        for row in log:
            gate.insert("copy", [("listener", *row, len(TICKS[row[0] - 1]), (row,))])
            gate.tick()
            passed += [row for _, row in gate.contents("take")]
        gate.tick()
        yield passed, gate.contents("seen") + gate.contents("skipped")


def test_each_row_passes_once_and_in_order_and_the_gate_forgets_it():
    for passed, remembered in results(0):
        assert sorted(passed) == [row for tick in TICKS for row in tick]
        assert passed == sorted(passed, key=lambda row: row[0])
        assert remembered == [(4, 0)]


def test_a_replica_with_a_new_disk_may_be_ahead():
    for start in (1, 2, 3):
        for passed, _ in results(start):
            assert sorted(passed) == [row for tick in TICKS for row in tick]
