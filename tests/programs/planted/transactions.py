"""Typical mistakes in transactions."""

from tests.programs.planted import Bug

IN_DOUBT = """    settled(ticket, yes_) <+ (
        Transactions.decision(_, _, ticket, yes_) & in_doubt(ticket, _, _)
        & notin(unfinished(ticket))
    )
"""

BUGS = [
    Bug(
        "the vote not logged",
        "protocols.transactions",
        [
            (
                "prepared = table(ticket=Key(Ticket), coordinator=Address, parts=Any, "
                "durable=True)",
                "prepared = table(ticket=Key(Ticket), coordinator=Address, parts=Any)",
            )
        ],
        "all_or_nothing",
        seed=4,
    ),
    Bug(
        "a participant aborts after its yes",
        "protocols.transactions",
        [
            (
                IN_DOUBT,
                IN_DOUBT + "    settled(ticket, False) <+ (\n"
                "        in_doubt(ticket, _, _) & Transactions.prepare(_, _, low, _, _)"
                " & (low > ticket)\n"
                "        & notin(Transactions.decision(_, _, ticket, _))\n    )\n",
            )
        ],
        "all_or_nothing",
        seed=1,
    ),
    Bug(
        "delivered for every word of the commit",
        "protocols.transactions",
        [
            (
                "Transactions.decision(_, _, ticket, True) & in_doubt(ticket, _, parts) & each",
                "Transactions.decision(_, _, ticket, True) & prepared(ticket, _, parts) & each",
            )
        ],
        "off",
    ),
    Bug(
        "the commit not logged",
        "protocols.transactions",
        [
            (
                "telling = table(ticket=Key(Ticket), parts=Any, durable=True)",
                "telling = table(ticket=Key(Ticket), parts=Any)",
            )
        ],
        "all_or_nothing",
        seed=9,
    ),
    Bug(
        "the answer not logged",
        "protocols.transactions",
        [
            (
                "answered = table(submitter=Key(Address), number=Key(int), commit=bool, "
                "durable=True)",
                "answered = table(submitter=Key(Address), number=Key(int), commit=bool)",
            )
        ],
        "moved_twice",
        seed=12,
    ),
    Bug(
        "a lock released before all know",
        "protocols.transactions",
        [
            (
                "in_front(node, key, min_(ticket)) <= wants(ticket, node, key)\n",
                "in_front(node, key, min_(ticket)) <= (\n"
                "        wants(ticket, node, key) & queue(ticket, _, _, _, _)\n    )\n",
            ),
        ],
        "overdrawn",
    ),
    Bug(
        "one yes for all",
        "protocols.transactions",
        [
            (
                "unanimous(ticket) <= running(ticket) & notin(awaited(ticket, _))",
                "unanimous(ticket) <= running(ticket) & yes(ticket, _)",
            )
        ],
        "all_or_nothing",
    ),
    Bug(
        "tickets that begin anew",
        "protocols.transactions",
        [
            (
                "    life = table(number=Max(int), durable=True)\n",
                "    life = table(number=Max(int))\n",
            )
        ],
        "all_or_nothing",
        seed=24,
    ),
    Bug(
        "a commit closed before all know",
        "protocols.transactions",
        [("    open(ticket) <= telling(ticket, _)\n", "")],
        "all_or_nothing",
        seed=15,
    ),
]
