"""Mistakes in the text of the log, each with a lemma or a contract that must refuse it.

python -m tests.analysis.induction.log_mistakes "a minority elects"

The mistake is made while the module is imported, so this needs a process of its own.
"""

import sys
from importlib.machinery import SourceFileLoader
from typing import NamedTuple
from unittest.mock import patch

from bloomish import ProgramError
from bloomish.analysis.induction.lemma_proofs import LemmaProver
from bloomish.analysis.induction.proof_result import InductionResult
from bloomish.analysis.induction.report import report_text_lines
from bloomish.runtime.simulation.claims.function_contracts import check_contracts
from bloomish.targets.program_loading import load
from tests.programs.planted import Bug, texts_with
from tests.programs.planted.multipaxos import AMNESIA, BUGS, READING_BUGS

SIMULATED = {bug.name: bug for bug in (*BUGS, *READING_BUGS, AMNESIA) if "log." in bug.program}
HARMFUL = {
    "the highest vote skipped": "never_proposed",
    "volatile promises": "vote_ahead",
    "volatile votes": "vote_forgotten",
    "votes told before they are on disk": "vote_forgotten",
    "half for a majority": "won_badly",
    "equal ballots": "wrong_ballot",
    "a decision taken for an older vote": "settled_wrongly",
    "reads backed by whom it has asked": "rival_hidden",
    "reads confirmed by who has promised another and hides it": "rival_hidden",
    "reads that do not wait for the log": "answered_early",
    "a vote for a replica without its disk": "lost_ballot",
}
"""The lemma for each bug whose harm the simulator shows in tests/programs/test_multipaxos.py."""


class Mistake(NamedTuple):
    lemma: str
    module: str
    right: str
    wrong: str


ONLY_UNPROVED = {
    "apply gets undecided commands": Mistake(
        "wrong_command",
        "paxos",
        "    applied(number + 1) <+ current_round(number, _)\n",
        "    applied(number + 1) <+ current_round(number, _)\n"
        "    apply(number, command) <= propose(command, _) & applied(number)\n",
    ),
    "apply gets a command at another position": Mistake(
        "wrong_command", "paxos", "apply(number, command) <=", "apply(number + 1, command) <="
    ),
    "a replica forgets its new disk": Mistake(
        "disk_ignored", "membership", "disk(name) <= new_disk(name)", 'disk("") <= new_disk(name)'
    ),
    "a replica with a new disk is a founder": Mistake(
        "disk_ignored",
        "membership",
        "disk(name) <= new_disk(name) & notin(",
        "disk(name) <= new_disk(name) & (",
    ),
    "a round is applied again": Mistake(
        "out_of_step",
        "paxos",
        "applied(number + 1) <+ current_round(number, _)",
        "applied(number + 1) <+ current_round(number, _) & notin(learned(_, _))",
    ),
    "apply gets an earlier round": Mistake(
        "out_of_turn",
        "paxos",
        "    applied(number + 1) <+ current_round(number, _)\n",
        "    applied(number + 1) <+ current_round(number, _)\n"
        "    apply(number - 1, row) <= current_round(number, commands) & each(row, commands)\n",
    ),
    "a round is applied while the program is busy": Mistake(
        "out_of_turn",
        "paxos",
        "notin(busy(_))\n        & notin(round_hold(_))\n    )\n    apply",
        "notin(round_hold(_))\n    )\n    apply",
    ),
    "the keys of a command are proposed": Mistake(
        "queued_again",
        "paxos",
        "pending(command, keys) <= propose(",
        "pending(keys, keys) <= propose(",
    ),
    "a leader makes up a command": Mistake(
        "foreign_command",
        "paxos",
        "gathered(collect(Waiting(command, keys)))",
        "gathered(collect(Waiting((command, 0), keys)))",
    ),
    "a gap gets a command": Mistake(
        "foreign_command", "paxos", "NO_OP = (0, ())", 'NO_OP = (1, ((0, ("x",)),))'
    ),
    "a command stays in the queue": Mistake(
        "queued_again", "paxos", "queue(command, keys) <- queue(command, keys) & opened(_, _)", ""
    ),
    "a removed replica is added": Mistake(
        "wish_invented", "membership", 'Wish(False, replica, "")', 'Wish(True, replica, "")'
    ),
    "a leader makes up a member": Mistake(
        "stranger_proposed",
        "membership",
        "proposed(after, now.version) <=",
        'proposed((Member(here, "new"),), now.version) <=',
    ),
    "a replica joins with the disk of a founder": Mistake(
        "wrong_step", "functions", "(*replicas, (node, disk))", '(*replicas, (node, ""))'
    ),
    "an older snapshot is installed": Mistake(
        "wrong_snapshot",
        "paxos",
        "either(reached.position > number,",
        "either(reached.position != number,",
    ),
    "a read is granted that nobody asked": Mistake(
        "never_asked",
        "paxos",
        "asked(question) <= ask(question)",
        "asked(question) <= Log.propose(question, _)",
    ),
    "a replica with another version applies": Mistake(
        "wrong_version", "versions", "halted(True) <= demanded(_)", ""
    ),
    "a taker mixes two snapshots": Mistake(
        "foreign_row_taken",
        "snapshots",
        "piece(_, reached, block, number, row, _) & taking",
        "piece(_, _, block, number, row, _) & taking",
    ),
    "a giver keeps the rows of an old snapshot": Mistake(
        "foreign_row_kept",
        "snapshots",
        "kept(block, number, row) <- outdated(_) & kept(block, number, row)",
        "",
    ),
    "the rows of a snapshot keep their marks": Mistake(
        "invented_part", "snapshots", "collect(without_set_marks(row))", "collect(row)"
    ),
    "a replica ignores its new version": Mistake(
        "version_ignored",
        "membership",
        "<+- runs(version)",
        "<+- runs(version) & notin(configuration(_))",
    ),
    "an acceptor votes below its promise": Mistake(
        "vote_ahead",
        "paxos",
        "wanted(leader, ballot, slot, batch) & promised(ballot) & truncated",
        "wanted(leader, ballot, slot, batch) & truncated",
    ),
    "a crash loses the members": Mistake(
        "bad_cursor", "membership", "Max(Configuration), durable=True)", "Max(Configuration))"
    ),
    "a promise covers deleted votes": Mistake(
        "vote_unreported",
        "paxos",
        "& truncated(lowest) & (first >= lowest)\n        & vote(",
        "& vote(",
    ),
    "one more vote is deleted": Mistake(
        "vote_forgotten", "paxos", "(slot < first) & (slot > 0)", "(slot <= first) & (slot > 0)"
    ),
    "a page lacks its last vote": Mistake(
        "vote_unreported", "paxos", "votes) & (slot < end)", "votes) & (slot < end - 1)"
    ),
    "any page is a promise": Mistake(
        "vote_unheard",
        "paxos",
        "set(), votes) <= MultiPaxos.vote_page(_, ballot, _,",
        "{acceptor}, votes) <= MultiPaxos.vote_page(_, ballot, acceptor,",
    ),
    "votes of old epochs are reported": Mistake(
        "bad_report", "paxos", "& either(slot == 0, cast.version().epoch == ballot.epoch)", ""
    ),
    "a minority elects": Mistake(
        "won_badly",
        "paxos",
        "(_, least) & (size(acceptors) >= least)",
        "(_, least) & (size(acceptors) >= least - 1)",
    ),
    "a minority decides": Mistake(
        "decided_badly", "paxos", ">= least) & proposal", ">= least - 1) & proposal"
    ),
    "the quorum of any epoch decides": Mistake(
        "decided_badly",
        "paxos",
        "slot, acceptors) & Epochs.quorum(ballot.epoch,",
        "slot, acceptors) & Epochs.quorum(_,",
    ),
    "a slot is used twice": Mistake(
        "slot_reused", "paxos", "free(ballot, slot + 1) <+- naming_slot(ballot, slot, _)", ""
    ),
    "a decision of another epoch is learned": Mistake(
        "settled_wrongly", "paxos", "& Epochs.quorum(ballot.epoch, _)", ""
    ),
    "void slots are kept": Mistake(
        "uncertain_log",
        "paxos",
        "log(slot, batch) & (slot > first)\n",
        "log(slot, batch) & (slot > first + 1)\n",
    ),
    "a slot is learned as its epoch ends": Mistake(
        "uncertain_log", "paxos", " & notin(new_epoch(_)) &", " &"
    ),
    "a snapshot keeps void slots": Mistake(
        "uncertain_log", "paxos", "new_epoch(True) <= installed(_, _)", ""
    ),
    "a snapshot has no members": Mistake(
        "bad_cursor",
        "paxos",
        "Epochs.configuration(reached.configuration) <+ installed(_, _) "
        "& Snapshots.finished(reached)",
        "",
    ),
    "a snapshot has no position": Mistake(
        "off_the_path", "paxos", "applied(number) <+ installed(number, _)", ""
    ),
    "entries are handed out too early": Mistake(
        "uncertain_entry", "paxos", "& current(next_, _) & (slot < next_)", ""
    ),
    "a replica without the state leads": Mistake(
        "bad_campaign", "paxos", "& notin(lacks_state(_))", ""
    ),
    "a replica without the state applies": Mistake(
        "bad_cursor", "paxos", "Versions.halted(True) <= lacks_state(_)", ""
    ),
    "a ballot of any epoch is promised": Mistake(
        "ballot_ahead",
        "paxos",
        "offered(_, ballot) & Epochs.acting(ballot.epoch)",
        "offered(_, ballot)",
    ),
    "a stranger votes": Mistake(
        "ballot_of_stranger", "membership", "& (member == Member(here, name))", ""
    ),
    "an inserted round keeps the base": Mistake(
        "off_the_path", "paxos", "current(slot, base + 1) <+", "current(slot, base) <+"
    ),
    "any round of the batch is delivered": Mistake(
        "wrong_round", "paxos", "line(base, number - base, commands)", "line(base, _, commands)"
    ),
    "a leader forgets that it has won": Mistake(
        "win_forgotten", "paxos", "established(ballot) <+ won(ballot, _)", ""
    ),
    "an overtaken leader goes on": Mistake(
        "rival_hidden", "paxos", "campaign(ballot) & promised(ballot)\n", "campaign(ballot)\n"
    ),
    "a vote of another ballot counts": Mistake(
        "miscounted",
        "paxos",
        "MultiPaxos.voted(_, ballot, slot, acceptor) &",
        "MultiPaxos.voted(_, _, slot, acceptor) &",
    ),
    "half of the members are a majority": Mistake(
        "small_majority", "functions", "len(replicas) // 2 + 1", "(len(replicas) + 1) // 2"
    ),
    "the last voted slot is free": Mistake(
        "wrong_free_slot", "functions", "max(known) + 1)", "max(known))"
    ),
    "a voted slot is a gap": Mistake("wrong_gap", "functions", " if slot not in voted)", ")"),
    "two polls have one number": Mistake(
        "rival_hidden", "paxos", "begun(ballot, number + 1, slot)", "begun(ballot, number, slot)"
    ),
    "the answers to an earlier poll count": Mistake(
        "rival_hidden",
        "paxos",
        "confirmed(_, ballot, number, acceptor) &",
        "confirmed(_, ballot, _, acceptor) &",
    ),
    "who no longer leads begins a poll": Mistake(
        "rival_hidden", "paxos", "asked(_) & Log.leading(ballot) &", "asked(_) &"
    ),
    "a read joins a running poll": Mistake(
        "noted_too_low", "paxos", "of_round(question) <+ begun(_, _, _) &", "of_round(question) <+"
    ),
    "a poll notes the slot that is applied": Mistake(
        "noted_too_low", "paxos", "Log.free(ballot, slot) & last", "Log.current(slot, _) & last"
    ),
    "a minority confirms": Mistake(
        "answered_early",
        "paxos",
        ">= least)\n    )\n    granted",
        ">= least - 1)\n    )\n    granted",
    ),
    "the quorum of any epoch confirms": Mistake(
        "answered_early",
        "paxos",
        "\n        & Epochs.quorum(ballot.epoch, least) & (size",
        "\n        & Epochs.quorum(_, least) & (size",
    ),
    "a read waits for one slot less": Mistake(
        "answered_early", "paxos", "(first >= slot)\n", "(first + 1 >= slot)\n"
    ),
    "a confirmed read outlasts its epoch": Mistake(
        "cleared_early",
        "paxos",
        "cleared(question, slot) <- cleared(question, slot) & Log.new_epoch(_)",
        "",
    ),
}
"""No run is known to show the harm of these, and some may be harmless."""
LEMMAS = HARMFUL | {name: one.lemma for name, one in ONLY_UNPROVED.items()}


def planted_texts(name: str) -> dict[str, str]:
    """Return the modules that a mistake changes, with their new texts."""
    if name in HARMFUL:
        bug = SIMULATED[name]
    else:
        _, module, right, wrong = ONLY_UNPROVED[name]
        bug = Bug(name, f"log.{module}", [(right, wrong)], "")
    texts, changed = texts_with(bug)
    return {f"bloomish.programs.{module}": texts[module] for module in changed}


def plant(texts: dict[str, str]) -> None:
    real = SourceFileLoader.get_code
    assert not texts.keys() & sys.modules.keys()

    def get_code(loader: SourceFileLoader, name: str):
        return compile(texts[name], loader.path, "exec") if name in texts else real(loader, name)

    SourceFileLoader.get_code = get_code


def report(lemma: str) -> str:
    """Return what `prove` says about one lemma or contract, with all attempts of the solver."""
    cluster = load("bloomish.programs.log.proof").cluster
    if lemma in cluster.claims.guidance.contracts:
        try:
            check_contracts(cluster.claims)
        except ProgramError as error:
            return str(error)
        return "proved"
    # The search for a whole counterexample is dear, and cannot make a lemma proved.
    with patch.object(LemmaProver, "_find_counterexample", return_value=None):
        answer = LemmaProver(cluster, cluster.claims, lambda _: None).failure(lemma)
    if answer is None:
        return "proved"
    return "\n".join(
        report_text_lines("the log", cluster, cluster.claims, InductionResult([answer], []))
    )


if __name__ == "__main__":
    plant(planted_texts(sys.argv[1]))
    print(report(LEMMAS[sys.argv[1]]))
