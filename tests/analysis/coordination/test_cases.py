"""The clusters in `cases/` get the coordination that is written there, and it works."""

import ast
import re
from collections.abc import Iterable
from functools import cached_property

import pytest

from bloomish import coordinate, ir
from bloomish.analysis.coordinate import Coordinated, as_deployment
from bloomish.analysis.coordination.commit.vote_rules import VoteRules
from bloomish.analysis.coordination.editing.program_editing import role_of
from bloomish.analysis.coordination.facts.log_placement import RowRateEstimator, minimum_cut
from bloomish.analysis.coordination.facts.message_effects import MessageEffects
from bloomish.analysis.coordination.facts.same_tick_joins import events_joined_by_chance
from bloomish.analysis.coordination.intent.channel_guarantees import ChannelGuarantees
from bloomish.analysis.coordination.intent.transaction_detection import TransactionAnalysis
from bloomish.analysis.coordination.order.command_batching import command_batching_rules
from bloomish.analysis.coordination.order.sharding_analysis import key_columns
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.monotonicity_inference import infer_modes
from bloomish.ir.rule_origins import ORDER
from bloomish.ir.text import TextWriter
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.world import World
from tests.analysis.coordination.case_files import Case, cases
from tests.analysis.coordination.sample import as_copies, settling, simulated


def listed(texts: Iterable[str], between: str = ", ") -> str:
    """Return texts in one line, without the names of the classes that declare collections."""
    return re.sub(r"\b[A-Z]\w+\.", "", between.join(texts)) or "nothing"


class Answers:
    """One method for each question of the files. A question without a role is about the first."""

    def __init__(self, case: Case) -> None:
        self.cluster, self.options = case.cluster(), {"log": "contract", **case.options}
        self.before = as_deployment(self.cluster)
        self.role = self.before.deployment.roles[0]
        self.program = self.role.program
        self.channels = [c for c in self.program.collections if c.kind == "channel"]

    @cached_property
    def made(self) -> Coordinated:
        return coordinate(as_copies(self.cluster), **self.options)

    @cached_property
    def world(self) -> World:
        return World(simulated(self.made.deployed), 1)

    # ------------------------------------------------------------------ before the insertion

    def transaction(self) -> str:
        """Return the channels whose messages belong together, and the triggers that do."""
        claim = TransactionAnalysis(
            ChannelGuarantees(AnalysisGraph(self.before.deployment))
        ).transaction_channels
        home = sorted(f"{node} at home" for _, node in claim.home)
        return listed([*sorted(claim.channels), *home])

    def effects(self, entry: str) -> str:
        """Return the rules by which a message changes tables, and whether they may fail."""
        effects = MessageEffects(self.program, frozenset(c.name for c in self.channels))
        return listed(
            rule.name + " guarded" * effects.is_guarded(rule)
            for rule in effects.writes_after(entry)
        )

    def conflicts(self) -> str:
        """Return what makes two parts of one transaction take turns."""
        heads = {rule.head for rule in VoteRules(self.program, "", self.channels, {}).rules}
        rows = [head.replace(".touched_", "row of ") for head in heads if ".touched_" in head]
        return listed(sorted(rows) + ["lock"] * (".guarded" in heads))

    def tries(self) -> str:
        """Return what a node states once more for its vote, if `value` decides on `a`."""
        rules = VoteRules(self.program, "", self.channels, {"a": ["value"]}).rules
        heads = {rule.head for rule in rules if rule.head.startswith(".tried_")}
        return listed(sorted(head.removeprefix(".tried_") for head in heads))

    def rows(self) -> str:
        """Return the rows per operation of each collection that a rule derives."""
        system = AnalysisGraph(self.before.deployment)
        rates, heads = (
            RowRateEstimator(system),
            dict.fromkeys(rule.head for rule in self.program.rules),
        )
        return listed(
            f"{head} {rates.rows_per_operation(system.collection_id(self.role.name, head)):g}"
            for head in heads
        )

    def cut(self, rule: str) -> str:
        """Return what must be ordered for a rule, or the source that cannot be."""
        system = AnalysisGraph(self.before.deployment)
        cut = minimum_cut(
            infer_modes(system), self.role.name, system.units_of_rule(self.role.name, rule)
        )
        return f"not at {cut.uncut}" if cut.uncut else listed(cut.entries)

    def split(self, *entries: str) -> str:
        """Return the columns that can spread the messages over several logs or locks."""
        keys = key_columns(self.program, entries)
        return listed(c.columns[keys[c.name]].name for c in self.channels if c.name in keys)

    def chance(self, rule: str) -> str:
        """Return the messages that a rule joins, if a log would keep them apart."""
        system = AnalysisGraph(self.before.deployment)
        return listed(events_joined_by_chance(system, *system.units_of_rule(self.role.name, rule)))

    # ------------------------------------------------------------------ the plan

    def plan(self) -> str:
        """Return the insertions with their entries and gates, and the refused rules."""
        steps = [
            f"{one.mechanism} for {listed(sorted(one.entries))}"
            + f" by {listed(one.gate)}" * bool(one.gate)
            + (f" in {one.shards} logs" if one.has_log and one.shards > 1 else "")
            + " in one log" * (one in self._orders() and one.whole)
            for one in settling(self.made)
        ]
        return listed([*steps, *(f"refused {one.rule}" for one in self.made.plan.refusals)], "; ")

    def _orders(self):
        return [one for one in settling(self.made) if one.has_log or one.has_queue]

    def whole(self) -> str:
        """Return why a log has no shards."""
        return listed(one.why_whole for one in self._orders())

    def settles(self) -> str:
        return listed(rule for one in settling(self.made) for rule in one.rules)

    def proposals(self) -> str:
        """Return the rule of each change that is proposed to the author."""
        return listed(one.rule for one in self.made.plan.proposals)

    def why(self, rule: str) -> str:
        return next(one.why for one in self.made.plan.refusals if one.rule == rule)

    def text(self) -> str:
        """Return what the last insertion says about itself."""
        one = settling(self.made)[-1]
        return f"{one.what}. {one.price.formula}. {one.price.stops}."

    def price(self) -> str:
        price = settling(self.made)[-1].price
        return f"{price.messages:g} messages, {price.round_trips:g} round trips"

    def apart(self) -> str:
        """Return the entries that change only some replicas."""
        return listed(name for one in self._orders() for name in one.apart)

    # ------------------------------------------------------------------ the inserted rules

    def _rules(self, role: str = "") -> tuple[ir.Rule, ...]:
        return role_of(self.made.deployed, role or self.role.name).program.rules

    def has(self, role: str, name: str) -> str:
        """Return whether a role has a collection."""
        collections = role_of(self.made.deployed, role).program.collections
        return "yes" if any(c.name == name for c in collections) else "no"

    def unchanged(self) -> str:
        """Return the roles whose rules are as before."""
        roles = self.before.deployment.roles
        return listed(role.name for role in roles if role.program.rules == self._rules(role.name))

    def durable(self) -> str:
        """Return the program's own collections that have become durable."""
        after = role_of(self.made.deployed, self.role.name).program.collections
        before = {c.name for c in self.program.collections if not c.durable}
        return listed(c.name for c in after if c.durable and c.name in before)

    def reads(self, role: str, rule: str) -> str:
        """Return the collections that a rule reads."""
        body = next(one.body for one in self._rules(role) if one.name == rule)
        return listed(part.collection for part in body if isinstance(part, ir.Atom))

    def keeps(self, role: str) -> str:
        """Return the tables in which events wait for a seal."""
        names = (c.name for c in role_of(self.made.deployed, role).program.collections)
        return listed(name for name in names if re.fullmatch(r"seal\d*\.(?!end$|over$)\w+", name))

    def assumes(self, role: str) -> str:
        """Return the dependencies between columns that a role promises."""
        promises = role_of(self.made.deployed, role).program.assumptions
        return listed(
            sorted(
                f"{one.collection}({' '.join(one.key)} -> {' '.join(one.value)})"
                for one in promises
                if one.kind == "fd"
            )
        )

    def sends(self, role: str) -> str:
        """Return the program's own channels on which a role still sends."""
        return listed(sorted({r.head for r in self._rules(role)} & {c.name for c in self.channels}))

    def commands(self, role: str = "") -> str:
        """Return the kinds of commands that a role submits; `@` marks those for some nodes."""
        rules = (r for r in self._rules(role) if re.fullmatch(r"order\w*\.(submit|keep)", r.head))
        labels = (re.search(r'\(\("(.*?)"', TextWriter().rule(rule)) for rule in rules)
        return listed(sorted({label[1] for label in labels if label}))

    def keys(self) -> str:
        """Return the keys of each kind of command; the others are applied alone."""
        heads = sorted(rule.head for rule in self._rules(self.role.name) if rule.origin == ORDER)
        path = next(one[1] for head in heads if (one := re.fullmatch(r"(\w+)\.deliver", head)))
        _, rules = command_batching_rules(
            infer_modes(AnalysisGraph(self.made.deployed.deployment)), self.role.name, [path]
        )
        found: list[str] = []
        for rule in rules:
            assert isinstance(rule.args[1], ir.TupleExpr)
            label = re.findall(r'"(.*?)"', TextWriter().rule(rule))[0]
            found += (f"{label} {TextWriter().expr(key)}" for key in rule.args[1].items)
        text = re.sub(r"field\(command, (\d), \w+\)", r"#\1", listed(sorted(found), "; "))
        return text.replace("#1", "k").replace("#2", "v")

    def shares(self) -> str:
        """Return the kinds of commands that share ticks, as the plan lists them."""
        return listed(label for one in self._orders() for label in one.together)

    def calls(self, role: str) -> str:
        """Return the Python functions that a role needs."""
        return listed(one.name for one in role_of(self.made.deployed, role).program.functions)

    def waits(self) -> str:
        """Return whether the log waits for late effects of a command."""
        return (
            "yes"
            if any(re.fullmatch(r"(order|turn)\w*\.busy", rule.head) for rule in self._rules())
            else "no"
        )

    # ------------------------------------------------------------------ a run

    def insert(self, node: str, collection: str, rows: str, fails: bool = False) -> None:
        """Insert rows, and let the cluster come to rest.  If that `fails`, one row is rejected."""
        before = self.world.rejected_rows
        self.world.insert(node, collection, ast.literal_eval(f"[{rows}]"))
        self.world.run(self.world.now + SECOND, 2_000)
        assert self.world.rejected_rows == before + fails and not self.world.violations

    def holds(self, node: str, table: str) -> str:
        return listed(map(str, sorted(self.world.rows(node, table))))

    def shows(self, node: str, output: str) -> str:
        return listed(map(str, sorted(self.world.outputs(node, output))))


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("case", [*cases()], ids=lambda case: case.title)
def test_a_cluster_gets_the_coordination_that_it_needs(case: Case) -> None:
    """CI runs all cases, because each is cheap, and many are the only test of a repair."""
    answers = Answers(case)
    for question, expected in case.lines:
        method, *words = question.split()
        if method in ("insert", "fail"):
            node, collection = words
            answers.insert(node, collection, expected, method == "fail")
        elif method in ("why", "text"):
            assert expected in getattr(answers, method)(*words), case.text
        else:
            assert getattr(answers, method)(*words) == expected, f"{question}\n{case.text}"
