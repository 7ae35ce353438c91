"""The picture in DOT, the language of Graphviz."""

from collections.abc import Iterator

from bloomish.analysis.report.dataflow_diagram import Box, Picture
from bloomish.analysis.report.diagram_colours import MODE_COLOURS, RED

SHAPES = {
    "table": "cylinder",
    "channel": "cds",
    "input": "invhouse",
    "output": "house",
    "periodic": "hexagon",
    "const": "note",
    "roster": "note",
    "protocol": "box3d",
}


def render(picture: Picture) -> str:
    """Return the picture as one digraph, ending with a newline."""
    return "\n".join(_digraph_lines(picture)) + "\n"


def quote_string(text: str) -> str:
    """Return a DOT string, in which line breaks keep the text left-justified."""
    escaped = text.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\l")
    return f'"{escaped}"'


def _digraph_lines(picture: Picture) -> Iterator[str]:
    yield f"digraph {quote_string(picture.name)} {{"
    yield '  rankdir=LR; node [fontname="sans-serif", fontsize=11]; edge [fontsize=9];'
    for number, lane in enumerate(picture.lanes):
        inside = [box for box in picture.boxes if box.lane == lane]
        many = len(picture.lanes) > 1
        if many:
            yield f"  subgraph cluster_{number} {{ label={quote_string(lane)}; color=grey;"
        for box in inside:
            yield f"    {_node_statement(box)}"
        if many:
            yield "  }"
    for line in picture.lines:
        style = []
        if line.negated:
            style.append("arrowhead=tee")
        if line.later:
            style.append("style=dashed")
        yield f"  {quote_string(line.source)} -> {quote_string(line.target)} [{', '.join(style)}];"
    yield "}"


def _node_statement(box: Box) -> str:
    fill = MODE_COLOURS[box.mode]
    border = f', color="{RED}", penwidth=3' if box.flagged else ""
    if box.is_rule:
        shape = "box"
        label = f"{box.title} {box.shape}"
        extra = ", fontsize=9, margin=0.04"
    else:
        shape = SHAPES.get(box.shape, "ellipse")
        label = box.title
        extra = ""
        if box.verdict:
            label += f"\n{box.verdict}"
    tip = quote_string(box.text)
    return (
        f"{quote_string(box.id)} [label={quote_string(label)}, shape={shape}, style=filled, "
        f'fillcolor="{fill}"{border}{extra}, tooltip={tip}];'
    )
