"""Typical mistakes in ordered logs."""

from tests.programs.planted import Bug

FRESH = "offered(session, number, FOLLOWS, command) & notin(known(session, number))"
SKIPPED = "applying(slot, session, number, _, command) & notin(repeated(session, number))"
RESERVED = "reserved = table(number=Max(int), durable=True)"
KNOWN = "Acknowledging.acknowledged(session, number) <= known(session, number)"
KEPT = "kept = table(command=Key(Any), number=int, low=int, durable=True)"
LOWS = "lows = table(session=Key(Address), low=Max(int), durable=True)"

SEQUENCED = [
    Bug(
        "repetitions in the log",
        "log.ordering",
        [(FRESH, "offered(session, number, FOLLOWS, command)")],
        "appended_twice",
    ),
    Bug(
        "what was seen forgotten in a crash",
        "log.ordering",
        [(LOWS, LOWS.replace("True", "False"))],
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
        [("lowest(number) & after_gap(number)", "blocks(_, number)")],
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
        seed=18,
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
        [("log.part(Saved(LOWS, session, low))", "log.part(Saved('', session, low))")],
        "appended_twice",
        seed=5,
    ),
    Bug(
        "what was seen forgotten in a crash",
        "log.ordering",
        [(LOWS, LOWS.replace("True", "False"))],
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
        [("rising(_) & Holding.waiting(", "rising(_) & was_ready(_) & Holding.waiting(")],
        "settled",
        seed=1,
    ),
]
