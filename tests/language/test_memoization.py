"""A full cache drops old results, and keeps those that are in use."""

from bloomish.ir.memoization import PROGRAMS, once_per_program


def test_the_latest_results_stay_however_full_the_cache_was():
    computed = []
    cached = once_per_program(computed.append)
    programs = [object() for _ in range(4 * PROGRAMS)]
    for end in range(1, len(programs) + 1):
        for program in programs[:end][-PROGRAMS:]:
            cached(program)
    assert computed == programs
    cached(programs[0])
    assert computed == [*programs, programs[0]]
