// The tasks and timers of services, as their leaders know them.
import { badge, card, el, nothing, show, table } from "./dom.js";
import { duration, number } from "./format.js";

const COLUMNS = [
  ["Name", (one) => [el("b", one.name), el("small", `${one.kind} at ${one.node}`)]],
  ["Due", (one) => number(one.due), "number"],
  ["Running", (one) => number(one.running), "number"],
  ["Failing", (one) => (one.failing ? badge(number(one.failing), "bad") : "0"), "number"],
  ["Last error", (one) => (one.last_error ? el("code", one.last_error) : "–"), "wraps"],
  ["Oldest due row", (one) => (one.oldest_row ? [el("code", one.oldest_row), el("small", `due for ${duration(one.oldest_seconds)}`)] : "–"), "wraps"],
];

export function tasks() {
  const all = el("div.stack");
  return {
    elements: [all],
    update({ scheduled, groups }) {
      const rows = scheduled.length > 0 && table(COLUMNS, scheduled, (one) => (one.failing ? "troubled" : ""));
      const leaderless = groups.filter((one) => !one.leader).map((one) => one.name).join(", ");
      const unknown = leaderless ? nothing(`Only a leader knows what is due, and ${leaderless} has none.`) : !rows && nothing("No leader runs a task or a timer.");
      show(all, card("Tasks and timers", "a row is failing if it is still due after an attempt", rows, unknown));
    },
  };
}
