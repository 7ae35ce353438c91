// Draws what each node heard and holds.  Visitors drag messages to other places, or off the picture.

import { draggable } from "./drag.mjs";
import { element } from "./element.mjs";
import { delayMore, deliver, isDropped, lose, move, repeat } from "./story.mjs";

/**
 * Draw the nodes of a run.
 *
 * `wrong` has the collections that went wrong.  `tell` is called with the new text of the story when
 * the visitor does something to a message.
 */
export function drawNodes(place, nodes, wrong, story, tell) {
  place.replaceChildren(...nodes.map((node) => drawNode(node, wrong, story, tell)));
}

function drawNode({ name, up, heard, holds, columns }, wrong, story, tell) {
  const arrived = heard.filter((one) => !one.lost);
  const lost = heard.filter((one) => one.lost);
  const list = element("ol", {}, ...arrived.map((message) =>
    drawMessage(message, {
      later: ["a second later", () => tell(delayMore(story, message.id))],
      lose: ["the network loses it", () => tell(lose(story, message.id))],
      repeat: ["it arrives twice", () => tell(repeat(story, message.id))],
    })));
  draggable(list,
    (from, to) => tell(move(story, arrived, from, to)),
    (from) => tell(lose(story, arrived[from].id)));
  const missed = lost.map((message) => drawMessage(message,
    isDropped(story, message.id) ? { deliver: ["the network delivers it", () => tell(deliver(story, message.id))] } : {}));
  const tables = Object.entries(holds).filter(([, rows]) => rows.length)
    .map(([table, rows]) => drawTable(table, columns[table], rows, wrong.has(table)));
  return element("section", {},
    element("h3", {}, name),
    element("p", {}, arrived.length ? "hears" : "hears nothing new"),
    list,
    ...(missed.length ? [element("p", {}, "lost on the way"), element("ul", {}, ...missed)] : []),
    element("p", {}, !up ? "is down at the end" : tables.length ? "holds at the end" : "holds nothing at the end"),
    ...tables,
  );
}

function drawTable(name, columns, rows, isWrong) {
  const line = (tag, cells) => element("tr", {}, ...cells.map((cell) => element(tag, {}, readable(cell))));
  return element("div", { className: `rows table-${name}${isWrong ? " odd" : ""}` },
    element("table", { className: "plain" },
      element("caption", {}, name), line("th", columns), ...rows.map((row) => line("td", row))));
}

function drawMessage({ id, sender, time, rows }, actions) {
  const buttons = Object.entries(actions).map(([label, [title, onclick]]) =>
    element("button", { type: "button", title, ariaLabel: `${label}: ${id}`, onclick }, label));
  return element("li", { title: id },
    element("small", {}, `${time.toFixed(2)} s, from ${sender}`),
    ...rows.map((row) => element("span", {}, readable(row.replace(/^[\w.]*\.(?=\w+\()/, "")))),
    element("div", {}, ...buttons),
  );
}

/** Write clock times as seconds since the beginning: simulated clocks begin at 1,700,000,000. */
function readable(row) {
  return row.replace(/\b1700000(\d{3}\.\d+)/g, (_, seconds) => `${Number(seconds).toFixed(2)} s`);
}

/** Show that the rows of a table are wrong, or differ. */
export function markTable(place, table) {
  for (const one of place.getElementsByClassName(`table-${table}`)) one.classList.add("odd");
}
