"""Names that outlive a release: the names in stores, in messages, and in clients' requests.

Replicas of two releases work together during an update. So such a name never changes, even if the
rules call its collection something else. Queries and traces show the lasting name.
"""

from bloomish.notation.internal import Collection, named


def known_as(name: str, collection: Collection) -> Collection:
    """Give a collection the name that it has outside the rules, and return it."""
    return named(name, collection)


def sent_as(name: str, channel: Collection) -> Collection:
    """Give a channel the name that it has in messages, and return it."""
    return named("", channel, name)
