// The operations of services: their classes and their traffic. One of them has charts and a form.
import { chartsOfCalls } from "./charts.js";
import { badge, card, el, failure, href, nothing, prose, show, table } from "./dom.js";
import { callForm } from "./form.js";
import { duration, rate } from "./format.js";
import { getOnce } from "./server.js";

const TONES = { free: "good", escrow: "accent", ordered: "warn", commit: "violet" };

// The nodes say which class they use. The program's file has the reason, unless it has changed.
function explained(operation, reasons) {
  const checked = reasons?.[operation.role.program]?.[operation.name];
  const word = checked?.class === "commit" ? "commit" : (operation.class ?? checked?.class);
  if (!reasons) return { word, reason: "`bloomish check` is looking for the reason…" };
  if (reasons instanceof Error) return { word, reason: "" };
  if (checked?.class === word) return { word, ...checked };
  const found = checked ? `says ${checked.class}` : "does not find it";
  return { word, reason: `\`bloomish check\` ${found}: the nodes run another program or plan than the file has` };
}

function list(operations, chosen, reasons, { calls, seconds }) {
  const many = new Set(operations.map((one) => one.role)).size > 1;
  const link = ({ role, name }) =>
    el("a.name", { href: href({ view: "operations", role: role.name, name }) }, many && `${role.name}.`, name);
  const classOf = (one) => {
    const { word } = explained(one, reasons);
    return [word && badge(word, TONES[word]), ["task", "timer"].includes(one.kind) && badge(one.kind)];
  };
  const figure = (title, cell) => [title, (one) => one.kind !== "timer" && cell(calls[one.key] ?? {}), "number"];
  const columns = [
    ["Name", link],
    ["Class", classOf],
    ["Reason", (one) => prose(explained(one, reasons).reason), "wraps.reason"],
    figure("Succeeded/s", (counts) => rate(counts.ok, seconds)),
    figure("Refused/s", (counts) => rate(counts.refused, seconds)),
    figure("Failed/s", (counts) => el(counts.failed ? "mark" : "span", rate(counts.failed, seconds))),
    figure("Median", (counts) => duration(counts.median)),
    figure("99%", (counts) => duration(counts.p99)),
  ];
  const rows = table(columns, operations, (one) => (one === chosen ? "chosen" : ""));
  return card("Operations", "over the last minute", rows, reasons instanceof Error && failure(reasons));
}

function details(operation, reasons) {
  const { word, reason, why = [], fixes = [], notes = [] } = explained(operation, reasons);
  const part = (title, texts) => texts.length > 0 && [el("dt", title), texts.map((one) => el("dd", prose(one)))];
  const parts = [part("Class", [[word, reason].filter(Boolean).join(": ")]), part("Why", why), part("Fix", fixes), part("Note", notes)];
  return card(operation.name, operation.kind, operation.doc && el("p.pad.doc", operation.doc), el("dl.pad", parts));
}

export function operations(place, roles, writes) {
  const all = roles.flatMap((role) => role.operations.map((one) => ({ ...one, role, key: `${role.name} ${one.name}` })));
  if (!all.length) return { elements: [nothing("No node of a service answers.")] };
  const chosen = all.find((one) => one.key === `${place.role} ${place.name}`) ?? all[0];
  const charts = chosen.kind === "timer" ? [] : chartsOfCalls(chosen.key);
  const [top, about] = [el("div.stack"), el("div.stack")];
  let reasons, last;

  function draw() {
    show(top, list(all, chosen, reasons, last.recent));
    show(about, details(chosen, reasons));
  }

  const askForReasons = getOnce("reasons", {}, (found) => {
    reasons = found;
    draw();
  });
  return {
    elements: [top, el("div.pair", about, callForm(chosen, writes), charts.map((one) => one.element))],
    update(state) {
      last = state;
      askForReasons();
      draw();
      charts.forEach((one) => one.update(state));
    },
  };
}
