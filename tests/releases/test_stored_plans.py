"""Clusters that release 0.8.0 has coordinated go on, and an edit brings the later corrections."""

import shutil
from contextlib import AsyncExitStack, asynccontextmanager
from types import SimpleNamespace

import pytest

from bloomish import connect, join
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.replica.inserted_mechanisms import stored_mechanisms
from bloomish.runtime.node.replica.node_plan import load_node_program
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.operate.cluster_choices import add_choices, version_for_import
from bloomish.runtime.store.export_import import export_rows
from bloomish.runtime.store.schema_compatibility import durable_tables
from bloomish.runtime.store.upgrade import saved_program
from tests.operations.cashbook import until
from tests.releases.old_folders import recorded_cluster
from tests.releases.test_data import cluster_file
from tests.releases.test_early_seals import has_rows
from tests.releases.test_repaired_plans import runs_new_rules

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]
PATIENCE = 180
METERS = """
from bloomish import *
name, number = variables("name number")
class Meter(Program):
    reset = channel(to=Address, name=str)
    step = periodic(0.5)
    counts = table(name=Key(str), number=int, durable=True)
    assume("copies", counts)
    counts <= [("steps", 0)]
    counts(name, 0) <+- reset(_, name)
    counts(name, number + 1) <+- step(_) & counts(name, number)
cluster = Cluster(meter=Meter * 3)
"""
OWNERS = """
from bloomish import *
node, term, worker = variables("node term worker")
class Wire(Program):
    ready = channel(to=Address, worker=int)
    assigned = channel(to=Address, worker=int)
class Boss(Wire):
    boards = roster("board")
    review = periodic(0.5)
    workers = table(worker=int, durable=True)
    best = scratch(worker=int)
    chosen = table(one=Key(int), worker=int, term=int, durable=True)
    # a line
    workers(worker) <= Wire.ready(_, worker)
    best(max_(worker)) <= review(_) & workers(worker)
    chosen <= [(0, 0, 0)]
    chosen(0, worker, term + 1) <+- best(worker) & chosen(0, _, term)
    Wire.assigned(node, worker) <~ review(_) & chosen(_, worker, _) & boards(node)
class Board(Wire):
    bosses = roster("boss")
    arrive = input(worker=int)
    on_duty = table(one=Key(int), worker=int, durable=True)
    Wire.ready(node, worker) <~ arrive(worker) & bosses(node)
    on_duty(0, worker) <+- Wire.assigned(_, worker)
cluster = Cluster(boss=Boss * 2, board=Board * 2)
"""
SHOP = """
from bloomish import *
cents, item, node, number, time = variables("cents item node number time")
class Wire(Program):
    priced = channel(to=Address, item=str, cents=int, time=int, durable=True)
    ordered = channel(to=Address, id=int, item=str, time=int, durable=True)
class Desk(Wire):
    tills = roster("till")
    price = input(item=str, cents=int, time=int)
    order = input(id=int, item=str, time=int)
    watermark = input(time=int)
    assume("ends", watermark, below="time")
    Wire.priced(node, item, cents, time) <~ price(item, cents, time) & tills(node)
    Wire.ordered(node, number, item, time) <~ order(number, item, time) & tills(node)
    # a window
class Till(Wire):
    prices = table(item=str, cents=int, durable=True)
    charged = output(id=int, cents=int, sink=True)
    prices(item, cents) <= Wire.priced(_, item, cents, _)
    charged(number, cents) <= Wire.ordered(_, number, item, _) & prices(item, cents)
cluster = Cluster(desk=Desk, till=Till)
"""
WINDOW = """orders = table(id=int, time=int, durable=True)
    hourly = output(hour=int, orders=int, final=True)
    orders(number, time) <= order(number, _, time)
    hourly(time // 60, count()) <= orders(_, time)"""


def file_for(source, names, folder):
    program = folder / f"{folder.name}.py"
    program.write_text(source)
    scenario = SimpleNamespace(target=program, coordinate=True, shards=1, nodes=names)
    return cluster_file(scenario, folder)


@asynccontextmanager
async def processes(file, names, start_node):
    """Run nodes of an old release, and kill them in the end."""
    async with AsyncExitStack() as stack:
        for name in names:
            process = stack.enter_context(start_node(name, file, "."))
            stack.callback(process.kill)
        nodes = {}
        for name in names:
            nodes[name] = await connect(name, cluster=file, timeout=PATIENCE)
            stack.push_async_callback(nodes[name].close)
        yield nodes


async def new_nodes(stack, file, names):
    joining = {name: join(file, name=name, data=file.parent) for name in names}
    return {name: await stack.enter_async_context(joining[name]) for name in names}


METER_NAMES = ("meter-0", "meter-1", "meter-2")
BOSSES, BOARDS = ("boss-0", "boss-1"), ("board-0", "board-1")


def steps_from(node, least):
    """Wait until a node has counted so many steps, and return its count."""
    until(lambda: node.contents("counts")[0][1] >= least, PATIENCE)
    return node.contents("counts")[0][1]


@recorded_cluster("0.8.0", METERS, *METER_NAMES)
def meters(old):
    with old.nodes(*METER_NAMES[:2], is_killed=True) as nodes:
        with old.nodes("meter-2", is_killed=True) as last:
            steps_from(last["meter-2"], 3)
        first = nodes["meter-0"]
        stored = steps_from(first, steps_from(first, 0) + 10)  # meter-2 lacks these
    (old.folder / "steps.txt").write_text(str(stored))


def test_a_stored_log_is_replayed_and_then_fires_once(tmp_path):
    def uncounted_steps():
        """Return the steps that the old rules have taken, if they are equal at all replicas."""
        found = set()
        for node in site.nodes.values():
            firings, steps = node.contents("firings_step"), steps_from(node, stored)
            if not firings or firings != node.contents("firings_step"):
                return None
            found.add(steps - firings[0][1])
        return found.pop() if len(found) == 1 else None

    with meters.edited_site(tmp_path) as site:
        stored = int((site.folder / "steps.txt").read_text())
        site.start(*METER_NAMES)
        until(lambda: all(map(runs_new_rules, site.nodes.values())), PATIENCE)
        old_steps = until(uncounted_steps, PATIENCE)
        assert old_steps >= stored
        assert not any("kept_plan" in node.status() for node in site.nodes.values())
        steps_from(site.nodes["meter-2"], steps_from(site.nodes["meter-2"], 0) + 4)
        assert until(uncounted_steps, PATIENCE) == old_steps


def hire(nodes, worker):
    def is_on_duty():
        nodes["board-0"].insert("arrive", [(worker,)])
        return all(nodes[board].contents("on_duty") == [(0, worker)] for board in BOARDS)

    until(is_on_duty, PATIENCE)
    assert {name for name, node in nodes.items() if node.status().get("logs")} == {*BOARDS}


@recorded_cluster("0.8.0", OWNERS, *BOSSES, *BOARDS)
def own_timers(old):
    with old.nodes(*BOSSES, *BOARDS, is_killed=True) as nodes:
        hire(nodes, 1)


def test_stored_deciders_get_a_log_only_by_a_line(tmp_path):
    with own_timers.site(tmp_path) as site:
        site.start(*BOSSES, *BOARDS)
        # The outcome of an insert is unknown if the log switches to the new rules meanwhile.
        until(lambda: all(runs_new_rules(site.nodes[name]) for name in BOARDS), PATIENCE)
        hire(site.nodes, 2)
        for node in site.nodes.values():
            assert "known fault" in node.status()["kept_plan"]

    file = ClusterFile.read(site.file)
    for name in ("boss-0", "board-0"):
        store = site.folder / name / f"{name}.sqlite"
        lines = [*add_choices(export_rows(store, TABLES), store)]
        imported = version_for_import(file, tmp_path / "new" / store.name, lines).program
        assert durable_tables(imported).keys() == durable_tables(saved_program(store)).keys()

    site.program.write_text(OWNERS.replace("# a line", 'assume("copies", chosen)'))
    for name in ("boss-0", "board-0"):
        _, version = load_node_program(file, name, site.folder / name)
        assert stored_mechanisms(version.program, name).logs == {
            "board": "order",
            "boss": "order_boss",
        }


def test_a_decider_with_an_empty_disk_takes_the_stored_rules_of_its_role(tmp_path):
    with own_timers.site(tmp_path) as site:
        shutil.rmtree(site.folder / "boss-1")
        site.found("boss-0")
        site.found("boss-1")
        site.stop(*BOSSES)
    first, second = (saved_program(site.folder / name / f"{name}.sqlite") for name in BOSSES)
    assert first == second and stored_mechanisms(second, "boss-1").logs == {"board": "order"}


def price(old):
    with old.nodes("desk-0", is_killed=True) as desks:
        with old.nodes("till-0", is_killed=True) as tills:
            desks["desk-0"].insert("price", [("tea", 3, 1)])
            has_rows(tills["till-0"], "prices", [("tea", 3)])
        desks["desk-0"].insert("price", [("milk", 2, 2)])  # it waits in the outbox


lookup, lookup_beside_window = (
    recorded_cluster("0.8.0", SHOP.replace("# a window", window), "desk-0", "till-0")(price, name)
    for name, window in (("lookup", ""), ("lookup_beside_window", WINDOW))
)


@pytest.mark.parametrize("stored", [lookup, lookup_beside_window], ids=["no waits", "other waits"])
def test_a_stored_lookup_waits_or_the_status_says_why_not(stored, tmp_path):
    with stored.site(tmp_path) as site:
        site.start(*stored.nodes)
        desk, till = site.nodes.values()
        desk.insert("order", [(1, "tea", 20), (2, "jam", 20)])
        desk.insert("price", [("jam", 5, 10)])
        desk.insert("watermark", [(100,)])
        has_rows(till, "prices", [("jam", 5), ("milk", 2), ("tea", 3)])
        remarks = [node.status().get("kept_plan", "") for node in (desk, till)]
        if stored is lookup_beside_window:
            assert all("a final output may lack a row" in remark for remark in remarks)
        else:
            assert remarks == ["", ""]
            until(lambda: [sink["lag"] for sink in till.status()["sinks"]] == [2], PATIENCE)
