// The picture of the program with its verdicts, and the traffic on its channels.
import { chart } from "./charts.js";
import { card, el, failure, href, nothing, show, table } from "./dom.js";
import { counted, rate } from "./format.js";
import { getOnce, root } from "./server.js";

const INSERTED = "inserted by the plan"; // stands for all such channels
const TALLEST = 2000; // pixels

// The picture tells the height at which its text can be read.
addEventListener("message", ({ source, data }) => {
  const frame = document.querySelector("iframe");
  if (source === frame?.contentWindow) frame.style.minHeight = `${Math.min(Number(data.height), TALLEST)}px`;
});

function picture() {
  const place = el("div", nothing("bloomish check is drawing the program…"));
  const frame = () => el("iframe", { src: `${root}/-/picture`, sandbox: "allow-scripts", title: "The picture of the program" });
  const update = getOnce("picture", { wait: 1 }, (found) => show(place, found instanceof Error ? failure(found) : frame()));
  return { element: card("Picture", "of the program that the cluster file names, with its verdicts", place), update };
}

// Return the rows of the table. Each has a name, and the channels whose traffic it shows.
function channelRows(roles) {
  const all = (kind) => [...new Set(roles.flatMap((role) => (role.is_service ? [] : role.channels[kind])))];
  const [own, carried, inserted] = [all("own"), all("carried"), all("inserted")];
  return [
    ...own.filter((name) => !carried.includes(name)).map((name) => ({ name, counts: [name] })),
    ...carried.map((name) => ({ name, note: "travels on the inserted channels" })),
    ...(inserted.length ? [{ name: INSERTED, note: counted(inserted.length, "channel"), counts: inserted }] : []),
  ];
}

const sent = (names, channels) => names.reduce((sum, name) => sum + (channels[name] ?? 0), 0);

function channelTable(rows, chosen, { channels, seconds }) {
  const title = ({ name, counts }) => (counts ? el("a.name", { href: href({ view: "program", name }) }, name) : el("span.name", name));
  const columns = [
    ["Channel", (row) => [title(row), row.note && el("span.dim", ` ${row.note}`)]],
    ["Rows/s", ({ counts }) => (counts ? rate(sent(counts, channels), seconds) : "–"), "number"],
  ];
  const load = ({ name, counts = [] }) => (name === INSERTED ? -1 : sent(counts, channels));
  const busiest = rows.toSorted((a, b) => load(b) - load(a));
  return card("Channels", "rows sent over the last minute, with repeats", table(columns, busiest, (row) => (row === chosen ? "chosen" : "")));
}

export function program(place, roles) {
  const [rows, drawing] = [channelRows(roles), picture()];
  if (!rows.length) return { elements: [drawing.element], update: drawing.update };
  const chosen = rows.find((row) => row.counts && row.name === place.name);
  const perSecond = ({ channels, seconds }) => sent(chosen?.counts ?? Object.keys(channels), channels) / seconds;
  const traffic = chart(chosen?.name ?? "All channels", "rows per second", [["rows", "accent", perSecond]]);
  const list = el("div.stack.channels");
  return {
    elements: [el("div.pair", list, traffic.element), drawing.element],
    update(state) {
      show(list, channelTable(rows, chosen, state.recent));
      traffic.update(state);
      drawing.update();
    },
  };
}
