"""Each mechanism is a type of its own.  Only the audit and the judge know their names."""

import ast
import json
import re
from dataclasses import dataclass
from pathlib import Path

import pytest

from bloomish import Cluster, coordinate, replicated
from bloomish.analysis.coordination import decisions
from bloomish.analysis.coordination.attempt.mechanism import Mechanism
from bloomish.analysis.coordination.editing.program_editing import guarantee_delivery, row_label
from bloomish.analysis.coordination.plan.coordination_plan import InsertionResult, Price
from bloomish.analysis.report.plan_report import as_data, render
from bloomish.cli.coordinate import coordinate as command
from bloomish.ir.json import serialize_program, to_json
from tests.analysis.coordination.case_files import Case
from tests.analysis.coordination.sample import settling
from tests.ordinary.classic import trip

ROOT = Path(__file__).parents[3]
INDEPENDENT = ("analysis/audit/", "runtime/simulation/coordinated/")
"""The audit and the judge must share no code with the planner."""
LAST_WRITE_WINS = """  server:
    value(k, v) <+- a(_, k, v)
  client:
    a(x, k, v) <~ put(k, v) & servers(x)
"""


@dataclass(frozen=True, kw_only=True)
class Toy(Mechanism):
    """Makes every channel FIFO."""

    mechanism = "toy"
    option = "toy"

    channels: int

    @property
    def what(self):
        return f"{self.channels} channel in order"

    def own_price(self):
        return Price(7 * self.channels, "7 for each channel", 1, "all play")

    def details(self):
        yield "colour", "red"

    @classmethod
    def check(cls, attempt, findings):
        if attempt.insertions_of(cls):
            findings.broken_guarantees.append("a toy gives no guarantee")


def with_toy(attempt):
    now = attempt.result
    channels = [node for node in now.inference.system.nodes.values() if node.kind == "channel"]
    deployed = now.deployed
    for node in channels:
        deployed = guarantee_delivery(deployed, channel=row_label(node.collection), is_fifo=True)
    toy = Toy(role="client", entries=tuple(node.id for node in channels), channels=len(channels))
    attempt.take(InsertionResult(deployed, (toy,)), ())
    return attempt


TOY = decisions.Decision(Toy.is_forced, with_toy, (Toy,), is_once=True)


def test_a_mechanism_needs_one_file_and_one_row_in_the_table(monkeypatch):
    monkeypatch.setattr(decisions, "DECISIONS", (*decisions.DECISIONS, TOY))
    cluster = Case("", LAST_WRITE_WINS.replace("value(k, v) <+-", "done(k, v) <="), {}).cluster()
    assert not settling(coordinate(cluster))
    made = coordinate(cluster, "toy")
    collections = made.deployed.deployment.roles[0].program.collections
    assert [collection.name for collection in collections if collection.fifo] == ["a"]
    assert made.status == 1
    text = render(made, details=True)
    for words in ("1 channel in order", "7 messages", "all play", "colour   red", "no guarantee"):
        assert words in text
    (data,) = json.loads(json.dumps(as_data(made)))["insertions"]
    assert (data["mechanism"], data["price"]["messages"]) == ("toy", 7) and "shards" not in data


def test_the_command_offers_the_option_of_each_mechanism():
    (forcing,) = (option for option in command.params if option.name == "mechanism")
    options = {mechanism.option for mechanism in decisions.listed_mechanisms()}
    assert {*forcing.type.choices} == options - {""}


def name_tests(source, names):
    """Return the lines that spell the name of a mechanism, or compare or look up by one."""

    def reads_name(node):
        is_attribute = isinstance(node, ast.Attribute) and node.attr == "mechanism"
        return is_attribute and not ast.unparse(node.value).endswith(("spec", "self", "target"))

    lines = []
    for node in ast.walk(ast.parse(source)):
        operands = []
        if isinstance(node, ast.Compare):
            operands = [node.left, *node.comparators]
        elif isinstance(node, ast.Subscript):
            operands = [node.slice]
        elif isinstance(node, ast.Match):
            operands = [node.subject]
        elif isinstance(node, ast.Call) and ast.unparse(node.func).endswith(".get"):
            operands = node.args[:1]
        if any(map(reads_name, operands)) or (
            isinstance(node, ast.Constant) and node.value in names
        ):
            lines.append(node.lineno)
    return lines


@pytest.mark.slow
def test_no_other_file_tests_the_name_of_a_mechanism():
    for source in ('a.mechanism == "x"', "b.get(a.mechanism)", "b[a.mechanism]", 'b = ("toy",)'):
        assert name_tests(source, {"toy"})
    names = {mechanism.mechanism for mechanism in decisions.listed_mechanisms()}
    names.remove("rewrite")  # it is also a kind of fix
    found = []
    for folder in ("analysis", "runtime", "bloomish/cli"):
        for path in (ROOT / folder).rglob("*.py"):
            name = str(path.relative_to(ROOT))
            source = path.read_text()
            is_exempt = name.startswith(INDEPENDENT) or name.endswith("mechanism.py")
            if not is_exempt and re.search(
                r"\.insertions|\bInsertion\b|insertion\.mechanism", source
            ):
                found += (f"{name}:{line}" for line in name_tests(source, names))
    assert not found


@pytest.mark.slow
def test_the_result_says_who_inserted_each_collection_and_rule_but_its_version_does_not():
    program = (
        coordinate(Case("", LAST_WRITE_WINS, {}).cluster()).deployed.deployment.roles[0].program
    )
    marks = {one.name: one.inserted_by for one in program.collections}
    assert {name for name, mark in marks.items() if not mark} == {"a", "value"}
    assert marks["turn_a.queue"] == marks["turn_a.ordered_a"] == "coordination: order"
    assert [rule.name for rule in program.rules if not rule.origin] == ["value_1"]
    assert "inserted_by" in to_json(program) and "inserted_by" not in serialize_program(program)


@pytest.mark.slow
def test_a_plan_names_the_groups_that_it_has_and_those_that_it_lacks():
    roles = {"airline": trip.Airline, "hotel": replicated(trip.Hotel, 3), "rental": trip.Rental}
    (commit,) = coordinate(Cluster(**roles, agency=trip.Agency)).plan.insertions
    assert commit.price.stops.endswith("hotel is up as long as a majority of the group is")
    assert commit.to_replicate == ("airline=replicated(Airline, 3)", "rental=replicated(Rental, 3)")
