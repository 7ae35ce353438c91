"""Keeps the tables and columns that a rollback has hidden, until they come back or are dropped.

The runtime fills these tables when the version changes, and empties them at a later change: see
`store/rollback_hiding.py`. They are part of the base, so snapshots, backups and checksums
cover them.

Compiled rules delete the hidden cells of a row that is deleted or replaced. An operator can drop
all hidden data of a table, one block per command. The first command also deletes the table's row in
`hidden_shape`, so no later version gets back only some of the rows.
"""

from bloomish import (
    Any, Key, Program, _, as_record, count, input, min_, scratch, table, variables,
)
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.catalog import Catalog
from bloomish.programs.serving.core.rounds import Rounds
from bloomish.programs.serving.records import DROP, Command, Dropping

block, cells, command, key, me, name, text, version = variables(
    "block cells command key me name text version"
)


class Hidden(Program):
    # --- provides

    hidden_block = scratch(table=str, block=int, rows=int)  # how many hidden rows a block has

    # --- accepts

    # A table that is hidden, or that has hidden columns. `text` is the declaration of the hidden
    # table or columns.
    hidden_shape = table(table=Key(str), text=str, durable=True)
    # The hidden cells of the rows with this key. No row is stored if all these cells have their
    # default values.
    hidden_row = table(table=Key(str), key=Key(Any), cells=Any, block=int, durable=True)
    drop_request = input(table=str)     # an operator drops one block of this table's hidden data


class HiddenRules(Catalog, Hidden, Rounds, LogPort):
    dropped_table = scratch(table=str)      # a table of which this round drops a block
    dropped_block = scratch(table=str, block=int)   # the first remaining block of that table

    BASE = (Hidden.hidden_shape, Hidden.hidden_row)

    Hidden.hidden_block(name, block, count()) <= Hidden.hidden_row(name, key, _, block)

    LogPort.new_command(Command(DROP, version, me, 0.0, Dropping(name))) <= (
        Hidden.drop_request(name) & Catalog.version(version) & LogPort.sender(me)
    )
    dropped_table(as_record(command.body, Dropping).table) <= (
        Rounds.round_command(command, _) & (command.kind == DROP) & Catalog.version(command.version)
    )
    dropped_block(name, min_(block)) <= dropped_table(name) & Hidden.hidden_block(name, block, _)
    Hidden.hidden_shape(name, text) <- dropped_table(name) & Hidden.hidden_shape(name, text)
    Hidden.hidden_row(name, key, cells, block) <- (
        dropped_block(name, block) & Hidden.hidden_row(name, key, cells, block)
    )
