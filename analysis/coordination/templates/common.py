"""Rules that several mechanisms need."""

from bloomish import Address, Any, Program, roster, scratch, table, variables

node, row = variables("node row")


class Kept(Program):
    """Rows of `entry` stay in a table, so that they can meet rows that come later."""

    entry = scratch(row=Any)
    kept = table(row=Any)

    kept(row) <= entry(row)


class Nodes(Program):
    """Passes the nodes of a role to an embedded module."""

    nodes = roster("role")
    known = scratch(node=Address)

    known(node) <= nodes(node)
