"""The insertion of a log: where the graph is cut, and how senders change."""
# fmt: off

import os
import re
import subprocess
import sys
from dataclasses import replace
from functools import cache
from pathlib import Path

import pytest

from bloomish import (
    Address,
    Cluster,
    Key,
    Max,
    Program,
    SetUnion,
    _,
    argmax,
    channel,
    check,
    coordinate,
    count,
    here,
    input,
    invariant,
    ir,
    max_,
    min_,
    notin,
    now,
    output,
    periodic,
    roster,
    scratch,
    simulate,
    table,
    tick_number,
    use,
    variables,
)
from bloomish.analysis.coordinate import Coordinated
from bloomish.analysis.coordination.editing.program_editing import role_of, unused_module_path
from bloomish.analysis.coordination.facts.log_placement import minimum_cut
from bloomish.analysis.coordination.order.sharding_analysis import key_columns
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.monotonicity_inference import infer_modes
from bloomish.analysis.report.plan_report import render as rendered
from bloomish.analysis.report.text_report import render
from bloomish.cli.main import run
from bloomish.cli.show import as_source_text
from bloomish.ir.errors import BloomishError
from bloomish.ir.json import to_json
from bloomish.programs.protocols.sharding import shard_of
from bloomish.runtime.evaluate.evaluator import Evaluator
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.simulation.explore.explorer import explore
from bloomish.runtime.simulation.explore.final_states import group_by_decided_log, outcomes
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits
from bloomish.runtime.simulation.world.simulated_cluster import cluster_of_target, load_cluster
from bloomish.runtime.simulation.world.workload import Insert
from bloomish.targets.program_loading import Target, load
from bloomish.targets.target_spec import TargetSpec
from tests.analysis.coordination.case_files import Case
from tests.analysis.coordination.sample import as_copies, sampled, settling
from tests.programs.micro import racing, shapes

PROGRAMS = Path(__file__).parents[3] / "programs"
client, key, name, node, number, replica, stamped, value, values = variables(
    "client key name node number replica stamped value values"
)


class Register(Program):
    """The messages."""

    write = channel(to=Address, client=Address, key=str, value=str)
    written = channel(to=Address, key=str)


class Replica(Register):
    """Keeps the value that arrives last, and answers."""

    register = table(key=Key(str), value=str)

    register(key, argmax(value, by=value)) <+- Register.write(_, _, key, value)
    Register.written(client, key) <~ Register.write(_, client, key, _)


class ToAll(Register):
    """Writes to all replicas."""

    replicas = roster("replica")
    put = input(key=str, value=str)
    done = output(key=str)

    Register.write(replica, here, key, value) <~ put(key, value) & replicas(replica)
    done(key) <= Register.written(_, key)


class ToSome(Register):
    """Writes to all replicas except one."""

    replicas = roster("replica")
    put = input(key=str, value=str, node=Address)
    done = output(key=str)

    Register.write(replica, here, key, value) <~ (
        put(key, value, node) & replicas(replica) & (replica != node)
    )
    done(key) <= Register.written(_, key)


class Standing(Register):
    """Repeats what it has stored."""

    replicas = roster("replica")
    put = input(key=str, value=str)
    stored = table(key=str, value=str)

    stored(key, value) <= put(key, value)
    Register.write(replica, here, key, value) <~ stored(key, value) & replicas(replica)


def cluster(sender: type[Program], replicas: int = 3) -> Cluster:
    """Return a replicated register with its writers."""
    return as_copies(Cluster(replica=Replica * replicas, sender=sender))


@cache
def register_with_a_log() -> Coordinated:
    """Return a replicated register that everybody writes to, after the insertion."""
    return coordinate(cluster(ToAll))


def rules(made: Coordinated, role: str) -> dict[str, ir.Rule]:
    """Return the rules of a role by name."""
    found = next(r for r in made.deployed.deployment.roles if r.name == role)
    return {rule.name: rule for rule in found.program.rules}


def collections(made: Coordinated, role: str) -> dict[str, ir.Collection]:
    """Return the collections of a role by name."""
    found = next(r for r in made.deployed.deployment.roles if r.name == role)
    return {c.name: c for c in found.program.collections}


# ------------------------------------------------------------------------ the plan


@pytest.mark.slow
def test_a_replicated_register_gets_one_log_where_its_writes_come_in() -> None:
    made = register_with_a_log()
    insertion, voice = made.plan.insertions
    assert (voice.mechanism, voice.entries) == ("one voice", ("Register.written",))
    assert insertion.mechanism == "consensus"
    assert insertion.role == "replica"
    assert insertion.entries == ("Register.write",)
    assert insertion.gate == ("key",)
    assert insertion.price.messages == 8
    assert made.before.status == 1
    assert made.after.status == 0
    assert made.after.verdict("register").word == "ordered"


@pytest.mark.slow
def test_one_node_orders_what_comes_to_it_by_itself() -> None:
    (insertion,) = settling(coordinate(cluster(ToAll, 1)))
    assert insertion.mechanism == "local order"
    assert insertion.price.messages == 2


def test_rewrites_are_proposed_and_not_forced() -> None:
    made = register_with_a_log()
    assert any("LWWRegister" in proposal.text for proposal in made.plan.proposals)


def test_what_needs_nothing_gets_nothing() -> None:
    made = coordinate(str(PROGRAMS / "quorum.py"))
    assert made.plan.insertions == ()
    assert made.plan.refusals == ()


@pytest.mark.slow
def test_a_log_leaves_alone_what_converges_without_it() -> None:
    """The latest value is chosen by the clock of its writer, and then told to all replicas."""

    class Both(Program):
        nodes = roster("node")
        claim = channel(to=Address, name=str, value=str)
        owner = table(name=Key(str), value=str, durable=True)
        write = input(name=str, value=str)
        tell = channel(to=Key(Address), name=Key(str), latest=Max((float, str)), durable=True)
        latest = table(name=Key(str), latest=Max((float, str)), durable=True)

        owner(name, value) <+ claim(_, name, value) & notin(owner(name, _))
        latest(name, (now(), value)) <= write(name, value)
        tell(node, name, stamped) <~ latest(name, stamped) & nodes(node)
        latest(name, stamped) <= tell(_, name, stamped)

    made = coordinate(Cluster(node=Both * 3), log="contract")
    assert [one.entries for one in made.plan.insertions] == [("claim",)]
    assert made.after.verdict("latest").word == "convergent" and not made.plan.refusals


@pytest.mark.slow
def test_a_protocol_gets_no_second_one() -> None:
    made = coordinate(str(PROGRAMS / "multipaxos.py"))
    assert made.plan.insertions == ()
    assert made.after.status == 0


def test_a_mechanism_that_there_is_not() -> None:
    with pytest.raises(BloomishError, match="there are 2pc, fifo, paxos, seal"):
        coordinate(cluster(ToAll), "raft")


def test_a_ded_program_is_refused() -> None:
    with pytest.raises(BloomishError, match="at what time every row exists"):
        coordinate(str(PROGRAMS / "dedalus" / "two_phase_commit.ded"))


@pytest.mark.slow
def test_the_plan_does_not_depend_on_the_hash_seed() -> None:
    texts = {
        subprocess.run(
            [sys.executable, "-m", "bloomish", "coordinate", str(PROGRAMS / "first_come_lock.py")],
            env={**os.environ, "PYTHONHASHSEED": str(seed)},
            capture_output=True,
            text=True,
            check=True,
        ).stdout
        for seed in (1, 2)
    }
    assert len(texts) == 1


# ----------------------------------------------------------------------- the senders


def test_a_broadcast_is_submitted_once_for_all() -> None:
    made = register_with_a_log()
    submitting = [r for r in rules(made, "sender").values() if r.head == "order.submit"]
    (sent,) = (r for r in submitting if r.args[0].items[0] == ir.Const("Register.write"))
    assert [p.collection for p in sent.body if isinstance(p, ir.Atom)] == ["order.sent_write"]
    (rule,) = (r for r in rules(made, "sender").values() if r.head == "order.sent_write")
    assert [p.collection for p in rule.body if isinstance(p, ir.Atom)] == ["put"]
    assert not any(r.head == "write" for r in rules(made, "sender").values())


@pytest.mark.slow
def test_a_message_to_some_names_them_and_is_one_command() -> None:
    made = coordinate(cluster(ToSome * 2), log="contract")
    heads = {r.head for r in rules(made, "sender").values()}
    assert {"order.submit", "order.sent_write", "order.nodes_write"} <= heads
    delivered = rules(made, "replica")["order.ordered_write_1"]
    assert any(isinstance(part, ir.Each) for part in delivered.body)
    assert made.after.status == 0


@pytest.mark.slow
def test_a_standing_send_is_kept_and_not_submitted_at_every_tick() -> None:
    made = coordinate(cluster(Standing))
    assert any(r.head == "order.keep" for r in rules(made, "sender").values())
    assert not any(
        r.head == "order.submit" and "Register.write" in str(r.args)
        for r in rules(made, "sender").values()
    )


def test_all_that_a_message_does_it_does_when_it_is_delivered() -> None:
    made = register_with_a_log()
    for name in ("register_1", "written_1"):
        read = [p.collection for p in rules(made, "replica")[name].body if isinstance(p, ir.Atom)]
        assert read == ["order.ordered_write"]


KEYS = "abcdefgh"


class Twofold(Register):
    """Keeps the first value of each key beside the last one."""

    first = table(key=Key(str), value=str)
    last = table(key=Key(str), value=str)

    first(key, min_(value)) <+ Register.write(_, _, key, value) & notin(first(key, _))
    last(key, max_(value)) <+- Register.write(_, _, key, value)


@pytest.mark.slow
@pytest.mark.parametrize("shards", [1, 2])
def test_an_image_replaces_what_its_log_has_written_to_each_table(shards: int) -> None:
    made = coordinate(as_copies(Cluster(replica=Twofold * 3, sender=ToAll)), shards=shards)
    program = role_of(made.deployed, "replica").program
    given = ("order.imaged", "order.installed", "order_1.imaged", "order_1.installed")
    images = replace(
        program,
        collections=tuple(
            replace(c, kind="input") if c.name in given else c for c in program.collections
        ),
        facts=(),
        rules=tuple(r for r in program.rules if r.origin and re.search("'(first|last)'", str(r))),
    )

    def replica(first: str, last: str) -> Evaluator:
        node = make_evaluator(images, made.deployed.externals["replica"])
        node.load({"first": [(one, first) for one in KEYS], "last": [(one, last) for one in KEYS]})
        return node

    log = "order" if shards == 1 else "order_1"
    newer, older = replica("a", "z"), replica("m", "n")
    newer.insert(f"{log}.imaged", [("replica-1",)])
    newer.tick()
    parts = tuple(part for (part,) in newer.contents(f"{log}.part"))
    older.insert(f"{log}.installed", [(7, parts)])
    older.tick()
    older.tick()
    its_own = [one for one in KEYS if shard_of((one,), shards) == 0]
    for kept, new, old in (("first", "a", "m"), ("last", "z", "n")):
        assert older.contents(kept) == [(one, new if one in its_own else old) for one in KEYS]


@pytest.mark.slow
def test_a_lattice_column_survives_the_log_and_its_images() -> None:
    class Sets(Program):
        add = channel(to=Address, key=str, values=SetUnion(str))
        remove = channel(to=Address, key=str)
        store = table(key=Key(str), values=SetUnion(str))

        store(key, values) <= add(_, key, values)
        store(key, values) <- store(key, values) & remove(_, key)

    class Writer(Sets):
        replicas = roster("replica")
        put = input(key=str, value=str)
        Sets.add(replica, key, {value}) <~ put(key, value) & replicas(replica)

    made = coordinate(Cluster(replica=Sets * 2, writer=Writer))
    assert made.after.status == 0
    text = as_source_text(made.deployed.deployment)
    assert "SetUnion(str)" in text


# ----------------------------------------------------------------- what is cut, and not


def test_the_cut_is_at_what_arrives_and_counts_its_rows() -> None:
    class Asking(Register):
        replicas = roster("replica")
        put = input(key=str, value=str)
        clear = input(key=str)
        asked = scratch(key=str, value=str)

        asked(key, value) <= put(key, value)
        asked(key, "") <= clear(key)
        Register.write(replica, here, key, value) <~ asked(key, value) & replicas(replica)

    for sender, asked in ((ToAll, 1), (Asking, 2)):
        inference = infer_modes(AnalysisGraph(cluster(sender).cluster.deployment))
        units = [u for u in inference.system.units if u.rule.name == "register_1"]
        cut = minimum_cut(inference, "replica", units)
        assert cut.entries == ("Register.write",)
        assert cut.rows == 3 * asked  # one to each replica


@pytest.mark.slow
def test_a_message_that_must_meet_a_firing_is_refused() -> None:
    class Clocked(Program):
        every = periodic(1.0)
        note = channel(to=Address, key=str)
        log = table(key=Key(str), value=int)

        log(key, number) <+- note(_, key) & every(number)

    made = coordinate(Clocked)
    assert made.after.status == 1
    (refusal,) = made.plan.refusals
    assert "note and every meet only if they arrive in one tick" in refusal.why
    assert refusal.span.line > 0


def test_a_clock_that_is_sent_is_settled_where_it_arrives() -> None:
    made = coordinate(racing.M20, nodes=2, log="contract")
    (insertion,) = settling(made)
    assert insertion.entries == ("stamped",)
    assert made.after.status == 0


@pytest.mark.slow
def test_a_log_read_by_the_batch_is_refused() -> None:
    class First(Program):
        log = use(racing.Log)
        owner = table(key=Key(str), value=str)
        owner(key, min_(value)) <+ log.entries(_, key, value) & notin(owner(key, _))  # fmt: skip

    assert not coordinate(racing.M40batch).before.status  # the greatest slot wins in any order
    made = coordinate(First)
    assert made.after.status == 1
    assert "one slot per tick" in made.plan.refusals[0].why


@pytest.mark.slow
def test_the_number_of_a_tick_in_a_rule_that_reads_the_log_stays_flagged() -> None:
    class Stamped(Program):
        put = channel(to=Address, key=str)
        last = table(key=Key(str), at=int)
        now_and_then = scratch(key=str, at=int)

        now_and_then(key, tick_number()) <= put(_, key)
        last(key, max_(value)) <+- now_and_then(key, value)

    made = coordinate(Stamped)
    assert made.after.status == 1
    assert made.plan.refusals
    for refusal in made.plan.refusals:
        assert "now_and_then_1 asks for tick_number() at each node" in refusal.why


def test_a_deletion_that_reads_nothing_is_ordered_with_the_insertions() -> None:
    class Shared(Program):
        peers = roster("peer")
        added = channel(to=Address, key=str)
        removed = channel(to=Address, key=str)
        put = input(key=str)
        drop = input(key=str)
        members = table(key=str)

        added(node, key) <~ put(key) & peers(node)
        removed(node, key) <~ drop(key) & peers(node)
        members(key) <+ added(_, key)
        members(key) <- removed(_, key)

    made = coordinate(Cluster(peer=Shared * 3), log="contract")
    (insertion,) = made.plan.insertions
    assert set(insertion.entries) == {"added", "removed"}
    assert not made.plan.refusals
    assert made.after.status == 0


@pytest.mark.slow
def test_a_timer_that_fires_at_one_replica_prompts_them_all() -> None:
    """If each replica used its own timer, it would close after different entries."""

    class Door(Program):
        enter = channel(to=Address, key=str)
        first = channel(to=Address, key=str)

    class Desk(Door):
        visitors = roster("visitor")
        timer = periodic(1.0)
        entered = table(key=str)
        chosen = table(place=Key(int), key=str)

        entered(key) <= Door.enter(_, key)
        chosen(0, max_(key)) <+ (timer(_) & entered(key) & notin(chosen(0, _)))
        Door.first(node, key) <~ chosen(0, key) & visitors(node)

    class Visitor(Door):
        desks = roster("desk")
        come = input(key=str)
        heard = table(key=str)
        two = invariant(one=str, other=str)

        Door.enter(node, key) <~ come(key) & desks(node)
        heard(key) <= Door.first(_, key)
        two(key, value) <= heard(key) & heard(value) & (key < value)

    made = coordinate(as_copies(Cluster(desk=Desk * 2, visitor=Visitor)), log="contract")
    assert made.plan.insertions[0].entries == ("Door.enter", "desk.timer")
    simulated = cluster_of_target(Target(TargetSpec("desks"), (), made.deployed), ())
    inserts = [Insert(0, "visitor-0", "come", (name,)) for name in "ab"]
    space = explore(simulated, inserts, ExplorationLimits(states=3_000, duplicates=0))
    assert not space.violations


class Mesh(Program):
    """Every node writes locally and tells the others."""

    peers = roster("peer")
    put = input(key=str, value=str)
    told = channel(to=Address, key=str, value=str)
    data = table(key=Key(str), value=str)

    data(key, max_(value)) <+- put(key, value)
    told(node, key, value) <~ put(key, value) & peers(node) & (node != here)
    data(key, max_(value)) <+- told(_, key, value)


@pytest.mark.slow
@pytest.mark.parametrize("shards", [1, 2])
def test_what_one_writes_at_home_and_tells_the_others_takes_one_slot(shards: int) -> None:
    """If two writers had separate slots, each would end with the value of the other."""
    made = coordinate(as_copies(Cluster(peer=Mesh * 3)), log="contract", shards=shards)
    assert made.after.status == 0
    simulated = cluster_of_target(Target(TargetSpec("mesh"), (), made.deployed), ())
    inserts = [Insert(0, f"peer-{n}", "put", (("x", value),)) for n, value in enumerate("ab")]
    found = outcomes(explore(simulated, inserts, ExplorationLimits(states=20_000, duplicates=0)))
    ends = {tuple(outcome.rows(node, "data") for node in simulated.nodes) for outcome in found}
    assert ends == {((("x", value),),) * 3 for value in "ab"}


@pytest.mark.slow
def test_what_comes_from_outside_is_for_all_and_still_told_to_the_others() -> None:
    class Gateway(Program):
        peers = roster("gateway")
        put = channel(to=Address, key=str, value=str)
        told = channel(to=Address, key=str, value=str)
        last = table(key=Key(str), value=str)
        heard = table(key=Key(str), value=str)

        last(key, max_(value)) <+- put(_, key, value)
        told(node, key, value) <~ put(_, key, value) & peers(node) & (node != here)
        heard(key, max_(value)) <+- told(_, key, value)

    made = coordinate(as_copies(Cluster(gateway=Gateway * 2)), log="contract")
    assert made.after.status == 0
    simulated = cluster_of_target(Target(TargetSpec("gateways"), (), made.deployed), ())
    inserts = [Insert(0, "gateway-0", "put", (("gateway-0", "x", "a"),))]
    space = explore(simulated, inserts, ExplorationLimits(states=5_000, duplicates=0))
    for outcome in outcomes(space):
        for gateway in simulated.nodes:
            assert outcome.rows(gateway, "last") == outcome.rows(gateway, "heard") == (("x", "a"),)


class Asked(Program):
    """The messages to a replica that the client chooses."""

    write = channel(to=Address, key=str, value=str)


class Forwarding(Asked):
    """Takes a request, and forwards it to the others."""

    peers = roster("replica")
    forward = channel(to=Address, key=str, value=str)
    data = table(key=Key(str), value=str)

    data(key, max_(value)) <+- Asked.write(_, key, value)
    forward(node, key, value) <~ Asked.write(_, key, value) & peers(node) & (node != here)
    data(key, max_(value)) <+- forward(_, key, value)


class ToOne(Asked):
    """Asks the replica that its client names."""

    put = input(node=Address, key=str, value=str)

    Asked.write(node, key, value) <~ put(node, key, value)


MISSED = """\
  client:
    a(x, k, v) <~ put(k, v) & servers(x)
    first = scratch(n=Key(int), x=Address); first(index(x), x) <= servers(x)
    b(x, k, v) <~ drop(k, v) & first(0, x)
  server * 3:
    assume("copies", value)
    value(k, v) <+- a(_, k, v)
    value(k, v) <+- b(_, k, v)
"""


@pytest.mark.slow
def test_a_plan_fails_if_a_command_changes_only_one_of_the_copies():
    made = coordinate(Case("", MISSED, {}).cluster())
    assert made.runs and made.status == 1
    assert "a row of Wire.b changes only one of them" in made.plan.warnings[0]


FLUSHED = """\
  client:
    a(x, k, v) <~ put(k, v) & servers(x)
  server * 3:
    assume("copies", seen)
    seen(k, v) <+ a(_, k, v)
    view(0, sum_(v)) <= seen(_, v)
    b(x, k, v) <~ beat(_) & view(k, v) & banks(x)
    seen(k, v) <- beat(_) & seen(k, v)
  bank:
    value <= [(0, 0)]
    value(k, n + v) <+- b(_, k, v) & value(k, n)
"""


@pytest.mark.slow
def test_stated_copies_that_a_timer_flushes_send_each_total_once():
    @simulate(Case("", FLUSHED, {}).cluster(), coordinate=True, seeds=1)
    def play(run):
        run.insert("client-0", "put", (1, 7), (2, 9))
        run.go(4)
        assert run.rows("bank-0", "value") == [(0, 16)]

    play()


PASSED_ON = """\
  server * 3:
    value <= [(0, 0)]
    value(0, n + v) <+- put(_, v) & value(0, n)
    a(x, k, v) <~ put(k, v) & servers(x) & (x != here)
    value(0, n + v) <+- a(_, _, v) & value(0, n)
"""


@pytest.mark.slow
def test_the_judge_lets_a_copy_take_a_forwarded_row_before_a_slower_one_sends_it():
    @simulate(Case("", PASSED_ON, {}).cluster(), coordinate=True, seeds=1)
    def play(run):
        for number in range(3):
            run.insert(f"server-{number}", "put", (number, 2))
        run.quiet()
        assert {run.rows(f"server-{number}", "value")[0] for number in range(3)} == {(0, 6)}

    play()


@pytest.mark.slow
def test_the_plan_says_what_only_some_nodes_keep() -> None:
    made = coordinate(as_copies(Cluster(replica=Replica * 3, sender=ToSome * 2)), log="contract")
    assert made.plan.insertions[0].apart == ("Register.write",)
    assert "warning  Register.write: rows for some of the nodes change only these" in rendered(made)
    assert made.after.verdict("replica.register").label == "Diverge"
    forwarding = as_copies(Cluster(replica=Forwarding * 3, client=ToOne))
    # No proof shows that a replica does the same with a forwarded row as with one of its client.
    for target, label in ((cluster(ToAll), "Run"), (forwarding, "Diverge")):
        made = coordinate(target, log="contract")
        assert made.plan.insertions[0].apart == ()
        labels = {one.label for one in made.after.verdicts if one.word == "ordered"}
        assert labels <= {label, "Async"}


@pytest.mark.slow
def test_what_one_is_sent_and_forwards_takes_one_slot() -> None:
    made = coordinate(as_copies(Cluster(replica=Forwarding * 3, client=ToOne * 2)), log="contract")
    assert not any(rule.head == "forward" for rule in rules(made, "replica").values())
    simulated = cluster_of_target(Target(TargetSpec("forwarding"), (), made.deployed), ())
    inserts = [
        Insert(0, f"client-{n}", "put", ((f"replica-{n}", "x", value),))
        for n, value in enumerate("ab")
    ]
    found = outcomes(explore(simulated, inserts, ExplorationLimits(states=20_000, duplicates=0)))
    nodes = [node for node in simulated.nodes if node.startswith("replica")]
    ends = {tuple(outcome.rows(node, "data") for node in nodes) for outcome in found}
    assert ends == {((("x", value),),) * 3 for value in "ab"}


class Audited(ToAll):
    """Also tells an auditor, on the same channel."""

    auditors = roster("auditor")

    Register.write(node, here, key, value) <~ ToAll.put(key, value) & auditors(node)


class Auditor(Register):
    """Only listens."""

    heard = table(key=str, value=str)

    heard(key, value) <= Register.write(_, _, key, value)


class Listening(Auditor, ToAll):
    """Tells its own role, too."""

    senders = roster("sender")

    Register.write(node, here, key, value) <~ ToAll.put(key, value) & senders(node)


@pytest.mark.slow
@pytest.mark.parametrize("listener", ["auditor-0", "sender-0"])
def test_a_role_without_a_log_still_gets_the_rows_of_the_channel(listener: str) -> None:
    target = Cluster(replica=Replica * 2, sender=Audited, auditor=Auditor)
    if listener == "sender-0":
        target = Cluster(replica=Replica * 2, sender=Listening)
    made = coordinate(target, log="contract")
    simulated = cluster_of_target(Target(TargetSpec("audited"), (), made.deployed), ())
    inserts = [Insert(0, "sender-0", "put", (("x", "a"),))]
    space = explore(simulated, inserts, ExplorationLimits(states=20_000, duplicates=0))
    assert not space.bounded
    for outcome in outcomes(space):
        assert outcome.rows(listener, "heard") == (("x", "a"),)
        assert outcome.rows("replica-1", "register") == (("x", "a"),)


@pytest.mark.slow
@pytest.mark.parametrize("name", sampled(["M9", "M13", "M17", "M24", "M35", "M38"], 3, "M9".__eq__))
@pytest.mark.parametrize("nodes", [1, 3])
def test_races_are_settled(name: str, nodes: int) -> None:
    made = coordinate(getattr(racing, name, None) or getattr(shapes, name), nodes=nodes)
    assert made.after.status == 0
    assert not made.plan.refusals


# ---------------------------------------------------------------------------- shards


def test_rules_keep_to_a_key_if_their_totals_are_totals_of_one_key() -> None:
    class Shop(Program):
        add = channel(to=Address, key=str, value=str)
        buy = channel(to=Address, node=Address, key=str)
        bill = channel(to=Address, key=str, number=int)
        items = table(key=str, value=str)
        items(key, value) <+ add(_, key, value)

    class OneKey(Shop):
        Shop.bill(node, key, count(value)) <~ Shop.buy(_, node, key) & Shop.items(key, value)

    class AllKeys(Shop):
        Shop.bill(node, "", count(value)) <~ Shop.buy(_, node, key) & Shop.items(key, value)

    class Sold(Shop):
        Shop.bill(node, "", count(key)) <~ Shop.buy(_, node, key)

    assert key_columns(OneKey.ir, ["add", "buy"]) == {"add": 1, "buy": 2}
    assert key_columns(AllKeys.ir, ["add", "buy"]) == {}
    assert key_columns(Sold.ir, ["buy"]) == {}


def test_what_joins_two_keys_is_not_split() -> None:
    class Moves(Program):
        move = channel(to=Address, key=str, node=str)
        place = table(key=Key(str), value=str)

        place(node, value) <+- move(_, key, node) & place(key, value)
        place <= [("a", "1")]

    made = coordinate(as_copies(Moves, 3), shards=2, log="contract")
    (insertion,) = made.plan.insertions
    assert insertion.gate == ()
    assert insertion.shards == 1
    assert re.search(r"shards   none: by key of move, test_order.py:\d+ writes", rendered(made))
    assert "shards" not in rendered(coordinate(Moves, nodes=3, log="contract"), details=True)


@pytest.mark.slow
def test_shards_run_beside_each_other_in_the_simulator() -> None:
    simulated = load_cluster(
        TargetSpec(str(PROGRAMS / "user_names.py"), coordinate=True, shards=2), log="contract"
    )
    inserts = [
        Insert(0, "client-0", "want", (("ann", "x"), ("bob", "x"))),
        Insert(0, "client-1", "want", (("ann", "y"),)),
    ]
    space = explore(simulated, inserts, ExplorationLimits(states=20_000))
    assert not space.violations
    assert all(len(g) == 1 for g in group_by_decided_log(space, outcomes(space)).values())


# ------------------------------------------------------------------------ the result


def test_what_is_inserted_has_a_name_of_its_own() -> None:
    class Shop(Program):
        order = table(key=str)

    class Desk(Program):
        order2 = table(key=str)

    assert unused_module_path(Cluster(shop=Shop, desk=Desk).compile(), "order") == "order3"


def stated(text: str) -> list[str]:
    """Return the lines of a program file without its comments."""
    lines = (line for line in text.splitlines() if line.strip())
    return [line for line in lines if not line.lstrip().startswith("# ")]


@pytest.mark.slow
@pytest.mark.sample('register.py-1')
@pytest.mark.parametrize(
    ("target", "shards"),
    [("register.py", 1), ("cart.py:destructive", 2)],
)
def test_the_result_is_an_ordinary_program_file(target: str, shards: int, tmp_path: Path) -> None:
    made = coordinate(str(PROGRAMS / target), shards=shards)
    assert {one.shards for one in made.plan.insertions if one.has_log} == {shards}
    file = tmp_path / "made.py"
    file.write_text(as_source_text(made.deployed.deployment))
    read = load(str(file))
    assert read.cluster is not None
    again = read.cluster.deployment
    assert "# coordination: order" in file.read_text()
    assert stated(as_source_text(again)) == stated(file.read_text())
    found = check(str(file))
    assert found.status == 0
    assert found.modes == made.after.modes
    for role, other in zip(made.deployed.deployment.roles, again.roles, strict=True):
        assert {c.name for c in role.program.collections} == {
            c.name for c in other.program.collections
        }
    assert to_json(made.deployed.deployment)


def test_the_report_has_a_line_for_what_was_inserted() -> None:
    text = render(register_with_a_log().after)
    assert "replica.register       ordered  " in text
    assert "\nreplica.order          protocol  " in text
    assert "order.free" not in text and "outbox" not in text


@pytest.mark.slow
def test_an_invariant_over_a_log_is_not_broken_by_merging() -> None:
    made = coordinate(str(PROGRAMS / "promotion.py"), log="contract")
    (before,), (after,) = made.before.invariants, made.after.invariants
    assert not before.confluent
    assert after.confluent


def test_inserted_rules_say_where_they_come_from() -> None:
    made = register_with_a_log()
    insertion, _ = made.plan.insertions
    known = rules(made, "replica") | rules(made, "sender")
    assert all(known[name].origin == "coordination: order" for name in insertion.inserted)
    assert known["register_1"].origin == ""


def ends(target: str | TargetSpec, inserts: list[Insert]) -> list[int]:
    """Return the number of outcomes of each decided log, in an exploration without bounds."""
    simulated = load_cluster(target, log="contract")
    space = explore(simulated, inserts, ExplorationLimits(states=400_000))
    assert not space.bounded
    assert not space.violations
    return [len(group) for group in group_by_decided_log(space, outcomes(space)).values()]


@pytest.mark.slow
def test_equal_logs_end_equally_and_replicas_agree() -> None:
    inserts = [
        Insert(0, "speaker-0", "speak", ((0, "Hello "),)),
        Insert(0, "speaker-1", "speak", ((0, "World!"),)),
    ]
    assert ends(TargetSpec(str(PROGRAMS / "concatenation.py"), coordinate=True), inserts) == [1, 1]


@pytest.mark.slow
def test_without_the_log_they_do_not() -> None:
    inserts = [
        Insert(0, "speaker-0", "speak", ((0, "Hello "),)),
        Insert(0, "speaker-1", "speak", ((0, "World!"),)),
    ]
    simulated = load_cluster(str(PROGRAMS / "concatenation.py"))
    space = explore(simulated, inserts, ExplorationLimits(states=400_000))
    assert max(len(g) for g in group_by_decided_log(space, outcomes(space)).values()) > 1


def test_a_target_that_cannot_be_coordinated_is_refused_with_the_reason() -> None:
    target = PROGRAMS.parent / "tests" / "programs" / "micro" / "asking.py"
    with pytest.raises(BloomishError, match=r"asking.py:\d+: .*form a cycle"):
        load_cluster(TargetSpec(f"{target}:two_channels", coordinate=True, mechanism="seal"))


@pytest.mark.slow
def test_a_refusal_says_where_and_that_no_file_is_written(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    target = f"{PROGRAMS.parent / 'tests' / 'programs' / 'micro' / 'asking.py'}:two_channels"
    assert run(["check", target, "--coordinate", "--with", "seal"]) == 1
    assert re.search(r"asking.py:\d+: nothing inserted: ", capsys.readouterr().err)
    made = tmp_path / "made.py"
    assert run(["coordinate", target, "--with", "seal", "--output", str(made)]) == 1
    assert "made.py is not written" in capsys.readouterr().err
    assert not made.exists()


def test_notin_over_what_is_delivered_is_a_function_of_the_log() -> None:
    class First(Program):
        ask = channel(to=Address, key=str, client=Address)
        owner = table(key=Key(str), client=Address)

        owner(key, client) <+ ask(_, key, client) & notin(owner(key, _))

    assert coordinate(First, nodes=3, log="contract").after.verdict("owner").word == "ordered"


@pytest.mark.slow
def test_what_is_assumed_of_a_channel_goes_with_the_channel() -> None:
    made = coordinate(str(PROGRAMS.parent / "tests/programs/micro/asking.py:vouched"), "paxos")
    assert made.plan.insertions and made.runs  # behind a log, no final output has a proof


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize(
    ("replicas", "said"), [(2, "a third node helps"), (3, "2 of 3 nodes"), (4, "3 of 4 nodes")]
)
def test_a_log_goes_on_while_a_majority_is_up(replicas: int, said: str) -> None:
    (insertion,) = coordinate(cluster(ToAll, replicas), log="contract").plan.insertions
    assert said in insertion.price.stops


@pytest.mark.slow
@pytest.mark.parametrize("rows", ["seen(_, v)", "or_zero(seen(_, v))"])
def test_a_total_for_all_replicas_gets_no_advice_to_send_it_to_all(rows):
    text = f"""  server * 3:
    assume("copies", value); value(k, v) <+- a(_, k, v)
  client:
    from bloomish import or_zero
    seen(k, v) <+ put(k, v); a(x, k, count()) <~ ask(k, _) & servers(x) & {rows}
"""
    made = coordinate(Case("", text, {}).cluster())
    (log,) = (one for one in made.plan.insertions if one.has_log)
    assert made.status == 0 and not log.apart
