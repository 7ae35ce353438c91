"use strict";
// Draws what `graph.js` has placed, and reacts to the mouse and the keys.

const sheet = document.getElementById("sheet");
const side = document.querySelector("aside");
const layer = document.getElementById("drawn");
let placed = null;      // the result of `layOut`
let chosen = "";        // the box in the side panel
const drawn = new Map();  // the visible boxes, by id

function make(tag, text, className) {
  const element = document.createElement(tag);
  if (text !== undefined) element.textContent = text;
  if (className) element.className = className;
  return element;
}

// -------------------------------------------------------------------- drawing

function shape(tag, attributes, text) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  if (text !== undefined) element.textContent = text;
  return element;
}

function drawFrame(frame) {
  const [x, y] = [frame.x - frame.width / 2, frame.y - frame.height / 2 - 6];
  const part = shape("g", { class: frame.group ? "frame group" : "frame" });
  part.append(
    shape("rect", { x, y, width: frame.width, height: frame.height + 6, rx: 8 }),
    shape("text", { x: x + 8, y: y + 13 }, frame.group ? `− ${frame.name}` : frame.name));
  if (frame.group) part.querySelector("text").addEventListener("click", () => toggle(frame.group));
  return part;
}

// A smooth line through all points. It leaves and reaches boxes at a right angle.
function drawLine(line) {
  const back = !placed.down && line.points[0].x > line.points.at(-1).x;
  let path = `M${line.points[0].x} ${line.points[0].y}`;
  for (let i = 1; i < line.points.length; i++) {
    const [from, to] = [line.points[i - 1], line.points[i]];
    const [across, down] = placed.down ? [0, (to.y - from.y) / 2] : [(to.x - from.x) / 2, 0];
    const [leave, arrive] = [{ x: from.x + across, y: from.y + down }, { x: to.x - across, y: to.y - down }];
    if (back && i === 1) Object.assign(leave, { x: from.x, y: from.y + 26 });
    if (back && i === line.points.length - 1) Object.assign(arrive, { x: to.x, y: to.y + 26 });
    path += `C${leave.x} ${leave.y} ${arrive.x} ${arrive.y} ${to.x} ${to.y}`;
  }
  const names = ["line", line.later && "later", line.negated && "negated"].filter(Boolean);
  const marker = line.negated ? "not" : "to";
  const ends = { "marker-end": `url(#${marker})`, ...(line.bothWays && { "marker-start": "url(#to)" }) };
  return shape("path", { class: names.join(" "), d: path, ...ends });
}

const ROUND = { table: 2, output: 2, const: 2, roster: 2, protocol: 2, scratch: 9 };

function drawBox(place) {
  const box = data.boxes[place.id];
  const part = shape("g", { class: "box", "data-id": place.id });
  const rect = { x: place.x - place.width / 2, y: place.y - place.height / 2, width: place.width, height: place.height };
  const text = (content, down, className = "") =>
    shape("text", { x: place.x, y: place.y + down, "text-anchor": "middle", class: className }, content);
  if (!box) {
    const group = groups.get(place.id);
    const bad = group.ids.filter((id) => data.boxes[id].flagged || data.boxes[id].bad).length;
    part.classList.add("closed");
    part.classList.toggle("flagged", bad > 0);
    part.append(shape("rect", { ...rect, rx: 8 }), text(`+ ${group.name}`, -3), text(about(group), 12, "verdict"));
    part.addEventListener("click", () => { if (!moved) toggle(place.id); });
    return part;
  }
  part.classList.add(...(box.isRule ? ["rule"] : ["collection"]));
  part.classList.toggle("flagged", box.flagged);
  part.classList.toggle("verdict-bad", box.bad);
  part.classList.toggle("chosen", place.id === chosen);
  const radius = box.isRule ? 4 : ROUND[box.shape] ?? 16;
  part.append(shape("rect", { ...rect, rx: radius, fill: data.colours[box.mode] }));
  part.append(text(box.isRule ? `${box.title} ${box.shape}` : box.title, box.verdict ? -3 : 4));
  if (box.verdict) part.append(text(box.verdict, 11, "verdict"));
  part.addEventListener("click", () => { if (!moved) choose(place.id); });
  return part;
}

function draw() {
  placed = layOut();
  drawn.clear();
  layer.replaceChildren(...placed.frames.map(drawFrame));
  for (const line of placed.lines) layer.append(line.path = drawLine(line));
  for (const place of placed.boxes) {
    const part = drawBox(place);
    part.addEventListener("mouseenter", () => blame(pathsOf(place.id)));
    part.addEventListener("mouseleave", clear);
    drawn.set(place.id, part);
    layer.append(part);
  }
  seek();
}

// Open or close a group, and keep it where it is on the screen.
function toggle(key, wanted = !open.has(key)) {
  if (wanted) open.add(key); else open.delete(key);
  clear();
  draw();
  focusOn(wanted ? groups.get(key).ids[0] : key);
}

// ---------------------------------------------------------------- blame paths

function clear() {
  sheet.classList.remove("blaming");
  for (const element of sheet.querySelectorAll(".blamed")) element.classList.remove("blamed");
}

function blame(paths) {
  clear();
  if (!paths.length) return;
  sheet.classList.add("blaming");
  for (const path of paths) {
    for (const id of path) drawn.get(standsFor(id))?.classList.add("blamed");
    for (let i = 0; i + 1 < path.length; i++) {
      const steps = data.lines.flatMap(([from, to], number) => from === path[i] && to === path[i + 1] ? [number] : []);
      for (const line of placed.lines)
        if (steps.some((number) => line.numbers.includes(number))) line.path.classList.add("blamed");
    }
  }
}

// A box with a verdict shows all paths that lead to it; any other box shows the paths through it.
function pathsOf(id) {
  const own = data.flags.filter((flag) => flag.verdict === id);
  const points = data.flags.filter((flag) => standsFor(flag.rule) === id);
  return (own.length ? own : points).map((flag) => flag.path);
}

// ------------------------------------------------------------------ side panel

function list(items, tag = "ol") {
  const element = make(tag);
  for (const item of items) element.append(make("li", item));
  return element;
}

function choose(id) {
  chosen = id;
  for (const box of drawn.values()) box.classList.toggle("chosen", box.dataset.id === id);
  const box = data.boxes[id];
  side.replaceChildren();
  const back = make("button", "All verdicts");
  back.addEventListener("click", overview);
  side.append(back, make("h2", box.title));
  side.append(make("p", `${box.isRule ? "rule" : box.shape}, ${box.label}: ${data.modes[box.mode]}`));
  if (box.verdict) side.append(make("p", `verdict: ${box.verdict}`, box.bad ? "word flagged" : "word"));
  if (box.place) side.append(make("p", box.place, "word"));
  side.append(make("pre", box.text));
  for (const point of data.points.filter((p) => p.rule === id || box.points.includes(p.id))) {
    const head = make("h3", "", "flagged");
    head.append(make("b", `${point.id} ${point.kind}`));
    side.append(head, make("p", point.why));
    if (point.gate) side.append(make("p", `order matters: ${point.gate}`, "word"));
    if (point.guards.length) side.append(make("p", `guarded by ${point.guards.join(", ")}`));
    side.append(list(point.fixes));
  }
  if (box.steps.length) {
    side.append(make("h3", "How the mode was found"));
    const table = make("table", undefined, "steps");
    for (const step of box.steps) {
      const row = make("tr");
      for (const cell of step) row.append(make("td", cell));
      table.append(row);
    }
    side.append(table);
  }
}

function overview() {
  chosen = "";
  for (const box of drawn.values()) box.classList.remove("chosen");
  side.replaceChildren(make("h2", "Verdicts"));
  const verdicts = make("ul", undefined, "verdicts");
  for (const verdict of data.verdicts) {
    const item = make("li");
    item.tabIndex = 0;
    item.append(make("span", verdict.id + " "), make("span", verdict.word, verdict.bad ? "word flagged" : "word"));
    item.addEventListener("mouseenter", () => blame(pathsOf(verdict.id)));
    item.addEventListener("mouseleave", clear);
    item.addEventListener("click", () => { choose(verdict.id); focusOn(verdict.id); });
    item.addEventListener("keydown", (event) => { if (event.key === "Enter") item.click(); });
    verdicts.append(item);
  }
  side.append(verdicts, make("p", "Point at a verdict to see what leads to it. Click a box to see its source.", "word"));
}

// ---------------------------------------------------------- pan, zoom, search

const READABLE = 1.25;  // units of the drawing per pixel; with more, text is too small to read
let view = [0, 0, 1, 1];
let moved = false;

function show() { sheet.setAttribute("viewBox", view.join(" ")); }

function look(x, y, scale) {
  const frame = sheet.getBoundingClientRect();
  const [w, h] = [frame.width * scale, frame.height * scale];
  view = [x - w / 2, y - h / 2, w, h];
  show();
}

function scaleOfAll() {
  const frame = sheet.getBoundingClientRect();
  return Math.max(placed.width / frame.width, placed.height / frame.height);
}

// Do not enlarge small pictures: text in boxes stays about as large as the text of the page.
function fit() { look(placed.width / 2, placed.height / 2, Math.max(scaleOfAll(), 0.72)); }

// Show everything. If that is too small to read, take the direction of the layout that fits better.
function begin() {
  const turn = () => { upright = !upright; draw(); };
  const before = scaleOfAll();
  if (parent !== window) {  // a page around the picture can make room
    const frame = sheet.getBoundingClientRect();
    const width = placed.width;
    if (width > frame.width) turn();
    if (placed.width > width) turn();
    const scale = Math.max(placed.width / frame.width, 1);
    parent.postMessage({ height: Math.ceil(innerHeight - frame.height + placed.height / scale) }, "*");
  } else if (before > READABLE && open.size === groups.size) {
    turn();
    if (scaleOfAll() >= before) turn();
  }
  fit();
}

function zoom(factor, x, y) {
  const frame = sheet.getBoundingClientRect();
  const px = view[0] + (x - frame.left) / frame.width * view[2];
  const py = view[1] + (y - frame.top) / frame.height * view[3];
  view = [px - (px - view[0]) * factor, py - (py - view[1]) * factor, view[2] * factor, view[3] * factor];
  show();
}

// Centre a box, or the group that hides it, and zoom in until its text is readable.
function focusOn(id) {
  const place = placed.boxes.find((one) => one.id === (data.boxes[id] ? standsFor(id) : id));
  const scale = view[2] / sheet.getBoundingClientRect().width;
  look(place.x, place.y, scale > 0.5 && scale <= READABLE ? scale : 0.9);
}

sheet.addEventListener("wheel", (event) => {
  event.preventDefault();
  zoom(event.deltaY > 0 ? 1.15 : 1 / 1.15, event.clientX, event.clientY);
}, { passive: false });

let grip = null;
sheet.addEventListener("pointerdown", (event) => { grip = [event.clientX, event.clientY, ...view]; moved = false; });
window.addEventListener("pointermove", (event) => {
  if (!grip) return;
  const frame = sheet.getBoundingClientRect();
  const [dx, dy] = [event.clientX - grip[0], event.clientY - grip[1]];
  if (Math.hypot(dx, dy) > 4) { moved = true; sheet.classList.add("dragging"); }
  view = [grip[2] - dx / frame.width * view[2], grip[3] - dy / frame.height * view[3], view[2], view[3]];
  show();
});
window.addEventListener("pointerup", () => { grip = null; sheet.classList.remove("dragging"); });
window.addEventListener("resize", begin);
document.getElementById("fit").addEventListener("click", fit);
document.getElementById("groups").hidden = !isLarge;
document.getElementById("groups").addEventListener("click", () => {
  open.clear();
  draw();
  begin();
});

const find = document.getElementById("find");

function matches() {
  const sought = find.value.trim().toLowerCase();
  if (!sought) return [];
  return Object.keys(data.boxes).filter((id) =>
    `${data.boxes[id].title} ${data.boxes[id].text}`.toLowerCase().includes(sought));
}

function seek() {
  const found = new Set(matches().map(standsFor));
  sheet.classList.toggle("seeking", find.value.trim() !== "");
  for (const [id, box] of drawn) box.classList.toggle("found", found.has(id));
}

find.addEventListener("input", seek);
find.addEventListener("keydown", (event) => {
  const [first] = matches();
  if (event.key !== "Enter" || !first) return;
  if (!open.has(groupOf(first))) toggle(groupOf(first), true);
  choose(first);
  focusOn(first);
});

draw();
begin();
overview();
