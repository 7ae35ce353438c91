"""Typical mistakes in replicated logs."""

from tests.programs.planted import Bug

PROGRAM, STORE = "log.paxos", "multipaxos"
PROMISED = "promised = table(ballot=Max(Ballot), durable=True)"
VOTE = "vote = table(slot=Key(int), vote=Vote, durable=True)"
EXECUTED = " & notin(executed(command))"
LOST = "    # --- out of the log\n"

BUGS = [
    Bug(
        "the highest vote skipped",
        PROGRAM,
        [("proposal(ballot, slot, best.value()) <+", "proposal(ballot, slot, NO_OP) <+")],
        "torn",
        seed=1,
    ),
    Bug("volatile promises", PROGRAM, [(PROMISED, PROMISED.replace("True", "False"))], "torn", 82),
    Bug("volatile votes", PROGRAM, [(VOTE, VOTE.replace("True", "False"))], "torn", seed=23),
    Bug(
        "votes told before they are on disk",
        PROGRAM,
        [("regained=(", "regained=(vote, promised,")],
        "torn",
    ),
    Bug(
        "half for a majority",
        PROGRAM,
        [("(size(acceptors) >= least)", "(size(acceptors) >= least - 1)")],
        "torn",
    ),
    Bug(
        "equal ballots",
        PROGRAM,
        [("ballot[1] + 1, node)", 'ballot[1] + 1, "")')],
        "torn",
        seed=21,
    ),
    Bug(
        "a decision taken for an older vote",
        PROGRAM,
        [(" & (cast.version() >= ballot)\n", "\n")],
        "torn",
        seed=63,
    ),
    Bug("sessions not looked at", STORE, [(EXECUTED, "")], "executed_twice"),
    Bug(
        "reads past the log",
        STORE,
        [
            (
                LOST,
                "    Store.reply(client, client, session, number, True, value) <~ (\n"
                '        Store.request(_, client, session, number, "get", key, _, _, _)\n'
                "        & store(key, value)\n"
                "    )\n" + LOST,
            )
        ],
        "stale",
        seed=13,
    ),
]

BACKING = "backing(ballot, number, {here}) <= round_(ballot, number, _)"
CONFIRMED = "confirm(_, ballot, number, leader) & Log.promised(ballot)"
READING_BUGS = [
    Bug(
        "reads backed by whom it has asked",
        PROGRAM,
        [(BACKING, BACKING.replace("{here}", "{replica}") + " & Epochs.members(replica)")],
        "stale",
        seed=12,
    ),
    Bug(
        "reads confirmed by who has promised another and hides it",
        PROGRAM,
        [
            (CONFIRMED, "confirm(_, ballot, number, leader)"),
            ("    Log.offered(leader, ballot) <= confirm(_, ballot, _, leader)\n", ""),
        ],
        "stale",
        seed=70,
    ),
    Bug(
        "reads that do not wait for the log",
        PROGRAM,
        [("(first >= slot) & of_round(question)", "of_round(question)")],
        "stale",
        seed=42,
    ),
]
"""These bugs show when the leader is cut off (`loads.deposed`, `loads.reads`)."""

SEVERAL_STEPS = """    for one in wish if isinstance(wish[0], tuple) else (wish,):
        replicas = _step(replicas, one)
    return replicas


def _step(replicas: Any, wish: Any) -> Any:
    joins, node, disk = wish
"""
SEVERAL_AT_ONCE = Bug(
    "several replicas changed at once",
    "log.membership",
    [
        ("    joins, node, disk = wish\n", SEVERAL_STEPS),
        ("wish=Wish", "wish=Any"),
        ("next(max_(wish))", "next(collect(wish))"),
    ],
    "settled",
    seed=2,
)
"""The majorities of two epochs need not meet, so the new one may have nobody with the state."""
GOES_ON = Bug(
    "commands applied with the old rules",
    PROGRAM,
    [
        (
            "current(slot, base) & log(slot, batch) & notin(Versions.halted(_))",
            "current(slot, base) & log(slot, batch)",
        )
    ],
    "mixed",
    seed=4,
)
AMNESIA = Bug(
    "a vote for a replica without its disk",
    "log.membership",
    [("(member == Member(here, name))", "(as_record(member, Member).replica == here)")],
    "torn",
    seed=21,
)
"""It forgets what it has voted for, and votes again in the same epoch."""
