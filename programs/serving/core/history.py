"""Remembers the versions of the user's rules, and notices a migration that this version lacks.

After a migration, the rows may mean something else to older rules. The runtime refuses a version
that ran before a migration: see `store/migration_history.py`. It cannot judge a version that it
has never seen. Such a version runs, and `status` warns until an operator accepts it.
"""

from bloomish import (
    Any, Key, Program, _, as_record, const, input, notin, scratch, table, variables,
)
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.catalog import Catalog
from bloomish.programs.serving.core.migrations import Migrations
from bloomish.programs.serving.core.rounds import Rounds
from bloomish.programs.serving.records import ACCEPT, Acceptance, Command

body, command, me, name, rules, version = variables("body command me name rules version")


class History(Program):
    # --- provides

    # A migration that has changed the rows and is missing from this version, unless an operator has
    # accepted its absence.
    missing_migration = scratch(name=str)

    # --- accepts

    rules_mark = const(rules=str)  # a hash of the user's rules, which is the same in each release
    declared_migration = const(name=str)  # a migration that this version has, or has retired
    # When a version ends, the runtime adds it here, with the migrations that had run before it
    # began.
    past_version = table(rules=Key(str), migrations=Any, durable=True)
    # An operator accepts that the version with these rules lacks a migration.
    acceptance_request = input(rules=str, name=str)


class HistoryRules(Catalog, History, Migrations, Rounds, LogPort):
    # An operator has accepted that the version with these rules lacks this migration.
    accepted_version = table(rules=str, name=str, durable=True)

    BASE = (History.past_version, accepted_version)

    History.missing_migration(name) <= (
        Migrations.finished_migration(name, _)
        & notin(History.declared_migration(name))
        & History.rules_mark(rules)
        & notin(accepted_version(rules, name))
    )
    LogPort.new_command(Command(ACCEPT, version, me, 0.0, Acceptance(rules, name))) <= (
        History.acceptance_request(rules, name) & Catalog.version(version) & LogPort.sender(me)
    )
    accepted_version(body.rules, body.migration) <+ (
        Rounds.round_command(command, _)
        & (command.kind == ACCEPT)
        & (body == as_record(command.body, Acceptance))
    )
