"""Typical mistakes in ordered logs."""

from tests.programs.planted import Bug

FRESH = """Sequencing.sequencer(here)
        & notin(known(session, number))"""
SKIPPED = "applying(slot, session, number, _, command) & notin(repeated(session, number))"
RESERVED = "reserved = table(number=Max(int), durable=True)"
KNOWN = """    Acknowledging.acknowledged(session, number) <= known(session, number)
    Replicating.passed"""
KEPT = "kept = table(command=Key(Any), number=int, low=int, durable=True)"
SEEN = "seen = table(session=Address, number=int, durable=True)"
NEXT = """(
        ranked(rank, _, command) & base(number) & settled(low)
    )"""

SEQUENCED = [
    Bug(
        "repetitions in the log",
        "log.ordering",
        [(FRESH, "Sequencing.sequencer(here)")],
        "appended_twice",
    ),
    Bug(
        "what was seen forgotten in a crash",
        "log.ordering",
        [(SEEN, SEEN.replace("True", "False"))],
        "appended_twice",
    ),
    Bug(
        "numbers used twice",
        "log.ordering",
        [(RESERVED, RESERVED.replace("True", "False"))],
        "settled",
        seed=9,
    ),
    Bug(
        "what is kept numbered anew",
        "log.ordering",
        [(KEPT, KEPT.replace("True", "False"))],
        "appended_twice",
    ),
    Bug(
        "settled too early",
        "log.ordering",
        [
            (
                "    numbered(number + rank, low, command) <= " + NEXT,
                "    numbered(number + rank, number, command) <= " + NEXT,
            )
        ],
        "settled",
    ),
    Bug(
        "stored before it is on disk",
        "log.ordering",
        [
            (
                "log = table(slot=Key(int), entries=Any, durable=True)",
                "log = table(slot=Key(int), entries=Any)",
            )
        ],
        "settled",
        seed=7,
    ),
    Bug(
        "slots used twice",
        "log.ordering",
        [("free = table(slot=Max(int), durable=True)", "free = table(slot=Max(int))")],
        "settled",
    ),
]

REPLICATED = [
    Bug(
        "repetitions delivered",
        "log.ordering",
        [(SKIPPED, "applying(slot, session, number, _, command)")],
        "appended_twice",
    ),
    Bug(
        "what was seen not in the image",
        "log.ordering",
        [("log.part(Saved(SEEN, session, number))", "log.part(Saved('', session, number))")],
        "appended_twice",
        seed=5,
    ),
    Bug(
        "what was seen forgotten in a crash",
        "log.ordering",
        [(SEEN, SEEN.replace("True", "False"))],
        "fork",
        seed=8,
    ),
    Bug(
        "accepted by who leads before it is in the log",
        "log.ordering",
        [(KNOWN, KNOWN.replace("known(session, number)", "incoming(session, number, _, _)"))],
        "settled",
        seed=2,
    ),
    Bug(
        "proposed once and never again",
        "log.ordering",
        [("rising(_) & waiting(", "rising(_) & was_ready(_) & waiting(")],
        "settled",
        seed=1,
    ),
]
