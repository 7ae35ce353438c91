"""Plays a story for a page to draw: who heard what, and what the nodes hold at quiescence."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import TypedDict

from bloomish import ir
from bloomish.analysis.ghost_collections import ghost_names
from bloomish.ir.text import value_text
from bloomish.ir.value_order import order_key
from bloomish.runtime.simulation.story.play import Played, play, shown_rows
from bloomish.runtime.simulation.story.story import parse_story
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster
from bloomish.runtime.simulation.world.world import World
from bloomish.runtime.trace.diagram_layout import lay_out_diagram
from bloomish.runtime.trace.html_page import render_page
from bloomish.runtime.trace.trace import EventRecord, Rows, RunRecord, Send, TickRecord

SHOWN = ("table", "output", "invariant")


class Message(TypedDict):
    """What a node heard from another one: the rows of a message that it did not know yet."""

    id: str
    """The name of the message in faults, such as `a>b#3`."""
    sender: str
    time: float
    """In seconds: when the receiver took the message into a tick, or when the message was lost."""
    rows: list[str]
    lost: bool


class Node(TypedDict):
    """What a node heard, in this order, and the rows that it holds at quiescence, by collection."""

    name: str
    up: bool
    """Is it running at the end?"""
    heard: list[Message]
    holds: dict[str, list[list[str]]]
    columns: dict[str, list[str]]
    """The names of the columns of what it holds."""


class Wrong(TypedDict):
    """Something that must hold, and does not."""

    collection: str
    text: str
    line: int
    """The line of the story that wants it; 0 if the program does."""


class Scene(TypedDict):
    """A run, as plain data."""

    nodes: list[Node]
    differ: list[str]
    """Tables of which nodes with the same program hold different rows."""
    failures: list[Wrong]


def play_text(story: str, cluster: SimulatedCluster) -> Played:
    """Play the text of a story."""
    return play(parse_story(story, "story.txt", cluster), cluster)


def scene(played: Played) -> Scene:
    """Return what happened in a simulated run."""
    assert played.world is not None
    cluster = played.world.cluster
    heard = _heard(played, cluster)
    nodes = [
        Node(
            name=name,
            up=played.world.nodes[name].up,
            heard=heard.get(name, []),
            holds=_holds(played.world, name),
            columns={
                one.name: [column.name for column in one.columns]
                for one in _shown(cluster.member(name).program)
            },
        )
        for name in cluster.nodes
    ]
    return Scene(
        nodes=nodes,
        differ=_differ(cluster, nodes),
        failures=list(_wrong(played)),
    )


def _wrong(played: Played) -> Iterator[Wrong]:
    """Yield the failures of a run.  If a row was rejected, that is their likely cause."""
    for one in played.records if played.failures else ():
        if isinstance(one, EventRecord) and one.what == "rejected":
            yield Wrong(collection="", text=f"{one.node} rejected {one.text}", line=0)
            break
    for failure in played.failures:
        yield Wrong(collection=failure.collection, text=failure.text, line=failure.line)


def picture(played: Played) -> str:
    """Return the page that `bloomish trace` draws of a run.

    It compares only the tables that the program calls `converged`.  Others may differ on purpose.
    """
    first, *records = played.records
    assert isinstance(first, RunRecord)
    stated = [one for one in first.replicas if one.stated]
    return render_page(lay_out_diagram([replace(first, replicas=stated), *records]))


def _heard(played: Played, cluster: SimulatedCluster) -> dict[str, list[Message]]:
    """Return what each node heard for the first time, and what was lost before."""
    found: defaultdict[str, list[Message]] = defaultdict(list)
    known: set[tuple[str, str]] = set()
    missed: set[tuple[str, str]] = set()
    sent: dict[str, Send] = {}
    channels = {
        one.wire or one.name: one
        for member, one in cluster.collections("channel")
        if one.name not in ghost_names(member.program)
    }

    def hear(node: str, sender: str, id: str, rows: Rows, time: float, lost: bool) -> None:
        texts = [
            _with_names(channels[name], row)
            for name, some in rows.items()
            if name in channels
            for row in some
        ]
        new = [text for text in texts if (node, text) not in (known | missed if lost else known)]
        (missed if lost else known).update((node, text) for text in new)
        if new and sender != node:
            message = Message(id=id, sender=sender, time=time, rows=new, lost=lost)
            found[node].append(message)

    for record in played.records:
        if isinstance(record, TickRecord):
            for one in record.receives:
                hear(record.node, one.sender, one.id, one.rows, record.time, lost=False)
            sent.update((one.id, one) for one in record.sends)
        elif isinstance(record, EventRecord):
            for id in record.ids:
                hear(sent[id].to, record.node, id, sent[id].rows, record.time, lost=True)
    return found


def _with_names(channel: ir.Collection, row: Sequence[object]) -> str:
    """Return a message without its receiver: `tell(item="milk")`."""
    named = zip(channel.columns[1:], row[1:], strict=True)
    values = (f"{column.name}={value_text(value)}" for column, value in named)
    return f"{channel.wire or channel.name}({', '.join(values)})"


def _shown(program: ir.Program) -> Iterator[ir.Collection]:
    """Yield the invariants, tables and outputs, without ghosts and those of embedded programs."""
    for one in program.collections:
        hidden = "." in one.name or (one.name in ghost_names(program) and one.kind != "invariant")
        if one.kind in SHOWN and not hidden:
            yield one


def _holds(world: World, node: str) -> dict[str, list[list[str]]]:
    return {
        one.name: [
            [value_text(value) for value in row]
            for row in sorted(shown_rows(world, node, one.name), key=order_key)
        ]
        for one in _shown(world.cluster.member(node).program)
    }


def _differ(cluster: SimulatedCluster, nodes: list[Node]) -> list[str]:
    held: defaultdict[tuple[str, str], list[list[list[str]]]] = defaultdict(list)
    for member, node in zip(cluster.members, nodes, strict=True):
        for name, rows in node["holds"].items() if node["up"] else ():
            held[member.program.name, name].append(rows)
    return [name for (_, name), all_rows in held.items() if any(r != all_rows[0] for r in all_rows)]
