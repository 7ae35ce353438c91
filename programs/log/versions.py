"""Versions: which program the replicas of a log run, decided by the log itself.

If one replica applied a command with new rules and another one with old rules, they would differ
for good. So all replicas change to a new version at the same slot:

- A replica that is started with a new version goes on with the old one, and *offers* the new one
  to the others.
- When all replicas offer the same version, the leader proposes it as an entry of the log. A new
  epoch begins with the next slot. Its commands are for the new version: see `membership.py`.
- An offer is a promise. A replica that has offered a version can run it, even if the operator has
  installed a still newer one meanwhile.
- A replica that runs another version than the epoch demands applies nothing. It still votes. The
  runtime sees a row in `switch`, and starts the node again with that version if it has it.
- A replica that was away may get a snapshot of the state from a newer version. It cannot read
  that. So it also switches first, and then asks again.
- A new replica does not know which version the old commands are for. So it begins with a
  snapshot.

Source: Ajmani, Liskov, Shrira, "Modular Software Upgrades for Distributed Systems" (ECOOP 2006),
for upgrades of nodes that keep their state.
"""

from bloomish import (
    Address, Key, _, channel, here, input, notin, output, scratch, table, variables,
)
from bloomish.programs.log.membership import Epochs

mine, now, other, replica, replicas, version = variables(
    "mine now other replica replicas version"
)


class Versions(Epochs):
    """The runtime inserts into `runs` and `offers` before the first tick."""

    offers = input(version=str)
    switch = output(version=str)                # this node should run another version
    offering = channel(to=Address, replica=Address, version=str)

    newest = table(one=Key(int), version=str, durable=True)
    able = table(version=str, durable=True)     # versions that this node has offered, and can run
    consents = table(replica=Address, version=str)
    lacking = scratch(replica=Address)          # replicas that have not offered the newest version
    in_use = scratch(version=str)               # the version of the epoch
    demanded = scratch(version=str)  # the version of the epoch, if this node runs another one
    halted = scratch(yes=bool)                  # this node must not apply anything

    newest(0, version) <+- offers(version)
    able(version) <= offers(version)
    able(version) <- (
        Epochs.runs(mine) & Epochs.running(_, other) & (mine != other)
        & able(version) & notin(offers(version))
    )
    # A new member does not know the epoch yet, and may lack the version of the epoch's state. So it
    # offers its own version to every replica that sends it a heartbeat.
    offering(replica, here, version) <~ (
        Epochs.detector.heartbeat(_, replica) & newest(_, version) & notin(in_use(version))
    )
    in_use(now.version) <= Epochs.configuration(now)
    consents(here, version) <= newest(_, version)
    consents(replica, version) <= offering(_, replica, version)
    lacking(replica) <= (
        newest(_, version) & Epochs.members(replica) & notin(consents(replica, version))
    )
    Epochs.proposed(replicas, version) <= (
        Epochs.detector.beat(_) & newest(_, version) & notin(lacking(_))
        & Epochs.configuration(now) & (version != now.version)
        & (replicas == now.members) & notin(Epochs.chosen(_))
    )

    demanded(now.version) <= (
        Epochs.configuration(now) & Epochs.running(_, mine) & (now.version != mine)
    )
    switch(version) <= Epochs.detector.beat(_) & demanded(version)
    halted(True) <= demanded(_)
    halted(True) <= Epochs.runs(_)
