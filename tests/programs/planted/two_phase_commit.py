"""Typical mistakes in two-phase commit."""

from tests.programs.planted import Bug

COMMITTED = "committed = table(tx=str, durable=True)"
VOTED = "voted = table(tx=Key(str), coordinator=Address, yes=bool, durable=True)"
OUTCOME = "outcome = table(tx=Key(str), commit=bool, durable=True)"
DECIDED = "past_decision = table(tx=Key(str), commit=bool, durable=True)"
DONE = "    committed(tx) <- committed(tx) & notin(awaited(tx, _))\n"
IN_DOUBT = "Commit.decision(_, tx, commit, coordinator) & in_doubt(tx, coordinator)\n"

BUGS = [
    Bug(
        "a participant aborts after its yes",
        "two_phase_commit",
        [
            (
                IN_DOUBT,
                IN_DOUBT + "    outcome(tx, False) <+ blocked(tx, _)"
                " & notin(Commit.decision(_, tx, _, _))\n",
            )
        ],
        "torn",
        seed=1,
    ),
    Bug(
        "the commit not logged",
        "two_phase_commit",
        [(COMMITTED, "committed = table(tx=str)"), (DECIDED, DECIDED.replace("True", "False"))],
        "torn",
        seed=51,
    ),
    Bug(
        "the vote not logged",
        "two_phase_commit",
        [(VOTED, VOTED.replace("True", "False"))],
        "voted_twice",
        seed=138,
    ),
    Bug(
        "the outcome kept by nobody",
        "two_phase_commit",
        [
            (OUTCOME, OUTCOME.replace("True", "False")),
            (DONE, DONE + DONE.replace("committed(tx) <-", "past_decision(tx, True) <-")),
        ],
        "torn",
    ),
    Bug(
        "a majority for all",
        "two_phase_commit",
        [(">= size(Commit.participants)", "> size(Commit.participants) / 2")],
        "torn",
        seed=1,
    ),
    Bug(
        "forgotten before it is acknowledged",
        "two_phase_commit",
        [
            (
                DONE,
                "    committed(tx) <- committed(tx) & acked(tx, _)\n"
                "    past_decision(tx, True) <- committed(tx) & acked(tx, _)\n",
            )
        ],
        "torn",
    ),
]
