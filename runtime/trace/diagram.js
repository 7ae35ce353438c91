// A space-time diagram on a canvas: time to the right, a line per node, an arrow per message. Only
// what is in view is drawn, so ten thousand messages pan and zoom smoothly.
const canvas = document.getElementById("canvas");
const hover = document.getElementById("hover");
const pen = canvas.getContext("2d");
const TOP = 40, REACH = 12, CHUNK = 64, MOST_LABELS = 300;
const view = { left: -20, top: 0 };  // pixels that are scrolled out of view
const chosen = { moment: 0, node: -1 };
let size = { width: 0, height: 0 }, gutter = 100, gap = 40, colours = {};
let shown = run.arrows, placed = [];

const x = moment => gutter + axis.place(moment) - view.left;
const y = node => TOP + gap / 2 + node * gap - view.top;
const inView = (from, to) => x(to) >= gutter - 40 && x(from) <= size.width + 40;
const BAD = /^(violated|crash|died|rejected|refused)/;

const inTime = moments => [...new Set(moments)].sort((a, b) => a - b);
function grouped(items, keys) {
  const groups = new Map();
  for (const item of items) for (const key of new Set(keys(item))) {
    if (!groups.has(key)) groups.set(key, []);
    groups.get(key).push(item);
  }
  return groups;
}
const ticksByMoment = grouped(run.ticks, tick => [tick[1]]);
const arrowsByMoment = grouped(run.arrows, arrow => [arrow[1], arrow[3]]);
const ticksAt = moment => ticksByMoment.get(moment) || [];
const arrowsAt = moment => arrowsByMoment.get(moment) || [];
/** Stepping through the run stops wherever something changes, is inserted or shown, or goes wrong. */
const everyStop = inTime([
  0, ...run.changes.map(change => change[0]), ...run.marks.map(mark => mark[1]),
  ...run.ticks.filter(tick => tick[3]).map(tick => tick[1]),
  ...run.arrows.filter(arrow => arrow[3] < 0 && !arrow[6]).map(arrow => arrow[1]),
  ...run.findings.map(finding => finding[0]),
]);
let stops = everyStop;
/** Return the stops for a search text: where it is sent, arrives, is inserted, or changes a table. */
function stopsWith(text) {
  const has = run.rows.map(row => row.toLowerCase().includes(text));
  return inTime([
    ...shown.flatMap(arrow => [arrow[1], arrow[3]]).filter(moment => moment >= 0),
    ...run.ticks.filter(tick => tick[3].toLowerCase().includes(text)).map(tick => tick[1]),
    ...run.changes.filter(([, , , added, removed]) => added.concat(removed).some(row => has[row]))
      .map(change => change[0]),
  ]);
}
const changing = new Set(run.changes.map(([moment, node]) => moment + "/" + node));

// ------------------------------------------------------------------- filters
let chunks = new Map();  // arrows grouped by ranges of moments, so that drawing visits only a few
function filter() {
  const collection = document.getElementById("collection").value;
  const text = document.getElementById("text").value.toLowerCase();
  const again = document.getElementById("again").checked;
  shown = run.arrows.filter(arrow =>
    (again || !arrow[6]) &&
    (!collection || arrow[4].includes(collection)) &&
    (!text || arrow[5].toLowerCase().includes(text)));
  chunks = grouped(shown, ([, sent, , arrived]) => {
    const first = Math.floor(sent / CHUNK), end = Math.floor(Math.max(sent, arrived) / CHUNK);
    return Array.from({ length: end - first + 1 }, (_, chunk) => first + chunk);
  });
  stops = text ? stopsWith(text) : everyStop;
  const lost = shown.filter(arrow => arrow[3] < 0).length;
  document.getElementById("counts").textContent =
    `${run.nodes.length} nodes, ${run.ticks.length.toLocaleString("en")} ticks, ` +
    `${shown.length.toLocaleString("en")} of ${run.arrows.length.toLocaleString("en")} messages` +
    (lost ? `, ${lost.toLocaleString("en")} lost` : "");
  draw();
}
function arrowsInView() {
  const found = new Set();
  const from = Math.floor(axis.momentAt(view.left - 40) / CHUNK);
  const to = Math.floor(axis.momentAt(view.left + size.width) / CHUNK);
  for (let chunk = from; chunk <= to; chunk++)
    for (const arrow of chunks.get(chunk) || []) found.add(arrow);
  return [...found].filter(([, sent, , arrived]) => inView(sent, Math.max(sent, arrived)));
}

// ------------------------------------------------------------------- drawing
function ends([from, sent, to, arrived]) {
  const ax = x(sent), ay = y(from);
  if (arrived >= 0) return [ax, ay, x(arrived), y(to)];
  const by = to < 0 ? ay + gap * 0.4 : ay + (y(to) - ay) * 0.45;  // a lost one ends on the way
  return [ax, ay, ax + Math.min(60, Math.max(8, flight * axis.scale * 0.45)), by];
}
function stroke(points, colour, width = 1, dash = []) {
  pen.beginPath();
  pen.strokeStyle = colour; pen.lineWidth = width; pen.setLineDash(dash);
  pen.moveTo(points[0], points[1]); pen.lineTo(points[2], points[3]);
  pen.stroke(); pen.setLineDash([]);
}
function head([ax, ay, bx, by], colour) {
  const angle = Math.atan2(by - ay, bx - ax);
  pen.beginPath(); pen.fillStyle = colour; pen.moveTo(bx, by);
  for (const side of [2.75, -2.75]) pen.lineTo(bx + 9 * Math.cos(angle + side), by + 9 * Math.sin(angle + side));
  pen.fill();
}
function cross(px, py, colour) {
  stroke([px - 5, py - 5, px + 5, py + 5], colour, 2);
  stroke([px - 5, py + 5, px + 5, py - 5], colour, 2);
}
/** Write a text if it overlaps no other one; return whether it did. */
function label(text, left, middle, colour) {
  const box = { text, left: left - 3, right: left + pen.measureText(text).width + 3, top: middle - 8, bottom: middle + 8 };
  if (box.left < gutter || box.right > size.width || box.top < 0 || box.bottom > size.height) return false;
  if (placed.some(other => box.left < other.right && other.left < box.right &&
      box.top < other.bottom && other.top < box.bottom)) return false;
  placed.push(box);
  pen.lineWidth = 4; pen.strokeStyle = colours.ground; pen.lineJoin = "round";
  pen.strokeText(text, left, middle);  // keeps lines away from the letters
  pen.fillStyle = colour; pen.fillText(text, left, middle);
  return true;
}
/** Write the first text that fits above (-1) or below (1) a point, to its right or to its left. */
function nameMoment(texts, moment, node, side, colour) {
  const px = x(moment), py = y(node) + side * Math.min(15, gap / 2);
  if (px < gutter) return;
  for (const text of texts) {
    const short = text.length > 60 ? text.slice(0, 59) + "…" : text;
    if (label(short, px + 6, py, colour) || label(short, px - 6 - pen.measureText(short).width, py, colour)) return;
  }
}
/** Write what an arrow carries beside its middle: the row, or the channel if there is little room. */
function nameArrow(arrow, colour) {
  const [ax, ay, bx, by] = ends(arrow), length = Math.hypot(bx - ax, by - ay);
  if (!arrow[7] || length < 24) return;
  const channel = arrow[7].slice(0, arrow[7].indexOf("("));
  for (const text of [arrow[7], channel]) {
    const width = pen.measureText(text).width;
    if (width > Math.max(90, 1.6 * length)) continue;
    for (const part of [0.6, 0.45, 0.75, 0.3]) {
      const middle = ay + part * (by - ay), toLine = Math.abs((middle - y(0)) / gap - Math.round((middle - y(0)) / gap)) * gap;
      if (toLine >= Math.min(13, gap * 0.4) && label(text, ax + part * (bx - ax) - width / 2, middle, colour)) return;
    }
  }
}
function draw() {
  const style = getComputedStyle(document.documentElement);
  for (const name of ["ground", "ink", "faint", "line", "message", "again", "bad", "down", "cut", "chosen"])
    colours[name] = style.getPropertyValue("--" + name).trim();
  const ratio = window.devicePixelRatio || 1, bottom = TOP + run.nodes.length * gap - view.top;
  pen.setTransform(ratio, 0, 0, ratio, 0, 0);
  pen.clearRect(0, 0, size.width, size.height);
  pen.font = "12px system-ui, sans-serif"; pen.textBaseline = "middle";
  placed = [];
  pen.save();
  pen.beginPath(); pen.rect(gutter, TOP - 4, size.width, size.height); pen.clip();
  for (const [from, to] of run.cuts) if (inView(from, to)) {
    pen.fillStyle = colours.cut;
    pen.fillRect(x(from), TOP - 4, Math.max(2, x(to) - x(from)), bottom - TOP + 4);
  }
  for (const [node, from, to] of run.downs) if (inView(from, to)) {
    pen.fillStyle = colours.down;
    const end = to > last ? size.width : x(to);
    pen.fillRect(x(from), y(node) - gap * 0.3, Math.max(2, end - x(from)), gap * 0.6);
  }
  pen.fillStyle = colours.chosen;
  pen.fillRect(x(chosen.moment) - 5, TOP - 4, 10, bottom - TOP + 4);
  run.nodes.forEach((_, node) => stroke([gutter, y(node), x(last) + 40, y(node)], colours.line));
  pen.restore();
  drawTimes(bottom);
  pen.save();
  pen.beginPath(); pen.rect(gutter, TOP - 4, size.width, size.height); pen.clip();
  const arrows = arrowsInView().sort((a, b) => a[6] - b[6]), colourOf = arrow =>
    arrow[3] < 0 ? colours.bad : arrow[6] ? colours.again : colours.message;
  const isNow = arrow => arrow[1] === chosen.moment || arrow[3] === chosen.moment;
  const styles = grouped(arrows, arrow => [`${colourOf(arrow)} ${arrow[6] ? 4 : 0} ${isNow(arrow) ? 2.4 : 1.3}`]);
  for (const [style, alike] of styles) {  // one path for all: ten thousand paths take a second
    const [colour, dash, width] = style.split(" ");
    pen.beginPath(); pen.strokeStyle = colour; pen.lineWidth = width;
    pen.setLineDash(dash > 0 && arrows.length < 2000 ? [4, 3] : []);
    for (const arrow of alike) {
      const [ax, ay, bx, by] = ends(arrow);
      pen.moveTo(ax, ay); pen.lineTo(bx, by);
    }
    pen.stroke(); pen.setLineDash([]);
  }
  for (const arrow of arrows) {
    const points = ends(arrow);
    if (arrow[3] < 0) cross(points[2], points[3], colours.bad);
    else if (flight * axis.scale > 12) head(points, colourOf(arrow));
  }
  const radius = Math.min(5, gap / 4, Math.max(1.5, flight * axis.scale / 12));
  for (const [node, moment] of run.ticks) if (inView(moment, moment)) {
    const changes = changing.has(moment + "/" + node);
    pen.fillStyle = changes ? colours.ink : colours.faint;
    if (radius < 2) { pen.fillRect(x(moment) - 1, y(node) - 1, 2, 2); continue; }
    pen.beginPath(); pen.arc(x(moment), y(node), changes ? radius : radius * 0.6, 0, 7); pen.fill();
  }
  const marks = run.marks.filter(mark => inView(mark[1], mark[1]))
    .sort((a, b) => BAD.test(b[2]) - BAD.test(a[2]));
  for (const [node, moment, what] of marks) if (BAD.test(what)) cross(x(moment), y(node), colours.bad);
  for (const [node, moment, what, text] of marks.slice(0, MOST_LABELS)) {
    const colour = BAD.test(what) ? colours.bad : colours.ink;
    const full = what === "violated" ? text : `${what} ${text}`.trim();
    if (what !== "heal") nameMoment(BAD.test(what) ? [full, what] : [full], moment, node, -1, colour);
  }
  if (arrows.length <= MOST_LABELS)
    for (const arrow of arrows) nameArrow(arrow, arrow[6] ? colours.faint : colourOf(arrow));
  const told = run.ticks.filter(tick => tick[3] && inView(tick[1], tick[1]));
  if (told.length <= MOST_LABELS) for (const [node, moment, , text] of told)
    nameMoment([text.split("\n")[0].replace("inserted ", "")], moment, node, 1, colours.ink);
  pen.restore();
  run.nodes.forEach((name, node) => {
    if (y(node) < TOP) return;
    pen.fillStyle = node === chosen.node ? colours.message : colours.ink;
    pen.fillText(name, 10, y(node), gutter - 16);
  });
}
/** Write times above the lines, and mark the pauses that are cut. */
function drawTimes(bottom) {
  const step = 10 ** Math.ceil(Math.log10(80 / axis.scale));
  const every = [step / 5, step / 2, step].find(one => one * axis.scale >= 80);
  const end = axis.momentAt(view.left + size.width);
  let free = gutter;  // where the next time may begin
  const write = (time, px) => {
    const text = seconds(time, every), width = pen.measureText(text).width;
    if (px < free || px + width > size.width) return;
    pen.fillStyle = colours.faint; pen.fillText(text, px + 3, 12);
    stroke([px, 5, px, TOP - 6], colours.faint);
    free = px + width + 14;
  };
  for (let moment = axis.momentAt(view.left); moment <= end; moment++) {
    const time = timeOf(moment);
    if (moment === 0 || moment === last || axis.isCut(moment)) write(time, x(moment));
    if (moment < last && axis.isCut(moment + 1)) {
      const from = x(moment), wide = x(moment + 1) - from;
      if (wide < 6) continue;
      const middle = from + wide / 2;
      if (middle < gutter + 8) continue;
      for (let node = 0; node < run.nodes.length; node++) if (y(node) > TOP) {
        pen.fillStyle = colours.ground; pen.fillRect(middle - 4, y(node) - 3, 8, 6);
        for (const side of [-4, 4]) stroke([middle + side - 2, y(node) + 5, middle + side + 2, y(node) - 5], colours.faint);
      }
      const text = duration(run.moments[moment + 1] - run.moments[moment]), width = pen.measureText(text).width;
      if (width < wide && middle - width / 2 > gutter + 4) { pen.fillStyle = colours.faint; pen.fillText(text, middle - width / 2, 28); }
    } else if (moment < last) {
      const next = timeOf(moment + 1);
      for (let mark = Math.ceil(time / every) * every; mark < next; mark += every)
        write(mark, x(moment) + (mark - time) * axis.scale);
    }
  }
}

// --------------------------------------------------------------- what is there
function near(px, py) {
  let best = null, least = REACH;
  const consider = (away, found) => { if (away < least) { least = away; best = found; } };
  for (const tick of run.ticks)
    consider(Math.hypot(x(tick[1]) - px, y(tick[0]) - py), { node: tick[0], moment: tick[1] });
  for (const [node, moment] of run.marks)
    consider(Math.hypot(x(moment) - px, y(node) - py) - 0.1, { node, moment });
  if (best) return best;
  least = 7;
  for (const arrow of arrowsInView()) {
    const [ax, ay, bx, by] = ends(arrow), length = (bx - ax) ** 2 + (by - ay) ** 2 || 1;
    const part = Math.max(0, Math.min(1, ((px - ax) * (bx - ax) + (py - ay) * (by - ay)) / length));
    consider(Math.hypot(ax + part * (bx - ax) - px, ay + part * (by - ay) - py),
      { node: arrow[3] < 0 ? arrow[0] : arrow[2], moment: Math.max(arrow[1], arrow[3]), arrow });
  }
  return best;
}
function describe({ node, moment, arrow }) {
  if (arrow) return arrow[5] + (arrow[3] < 0 ? "\n(lost)" : "");
  const time = `${run.nodes[node]} at ${timeOf(moment).toFixed(6)} s`;
  return [time, ...happenings(node, moment).map(line => line[1])].join("\n");
}
function showHover(found, px, py) {
  hover.hidden = !found;
  if (!found) return;
  const text = describe(found);
  hover.textContent = text.length > 1500 ? text.slice(0, 1500) + "\n…" : text;
  hover.style.left = Math.max(0, Math.min(px + 14, size.width - hover.offsetWidth - 8)) + "px";
  hover.style.top = Math.max(0, Math.min(py + 14, size.height - hover.offsetHeight - 8)) + "px";
}

// -------------------------------------------------------------------- movement
function bound() {
  const most = axis.place(last) + gutter + 60 - size.width;
  view.left = Math.max(-20, Math.min(view.left, Math.max(-20, most)));
  view.top = Math.max(0, Math.min(view.top, TOP + run.nodes.length * gap - size.height));
}
function move(right, down) { view.left += right; view.top += down; bound(); draw(); }
/** Change the scale, and leave the moment at `px` where it is. */
function zoom(factor, px) {
  const moment = axis.momentAt(px - gutter + view.left), before = x(moment);
  const whole = Math.min(axis.scaleFor(size.width - gutter - 60), axis.most);
  axis.scale = Math.max(whole, Math.min(axis.most, axis.scale * factor));
  view.left += x(moment) - before;
  bound(); draw();
}
function whole() {
  axis.scale = Math.min(axis.scaleFor(size.width - gutter - 60), 200 / flight);
  view.left = -20; bound(); draw();
}
/** Show what the nodes hold at a moment, and bring it into view. */
function choose(moment, node = -1) {
  chosen.moment = moment; chosen.node = node;
  const px = x(moment);
  if (px < gutter + 30 || px > size.width - 60) view.left += px - gutter - (size.width - gutter) * 0.6;
  if (node >= 0 && (y(node) < TOP || y(node) > size.height)) view.top += y(node) - size.height / 2;
  bound(); draw(); showTables(moment, node);
  document.getElementById("moment").textContent =
    timeOf(moment).toFixed(6) + " s";
  showFinding();
}
function step(forward) {
  const next = forward ? stops.find(moment => moment > chosen.moment)
    : stops.findLast(moment => moment < chosen.moment);
  if (next === undefined) return;
  const change = run.changes.find(one => one[0] === next), mark = run.marks.find(one => one[1] === next);
  choose(next, mark ? mark[0] : change ? change[1] : (ticksAt(next)[0] || [-1])[0]);
}
const finding = document.getElementById("finding");
let current = 0;
function showFinding() {
  if (!run.findings.length) return;
  const [moment, node, text, isViolation] = run.findings[current];
  finding.hidden = false;
  finding.className = isViolation ? "bad" : "";
  const time = timeOf(moment).toFixed(3);
  finding.querySelector("span").textContent = `${time} s${node < 0 ? "" : ", " + run.nodes[node]}: ${text}`;
  finding.querySelector("button").textContent = chosen.moment !== moment ? "show"
    : run.findings.length > 1 ? `next of ${run.findings.length}` : "";
  finding.querySelector("button").hidden = chosen.moment === moment && run.findings.length < 2;
}
function nextFinding() {
  if (!run.findings.length) return;
  if (chosen.moment === run.findings[current][0]) current = (current + 1) % run.findings.length;
  choose(run.findings[current][0], run.findings[current][1]);
}
function resize() {
  const nodes = Math.max(1, run.nodes.length), main = document.querySelector("main");
  const share = nodes > 10 ? 0.65 : 0.52;
  canvas.parentElement.style.height = Math.min(TOP + nodes * 84 + 8, main.clientHeight * share) + "px";
  size = { width: canvas.clientWidth, height: canvas.clientHeight };
  const ratio = window.devicePixelRatio || 1;
  canvas.width = size.width * ratio; canvas.height = size.height * ratio;
  gap = Math.max(13, (size.height - TOP - 4) / nodes);
  pen.font = "12px system-ui, sans-serif";
  const longest = Math.max(...run.nodes.map(name => pen.measureText(name).width), 0);
  gutter = Math.round(Math.min(longest + 22, size.width * 0.25));
  bound(); draw();
}

// ----------------------------------------------------------- mouse, touch, keys
const touches = new Map();  // the places of fingers, or of the mouse button
let dragged = 0;
canvas.addEventListener("pointerdown", event => {
  canvas.setPointerCapture(event.pointerId);
  touches.set(event.pointerId, [event.offsetX, event.offsetY]);
  if (touches.size === 1) dragged = 0;
});
canvas.addEventListener("pointermove", event => {
  const { offsetX: px, offsetY: py } = event, before = touches.get(event.pointerId);
  if (!before) { showHover(near(px, py), px, py); return; }
  touches.set(event.pointerId, [px, py]);
  dragged += Math.hypot(px - before[0], py - before[1]);
  hover.hidden = true;
  if (touches.size === 1) { if (dragged > 4) move(before[0] - px, before[1] - py); return; }
  const other = [...touches].find(([id]) => id !== event.pointerId)[1];
  zoom(Math.max(20, Math.abs(px - other[0])) / Math.max(20, Math.abs(before[0] - other[0])), (px + other[0]) / 2);
});
canvas.addEventListener("pointerup", event => {
  if (touches.delete(event.pointerId) && dragged <= 4) {
    const found = near(event.offsetX, event.offsetY);
    const moment = found ? found.moment : axis.momentAt(event.offsetX - gutter + view.left);
    choose(moment, found ? found.node : -1);
  }
});
canvas.addEventListener("pointercancel", event => touches.delete(event.pointerId));
canvas.addEventListener("pointerleave", () => { hover.hidden = true; });
canvas.addEventListener("wheel", event => {
  event.preventDefault();
  if (event.shiftKey || Math.abs(event.deltaX) > Math.abs(event.deltaY)) move(event.deltaX || event.deltaY, 0);
  else zoom(Math.exp(-event.deltaY / 400), event.offsetX);
}, { passive: false });
const keys = {
  ArrowRight: () => step(true), ArrowLeft: () => step(false), Home: () => choose(0), End: () => choose(last),
  "+": () => zoom(1.4, x(chosen.moment)), "-": () => zoom(1 / 1.4, x(chosen.moment)), "0": whole, n: nextFinding,
};
window.addEventListener("keydown", event => {
  if (/INPUT|SELECT/.test(event.target.tagName) || event.ctrlKey || event.metaKey || event.altKey) return;
  if (keys[event.key]) { keys[event.key](); event.preventDefault(); }
});
for (const [id, key] of [["back", "ArrowLeft"], ["on", "ArrowRight"], ["in", "+"], ["out", "-"], ["all", "0"]])
  document.getElementById(id).onclick = keys[key];
finding.querySelector("button").onclick = nextFinding;
finding.querySelector("span").onclick = () => {
  const [moment, node] = run.findings[current], violation = run.explained[`${moment}/${node}`];
  if (violation !== undefined) showDerivation(violation);
};
for (const id of ["collection", "text", "again"]) document.getElementById(id).oninput = filter;
window.addEventListener("resize", resize);
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", draw);

// The address may carry a filter and a time: page.html#collection=Kvs.put&text=client-1&at=1.5
const wanted = new URLSearchParams(location.hash.slice(1));
for (const name of ["collection", "text"])
  if (wanted.has(name)) document.getElementById(name).value = wanted.get(name);
resize();
if (axis.place(last) < size.width - gutter - 60) whole();
filter();
if (wanted.has("at")) {
  const time = run.began + Number(wanted.get("at")) + 5e-7;
  choose(Math.max(0, run.moments.findLastIndex(moment => moment <= time)));
} else if (run.findings.length) nextFinding();
else {
  view.left = axis.place(run.opening[0]) - 60;  // the opening moment is at the left edge
  bound();
  choose(...run.opening);
}
