"""The claim that no read returns a version older than a write that was done before the read began.

Embed `Fresh` at writers and readers, and derive `finished`, `began` and `returned`.  `stale` then
has the reads that break the claim.  Only tests need these rules.  They compare the clocks of
different nodes, so they judge only runs in which all clocks are right.
"""

from bloomish import (
    Address, Key, Min, Program, _, channel, ghost, now, roster, scratch, table, variables,
)

newer, node, read, start, time, version = variables("newer node read start time version")


class Fresh(Program):
    readers = roster("reader")
    finished = scratch(version=int)             # a write is done
    began = scratch(read=int)
    returned = scratch(read=int, version=int)
    stale = scratch(read=int, version=int, newer=int)

    tell = channel(to=Address, version=int, time=float)
    writes = table(version=Key(int), time=Min(float))
    reads = table(read=Key(int), time=Min(float), durable=True)
    results = table(read=int, version=int)
    ghost(finished, began, returned, stale, tell, writes, reads, results)

    writes(version, now()) <= finished(version)
    tell(node, version, time) <~ finished(version) & writes(version, time) & readers(node)
    writes(version, time) <= tell(_, version, time)
    reads(read, now()) <= began(read)
    results <= returned
    stale(read, version, newer) <= (
        results(read, version) & reads(read, start) & writes(newer, time)
        & (newer > version) & (time < start)
    )
