"""Two replicas of a version history, as in Git: versions know their parents, not their time.

Source: Parker et al., "Detection of Mutual Inconsistency in Distributed Systems" (TSE 1983).
"""

from bloomish import (
    Address, Cluster, Program, _, channel, converged, ghost, input, invariant, notin, output,
    roster, table, variables,
)

middle, node, old, version = variables("middle node old version")


class Replica(Program):
    replicas = roster("replica")
    commit = input(version=str, parent=str)
    sync = channel(to=Address, version=str, parent=str)
    parent = table(version=str, parent=str)
    before = table(old=str, version=str)
    heads = output(version=str)
    converged(parent)

    parent(version, old) <= commit(version, old)
    parent(version, old) <= sync(_, version, old)
    sync(node, version, old) <~ parent(version, old) & replicas(node)

    # A version comes before another one if a chain of parents connects them.
    before(old, version) <= parent(version, old)
    before(old, version) <= before(old, middle) & parent(version, middle)
    heads(version) <= parent(version, _) & notin(before(version, _))

    # The claim: `heads` has exactly the versions that are not the parent of another version.
    known = table(version=str, parent=str)
    work_lost = invariant(version=str)
    outdated = invariant(version=str)
    ghost(known, work_lost, outdated)

    known <= commit
    known(version, old) <= sync(_, version, old)
    work_lost(version) <= known(version, _) & notin(known(_, version)) & notin(heads(version))
    outdated(version) <= heads(version) & known(_, version)


cluster = Cluster(replica=Replica * 2).as_written()
