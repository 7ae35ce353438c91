"""A fold has the results of its single rows.  A small interpreter of rules judges that."""

import asyncio
from collections import Counter
from contextlib import suppress
from functools import partial
from itertools import product
from random import Random
from typing import NamedTuple

import pytest

from bloomish import launch
from bloomish.analysis.streams.time_order_fold import BATCH, why_not_folded
from bloomish.analysis.streams.watermark_insertion import with_watermarks
from bloomish.cli.main import run
from bloomish.runtime.evaluate.evaluator import TickFailed
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.node.recovery.failed_tick import TickRecovery
from bloomish.runtime.node.replica.log_discovery import skip_inputs
from bloomish.runtime.node.step.runtime_rules import add_runtime_rules
from bloomish.targets.program_loading import load
from tests.analysis.streams.test_windows import written
from tests.runtime.node.support import async_test
from tests.waiting import until

HEAD = """
from bloomish import *
from bloomish import _
k, m, n, t, to, v, x = variables("k m n t to v x")
class Wire(Program):
    b = channel(to=Address, key=int, value=int, time=int)
class Source(Wire):
    nodes = roster("node")
    event = input(key=int, value=int, time=int)
    watermark = input(time=int)
    assume("ends", watermark, below="time")
    Wire.b(to, k, v, t) <~ event(k, v, t) & nodes(to)
class Node(Wire):
    a = input(key=int, value=int, time=int)
    watermark = input(time=int)
    assume("ends", watermark, below="time")
    one = table(key=Key(int), n=int)
    two = table(key=Key(int), n=int)
    flag = table(key=int)
    log = table(key=int, value=int, time=int)
    once = table(time=Key(int), n=int)
    new = scratch(key=int, value=int, time=int)
    only = scratch(key=Key(int), value=int, time=int)
    {}
cluster = Cluster(source=Source * 2, node=Node)
"""
TABLES = "one", "two", "flag", "log", "once"
KEYED = "one", "two", "once", "only"
SOURCES = "source-0", "source-1"
PARTIAL = "stream_table_log.partial"
MARKS = "stream_marks_Wire_b_time.mark"


class Rule(NamedTuple):
    """An atom is a name and its arguments.  Each expression is valid in a rule and in Python."""

    head: tuple
    op: str
    present: list
    absent: list
    tests: list

    def __str__(self):
        def text(name, *args):
            return f"{'Wire.b(_, ' if name == 'b' else name + '('}{', '.join(args)})"

        body = [text(*atom) for atom in self.present] + [f"({test})" for test in self.tests]
        body += [f"notin({text(*atom)})" for atom in self.absent]
        return f"{text(*self.head)} {self.op} {' & '.join(body)}"


def generated(chance):
    """Return rules in the order of their strata.  A few touch a second key, and must not fold."""
    slot = chance.choice(["k", "k", "k", "k % 2", "0", "t // 6"])
    events = chance.choice([["a"], ["b"], ["a", "b"], ["a", "b"]])

    def key():
        return slot if chance.random() < 0.98 else "v"

    def rule(head, op):
        present, absent, names = [(chance.choice(events), "k", "v", "t")], [], ["v", "k", "t"]
        for table, name in chance.sample([("one", "n"), ("two", "m"), ("flag", "")], 2):
            value = [chance.choice(["_", "_", "v", "1"])] * bool(name)
            if (kind := chance.random()) < 0.25:
                absent.append((table, key(), *value))
            elif kind < 0.55 and table in filled:
                value = [name] if name and chance.random() < 0.8 else value
                present.append((table, key(), *value))
                names += [name] * 3 * (value == [name])
        if len(events) > 2 and head not in ("new", "only") and chance.random() < 0.2:
            absent.append((events[-1], "k", "v", "_"))

        def value():
            forms = "{}", "{} + {}", "{} + {}", "{} - {}", "({} * 3 + {}) % 7", "{} + 6 // ({} - 2)"
            return chance.choice(forms).format(*chance.choices(names, k=2))

        tests = [f"{value()} {chance.choice(['>', '<', '!='])} 2"] * (chance.random() < 0.4)
        args = {"flag": [key()], "once": ["t", value()]}.get(head, ["k", value(), "t"])
        if head in ("one", "two"):
            args = [key(), chance.choice(["_", "v"]) if op == "<-" else value()]
            absent += [(head, key(), "_")] * (op == "<+" and chance.random() < 0.7)
        return Rule((head, *args), op, present, absent, tests)

    filled = ["one", *chance.sample(["two", "flag"], chance.randrange(3))]
    rules = []
    for scratch in chance.sample(["new", "only"], chance.randrange(3)):
        rules += [rule(scratch, "<=") for _ in range(chance.randint(1, 2))]
        events = [*events, scratch]
    for table in filled:
        ops = ["<+", "<-"] if table == "flag" else ["<+-", "<+", "<-", "<+-"]
        rules += [rule(table, op) for op in [ops[0], *chance.sample(ops[1:], chance.randrange(2))]]
    heads = ["log", *chance.sample(["log", "log", "once"], chance.randrange(2))]
    return rules + [rule(head, chance.choice(["<=", "<+"])) for head in heads]


class Window(NamedTuple):
    """A rule that aggregates `log`.  Its expressions are valid in a rule and in Python."""

    groups: tuple
    aggregates: list
    hops: tuple
    test: str

    def __str__(self):
        head = [*self.groups, *(f"{name}({value})" for name, value in self.aggregates)]
        columns = ", ".join(f"column_{place}=int" for place in range(len(head)))
        body = f"log(k, v, t) & each(x, {self.hops}) & ({self.test})"
        return f"result = output({columns}, final=True); result({', '.join(head)}) <= {body}"

    def rows(self, log):
        groups = {}
        for (k, v, t), x in product(log, self.hops):
            if eval(self.test, names := {"k": k, "v": v, "t": t, "x": x}):
                groups.setdefault(eval(", ".join(self.groups), names), []).append(names)

        def result(name, value, found):
            if not value:
                return len(found)
            values = [eval(value, names) for names in found]
            return len(set(values)) if name == "count" else eval(name.rstrip("_"))(values)

        return {
            (*group, *(result(*aggregate, found) for aggregate in self.aggregates))
            for group, found in groups.items()
        }


def with_window(chance, rules):
    """Return a window, and rules that may log whole events.  No such row can come twice."""
    if chance.random() < 0.5:
        whole = ("log", "k", "v", "t")
        rules = [rule._replace(head=whole) if rule.head[0] == "log" else rule for rule in rules]
    aggregates = [("count", ""), ("sum_", "v")] * 2 + [("max_", "v"), ("min_", "t"), ("max_", "t")]
    aggregates += ("count", "v"), ("min_", "k + v")
    return rules, Window(
        (chance.choice(["t // 8", "t - t % 6", "t // 4 - x"]), chance.choice(["0", "k", "k % 2"])),
        chance.sample(aggregates, chance.randint(1, 3)),
        chance.choice([(0,), (0, 1)]),
        chance.choice(["x >= 0", "x >= 0", "k != 1", "v > 0"]),
    )


def matches(rule, rows):
    """Yield the variables of each match.  A failure counts unless a literal excludes its match."""

    def fits(args, row, names):
        return all(
            arg == "_"
            or (names.setdefault(arg, cell) if arg.isalpha() else eval(arg, names)) == cell
            for arg, cell in zip(args, row, strict=True)
        )

    present = rule.present + [rule.head] * ("_" in rule.head)  # such a deletion joins its table
    for chosen in product(*(rows[name] for name, *_ in present)):
        names = {}
        if (
            all(fits(atom[1:], row, names) for atom, row in zip(present, chosen, strict=True))
            and not any(fits(args, row, names) for name, *args in rule.absent for row in rows[name])
            and all(eval(test, names) for test in rule.tests)
        ):
            yield names


def after_row(rules, tables, entry, event):
    """Return the tables after one row.  Raise ZeroDivisionError or KeyError if that row fails."""
    rows = {name: set(tables.get(name, ())) for name in (*TABLES, "a", "b", "new", "only")}
    rows[entry] = {event}
    gone, put = set(), set()
    for rule in rules:
        head, *args = rule.head
        for names in [*matches(rule, rows)]:
            row = tuple(None if arg == "_" else eval(arg, names) for arg in args)
            if rule.op in ("<-", "<+-"):
                is_any = rule.op == "<+-" or None in row
                gone |= {
                    (head, old) for old in rows[head] if old == row or (is_any and old[0] == row[0])
                }
            if rule.op != "<-":
                rows[head].add(row) if rule.op == "<=" else put.add((head, row))
    for name, row in gone:
        rows[name].remove(row)
    for name, row in put:
        rows[name].add(row)
    if any(len({row[0] for row in rows[name]}) < len(rows[name]) for name in KEYED):
        raise KeyError
    return {name: rows[name] for name in TABLES}


class Worker:
    """Takes ticks as a node does, and keeps its durable rows for a restart."""

    def __init__(self, program, which):
        self.rules, self.recovery_rules = add_runtime_rules(program)
        self.skips, self.which = skip_inputs(program), which
        self.folds = bool(self.recovery_rules.unfolding)
        self.disk, self.counts = {}, Counter()
        self.restart()

    def restart(self):
        rosters = {"source": SOURCES, "node": ("node-0",)}
        self.evaluator = make_evaluator(
            self.rules, node="node-0", rosters=rosters, which=self.which
        )
        self.evaluator.load(self.disk)

    def tick(self):
        """Take a tick.  Return whether it wants another one."""
        try:
            tick = self.evaluator.tick()
        except TickFailed as failure:
            self.counts["failed folds"] += "-fold" in failure.rule
            recovery = TickRecovery(
                self.evaluator, self.skips, unfolding=self.recovery_rules.unfolding
            )
            recovered = recovery.recover(failure, 0.0)
            assert not recovered.rejected
            tick = recovered.tick
        self.counts["folded rows"] += self.evaluator.count(BATCH) if self.folds else 0
        for name, (removed, added) in tick.durable.items():
            self.disk[name] = self.disk.get(name, set()).difference(removed).union(added)
        return tick.again


def queued(folder, rules, name="folded"):
    """Return the program of the role with its queue, and the queue."""
    (path := folder / f"{name}.py").write_text(HEAD.format(rules))
    made = with_watermarks(load(str(path)).cluster, ordered=["node"])
    return made.deployed.deployment.roles[1].program, next(iter(made.queues), None)


def compare(folder, seed, line=""):
    """Run one program on a stream with ties, repeats, late rows and restarts.  Return counts.

    With a `line`, the program also has that line, and a window.
    """
    chance = Random(seed)
    rules, more = generated(chance), []
    if line:
        rules, window = with_window(chance, rules)
        more = [window, line]
    program, queue = queued(folder, "; ".join(map(str, rules + more)), f"folded_{seed}_{len(line)}")
    if queue is None or len(queue.rules) < len(rules) or why_not_folded(program):
        return Counter()
    entries = [entry.name.removeprefix("Wire.") for entry in queue.entries]
    worker = Worker(program, "reference" if seed % 5 == 0 else "auto")
    marks = dict.fromkeys(["a"] * ("a" in entries) + [*SOURCES] * ("b" in entries), 0)
    timely = set()
    for step in range(30 + len(marks)):
        sender = chance.choice([*marks]) if step < 30 else [*marks][step - 30]
        for _ in range(chance.randrange(5)):
            is_late = sender == "a" and marks[sender] > 0 and chance.random() < 0.1
            time = marks[sender] + (-1 if is_late else chance.randrange(4))
            row = chance.randrange(3), chance.randrange(4), time
            entry = "a" if sender == "a" else "b"
            worker.evaluator.insert(entry, [row if entry == "a" else ("node-0", *row)])
            timely |= set() if is_late else {(time, entries.index(entry), row)}
        if step >= 30 or chance.random() < 0.6:
            mark = 1000 if step >= 30 else marks[sender] + chance.randrange(-1, 4)
            marks[sender] = max(mark, marks[sender])
            said = (
                ("watermark", [(mark,)]) if sender == "a" else (MARKS, [("node-0", sender, mark)])
            )
            worker.evaluator.insert(*said)
        while worker.tick() and (step >= 30 or chance.random() < 0.7):
            pass
        if step < 30 and chance.random() < 0.07:
            worker.restart()
    expected = {name: set() for name in TABLES}
    for _, rank, row in sorted(timely):
        with suppress(ZeroDivisionError, KeyError):
            expected = after_row(rules, expected, entries[rank], row)
    found = {name: set(worker.evaluator.contents(name)) for name in TABLES}
    if line:
        expected |= {"log": set(), "result": window.rows(expected["log"])}
        found["result"] = set(worker.evaluator.contents("result"))
        assert not worker.disk.get(PARTIAL)
        if PARTIAL in worker.disk:
            waits = any(rule.head == "stream_table_log.ripe" for rule in program.rules)
            counts = any(name == "sum_" or not value for name, value in window.aggregates)
            worker.counts["behind the watermark" if waits else "once" if counts else "extremes"] = 1
    assert found == expected, "\n".join([f"seed {seed}", *map(str, rules + more)])
    assert not worker.evaluator.count("stream_order.held")
    return worker.counts + Counter({"programs": 1, "with two entries": len(entries) - 1})


def assert_equal_results(folder, seeds):
    counts = sum((compare(folder, seed) for seed in seeds), Counter())
    assert counts["programs"] > len(seeds) / 5
    assert counts["folded rows"] and counts["failed folds"] and counts["with two entries"]


@pytest.mark.slow
def test_generated_rules_end_as_if_they_got_their_sorted_rows_one_by_one(tmp_path):
    assert_equal_results(tmp_path, range(40, 80))


@pytest.mark.campaign
def test_new_rules_end_as_if_they_got_their_sorted_rows_one_by_one(tmp_path, many_seeds):
    assert_equal_results(tmp_path, many_seeds)


def assert_equal_windows(folder, seeds):
    counts = Counter()
    for seed in seeds:
        if found := compare(folder, seed, 'assume("unread", log)'):
            assert compare(folder, seed, "pass")
            counts += found
    assert counts["once"] and counts["extremes"] and counts["behind the watermark"], counts
    assert counts["folded rows"] and counts["failed folds"]


@pytest.mark.slow
def test_generated_windows_have_the_same_results_with_partial_results(tmp_path):
    assert_equal_windows(tmp_path, range(40, 64))


@pytest.mark.campaign
def test_new_windows_have_the_same_results_with_partial_results(tmp_path, many_seeds):
    assert_equal_windows(tmp_path, many_seeds)


TOTAL = "one(k, v) <+ a(k, v, _) & notin(one(k, _)); one(k, n + v) <+- a(k, v, _) & one(k, n)"


def test_the_rows_of_one_key_take_the_tick_of_their_watermark(tmp_path):
    worker = Worker(queued(tmp_path, TOTAL)[0], "auto")
    worker.evaluator.insert("a", [(7, 1, time) for time in range(101)])
    worker.evaluator.insert("watermark", [(100,)])
    worker.tick()
    assert worker.disk["one"] == {(7, 100)} and len(worker.disk["stream_order.held"]) == 1


@pytest.mark.slow
def test_no_fold_takes_the_row_that_the_queue_delivers_in_the_same_tick(tmp_path):
    rules = "flag(k) <+ a(k, v, _) & (6 // v == 6); flag(k) <- a(k, 2, _)"
    program, _ = queued(tmp_path, rules)
    assert not why_not_folded(program)
    worker = Worker(program, "auto")
    worker.evaluator.insert("a", [(7, 0, 1), (7, 1, 2), (7, 2, 3)])  # the first row fails
    for mark in range(10, 20):
        worker.evaluator.insert("watermark", [(mark,)])
        worker.tick()
    assert worker.counts["failed folds"] and not worker.disk["stream_order.held"]
    assert not worker.evaluator.count("flag")


UNFOLDED = {
    "two(v, k) <+- a(k, v, _)": "touches several keys",
    "log(k, n, t) <= a(k, _, t) & one(_, n)": "does not give the key",
    "log(k, count(), t) <= a(k, _, t) & one(k, _)": "has an aggregate",
    "log(k, n, t) <= a(k, _, t) & Wire.b(_, k, _, t) & one(k, n)": "two rows of the queue",
    "two(k, x) <+- a(k, v, _) & each(x, (v,))": "needs a join",
    "flag(k) <= a(k, _, _) & one(k, 3); log(k, v, t) <= a(k, v, t) & flag(k)": "within the tick",
    "live = output(key=int, n=int); live <= one": "each single change of one",
    "wrong = invariant(key=int); wrong(k) <= one(k, 3)": "each single change of one",
    "told = output(n=int); told(n) <= a(k, _, _) & one(k, n)": "a tick of its own",
    "told = output(n=int, sink=True); told(n) <= a(k, _, _) & one(k, n)": "the sink of told",
    "ring = channel(to=Address, key=int, time=int); ring(here, k, t + 5) <~ a(k, _, t); "
    "one(k) <- ring(_, k, _)": "a timer",
}


@pytest.mark.slow
def test_rules_that_could_tell_a_batch_from_its_rows_do_not_fold(tmp_path):
    for number, (rules, why) in enumerate(UNFOLDED.items()):
        program, _ = queued(tmp_path, f"{TOTAL}; {rules}", f"unfolded_{number}")
        assert why in why_not_folded(program), rules


@pytest.mark.slow
@async_test
async def test_a_node_skips_only_the_row_that_fails_in_a_fold(tmp_path, capsys):
    rules = (
        "total = table(key=Key(int), n=int); total <= [(0, 0)]; "
        "total(0, n + 60 // k) <+- given(_, k, _) & total(0, n); "
        "sums = table(n=int, time=int); sums(n, t) <= given(_, _, t) & total(0, n); "
        "result(t // 10, max_(n)) <= sums(n, t)"
    )
    path, file = written(tmp_path, rules), tmp_path / "cluster.toml"
    options = {"coordinate": True, "data": tmp_path / "data", "cluster_file": file}
    async with launch(path, **options) as cluster, cluster.connect("node-0", timeout=60) as node:
        await node.insert("given", [(1, 2, 1), (2, 0, 2), (3, 3, 3), (4, 4, 11), (5, 5, 12)])
        for mark in (10, 20):
            await node.insert("watermark", [(mark,)])
            await until(partial(has_rows, node, mark // 10))
        assert await node.contents("result") == [(0, 30), (1, 65)]
        for command in (["rejected"], ["why", "total(0, 77)"]):
            await asyncio.to_thread(run, [*command, "--cluster", str(file)])
    printed = capsys.readouterr().out
    assert "given(2, 0, 2)" in printed and "total(0, 77)" in printed and "-fold" not in printed


async def has_rows(node, count):
    return len(await node.contents("result")) == count
