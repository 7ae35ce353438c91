"use strict";
// Chooses which boxes are visible, and lets dagre place them.
//
// In a large program, boxes that are written in the same class form a group. A closed group is one
// box, and stands for all that it contains.

const data = JSON.parse(document.getElementById("data").textContent);
const SMALL = 60;  // boxes of a program that needs no groups
const isLarge = Object.keys(data.boxes).length > SMALL;

const groups = new Map();  // by id: lane, name, and the ids of the boxes
for (const [id, box] of Object.entries(data.boxes)) {
  const key = `${box.lane}/${box.group}`;
  if (!groups.has(key)) groups.set(key, { lane: box.lane, name: box.group, ids: [] });
  groups.get(key).ids.push(id);
}
const groupOf = (id) => `${data.boxes[id].lane}/${data.boxes[id].group}`;
// A group is not shown as such if there is no other in its lane.
const isPlain = (group) =>
  !isLarge || ![...groups.values()].some((one) => one !== group && one.lane === group.lane);

const open = new Set([...groups.keys()].filter((key) => isPlain(groups.get(key))));

let upright = false;  // Do lines lead down even if all groups are open?

// Return the box that stands for another one: itself, or its closed group.
const standsFor = (id) => open.has(groupOf(id)) ? id : groupOf(id);

const measure = document.createElement("canvas").getContext("2d");
function widthOf(text, size) {
  measure.font = `${size}px system-ui, "Segoe UI", "DejaVu Sans", sans-serif`;
  return measure.measureText(text).width;
}

function about(group) {
  const rules = group.ids.filter((id) => data.boxes[id].isRule).length;
  const counted = (number, noun) => `${number} ${noun}${number === 1 ? "" : "s"}`;
  return `${counted(group.ids.length - rules, "collection")}, ${counted(rules, "rule")}`;
}

function sizeOf(id) {
  const box = data.boxes[id];
  if (!box) {
    const group = groups.get(id);
    return { width: 30 + Math.max(widthOf(group.name, 14), widthOf(about(group), 10.5)), height: 42 };
  }
  if (box.isRule) return { width: 14 + widthOf(`${box.title} ${box.shape}`, 10.5), height: 20 };
  return { width: 24 + Math.max(widthOf(box.title, 13), widthOf(box.verdict, 10.5)), height: 34 };
}

// Return the lines between visible boxes; one may stand for several lines of the program. Two closed
// groups have one line, even if it leads both ways.
function visibleLines() {
  const found = new Map();
  data.lines.forEach(([from, to, later, negated], number) => {
    const ends = [standsFor(from), standsFor(to)];
    if (ends[0] === ends[1] && from !== to) return;
    const back = [ends[1], ends[0]].join("\n");
    const bothWays = groups.has(ends[0]) && groups.has(ends[1]) && found.has(back);
    const key = bothWays ? back : ends.join("\n");
    const line = found.get(key) || { ends, bothWays, later: true, negated: true, numbers: [] };
    line.bothWays ||= bothWays;
    line.later &&= later;
    line.negated &&= negated;
    line.numbers.push(number);
    found.set(key, line);
  });
  return [...found.values()];
}

// Return the points of a line. It leads from the right edge of a box to the left edge of the next, or
// down if there are closed groups. A line that leads back leaves and arrives at the lower edges.
function route(from, to, points, down) {
  const between = points.slice(1, -1);
  if (down) return points;
  if (from.x < to.x)
    return [{ x: from.x + from.width / 2, y: from.y }, ...between, { x: to.x - to.width / 2, y: to.y }];
  return [{ x: from.x, y: from.y + from.height / 2 }, ...between, { x: to.x, y: to.y + to.height / 2 }];
}

// Return the places of all visible boxes, lines and frames, and the size of the whole.
function layOut() {
  const down = upright || open.size < groups.size;
  const graph = new dagre.graphlib.Graph({ compound: true });
  graph.setGraph({ rankdir: down ? "TB" : "LR", nodesep: down ? 24 : 8, edgesep: 6, ranksep: 34, marginx: 20, marginy: 24 });
  const frames = new Map();  // by id: the name, and the group if it can be closed
  const lanes = new Set([...groups.values()].map((group) => group.lane));
  for (const [key, group] of groups) {
    const lane = lanes.size > 1 ? `lane ${group.lane}` : undefined;
    if (lane && !frames.has(lane)) {
      frames.set(lane, { name: group.lane });
      graph.setNode(lane, {});
    }
    let parent = lane;
    if (open.has(key) && !isPlain(group)) {
      frames.set(key, { name: group.name, group: key });
      graph.setNode(key, {});
      if (lane) graph.setParent(key, lane);
      parent = key;
    }
    for (const id of open.has(key) ? group.ids : [key]) {
      graph.setNode(id, sizeOf(id));
      if (parent) graph.setParent(id, parent);
    }
  }
  const lines = visibleLines();
  for (const line of lines) graph.setEdge(...line.ends, {});
  dagre.layout(graph);
  const place = (id) => graph.node(id);
  for (const line of lines) line.points = route(...line.ends.map(place), graph.edge(...line.ends).points, down);
  return {
    boxes: graph.nodes().filter((id) => !frames.has(id)).map((id) => ({ id, ...place(id) })),
    frames: [...frames].map(([id, frame]) => ({ ...place(id), ...frame })),
    lines, down, width: graph.graph().width, height: graph.graph().height,
  };
}
