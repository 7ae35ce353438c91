"""A promise gives what it says, and no more.  Each line is an edit of a safe program."""

import json
from dataclasses import replace

import pytest

from bloomish import check, compile, coordinate
from bloomish.analysis.report import json_report as json_report
from bloomish.analysis.report import plan_report, text_report
from bloomish.analysis.report.text_formatting import verdict_word_text
from bloomish.analysis.services.operation_classes import proved_plan
from bloomish.ir.json import from_json, serialize_program, to_json
from bloomish.notation.printer import program_text
from tests.analysis.promises.families import START

FLAGGED = "needs coordination"


def built(source, *edits):
    for edit in filter(None, edits):
        old, _, new = edit.partition(" => ")
        assert old in source
        source = source.replace(old, new)
    names = {"__name__": "edited"}
    exec(START + source, names)
    return names.get("cluster") or names["Server"]


def word(target, collection):
    return verdict_word_text(check(target, explore=False).verdict(collection))


PROTOCOL = """
class Tickets(Program):
    protocol(by="one node numbers all")
    take, counter = input(who=int), table(k=Key(int), n=int)
    counter(0, n + 1) <+- counter(0, n) & take(_)
class Claims(Program):
    claim, owners, audit = input(k=int, v=int), table(k=Key(int), v=int), table(k=int, v=int)
    owners(k, v) <= claim(k, v)
    audit(k, v) <= claim(k, v)
"""
BESIDE = {
    "class Server(Tickets, Claims): pass": False,
    "class Server(Tickets): s = use(Claims)": False,
    "class Server(Claims): protocol(by='a base class is another class')": False,
    "class Server(Program): protocol(by='it embeds the rules'); s = use(Claims)": True,
    "class Server(Program): protocol(by='it names the path', path='s'); s = use(Claims)": True,
    "class Server(Program):\n"
    "    s, claim, audit = use(Tickets), input(k=int, v=int), table(k=int, v=int)\n"
    "    s.owners = table(k=Key(int), v=int)\n"
    "    s.owners(k, v) <= claim(k, v); audit(k, v) <= claim(k, v)": False,
}


@pytest.mark.parametrize("server", BESIDE, ids=range(len(BESIDE)))
def test_a_protocol_answers_for_the_rules_of_its_own_class(server):
    program = built(PROTOCOL + server).ir
    for form in (program, from_json(to_json(program))):
        assert (word(form, "audit") != FLAGGED) == BESIDE[server]
    assert "protocols" not in to_json(program, spans=False)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("server", "name"),
    [("(Registry, Keeper): pass", "owners"), ("(Program): s = use(Registry, Keeper)", "s.owners")],
)
def test_a_shipped_protocol_hides_no_race_of_a_shipped_example(server, name):
    source = f"from bloomish.programs.user_names import Registry\nclass Server{server}"
    assert word(built(source), name) == FLAGGED


LOG = """
@function
def shard_of(key: int) -> int:
    return key % 2
class Client(Program):
    order_1, order_2 = use(Outbox, replica="server"), use(Outbox, replica="server")
    want = input(k=int, v=int)
    order_1.submit(("put", k, v)) <= want(k, v) & (shard_of(k) == 0)
    order_2.submit(("put", k, v)) <= want(k, v) & (shard_of(k) == 1)
class Server(Program):
    order_1, order_2 = use(Sequenced, replica="server"), use(Sequenced, replica="server")
    put, latest = scratch(at=Address, k=int, v=int), table(k=Key(int), v=int)
    put(here, field(c, 1, int), field(c, 2, int)) <= order_1.deliver(_, c) & (field(c, 0, str) == "put")
    put(here, field(c, 1, int), field(c, 2, int)) <= order_2.deliver(_, c) & (field(c, 0, str) == "put")
    latest(k, max_(v)) <+- put(_, k, v)
    ban, banned, shown = input(k=int), table(k=int), output(k=int, v=int)
    banned(k) <= ban(k)
    shown(k, v) <= latest(k, v)
cluster = Cluster(server=Server * 3, client=Client)
"""  # noqa: E501
ONE_LOG = "order_2.deliver => order_1.deliver"
ONCE = "once = table(k=Key(int), v=int); once(k, v) <= put(_, k, v)"
LATE = (
    "latest(k, max_(v)) <+- put(_, k, v) => todo = table(k=int, v=int); todo(k, v) <+ put(_, k, v);"
    "todo(k, v) <- todo(k, v); latest(k, max_(v)) <+- todo(k, v) & notin(latest(v, _));"
    "latest(k, v) <- latest(k, v) & put(_, v, _); order_1.busy(True) <= $busy"
)
BANNING, WANT = "banned(k) <= ban(k)", "want = input(k=int, v=int)"
SHARING = f"{BANNING} => order_1.touched(c, (c,)) <= order_1.entering(_, c)"
LOGS = {
    (): "ordered",
    ("shard_of => home_of", "order_1 => left"): "ordered",
    ("latest(k, max_ => latest(0, max_",): FLAGGED,
    ("shard_of(k) => shard_of(v)",): FLAGGED,
    ("(k) == 1 => (k) == 0",): FLAGGED,
    ("(k) == 1 => (k + 1) == 1",): FLAGGED,
    (" & (shard_of(k) == 1) => ",): FLAGGED,
    ("put(_, k, v) => put(_, k, v) & notin(latest(v, _))",): FLAGGED,
    ("<= latest(k, v) => <= latest(k, v) & notin(banned(k))",): "ordered, per node",
    ('put(_, k, v) => put("server-0", k, v)',): "ordered, per node",
    ('put(_, k, v) => put(to, k, v) & (to < "server-1")',): "ordered, per node",
    ("put(_, k, v) => put(here, k, v)",): "ordered",
    (f"banned(k) <= ban(k) => {ONCE}",): "ordered",
    (f'banned(k) <= ban(k) => {ONCE} & (here == "server-0")',): "ordered, per node",
    ("latest(k, max_(v)) => latest(k, index(v))",): FLAGGED,
    ("banned(k) <= ban(k) => order_1.due(k, ('put', k, k)) <= ban(k)",): FLAGGED,
    (ONE_LOG, LATE, "$busy => todo(_, _)"): "ordered",
    (ONE_LOG, LATE, "$busy => todo(7, _)"): FLAGGED,
    (ONE_LOG, LATE, "$busy => todo(_, _)", "max_(v) => v"): "ordered",
    (ONE_LOG, LATE, "$busy => todo(_, _)", "max_(v) => v", SHARING): FLAGGED,
    (ONE_LOG, f"{BANNING} => order_1.busy(True) <= latest(_, 1)"): "ordered",
    (f"{BANNING} => order_1.busy(True) <= latest(_, 1)",): "ordered, per node",
    (ONE_LOG, f"{BANNING} => order_1.busy(True) <+ latest(_, 1)"): "ordered, per node",
    (ONE_LOG, f"{BANNING} => order_1.busy(True) <+ put(_, _, _)"): "ordered, per node",
    (ONE_LOG, f"{BANNING} => {BANNING}; order_1.busy(True) <= banned(_)"): "ordered, per node",
    (f"{BANNING} => order_1.applied <= [(2,)]",): FLAGGED,
    (f"{WANT} => {WANT}; order_1.arriving(False, ('put', k, v)) <= want(k, v)",): FLAGGED,
    (f"{WANT} => {WANT}; order_1.filled('server-1', k, ()) <~ want(k, _)",): FLAGGED,
}


@pytest.mark.slow
@pytest.mark.parametrize("edits", LOGS, ids=range(len(LOGS)))
def test_ordered_is_proved_from_the_rules_and_not_from_their_names(edits):
    assert word(built(LOG, *edits), "shown") == LOGS[edits]


@pytest.mark.slow
def test_two_functions_of_one_name_choose_no_shards():
    function, _, rest = LOG.partition("class Client")
    client, _, server = rest.partition("class Server")
    other = f"{function.replace('key % 2', '(key + 1) % 2')}class Other{client}"
    source = f"{function}class Client{client}{other}class Server{server}"
    assert word(built(source, "client=Client => client=Client, other=Other"), "shown") == FLAGGED


SNAPSHOTS = """
from bloomish.programs.log.ordering import Replicated
class Server(Program):
    order, latest = use(Replicated, replica="server"), table(k=Key(int), v=int)
    latest(field(c, 0, int), field(c, 1, int)) <+- order.deliver(_, c)
    order.part(("latest", k, v)) <= order.copying(_) & latest(k, v)
    latest(k, v) <- order.installed(_, _) & latest(k, v)
    latest(field(n, 1, int), field(n, 2, int)) <+ (
        order.installed(_, m) & each(n, m) & (field(n, 0, str) == "latest"))
    shown = output(k=int, v=int); shown(k, v) <= latest(k, v)
cluster = Cluster(server=Server * 3)
"""
DELETES = "latest(k, v) <- order.deliver(_, c) & latest(k, v) & (v == field(c, 0, int))"
PER_NODE = "ordered, per node"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("edit", "expected"),
    [
        ("", "ordered"),
        ("order.part( => # ", "ordered, per node"),
        ("latest(k, v) <- => # ", "ordered, per node"),
        (("latest(k, v) <- => # ", "<+ ( => <+- ("), "ordered"),
        (("latest(k, v) <- => # ", "<+- order => <+ order"), "ordered"),
        (("latest(k, v) <- => # ", "<+ ( => <+- (", f"shown = => {DELETES}; shown ="), PER_NODE),
        ('("latest", k, v) => ("latest", v, k)', PER_NODE),
        ('("latest", k, v) => ("newest", k, v)', PER_NODE),
        ("copying(_) & latest(k, v) => copying(_) & latest(k, v) & (v > 0)", PER_NODE),
        ("installed(_, _) & latest(k, v) => installed(_, _) & latest(k, v) & (v > 0)", PER_NODE),
        ("each(n, m) => each(n, m) & (field(n, 2, int) > 0)", PER_NODE),
        ('shown = => order.part(("latest", 0, 0)) <= order.copying(_); shown =', PER_NODE),
        (
            "shown = => put = input(k=int); order.inserted_command((k, k)) <= put(k); shown =",
            PER_NODE,
        ),
    ],
)
def test_replicas_are_equal_only_if_snapshots_carry_their_tables(edit, expected):
    edits = [edit] if isinstance(edit, str) else edit
    assert word(built(SNAPSHOTS, *edits), "shown") == expected


EXTENDED = """
class Log(Program):
    decided = channel(to=Key(Address), slot=Key(int), k=int)
    entries, allowed = table(slot=Key(int), k=int), scratch(k=int)
    known = const(k=int); known <= [(1,)]
    allowed(k) <= known(k)
    entries(n, k) <= decided(_, n, k) & allowed(k)
    protocol(by="total order", ordered=entries, extensible=allowed)
class Server(Program):
    log = use(Log)
    at, last = table(one=Key(int), slot=int), table(one=Key(int), k=int, durable=True)
    more = const(k=int); more <= [(2,)]; log.allowed(k) <= more(k)
    at <= [(0, 0)]
    at(0, n + 1) <+- at(0, n) & log.entries(n, _)
    last(0, k) <+- at(0, n) & log.entries(n, k)
"""


def test_a_protocol_says_what_a_program_may_fill_and_no_stored_version_changes_by_that():
    allowing, forbidding = built(EXTENDED), built(EXTENDED, ", extensible=allowed => ")
    assert (word(allowing, "last"), word(forbidding, "last")) == ("ordered", FLAGGED)
    assert serialize_program(allowing.ir) == serialize_program(forbidding.ir)
    assert from_json(to_json(allowing.ir)).guards[0].extensible == ("log.allowed",)
    assert "extensible=allowed" in program_text(built(EXTENDED + "Server = Log").ir)


@pytest.mark.slow
@pytest.mark.parametrize(
    "rule",
    ["deliver(0, (k, k)) <=", "due(0, (k, k)) <=", "log.applied(k) <+", "installed(k, ()) <="],
)
def test_no_class_extends_the_promise_of_a_log_to_a_rule_that_changes_it(rule):
    promise = 'protocol(by="one slot per tick", ordered=order.deliver, path="order")'
    extended = built(SNAPSHOTS, f"shown = => {promise}; shown =")
    changed = f"shown = => {promise}; put = input(k=int); order.{rule} put(k); shown ="
    assert word(extended, "shown") == "ordered"
    assert word(built(SNAPSHOTS, changed), "shown") == FLAGGED


CHOOSING = """
class Wire(Program):
    enter = channel(to=Address, k=int, durable=True)
class Client(Wire):
    servers, put = roster("server"), input(k=int)
    Wire.enter(to, k) <~ put(k) & servers(to)
class Server(Wire):
    players, picked = table(node=Address, k=int), scratch(node=Address, k=int)
    players(to, k) <= Wire.enter(to, k)
    picked(to, min_(k)) <= players(to, k)
    winner = output(k=int); winner(k) <= picked(_, k)
cluster = Cluster(server=Server * 3, client=Client)
"""


@pytest.mark.slow
def test_choose_beside_the_address_differs_between_replicas():
    assert word(built(CHOOSING), "winner") == "eventual"
    assert word(built(CHOOSING, "min_ => choose"), "winner") == "eventual, per node"
    alone = "picked(to, min_(k)) <= players(to, k) => picked('', choose(k)) <= players(_, k)"
    assert word(built(CHOOSING, alone), "winner") == "eventual"


SEAL = """
class Client(Program):
    seal, servers = use(Sender), roster("server")
    cast, finish = input(k=int, v=int), input(k=int)
    assume("ends", finish, key="k")
    seal.consumers(to) <= servers(to)
    seal.send(to, k, v) <= cast(k, v) & servers(to)
    seal.ends(k) <= finish(k)
class Server(Program):
    seal, clients, joined = use(Receiver), roster("client"), table(node=Address)
    join, result = input(node=Address), output(k=Any, n=int, final=True)
    listed = const(node=Address)
    listed <= ["client-0", "client-1"]
    joined(to) <= join(to)
    seal.producers(to) <= clients(to)
    result(k, count()) <= seal.arrived(k, _) & seal.complete(k)
cluster = Cluster(server=Server, client=Client * 2)
"""
SEALS = {
    "": "",
    "seal.ends(k) <= => seal.ends(k) <+": "",
    "<= clients(to) => <= listed(to)": "",
    "<= clients(to) => <= clients(to) & (to != 'client-1')": "fixed list",
    "<= clients(to) => <= joined(to)": "fixed list",
    'assume("ends", finish, key="k") => ': "after its end",
    "send(to, k, v) => send(to, v, k)": "after its end",
    "send(to, k, v) <= => send(to, k, v) <+": "overtake",
    "cast, finish = input( => cast, finish = channel(to=Address, ": "overtake",
    "joined(to) <= join(to) => seal.kept(to, 0, 0) <= join(to)": "a rule changes",
    "joined(to) <= join(to) => seal.expected <= [('client-1', 0, 1)]": "a fact changes",
}


@pytest.mark.slow(quick=5)
@pytest.mark.parametrize("edit", SEALS, ids=range(len(SEALS)))
def test_a_seal_needs_all_rows_before_their_end_and_a_fixed_list_of_senders(edit):
    addressed = "cast(k, v) => cast(_, k, v)" * ("channel" in edit)
    verdict = check(built(SEAL, edit, addressed), explore=False).verdict("result")
    assert verdict.word == (FLAGGED if SEALS[edit] else "monotone")
    assert SEALS[edit] in verdict.proof


TYPES = {
    "put = input(a=int, b=int); left = table(k=Key(int), best=Max(($T, int)));"
    "left(0, max_((n, m))) <= put(n, m)": ("int", "float"),
    "put, rows = input(k=Any, v=int), table(k=Any, v=int); rows(k, v) <= put(k, v);"
    "tops, left = scratch(k=Key(list[$T]), v=int), output(v=int);"
    "tops(k, max_(v)) <= rows(k, v); left(v) <= tops(_, v)": (None, "Decimal"),
    "put, cap = input(n=int | None), const(k=Key(int), n=$T(int)); cap <= [(0, 10)];"
    "best, left = table(k=Key(int), n=Max(int)), table(n=int); best(0, n) <= put(n);"
    "left(1) <= best(_, m) & cap(_, c) & ((c | (m + 0)) > 5)": ("Max", "Min"),
    "peers, put, tell = roster('s'), input(v=$T), channel(to=Address, v=Any);"
    "have, left = table(v=Any), output(v=Any); have(v) <= put(v); have(v) <= tell(_, v);"
    "tell(to, v) <~ have(v) & peers(to); left(v) <= have(v)": ("int", "Any"),
}


@pytest.mark.slow
@pytest.mark.parametrize("rules", TYPES, ids=range(len(TYPES)))
def test_a_conversion_is_no_copy(rules):
    safe, unsafe = TYPES[rules]
    source = f"class Server(Program): {rules}"
    assert safe is None or word(built(source, f"$T => {safe}"), "left") == "monotone"
    assert word(built(source, f"$T => {unsafe}"), "left") in (FLAGGED, "monotone, per node")


ASSUMED = """
class Server(Program):
    put, rows, left = input(k=int, v=int), table(k=int, v=int), table(k=Key(int), v=int)
    assume("fd", rows, key="k", value="v")
    rows(k, v) <= put(k, v)
    left(k, v) <= rows(k, v)
"""


@pytest.mark.parametrize(
    "more",
    ["rows(k, v + 1) <= put(k, v)", "rows(k, v + 1) <+ put(k, v)", "rows <= [(0, 1), (0, 2)]"],
)
def test_an_assumption_that_the_rules_refute_proves_nothing(more):
    assert word(built(ASSUMED), "left") == "monotone"
    verdict = check(built(f"{ASSUMED}    {more}"), explore=False).verdict("left")
    assert verdict.word == FLAGGED and "refutes" in verdict.proof


NEVER = """
class Server(Service):
    rows, take = table(k=Key(int), v=int), operation(k=int, v=int)
    take.refuse("low") <= take(_, v) & (v <= 0)
    take.refuse("high") <= take(_, v) & (v > $most)
    rows(k, 0) <+- take(k, _)
"""


@pytest.mark.parametrize(("most", "expected"), [(1, "free"), (0, "ordered")])
def test_an_operation_that_cannot_succeed_is_not_free(most, expected):
    decision = proved_plan(compile(built(NEVER, f"$most => {most}"))).decisions["take"]
    assert decision.word == expected and ("can succeed" in decision[1]) == (not most)


MARKED = """
class Best(Lattice):
    carrier, bottom = int, -(2**63)
    def merge(self, other):
        return max(self, other)
    @monotone
    def is_high(self) -> Bool:
        return self > 3
class Server(Program):
    put, best, left = input(n=Best), table(k=Key(int), n=Best), table(k=int)
    best(0, n) <= put(n)
    left(k) <= best(k, n) & n.is_high()
"""


def test_a_mark_on_a_method_is_an_assumption():
    verdict = check(built(MARKED), explore=False).verdict("left")
    assert (verdict.word, verdict.evidence) == ("monotone", "assumed")
    assert "Best" in verdict.assumes[0].text


COORDINATED = """
class Wire(Program):
    put = channel(to=Address, k=int, v=int)
class Client(Wire):
    servers, want = roster("server"), input(k=int, v=int)
    Wire.put(to, k, v) <~ want(k, v) & servers(to)
class Server(Wire):
    left = table(k=Key(int), v=int)
    assume("copies", left)
    {}
cluster = Cluster(server=Server * 3, client=Client)
"""
REFUSED = {
    "rows = table(k=int, v=int); rows(k, v) <+ Wire.put(_, k, v); left(k, v) <= rows(k, v)": (
        "a tick after its command"
    ),
    "votes = scratch(k=Key(int), all=SetUnion(int)); votes(k, {v}) <= Wire.put(_, k, v);"
    "left(k, 1) <= votes(k, c) & (size(c) >= 2)": "two rows of votes",
    "low, high = scratch(k=Key(int), v=Min(int)), scratch(k=Key(int), v=Max(int));"
    "low(k, v) <= Wire.put(_, k, v); high(k, v) <= Wire.put(_, k, v);"
    "left(k, 1) <= low(k, n) & high(k, m) & (n < m)": "one tick",
}


@pytest.mark.slow
@pytest.mark.parametrize("rules", REFUSED, ids=range(len(REFUSED)))
def test_no_log_is_inserted_that_stops_or_silences_a_rule(rules):
    made = coordinate(built(COORDINATED.format(rules)), log="sequencer")
    assert not made.runs and REFUSED[rules] in made.plan.refusals[0].why


def test_the_race_of_a_subclass_of_a_protocol_gets_a_log():
    source = PROTOCOL + COORDINATED.format("left(k, v) <+- Wire.put(_, k, v)")
    made = coordinate(built(source, "Server(Wire) => Server(Wire, Tickets)"), log="sequencer")
    assert made.plan.insertions and made.after.verdict("left").word == "ordered"


WAITING = (
    "left(k, v) <= Wire.put(_, k, v); left(k, v) <+ Wire.put(_, k, v); left(k, v) <- left(k, v);"
    "every = table(k=int, v=int); every(k, v) <= Wire.put(_, k, v)",
    "left(k, argmin(v, by=random())) <+ Wire.put(_, k, v) & notin(left(k, _))",
)


@pytest.mark.slow
@pytest.mark.parametrize("rules", WAITING, ids=["skips", "draws"])
def test_a_log_waits_until_all_replicas_would_do_the_same(rules):
    made = coordinate(built(COORDINATED.format(rules)))
    assert made.plan.insertions[0].waits and not made.after.status
    assert "SAME" in made.after.verdict("left").facts


@pytest.mark.slow
def test_the_wait_is_proved_from_each_of_its_rules():
    rules = "step = scratch(k=int, v=int); step(k, v) <+ Wire.put(_, k, v);"
    rules += "left(k, max_(v)) <+- step(k, v) & notin(left(v, _));"
    rules += (
        "left(k, v) <- left(k, v) & notin(left(v, _)); left(k, v) <- Wire.put(_, v, k) & left(k, v)"
    )
    deployment = coordinate(built(COORDINATED.format(rules)), log="contract").deployed.deployment
    server, *others = deployment.roles
    assert word(deployment, "left") == "ordered"
    waiting = [r for r in server.program.rules if r.head in ("order.changing", "order.busy")]
    assert len(waiting) > 4
    for gone in waiting:
        program = replace(server.program, rules=tuple(r for r in server.program.rules if r != gone))
        changed = replace(deployment, roles=(replace(server, program=program), *others))
        assert "a log that waits" not in check(changed, explore=False).verdict("left").proof


@pytest.mark.slow
def test_the_plan_names_unequal_copies_and_a_printed_program_keeps_its_verdicts():
    rules = 'left(k, v) <+- Wire.put(_, k, v) & (here != "server-1") & (now() > 0.0)'
    made = coordinate(built(COORDINATED.format(rules)))
    assert made.status == 1 and "equal copies of server.left" in plan_report.render(made)
    printed = program_text(made.deployed.deployment.roles[0].program)
    assert 'path="order"' in printed
    again = built(printed).ir
    assert again.guards == made.deployed.deployment.roles[0].program.guards


def test_explain_prints_each_step_after_its_premises():
    report = check(built(ASSUMED), explain=True, explore=False)
    steps = report.verdict("left").steps
    assert (steps[-1].fact, steps[-1].collections) == ("WORD", ("left",))
    assert all(one < number for number, step in enumerate(steps, 1) for one in step.premises)
    assert any(step.questions for step in steps)
    assert "FUNCTION of left: by `calm`" in text_report.render(report)
    assert "step `calm`: Conclude that" in text_report.render(report)
    assert len(json.loads(json_report.render(report))["verdicts"][0]["steps"]) == len(steps)
    assert not check(built(ASSUMED), explore=False).verdict("left").steps
