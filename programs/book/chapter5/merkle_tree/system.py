"""Replicas that compare digests of their data, and send only what differs.

Sources: Merkle, "A Digital Signature Based on a Conventional Encryption Function" (1987); DeCandia
et al., "Dynamo: Amazon's Highly Available Key-value Store" (SOSP 2007), section 4.7.
"""

from hashlib import blake2b

from bloomish import (
    Address, Any, Cluster, Key, Max, Program, _, channel, collect, const, converged, function,
    ghost, here, input, notin, periodic, roster, scratch, table, variables,
)

digest, key, mine, node, rows, size, start, theirs, version = variables(
    "digest key mine node rows size start theirs version"
)


@function
def digest_of(rows: Any) -> bytes:
    return blake2b(repr(rows).encode(), digest_size=8).digest()


class Replica(Program):
    """Compares all keys first, then quarters of those that differ, and so on."""

    replicas = roster("replica")
    clock = periodic(0.2)
    put = input(key=int, version=int)
    compare = channel(to=Address, sender=Address, size=int, start=int, digest=bytes)
    send = channel(to=Address, key=int, version=Max(int))

    sizes = const(size=int)
    store = table(key=Key(int), version=Max(int))
    ranges = scratch(size=int, start=int, rows=Any)
    digests = scratch(size=int, start=int, digest=bytes)
    differs = scratch(node=Address, size=int, start=int)
    converged(store)

    sizes <= [(1024,), (256,), (64,), (16,), (4,), (1,)]
    store <= put
    store <= [(key, 0) for key in range(1024)]
    store(key, version) <= send(_, key, version)

    ranges(size, key // size * size, collect((key, version))) <= store(key, version) & sizes(size)
    digests(size, start, digest_of(rows)) <= ranges(size, start, rows)
    compare(node, here, 1024, start, digest) <~ (
        clock(_) & digests(1024, start, digest) & replicas(node) & (node != here)
    )
    differs(node, size, start) <= (
        compare(_, node, size, start, theirs) & digests(size, start, mine) & (mine != theirs)
    )
    compare(node, here, size // 4, key, digest) <~ (
        differs(node, size, start) & digests(size // 4, key, digest)
        & (key >= start) & (key < start + size)
    )
    compare(node, here, size, start, b"") <~ (     # this replica has no key in that range
        compare(_, node, size, start, theirs) & notin(digests(size, start, _)) & (theirs != b"")
    )
    send(node, key, version) <~ differs(node, 1, key) & store(key, version)

    # The claim: both end with the same store, and no version in it is older than one that was put.
    pre = table(key=int, version=int)
    post = scratch(key=int, version=int)
    ghost(pre, post)

    pre <= put
    post(key, version) <= pre(key, version) & store(key, mine) & (mine >= version)


cluster = Cluster(replica=Replica * 2).as_written()
