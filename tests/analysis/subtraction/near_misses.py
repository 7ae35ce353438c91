"""Generates small clusters that just meet, or just miss, each rule of the closed list.

A rule for channels has some *axes*.  A program takes one option of each.  An option that begins
with `!` is a near miss: with it, the rule must not hold.  The rules for queues have no labels.
Their programs are composed freely, and a serial run judges them.
"""

import random
from itertools import product
from typing import NamedTuple

from tests.analysis.coordination.case_files import Case

ADDING = "value <= [(1, 0), (2, 0)]; value(k, n + v) <+- a(_, k, v) & value(k, n)"
MERGING = (
    "noted(k, v) <= a(_, k, v)",
    "noted(k, v) <+ a(_, k, v) & (v > 1)",
    "view(k, v) <= a(_, k, v); noted(k, v + 1) <= view(k, v) & fixed(k, _)",
)
NOT_MERGING = (
    f"!{ADDING}",
    "!noted(k, v) <+ a(_, k, v) & notin(noted(k, _))",
    "!noted(k, v) <= a(_, k, v); noted(k, v) <- drop(k, _) & noted(k, v)",
    "!value(k, max_(v)) <+- a(_, k, v)",
)
AXES = {
    "for ever": (
        """  server * 2:
    {receiver}
  client:
    seen(k, v) <= put(k, v)
    {source}
    a(x, k, v) <~ {trigger} & servers(x)
""",
        {
            "trigger": (
                "beat(_) & source(k, v)",
                "source(k, v)",
                "beat(_) & source(k, v) & (v > 1)",
                "!beat(n) & source(k, v) & (n < 3)",
                "!beat(2) & source(k, v)",
                "!beat(v) & source(k, _)",
                "!beat(_) & source(k, v) & (now() < 5.0)",
                "!ask(_, _) & source(k, v)",
            ),
            "source": (
                "source = scratch(k=int, v=int); source(k, v) <= seen(k, v)",
                "source = scratch(k=int, v=int); source(k, n) <= seen(k, _) & seen(_, n)",
                "!source = scratch(k=int, v=int); source(k, count()) <= seen(k, _)",
                "!source = table(k=int, v=int); source(k, v) <= put(k, v);"
                " source(k, v) <- drop(k, v)",
                "!source = scratch(k=int, v=int); gone(k, v) <= drop(k, v);"
                " source(k, v) <= seen(k, v) & notin(gone(k, _))",
            ),
            "receiver": (*MERGING, *NOT_MERGING),
        },
    ),
    "until acknowledged": (
        """  wire:
    ack = channel(to=Address, x=Address, k=int, v=int)
    a = channel(to=Address, k=int, v=int, y=Address)
  server * 2:
    {receiver}
    {reply}
  client:
    heard = table(x=Address, k=int, v=int, durable=True)
    seen(k, v) <= put(k, v)
    a(x, k, v, here) <~ {trigger} seen(k, v) & servers(x) & {stop}
    {hearing}
""",
        {
            "trigger": ("", "beat(_) &", "!beat(3) &"),
            "stop": (
                "notin(heard(x, k, v))",
                "!notin(heard(x, k, _))",
                "!notin(heard(_, k, v))",
            ),
            "hearing": (
                "heard(x, k, v) <= ack(_, x, k, v)",
                "heard(x, k, v) <+ ack(_, x, k, v); done(k, v) <= ack(_, _, k, v)",
                "!heard(x, k, v) <= ack(_, x, k, v); heard(x, k, v) <= drop(k, v) & servers(x)",
                "!heard(x, v, k) <= ack(_, x, k, v)",
            ),
            "reply": (
                "ack(y, here, k, v) <~ a(_, k, v, y)",
                "!ack(y, here, k, 1) <~ a(_, k, _, y)",
                "!ack(y, x, k, v) <~ a(_, k, v, y) & servers(x)",
            ),
            "receiver": tuple(
                option.replace("a(_, k, v)", "a(_, k, v, _)") for option in (*MERGING, *NOT_MERGING)
            ),
        },
    ),
    "any order": (
        """  server * 2:
    {receiver}
    {beside}
  client:
    a(x, k, v) <~ put(k, v) & servers(x)
    b(x, k, v) <~ ask(k, v) & servers(x)
""",
        {
            "receiver": (*MERGING, *NOT_MERGING),
            "beside": (
                "seen(k, v) <= b(_, k, v)",
                "!seen(k, v) <= b(_, k, v); done(k, v) <= a(_, k, v)",
                "!seen(k, v) <= b(_, k, v) & noted(k, _); noted(0, 0) <= a(_, _, _)",
            ),
        },
    ),
    "held": (
        """  server:
    {receiver}
  client:
    seen(k, v) <+ put(k, v)
    a(x, k, v) <~ put(k, v) & servers(x)
    {retry}
""",
        {
            "retry": (
                "a(x, k, v) <~ beat(_) & seen(k, v) & servers(x)",
                "a(x, k, v) <~ beat(_) & seen(k, v) & servers(x); seen(k, v) <- drop(k, v)",
                "!a(x, k, v) <~ beat(v) & seen(k, _) & servers(x)",
                "!a(x, k, v) <~ beat(_) & seen(k, v) & servers(x);"
                " seen(k, v) <- beat(_) & seen(k, v)",
            ),
            "receiver": (
                "noted(k, v) <= a(_, k, v)",
                f"noted(k, v) <+ a(_, k, v); {ADDING} & notin(noted(k, v))",
                f"!{ADDING}",
                f"!noted(k, v) <+ a(_, k, v) & (v > 1); {ADDING} & notin(noted(k, v))",
                "!noted(k, v) <+ a(_, k, v) & notin(noted(k, v));"
                " noted(k, v) <- a(_, k, v) & noted(k, v)",
            ),
        },
    ),
}


class Generated(NamedTuple):
    text: str
    misses: int
    """How many of its options are near misses."""

    def cluster(self):
        return Case("", self.text, {}).cluster()


def for_channels(rule):
    """Return all programs of a rule that meet it, or miss it by one option."""
    template, axes = AXES[rule]
    found = []
    for options in product(*axes.values()):
        misses = sum(option.startswith("!") for option in options)
        chosen = {axis: option.lstrip("!") for axis, option in zip(axes, options, strict=True)}
        found += [Generated(template.format(**chosen), misses)] * (misses <= 1)
    return found


HEADS = (
    *(f"{table}(k, v) {op}" for table in ("seen", "noted") for op in ("<=", "<+", "<-")),
    *("value(k, v) <+-", "value(k, v) <-", "seen(k, 0) <+", "done(k, v) <="),
)
GUARDS = (
    *(
        f"{sign}({table}(k, {v}))"
        for sign in ("", "notin")
        for table in ("seen", "noted")
        for v in "v_"
    ),
    *("value(k, _)", "notin(value(k, _))", "seen(v, k)", "(v > 1)"),
)
STANDING = (
    "noted(k, v) <= seen(k, v)",
    "gone(k, v) <+ seen(k, v)",
    "gone(k, v) <+ seen(k, v) & notin(noted(k, _))",
    "gone(k, n) <= seen(k, _) & value(k, n)",
    "seen(k, v) <- seen(k, v) & noted(k, v)",
)


def for_queues(seed):
    """Return a node with two inputs, and with a few rules that are drawn at random."""
    chance = random.Random(seed)
    rules = ["seen <= [(1, 1)]", "noted <= [(2, 1)]", "value <= [(1, 1)]"]
    for input in ("put", "drop", *chance.sample(("put", "drop"), chance.randrange(2))):
        guards = chance.sample(GUARDS, chance.choice((0, 0, 1, 1, 2)))
        rules.append(f"{chance.choice(HEADS)} {' & '.join((f'{input}(k, v)', *guards))}")
    rules += chance.sample(STANDING, chance.random() < 0.3)
    return Generated("  server:\n" + "".join(f"    {rule}\n" for rule in rules), 0)
