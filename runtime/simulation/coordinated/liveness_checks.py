"""Does a node wait for others without need, and does a run become quiescent if the original does?

Both checks run the original cluster beside the coordinated one, with the same inputs.

A wait is needed if it is for a majority of copies, or for the roles of a transaction.
Seals and windows wait for the producers of a final result, and are not judged here.

If `--with` has forced the wait, and no line says whether it is meant, it gets only a warning,
which quotes both lines.
"""

from collections.abc import Iterator, Sequence

from bloomish.runtime.simulation.coordinated.judge.observations import Deviation
from bloomish.runtime.simulation.coordinated.original_program import ChangedRole, OriginalCluster
from bloomish.runtime.simulation.world.fault_schedule import SECOND, NodeFault
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster
from bloomish.runtime.simulation.world.workload import Insert, random_inserts
from bloomish.runtime.simulation.world.world import World

CRASH = 3 * SECOND
"""When some nodes stop in a trial."""
END = 8 * SECOND
"""When a trial ends."""
ROWS = 4
"""How many rows each input gets before the crash, and again after it."""
GLANCE = SECOND // 8
"""For how long a run is first watched for quiescence."""
LOOK = 3 * SECOND
"""For how long a run is watched for quiescence if it stays busy."""
LAST_LOOKS = 5
"""How many more times a busy run is watched for `LOOK`, although its original is quiescent.  On a
lossy channel, a backlog of retries may shrink by only one row for each firing of a timer."""
SPINNING = 1_000
"""A node that takes more ticks than this per second is not quiescent.  Heartbeats take fewer."""

State = dict[tuple[str, str], object]
"""The user's tables and outputs, by node and name."""


def needless_waits(cluster: SimulatedCluster) -> Iterator[tuple[Deviation, str]]:
    """Yield each role at which a node stops working with its peers, unlike in the original.

    Each comes with the lines that would settle whether that is meant, or "" if the author has said
    that it is not.
    """
    original = cluster.original
    if not original:
        return
    for name, role in original.roles.items():
        assert original is not None and cluster.plain is not None
        nodes = cluster.rosters[name]
        if (
            len(nodes) == 1
            or not (role.shared_logs or role.transactional_collections)
            or _may_wait(role, original)
        ):
            continue
        for up in dict.fromkeys((nodes[-1], nodes[0])):
            down = [node for node in nodes if node != up]
            acts = _changed_collections(cluster.plain, original, down, up)
            if acts and not _changed_collections(cluster, original, down, up):
                text = (
                    f"it does not change while {', '.join(down)} are down, unlike in the original"
                )
                yield (
                    Deviation("needless wait:", up, acts[0], None, text),
                    _intent_lines(role, original),
                )
                break


def _may_wait(role: ChangedRole, original: OriginalCluster) -> bool:
    intent = original.intent
    lines = intent.transactions_with({*role.stand_ins_by_wire})
    has_transaction = any(not intent.is_separated(line) for line in lines)
    return has_transaction or not intent.tables(role.name, "copies").isdisjoint(role.tables)


def _intent_lines(role: ChangedRole, original: OriginalCluster) -> str:
    """Return the two lines between which the author has yet to choose, or ""."""
    if role.transactional_collections:
        kinds = ("together", "apart")
        names = sorted(role.transactional_wires)
        if original.wires_stated("apart") & role.transactional_wires:
            return ""
    else:
        kinds = ("copies", "varies")
        names = [*role.tables]
        if any(map(role.intent_of, names)):
            return ""
    return " or ".join(f'`assume("{kind}", {", ".join(names)})`' for kind in kinds)


def _changed_collections(
    cluster: SimulatedCluster, original: OriginalCluster, down: Sequence[str], up: str
) -> list[str]:
    """Return the tables and outputs of `up` that new inputs change while others are down."""
    world = World(cluster, planned=[NodeFault("crash", node, CRASH) for node in down])
    inserts = random_inserts(cluster.plain or cluster, 0, 2 * ROWS, SECOND)
    for number, insert in enumerate(inserts):
        start = SECOND if number % 2 else CRASH + SECOND
        world.at(start + insert.time, world.insert, insert.node, insert.collection, insert.rows)
    world.run(CRASH + SECOND // 2)
    before = user_state(world, original)
    world.run(END)
    after = user_state(world, original)
    return [name for node, name in after if node == up and after[node, name] != before[node, name]]


def check_quiescence(
    world: World, original: OriginalCluster, inserts: Sequence[Insert]
) -> list[Deviation]:
    """Return an objection if a healed run does not become quiescent, although the original does."""
    if not (
        _ongoing_activity(world, original, GLANCE) and _ongoing_activity(world, original, LOOK)
    ):
        return []
    if not (found := _ongoing_activity(world, original, LOOK)):
        return []
    assert world.cluster.plain is not None
    # The original may rest only while its timers fire in step, which a restart ends.
    for planned in ((), world.planned):
        plain = World(world.cluster.plain, world.seed, planned=planned)
        for insert in inserts:
            plain.at(insert.time, plain.insert, insert.node, insert.collection, insert.rows)
        plain.run(world.now, ticks=world.ticks)
        if _ongoing_activity(plain, original, LOOK):
            return []
    is_busy = all(_ongoing_activity(world, original, LOOK) for _ in range(LAST_LOOKS))
    return [found] if is_busy else []


def _ongoing_activity(world: World, original: OriginalCluster, time: int) -> Deviation | None:
    """Run on for some time.  Return what has changed, or that the nodes have spun."""
    before = user_state(world, original)
    ticks = world.ticks
    most = SPINNING * len(world.nodes) * time // SECOND
    world.run(world.now + time, most)
    for (node, name), rows in user_state(world, original).items():
        if rows != before.get((node, name)):
            return Deviation(
                "no rest:", node, name, None, "it keeps changing, unlike in the original"
            )
    if world.ticks - ticks >= most:
        return Deviation(
            "no rest:", "", "the nodes", None, "they keep ticking, unlike in the original"
        )
    return None


def user_state(world: World, original: OriginalCluster) -> State:
    """Return the user's tables and views, and how many events each output has shown."""
    state: State = {}
    for name, role in original.roles.items():
        for node in world.cluster.rosters[name]:
            if not world.nodes[node].up:
                continue
            state |= {
                (node, collection): world.rows(node, collection)
                for collection in role.state_collections
            }
            state |= {
                (node, collection): len(world.outputs(node, collection))
                for collection in sorted(role.event_outputs)
            }
    return state
