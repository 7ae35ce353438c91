"""`programs/serving` keeps the form that makes it readable: see its `__init__.py`."""

import inspect
import itertools
import re
from functools import cache
from pathlib import Path

import pytest

from bloomish import Program, compile, ir
from bloomish.analysis.services.compiler.service_compiler import compile_service
from bloomish.checks.recoverable_tables import regained_tables
from bloomish.ir.service_structure import FEATURE_TABLES, Written
from bloomish.ir.walk import atoms_of, mentions
from bloomish.notation.collections import Collection
from bloomish.notation.elaborate import class_scope
from bloomish.notation.embedding import Embedding
from bloomish.programs.log.port import LogPort, RelayPort
from bloomish.programs.serving import assembly
from bloomish.programs.serving.core.evaluation import Evaluation
from bloomish.programs.serving.partitions.keys import Keys
from tests.services.programs.chores import Chores
from tests.services.programs.ledger import ledger
from tests.services.programs.stock import Stock
from tests.services.simulated import groups_of

RULES = assembly.modules(assembly.FEATURES)
PORTS = (LogPort, RelayPort)
INTERFACES = tuple({base: None for one in RULES for base in one.__bases__ if base not in PORTS})
NOUNS = """
    abstention age amount anchor announcement answer attempt audit backlog barrier base batch beat
    block blocker bound bucket bundle call capacity cargo cause change clock closing command commit
    configuration contact content contention correction count debt deferral demand destination
    digest digests
    dissenter edit effect end ending entry epoch error evidence expulsion failure floor front
    generation grant group guess guest halt holder horizon id identity key keys kind leader
    leadership stage summary
    length lifetime limit list lock mark median member message migration miss need needs node notice
    now number obstacle offer offset operation origin outcome pace part pause payment permit pin
    poll position postponement probe problem progress query question quorum range reading reason
    receipt refusal removal repetition replica reply request result return right role route row run
    salt scan schedule second secret sender setback shape share shortage signature size sizes
    snapshot span stall step success sum suspect sweep table taker tick time token total trial
    turn update use value version waiter wish withdrawal witness work write writes
""".split()
"""The last word of a collection's name says what one row is."""
DECLARATION = re.compile(r"    (\w+) = (?!use\(|\()")


def declarations(cls):
    """Yield the name, the comment and the section of each collection in the body of a class."""
    section, lines = "", inspect.getsource(cls).splitlines()
    above = ""
    for line in lines:
        if line.startswith("    # --- "):
            section = re.match(r"    # --- (\w*)", line)[1]
        elif (found := DECLARATION.match(line)) and found[1] != "succeeded":  # an old name
            yield found[1], line.partition(" # ")[2] or above, section
        above = above + line.removeprefix("    #") if re.match(r"    # (?!---)", line) else ""


@cache
def whole():
    return assembly.replica_with(assembly.FEATURES).ir


def rules_of(cls):
    lines, first = inspect.getsourcelines(cls)
    file, inside = Path(inspect.getfile(cls)).resolve(), range(first, first + len(lines))
    found = [r for r in whole().rules if r.span.line in inside and r.span.file.endswith(file.name)]
    return [rule for rule in found if Path(rule.span.file).resolve() == file]


def names(cls, *sections):
    """Return what a class declares in these sections, and what the programs do that it embeds."""
    found = {getattr(cls, name).name for name, _, where in declarations(cls) if where in sections}
    for path, embedded in vars(cls).items():
        if isinstance(embedded, Embedding) and cls is not LogPort:
            found |= {f"{path}.{name}" for name in names(*embedded._programs, *sections)}
    return found


def title(cls):
    return cls.__name__


@pytest.mark.parametrize("cls", (*RULES, *INTERFACES, *PORTS, Evaluation, Keys), ids=title)
def test_each_collection_is_a_noun_and_says_what_one_row_means(cls):
    found = {name: comment for name, comment, _ in declarations(cls)}
    declared = {name for name, value in vars(cls).items() if isinstance(value, Collection)}
    assert found.keys() == declared - {"succeeded"}
    assert not [name for name in found if name.rpartition("_")[2] not in NOUNS]
    assert not [name for name, comment in found.items() if len(comment.split()) < 3]


@pytest.mark.parametrize("cls", INTERFACES, ids=title)
def test_an_interface_has_no_rules_and_says_who_derives_what(cls):
    assert cls.__bases__ == (Program,) and not class_scope(cls).statements.rules
    assert {section for _, _, section in declarations(cls)} <= {"provides", "accepts"}


@pytest.mark.slow
@pytest.mark.parametrize("cls", RULES, ids=title)
def test_a_module_uses_other_modules_and_the_log_only_through_their_interfaces(cls):
    bases = [one for one in cls.__mro__[1:] if one not in (Program, object)]
    assert not set(bases) & set(RULES)
    private = {value.name for value in vars(cls).values() if isinstance(value, Collection)}
    private |= {f"{name}_matched" for name in private}  # `or_zero` declares these
    own = (names(one, "provides") for one in bases if one.__module__ == cls.__module__)
    writable = private.union(*own, *(names(one, "accepts") for one in bases))
    readable = private.union(*(names(one, "provides", "accepts") for one in bases))
    rules = rules_of(cls)
    assert len(rules) >= len(class_scope(cls).statements.rules) > 0
    assert {rule.head for rule in rules} - writable == set()
    assert {atom.collection for rule in rules for atom in atoms_of(rule)} - readable == set()
    assert not re.search(r"Port\.order\b|\bfield\(", inspect.getsource(cls))


@pytest.mark.slow
def test_compiled_rules_use_the_interfaces_too():
    public = {name for one in (*INTERFACES, *PORTS) for name in names(one, "provides", "accepts")}
    base = set(assembly.base_tables(assembly.replica_with(assembly.FEATURES)))  # for snapshots
    hidden = {f"serving.{one.name}" for one in whole().collections if one.name not in public | base}
    for program in (
        compile_service(compile(Stock), {"restock"}, escrow={"buy"}).program,
        compile_service(compile(Chores), set()).program,
        groups_of(ledger(2)).members[0].program,
    ):
        rules = [rule for rule in program.rules if rule.origin == "service"]
        used = {atom.collection for rule in rules for atom in atoms_of(rule)}
        assert rules and not hidden & (used | {rule.head for rule in rules})


def test_the_base_depends_on_nothing_but_the_log():
    """No clock, message, input or other table reaches it, except through the rounds of the log."""
    kinds = {one.name: one.kind for one in whole().collections}
    base = set(assembly.base_tables(assembly.replica_with(assembly.FEATURES)))
    of_the_log = (LogPort.due_command, LogPort.delivered_command, LogPort.round_entry)
    agreed = {one.name for one in (*of_the_log, LogPort.configuration)}
    sources = list(base)
    for name in sources:  # the list grows while it is read
        assert name in base or kinds[name] in ("scratch", "const"), name
        for rule in (rule for rule in whole().rules if rule.head == name):
            assert not mentions(rule, ir.Now) and not mentions(rule, ir.Here), rule.name
            sources += {atom.collection for atom in atoms_of(rule)} - agreed - set(sources)
    assert len(sources) > 3 * len(base)


def modules_in(program):
    files = {Path(rule.span.file) for rule in program.rules}
    return {file.stem for file in files if file.parent.name in ("free", "scheduled", "partitions")}


@pytest.mark.slow
def test_a_program_has_only_the_modules_that_its_service_uses():
    def used(service, free=frozenset(), escrow=frozenset()):
        return modules_in(compile_service(compile(service), free, escrow=escrow).program)

    free = {"audits", "early_calls", "pending", "bundles", "admissions", "pins", "polls"}
    free |= {"generations", "refusals"}
    assert used(Stock) == {"audits"}
    assert used(Stock, {"restock"}) == free
    assert used(Stock, {"restock"}, {"buy"}) == free | {"rights", "escrow"}
    assert used(Chores) == {"scans", "tasks"}


def test_any_features_go_together_and_a_printed_program_finds_them_by_name():
    for size in (0, 1, 2, len(assembly.FEATURES) - 1):
        for features in itertools.combinations(assembly.FEATURES, size):
            cls = assembly.replica_with(reversed(features))
            assert getattr(assembly, cls.__name__) is cls
    assert not hasattr(assembly, "ReplicaWithWings")


def test_an_upgrade_may_drop_exactly_the_tables_of_optional_features():
    def durable(modules):
        declared = (v for one in modules for cls in one.__mro__ for v in vars(cls).values())
        return {
            f"serving.{v.name}" for v in declared if isinstance(v, Collection) and v._data.durable
        }

    optional = assembly.modules(assembly.FEATURES)
    assert durable(optional) - durable(assembly.modules(["Partitions"])) == FEATURE_TABLES


@pytest.mark.parametrize("free", [False, True])
@pytest.mark.parametrize("service", [Stock, Chores])
def test_an_ordered_call_waits_for_no_sync_but_that_of_the_votes(service, free):
    written = Written(service.ir)
    operations = {name for name, one in written.operations.items() if one.kind == "operation"}
    program = compile_service(compile(service), operations if free else set()).program
    tables = {*written.tables, "serving.answers", "serving.order.seen"}
    assert tables - regained_tables(program) == set()


def test_channels_keep_the_names_that_other_releases_know():
    former = {
        "Clocks": "clock_reading slower_reading",
        "Commits": "cause",
        "Contacts": "announcement led_by",
        "Debts": "debt passed_debt receipt",
        "Draining": "drained_in reopen",
        "Forwarding": "forward probe relayed working",
        "LatestReads": "poll polled",
    }
    wires = {f"{cls}.{name}" for cls, some in former.items() for name in some.split()}
    assert wires <= {one.wire for one in whole().collections}
