// The picture of the program with its verdicts, and the traffic on its channels.
import { chart } from "./charts.js";
import { card, el, failure, href, nothing, show, table } from "./dom.js";
import { rate } from "./format.js";
import { get, root } from "./server.js";

function picture() {
  const place = el("div", nothing("bloomish check is drawing the program…"));
  const frame = () => el("iframe", { src: `${root}/-/picture`, sandbox: "allow-scripts", title: "The picture of the program" });
  get("picture", { wait: 1 }, 0).then(frame, failure).then((found) => show(place, found));
  return card("Picture", "of the program that the cluster file names, with its verdicts", place);
}

function channelTable(names, chosen, { channels, seconds }) {
  const columns = [
    ["Channel", (name) => el("a.name", { href: href({ view: "program", name }) }, name)],
    ["Rows/s", (name) => rate(channels[name], seconds), "number"],
  ];
  const busiest = names.toSorted((a, b) => (channels[b] ?? 0) - (channels[a] ?? 0));
  return card("Channels", "rows sent over the last minute, with repeats", table(columns, busiest, (name) => (name === chosen ? "chosen" : "")));
}

export function program(place, roles) {
  const names = [...new Set(roles.flatMap((role) => (role.is_service ? [] : role.channels)))];
  if (!names.length) return { elements: [picture()] };
  const chosen = names.includes(place.name) ? place.name : null;
  const sent = ({ channels }) => (chosen ? (channels[chosen] ?? 0) : Object.values(channels).reduce((a, b) => a + b, 0));
  const traffic = chart(chosen ?? "All channels", "rows per second", [["rows", "accent", (one) => sent(one) / one.seconds]]);
  const list = el("div.stack.channels");
  return {
    elements: [el("div.pair", list, traffic.element), picture()],
    update(state) {
      show(list, channelTable(names, chosen, state.recent));
      traffic.update(state);
    },
  };
}
