"""Mistakes in the text of the log, each with a lemma whose proof it must stop.

python -m tests.analysis.induction.log_mistakes "a minority elects"

The mistake is made while the module is imported, so this needs a process of its own.
"""

from __future__ import annotations

import sys
from importlib.machinery import SourceFileLoader
from typing import NamedTuple


class Mistake(NamedTuple):
    lemma: str
    module: str
    right: str
    wrong: str


MISTAKES = {
    "an acceptor votes below its promise": Mistake(
        "vote_ahead",
        "paxos",
        "wanted(leader, ballot, slot, batch) & promised(ballot) & truncated",
        "wanted(leader, ballot, slot, batch) & truncated",
    ),
    "a crash loses the promise": Mistake(
        "vote_ahead", "paxos", "ballot=Max(Ballot), durable=True)", "ballot=Max(Ballot))"
    ),
    "a crash loses the votes": Mistake(
        "vote_forgotten", "paxos", "vote=Vote, durable=True)", "vote=Vote)"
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
    "a leader ignores reported votes": Mistake(
        "never_proposed", "paxos", "slot, best.value()) <+", "slot, NO_OP) <+"
    ),
    "a slot is used twice": Mistake(
        "slot_reused", "paxos", "free(ballot, slot + 1) <+- naming_slot(ballot, slot, _)", ""
    ),
    "an older vote is learned": Mistake(
        "settled_wrongly", "paxos", " & (cast.version() >= ballot)", ""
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
    "a new disk votes for the lost one": Mistake(
        "lost_ballot",
        "membership",
        "(member == Member(here, name))",
        "(as_record(member, Member).replica == here)",
    ),
    "an inserted round keeps the base": Mistake(
        "off_the_path", "paxos", "current(slot, base + 1) <+", "current(slot, base) <+"
    ),
    "any round of the batch is delivered": Mistake(
        "wrong_round", "paxos", "line(base, number - base, commands)", "line(base, _, commands)"
    ),
}


def plant(mistake: Mistake) -> None:
    real, module = SourceFileLoader.get_code, f"bloomish.programs.log.{mistake.module}"
    assert module not in sys.modules

    def get_code(loader: SourceFileLoader, name: str):
        if name != module:
            return real(loader, name)
        text = loader.get_source(name)
        assert text.count(mistake.right) == 1, "the log no longer has this text exactly once"
        return compile(text.replace(mistake.right, mistake.wrong), loader.path, "exec")

    SourceFileLoader.get_code = get_code


if __name__ == "__main__":
    planted = MISTAKES[sys.argv[1]]
    plant(planted)
    from bloomish.runtime.simulation.claims.proving import prover_of
    from bloomish.targets.load import load

    answer = prover_of(load("bloomish.programs.log.proof")).failure(planted.lemma)
    print("unproved:" if answer else "proved:", planted.lemma)
