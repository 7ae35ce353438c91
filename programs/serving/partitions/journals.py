"""Remembers the successful commits, so that the restore of another group can list those it lacks.

The *journal* has an entry for each ending that this group sends or gets. The entry has the number
of that debt. A saved group lacks the commit if it has not logged that debt, or has not incurred it.

An entry has no result and no writes, and so no secret that the call has made. It keeps the call's
arguments only for as long as an answer is remembered, so that it delays no erasure.
"""

from bloomish import (
    Key, Max, _, as_record, const, index, notin, now, scratch, table, variables,
)
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.answers import Answers
from bloomish.programs.serving.core.catalog import Catalog
from bloomish.programs.serving.core.clocks import Clocks
from bloomish.programs.serving.core.rounds import Rounds
from bloomish.programs.serving.partitions.contacts import Contacts
from bloomish.programs.serving.partitions.debts import Debts
from bloomish.programs.serving.partitions.endings import Endings
from bloomish.programs.serving.partitions.locks import Locks
from bloomish.programs.serving.partitions.records import (
    ARGUMENTS, ENTRIES, FINISH, READING, CommitAttempt, Ending, Summary,
)
from bloomish.programs.serving.partitions.releases import Releases
from bloomish.programs.serving.records import OK, TIME, Command

attempt, clock, command, debt, ending, entry, first, id_, number, offset, other, rank = variables(
    "attempt clock command debt ending entry first id_ number offset other rank"
)
role, seconds, sent, stage, step, summary, time = variables(
    "role seconds sent stage step summary time"
)

KEPT_SECONDS, KEPT_ENTRIES = 3 * 86_400.0, 100_000
"""The journal keeps an entry for this long, unless it has this many later ones."""
EXPIRED_AT_ONCE = 256
"""In one round, at most this many entries expire."""


class JournalRules(
    Answers, Catalog, Clocks, Contacts, Debts, Endings, Locks, Releases, Rounds, LogPort
):
    # The ending of a successful commit, which this group has `sent` to a group or got from it.
    journal_entry = table(
        number=Key(int), time=float, group=int, sent=bool, debt=int, attempt=CommitAttempt,
        summary=Summary, durable=True,
    )
    # For each stage: the first entry that has not passed it. `ARGUMENTS` also has the next number.
    journal_span = table(stage=Key(str), first=Max(int), next=Max(int), durable=True)
    # The journal may lack the endings to or from a group whose debts have lower numbers.
    journal_horizon = table(group=Key(int), sent=Key(bool), debt=Max(int), durable=True)

    BASE = (journal_entry, journal_span, journal_horizon)

    journal_span <= [(ARGUMENTS, 0, 0), (ENTRIES, 0, 0)]

    # --- write

    # A commit that takes effect here.
    done_commit = scratch(id=str, attempt=CommitAttempt, summary=Summary)
    # An entry that this round makes.
    new_entry = scratch(group=int, sent=bool, debt=int, id=str)
    # The same with its rank in this round.
    ranked_entry = scratch(rank=int, group=int, sent=bool, debt=int, id=str)
    missing_horizon = scratch(yes=bool)     # these rules have not applied a round yet

    done_commit(id_, CommitAttempt(id_, ending.sender, ending.clock), summary) <= (
        Releases.cleared_summary(id_, summary) & Endings.own_ending(id_, ending)
        & (ending.result.outcome == OK) & notin(Catalog.operation(summary.operation, READING, _))
    )
    done_commit(id_, CommitAttempt(id_, ending.sender, ending.clock), summary) <= (
        Endings.own_ending(id_, ending) & Locks.lock_holder(id=id_, summary=summary)
        & (ending.result.outcome == OK) & notin(Catalog.operation(summary.operation, READING, _))
    )
    new_entry(other, True, debt, id_) <= (
        Debts.numbered_debt(other, debt, _, command) & (command.kind == FINISH)
        & (id_ == as_record(command.body, Ending).call.id) & done_commit(id=id_)
    )
    new_entry(other, False, debt, id_) <= (
        LogPort.round_entry(_, role, debt, _, entry) & (as_record(entry, Command).kind == FINISH)
        & (id_ == as_record(as_record(entry, Command).body, Ending).call.id) & done_commit(id=id_)
        & Contacts.group_role(other, role)
    )
    ranked_entry(index((debt, other, sent)), other, sent, debt, id_) <= (
        new_entry(other, sent, debt, id_)
    )
    journal_entry(number + rank, time, other, sent, debt, attempt, summary) <+ (
        ranked_entry(rank, other, sent, debt, id_) & done_commit(id_, attempt, summary)
        & journal_span(ARGUMENTS, _, number) & Rounds.round_time(time)
    )
    journal_span(ARGUMENTS, 0, number + rank + 1) <+ (
        ranked_entry(rank, _, _, _, _) & journal_span(ARGUMENTS, _, number)
    )
    # The commits from before a group had its journal have no entries.
    missing_horizon(True) <= Locks.spread_operation(_) & notin(journal_horizon(_, _, _))
    journal_horizon(other, True, debt) <+ (
        missing_horizon(_) & Rounds.round_end(_) & Debts.next_debt(other, debt)
    )

    # --- forget. Only a sweep looks at the ages, so that other rounds do not pay for that

    stage_lifetime = scratch(stage=str, seconds=float)      # an entry passes a stage at this age
    entry_offset = const(step=int)      # the offsets from the first entry that one round examines
    expired_entry = scratch(stage=str, number=int)          # it passes a stage in this round

    entry_offset <= list(range(EXPIRED_AT_ONCE))
    stage_lifetime(ENTRIES, KEPT_SECONDS) <= Locks.spread_operation(_)
    stage_lifetime(ARGUMENTS, seconds) <= Answers.lifetime(True, seconds)
    expired_entry(stage, number) <= (
        Rounds.round_command(command, _) & (command.kind == TIME) & Rounds.round_time(clock)
        & journal_span(stage, first, _) & entry_offset(step)
        & (number == first + step) & journal_entry(number=first + step, time=time)
        & stage_lifetime(stage, seconds) & (time + seconds <= clock)
    )
    expired_entry(ENTRIES, number + rank - KEPT_ENTRIES) <= (
        ranked_entry(rank, _, _, _, _) & journal_span(ARGUMENTS, _, number)
        & (number + rank >= KEPT_ENTRIES)
    )
    journal_span(stage, number + 1, 0) <+ expired_entry(stage, number)
    journal_span(ARGUMENTS, number + 1, 0) <+ expired_entry(ENTRIES, number)
    journal_entry(number, time, other, sent, debt, attempt, entry) <+- (
        expired_entry(ARGUMENTS, number) & notin(expired_entry(ENTRIES, number))
        & journal_entry(number, time, other, sent, debt, attempt, summary)
        & (entry == Summary(summary.operation, None, summary.groups))
    )
    journal_entry(number, time, other, sent, debt, attempt, summary) <- (
        expired_entry(ENTRIES, number)
        & journal_entry(number, time, other, sent, debt, attempt, summary)
    )
    journal_horizon(other, sent, debt + 1) <+ (
        expired_entry(ENTRIES, number) & journal_entry(number, _, other, sent, debt, _, _)
    )
    Answers.sweep_wish(True) <= (
        LogPort.beat(_) & journal_span(stage, first, _) & journal_entry(number=first, time=time)
        & stage_lifetime(stage, seconds) & Clocks.clock_correction(offset)
        & (time + seconds <= now() + offset)
    )
