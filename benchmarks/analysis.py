"""The analyzer: how long a check takes, and how often it raises a false alarm.

For speed, `bloomish check` runs on a program in memory, after all imports: first with an empty
cache, and then again. The program consists of modules with thirteen rules each: stored messages,
recursion, a count, a negation, a join, a reply, and a deletion whose proof needs the solver. Each
module reads what two earlier ones derive. `whole_checks.py` times the command beside release 0.7.0.

For false alarms, `check` runs on small generated programs. A false alarm is a program that the
analyzer flags, although no explored schedule changes any outcome. The share must not rise:
`tests/analysis` compares it with today's.

The count of false alarms is too high, because this benchmark misses some real races.  Take its
programs with the seeds 10000 to 10399 and 11000 to 11399.  Of these, 420 end the same in all
schedules that the benchmark tries, and `check` flags 22 of the 420.  But the oracle of
`tests/analysis/proofs` finds a real race in 6 of these 22, mostly because the oracle lets rows
arrive in the first tick.
"""

import math
import os
import random
from collections.abc import Iterator
from dataclasses import replace
from tempfile import TemporaryDirectory
from time import perf_counter
from unittest.mock import patch

from benchmarks import whole_checks
from benchmarks.row import Row, at_most
from bloomish import ir

INT, ADDRESS = ir.Plain("int"), ir.Plain("Address")
MODULE = 13
LIMITS = {20: 1, 200: 5, 2_000: 60}
"""The most seconds for a first check, by the number of rules."""


def modules(rules: int, seed: int = 0) -> ir.Program:
    """Return a program with about this many rules."""
    rng = random.Random(seed)
    collections: list[ir.Collection] = []
    made: list[ir.Rule] = []
    x, y, z, n = (ir.Var(name) for name in "xyzn")
    to, blank = ir.Var("to"), ir.Wild()

    def declare(name: str, kind: ir.Kind, *types: ir.Type) -> str:
        columns = tuple(ir.Column(f"c{i}", type) for i, type in enumerate(types))
        wire = f"Big.{name}" if kind == "channel" else ""
        collections.append(ir.Collection(name, kind, columns, wire=wire))
        return name

    def rule(head: str, args: tuple[ir.HeadArg, ...], op: ir.Operator, *body: ir.Literal) -> None:
        made.append(ir.Rule(f"{head}_{len(made)}", head, args, op, body))

    peers = declare("peers", "roster", ADDRESS)
    for k in range(math.ceil(rules / MODULE)):
        message = declare(f"message{k}", "channel", ADDRESS, INT, INT)
        reply = declare(f"reply{k}", "channel", ADDRESS, INT, INT)
        link = declare(f"link{k}", "table", INT, INT)
        path = declare(f"path{k}", "table", INT, INT)
        total = declare(f"total{k}", "scratch", INT, INT)
        lonely = declare(f"lonely{k}", "scratch", INT, INT)
        shown = declare(f"shown{k}", "output", INT, INT)
        kept, gone = (declare(f"{name}{k}", "table", INT) for name in ("kept", "gone"))
        collections[-2] = replace(collections[-2], durable=True)  # so that it gets a verdict
        ban = declare(f"ban{k}", "input", INT)
        large = ir.Condition(ir.Binary(">", x, ir.Const(k)))  # so no two proofs are the same
        rule(gone, (x,), "<=", ir.Atom(ban, (x,)))
        rule(kept, (x,), "<=", ir.Atom(message, (blank, x, y)), ir.Atom(gone, (x,), True), large)
        rule(kept, (x,), "<-", ir.Atom(kept, (x,)), ir.Atom(ban, (x,)))
        earlier = [rng.randrange(k) for _ in range(2)] if k else []
        rule(link, (x, y), "<=", ir.Atom(message, (blank, x, y)))
        rule(path, (x, y), "<=", ir.Atom(link, (x, y)))
        rule(path, (x, z), "<=", ir.Atom(path, (x, y)), ir.Atom(link, (y, z)))
        rule(total, (x, ir.Aggregate("count", y)), "<=", ir.Atom(path, (x, y)))
        rule(lonely, (x, y), "<=", ir.Atom(link, (x, y)), ir.Atom(path, (y, x), negated=True))
        rule(reply, (to, x, y), "<~", ir.Atom(path, (x, y)), ir.Atom(peers, (to,)))
        rule(link, (x, y), "<+", ir.Atom(reply, (blank, y, x)))
        rule(shown, (x, y), "<=", ir.Atom(path, (x, y)))
        for j in earlier:
            source = f"{rng.choice(('link', 'path', 'total'))}{j}"
            rule(shown if source.startswith("total") else path, (x, y), "<=",
                 ir.Atom(source, (x, y)), ir.Condition(ir.Binary(">", n, ir.Const(1))),
                 ir.Condition(ir.Binary("==", n, x)))  # fmt: skip
    return ir.Program("Big", tuple(collections), tuple(made))


def seconds(program: ir.Program) -> list[float]:
    """Return how long a check takes with an empty cache, and then again."""
    from bloomish.cli.check import report_and_status
    from bloomish.cli.check_options import CheckOptions

    times = []
    with TemporaryDirectory() as cache, patch.dict(os.environ, XDG_CACHE_HOME=cache):
        for _ in range(2):
            start = perf_counter()
            _, status = report_and_status(program, CheckOptions())
            times.append(perf_counter() - start)
            assert not status, "the program needs no coordination"
    return times


def run(quick: bool) -> Iterator[Row]:
    """Yield the rows of the group."""
    seconds(modules(MODULE))  # import everything that a check needs
    for rules, limit in [*LIMITS.items()][: 2 if quick else None]:
        program = modules(rules)
        first, again = seconds(program)
        yield at_most(f"check, {len(program.rules)} rules", "s", first, limit)
        yield at_most(f"the same again, {len(program.rules)} rules", "s", again, first / 5)
    if not quick:
        yield from whole_checks.rows()
    from tests.analysis.alarms import SAMPLE, false_alarms

    found = false_alarms(SAMPLE)
    yield at_most(
        "false alarms",
        "%",
        100 * found.share,
        100 * found.ceiling,
        note=f"{found.flagged} of {found.confluent} programs that no schedule tried tells apart",
    )
