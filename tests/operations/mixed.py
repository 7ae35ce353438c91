"""Replicas share `owners`.  Each also has `notes` of its own, and both go through one log."""

from bloomish import (
    Address,
    Cluster,
    Key,
    Program,
    _,
    assume,
    channel,
    input,
    notin,
    roster,
    table,
    variables,
)

name, node, owner, text = variables("name node owner text")


class Mixed(Program):
    replicas = roster("replica")
    claim = input(name=str, owner=str)
    note = input(node=Address, name=str, text=str)
    claimed = channel(to=Address, name=str, owner=str)
    noted = channel(to=Address, name=str, text=str)
    owners = table(name=Key(str), owner=str, durable=True)
    notes = table(name=Key(str), text=str, durable=True)
    assume("copies", owners)

    claimed(node, name, owner) <~ claim(name, owner) & replicas(node)  # fmt: skip
    noted(node, name, text) <~ note(node, name, text)  # fmt: skip
    owners(name, owner) <+ claimed(_, name, owner) & notin(owners(name, _))  # fmt: skip
    notes(name, text) <+- noted(_, name, text) & notin(owners(name, _))  # fmt: skip


cluster = Cluster(replica=Mixed * 3).without_proof("only claims write `owners`")
