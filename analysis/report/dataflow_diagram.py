"""A program as a picture: its boxes and lines, without their positions."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import PurePath

import networkx as nx

from bloomish import ir
from bloomish.analysis.check_pipeline import analyse
from bloomish.analysis.check_result import Report
from bloomish.analysis.dependency_graph_queries import MONITORS, AnalysisGraph, RuleNode
from bloomish.analysis.monotonicity_inference import Inference
from bloomish.analysis.monotonicity_modes import NONDET, Mode
from bloomish.analysis.report.text_formatting import verdict_word_text
from bloomish.ir.errors import pluralize
from bloomish.ir.rule_origins import ORDER
from bloomish.ir.text import collection_text, rule_text
from bloomish.notation.printer_layout import INSERTED
from bloomish.programs.log.interface import NEW_DISK

READABLE = 80
"""The maximum number of boxes in one group of the picture.  A larger group is split."""
PROTOCOL_NAMES = {
    "one voice": "deduplication",
    "whole messages": "atomic messages",
    "inferred whole messages": "atomic messages",
}
"""The names of the mechanisms whose rules store another name as their origin."""


@dataclass(frozen=True, slots=True)
class Box:
    """A collection or a rule.  `shape` is its kind or its operator."""

    id: str
    title: str
    shape: str
    is_rule: bool
    lane: str
    group: str
    """The class in which the box is written, or its file."""
    mode: str
    text: str
    span: ir.Span
    verdict: str = ""
    flagged: bool = False


@dataclass(frozen=True, slots=True)
class Connector:
    """A line from a collection in a body to its rule, or from a rule to its head."""

    source: str
    target: str
    negated: bool = False
    later: bool = False


@dataclass(frozen=True, slots=True)
class Picture:
    """Boxes and lines, with the report that colours them.  Each role has a lane."""

    name: str
    lanes: tuple[str, ...]
    boxes: tuple[Box, ...]
    lines: tuple[Connector, ...]
    report: Report
    summary: str = ""
    """How many operations of each class the services have."""


def draw_target(target: object, replicas: int = 1) -> Picture:
    """Return the picture of a target of any kind."""
    return build_picture(*analyse(target, replicas, explain=True))


def build_picture(inference: Inference, report: Report) -> Picture:
    """Return the picture of an analysed system."""
    system = inference.system
    words = {verdict.collection: verdict_word_text(verdict) for verdict in report.verdicts}
    flagged = {(point.role, point.rule) for point in report.points if not point.guards}
    classes = _class_positions(system)
    boxes = []
    origins: dict[str, str] = {}
    read_by_author = {
        id
        for id, readers in system.readers.items()
        if any(not reader.rule.origin.startswith(INSERTED) for reader in readers)
    }
    for id, node in system.nodes.items():
        if not system.producers[id] and not system.readers[id] and node.kind not in MONITORS:
            continue  # inherited, and unused in this program
        lane = node.role or _lane_of_channel(system, id)
        origins[id] = node.collection.inserted_by
        title = id
        if origins[id] and node.collection.doc and id in read_by_author:  # it replaces a channel
            origins[id], title = "", node.collection.doc
        boxes.append(
            Box(
                id,
                title,
                node.kind,
                False,
                lane,
                _enclosing_class_name(node.collection.span, classes),
                _displayed_mode(report, id, inference.modes[id]),
                collection_text(node.collection),
                node.collection.span,
                words.get(id, ""),
            )
        )
    lines: list[Connector] = []
    seen: set[str] = set()
    for conclusion in inference.conclusions:
        rule_node = conclusion.unit
        id = rule_id(rule_node)
        if id in seen:  # a frame with several negations is one rule of the program
            continue
        seen.add(id)
        origins[id] = rule_node.rule.origin
        boxes.append(
            Box(
                id,
                rule_node.rule.name,
                rule_node.rule.op,
                True,
                rule_node.role,
                _enclosing_class_name(rule_node.rule.span, classes),
                _displayed_mode(report, rule_node.head, conclusion.mode),
                rule_node.rule.span.text or rule_text(rule_node.rule),
                rule_node.rule.span,
                "",
                (rule_node.role, rule_node.rule.name) in flagged,
            )
        )
        lines += _rule_connectors(system, rule_node)
    picture = Picture(report.name, tuple(system.roles), tuple(boxes), tuple(lines), report)
    inserted = {id: origin for id, origin in origins.items() if origin.startswith(INSERTED)}
    if inserted:
        picture = _with_one_box_per_protocol(picture, inserted)
    return replace(picture, boxes=tuple(_split_large_groups(picture.boxes, picture.lines)))


def _with_one_box_per_protocol(picture: Picture, origins: Mapping[str, str]) -> Picture:
    """Replace the inserted rules and collections of each role by one box for each protocol.

    `origins` says for each inserted box which mechanism has inserted it.
    """
    protocols: dict[tuple[str, str], list[Box]] = {}
    for box in picture.boxes:
        if box.id in origins:
            protocols.setdefault((box.lane, origins[box.id]), []).append(box)
    boxes = [box for box in picture.boxes if box.id not in origins]
    group_of_lane = {box.lane: box.group for box in boxes if box.is_rule}
    replaced: dict[str, str] = {}
    for (lane, origin), parts in protocols.items():
        id = f"protocol {lane} {origin}"
        replaced |= {part.id: id for part in parts}
        name = _protocol_name(origin, parts)
        rules = pluralize(sum(part.is_rule for part in parts), "rule")
        text = f"{name}: {rules} that `bloomish coordinate -o FILE` prints"
        group = group_of_lane.get(lane, name)
        boxes.append(Box(id, name, "protocol", False, lane, group, "Protocol", text, ir.Span()))
    moved = (
        replace(
            line,
            source=replaced.get(line.source, line.source),
            target=replaced.get(line.target, line.target),
        )
        for line in picture.lines
    )
    lines: dict[tuple[str, str], Connector] = {}
    for line in moved:
        if line.source != line.target:
            lines.setdefault((line.source, line.target), line)
    verdicts = [verdict for verdict in picture.report.verdicts if verdict.collection not in origins]
    return replace(
        picture,
        boxes=tuple(boxes),
        lines=tuple(lines.values()),
        report=replace(picture.report, verdicts=tuple(verdicts)),
    )


def _protocol_name(origin: str, parts: Sequence[Box]) -> str:
    """Return what a picture calls the protocol that a mechanism has inserted into one role."""
    if origin == ORDER:  # logs and queues have one origin, but only a log has members with disks
        is_log = any(part.id.endswith(NEW_DISK) for part in parts)
        return "inserted log" if is_log else "inserted queue"
    name = origin.removeprefix(INSERTED).strip(": ") or "protocol"
    return f"inserted {PROTOCOL_NAMES.get(name, name)}"


def _split_large_groups(boxes: Sequence[Box], lines: Sequence[Connector]) -> Iterator[Box]:
    """Split each group of more than `READABLE` boxes into closely connected parts."""
    groups: dict[tuple[str, str], dict[str, Box]] = {}
    for box in boxes:
        groups.setdefault((box.lane, box.group), {})[box.id] = box
    for group in groups.values():
        if len(group) <= READABLE:
            yield from group.values()
            continue
        graph = nx.Graph()
        graph.add_nodes_from(group)
        graph.add_edges_from(
            (line.source, line.target)
            for line in lines
            if line.source in group and line.target in group
        )
        for part in nx.community.louvain_communities(graph, seed=0):
            collections = [id for id in group if id in part and not group[id].is_rule]
            centre = max(collections, key=graph.degree, default="")
            name = group[centre].title.rpartition(".")[2] if centre else "rules"
            for id, box in group.items():
                if id in part:
                    yield replace(box, group=f"{box.group}: {name}".removeprefix(": "))


Classes = Mapping[str, list[tuple[int, str]]]
"""For each file, without its folder and ending, the classes with the lines where they begin."""


def _class_positions(system: AnalysisGraph) -> Classes:
    found: dict[str, set[tuple[int, str]]] = {}
    for role in system.roles.values():
        for class_ in role.program.classes:
            name = class_.source.rpartition(":")[2]
            found.setdefault(PurePath(class_.span.file).stem, set()).add((class_.span.line, name))
        for module in role.program.modules:
            file, _, name = module.source.rpartition(".")[2].partition(":")
            found.setdefault(file, {(0, name)})
    return {file: sorted(classes) for file, classes in found.items()}


def _enclosing_class_name(span: ir.Span, classes: Classes) -> str:
    """Return the class in which something is written, or its file."""
    file = PurePath(span.file).stem
    above = [name for line, name in classes.get(file, ()) if line <= span.line]
    return above[-1] if above else file


def _displayed_mode(report: Report, collection: str, mode: Mode) -> str:
    """Return the mode to show for a collection, or for a rule that fills it."""
    return "Agreed" if mode is NONDET and collection in report.agreed else mode.word


def rule_id(rule_node: RuleNode) -> str:
    return f"rule {rule_node.role} {rule_node.rule.name}"


def _rule_connectors(system: AnalysisGraph, rule_node: RuleNode) -> list[Connector]:
    id = rule_id(rule_node)
    lines: dict[Connector, None] = {}
    for part in rule_node.rule.body:
        if isinstance(part, ir.Atom):
            lines[
                Connector(system.collection_id(rule_node.role, part.collection), id, part.negated)
            ] = None
    lines[Connector(id, rule_node.head, False, rule_node.rule.op != "<=")] = None
    return list(lines)


def _lane_of_channel(system: AnalysisGraph, id: str) -> str:
    units = system.producers[id] or system.readers[id]
    return units[0].role if units else next(iter(system.roles))
