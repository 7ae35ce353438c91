"""Agrees on the key from which calls compute their secrets.

Each replica draws a key when it starts, and proposes it as long as the base has none. The first key
in the log stays. Until then, compiled rules postpone the calls that need a secret.
"""

from bloomish import (
    Key, Program, _, as_record, input, min_, notin, output, scratch, table, variables,
)
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.catalog import Catalog
from bloomish.programs.serving.core.rounds import Rounds
from bloomish.programs.serving.records import BLANK_KEY, KEY, Command, DrawnKey

command, epoch, key, me, name = variables("command epoch key me name")


class Secrets(Program):
    # --- provides

    secret_key = table(one=Key(int), key=str, durable=True)     # empty until the log has a key

    # --- accepts

    drawn_key = input(key=str)                  # the runtime draws this at each start
    made_secret = output(id=str, secret=str)    # a call has read its secret; for traces


class SecretRules(Catalog, Rounds, Secrets, LogPort):
    BASE = (Secrets.secret_key,)

    proposed_key = table(key=str)                    # the key that this replica has drawn
    proposing_epoch = scratch(epoch=int)        # this tick proposes that key
    proposed_epoch = table(epoch=int)           # this replica has proposed it in this epoch

    proposed_key <= Secrets.drawn_key
    proposing_epoch(epoch) <= (
        LogPort.serving_epoch(epoch) & proposed_key(_) & notin(Secrets.secret_key(_, _))
        & notin(proposed_epoch(epoch))
    )
    proposed_epoch <+ proposing_epoch
    LogPort.new_command(Command(KEY, name, me, 0.0, DrawnKey(key))) <= (
        proposing_epoch(_) & proposed_key(key) & Catalog.version(name) & LogPort.sender(me)
    )

    # An export blanks the keys in the log's commands, so a blank key may come with an import.
    Secrets.secret_key(0, min_(key)) <+ (
        Rounds.round_command(command, _) & (command.kind == KEY)
        & (key == as_record(command.body, DrawnKey).key) & (key != BLANK_KEY)
        & notin(Secrets.secret_key(_, _))
    )
