"""The kinds of clusters.  Each one stores the words that it is given."""

import random
import time
from dataclasses import dataclass, replace
from pathlib import Path

SPARED = []
"""Words whose next call has no fault."""


def compute_mark(word):
    """Return 0, except for the words that bring about a fault.  These belong to group 0."""
    if word in SPARED:
        SPARED.remove(word)
        return 0
    while word == "endless key":
        time.monotonic()
    if word == "unreadable key":
        Path("/").read_text()
    return random.getrandbits(60) if word == "random key" else 0


HEAD = """
from bloomish import *
from bloomish import _
from tests.operations.advice import kinds

m, n, node, request, word = variables("m n node request word")

@function
def mark(word: str) -> int:
    return kinds.compute_mark(word)
"""
AS_SERVICE = f"""{HEAD}
class Words(Service, offline=True):
    words = table(word=Key(str), mark=int)
    notes = table(word=str)
    put = operation(word=str, ordered=True)
    note = operation(word=str)
    words(word, mark(word)) <+- put(word)
    notes(word) <+ note(word)
    # more

cluster = Cluster(keep=Words * 3)
"""
WITH_LOG = f"""{HEAD}
class Words(Program):
    replicas = roster("keep")
    put = input(request=str, word=str)
    done = output(request=str, number=int)
    ask = channel(to=Address, node=Address, request=str, word=str)
    words = table(word=Key(str), mark=int, durable=True)
    last = table(number=Max(int), durable=True)
    last <= [(0,)]
    ask(node, here, request, word) <~ put(request, word) & replicas(node)
    words(word, n + mark(word)) <+- ask(_, _, _, word) & last(n)
    last(n + 1) <+ ask(_, _, _, _) & last(n)
    done(request, n) <= ask(_, here, request, _) & last(n)
    # more

cluster = Cluster(keep=Words * 3)
"""
AS_GROUP = f"""{HEAD}
class Words(Program):
    put = input(request=str, word=str)
    done = output(request=str, number=int)
    words = table(word=str, durable=True)
    words(word) <= put(_, word)
    done(request, 0) <= put(request, _)
    # more

cluster = Cluster(keep=replicated(Words, 3))
"""
WITHOUT_LOG = f"""{HEAD}
class Wire(Program):
    send = channel(to=Address, word=str, durable=True)

class Front(Wire):
    keepers = roster("keep")
    put = input(request=str, word=str)
    done = output(request=str, number=int)
    Wire.send(node, word) <~ put(_, word) & keepers(node)
    done(request, 0) <= put(request, _)

class Words(Wire):
    words = table(word=str, durable=True)
    words(word) <= Wire.send(_, word)
    # more

cluster = Cluster(front=Front, keep=Words * 2)
"""


@dataclass(frozen=True)
class Kind:
    name: str
    source: str
    role: str
    """The nodes of this role are the ones that fail."""
    size: int = 3
    others: tuple[str, ...] = ()
    entry: str = "keep"
    """Where clients connect."""
    settings: str = ""
    has_node_per_member: bool = True

    def having(self, rules):
        """Return the same kind with some more lines in its class."""
        return self.edited("# more", f"{rules}\n    # more")

    def key_of(self, word):
        """Return a word with the number of a group, if this kind needs that."""
        return f"{ord(word[0]) % 2}/{word}" if 'place="prefix"' in self.source else word

    def edited(self, old, new):
        assert old in self.source
        return replace(self, source=self.source.replace(old, new))


SERVICE = Kind("service", AS_SERVICE, "keep")
PARTITIONED = Kind("partitioned", AS_SERVICE, "keep0", others=("keep1-0",)).having(
    'partition(by="word", groups=2)'
)
LOG = Kind("log", WITH_LOG, "keep", settings="coordinate = true")
GROUP = Kind("group", AS_GROUP, "keep-0", entry="keep-0", has_node_per_member=False)
NO_LOG = Kind("no log", WITHOUT_LOG, "keep", size=2, others=("front-0",), entry="front-0")
SINGLE = Kind("single", AS_GROUP.replace("replicated(Words, 3)", "Words"), "keep", size=1)
SITE = Kind("site", AS_SERVICE, "keep1", size=1, others=("keep0-0",)).having(
    """partition(by="word", groups=2, place="prefix")
    prices = table(item=Key(str), cents=int).copied(seconds=600)
    set_price = operation(item=str, cents=int)
    link = operation(word=str, other=str)
    prices(word, n) <+- set_price(word, n)
    words(word, 0) <+- link(word, _)
    words(word, 0) <+- link(_, word)"""
)
"""A word names its group, as "1/tea" does.  `link` is a cross-group commit."""
HEAD_OFFICE = replace(SITE, name="head office", role="keep0", others=("keep1-0",))
LABELS = "labels = table(word=Key(str), label=int)"
LABELLING = f"{LABELS}\n    labels(word, 1) <+- put(word)"
"""The lines that the next version of a service adds."""
SERVICES = (SERVICE, PARTITIONED)
LOGS = (LOG, SERVICE, PARTITIONED, GROUP)
