// Makes the calls of the forms, and keeps the tables up to date. Values only ever become textContent.
"use strict";

const root = document.body.dataset.root;
const all = (selector, within = document) => [...within.querySelectorAll(selector)];
let session = "";

// JSON goes on as it was typed, because JavaScript would round long numbers.
function jsonOf(field) {
  if (field.value === "" && "optional" in field.dataset) return "null";
  if ("text" in field.dataset) return JSON.stringify(field.value);
  try {
    JSON.parse(field.value);
    return field.value;
  } catch {
    return JSON.stringify(field.value); // the service says what it expects
  }
}

async function call(form) {
  const [output, button] = [form.querySelector("output"), form.querySelector("button")];
  const pairs = all("[data-argument]", form).map(
    (field) => `${JSON.stringify(field.dataset.argument)}: ${jsonOf(field)}`,
  );
  const headers = { "Content-Type": "application/json" };
  const key = form.querySelector(".key")?.value;
  if (key) headers["Idempotency-Key"] = key;
  if (session) headers["Bloomish-Session"] = session;
  output.className = "";
  output.textContent = "waiting";
  button.disabled = true;
  try {
    const began = performance.now();
    const url = `${location.origin}${root}/${form.parentNode.dataset.call}`;
    const response = await fetch(url, { method: "POST", headers, body: `{${pairs.join(", ")}}` });
    const text = await response.text();
    const took = Math.round(performance.now() - began);
    session = response.headers.get("Bloomish-Session") ?? session;
    output.className = response.ok ? "" : "bad";
    output.textContent = `${response.status} ${response.statusText}, ${took} ms\n${text}`;
  } catch (error) {
    output.className = "bad";
    output.textContent = `no response: ${error.message}`;
  }
  button.disabled = false;
}

document.addEventListener("submit", (event) => {
  event.preventDefault();
  call(event.target);
});

function rowOf(cells) {
  const row = document.createElement("tr");
  row.dataset.cells = JSON.stringify(cells);
  for (const text of cells) {
    const cell = row.insertCell();
    cell.textContent = cell.title = text ?? "null";
    cell.className = text === null ? "null" : "";
  }
  return row;
}

// Marks the rows that some replica lacks.
function compare(article) {
  const tables = all("figure[data-rows]:not(.silent)", article).map((one) => all("tbody tr", one));
  const sets = tables.map((rows) => new Set(rows.map((row) => row.dataset.cells)));
  let differ = false;
  for (const row of tables.flat()) {
    const lacked = sets.some((set) => !set.has(row.dataset.cells));
    row.classList.toggle("differs", lacked);
    differ ||= lacked;
  }
  const same = tables.length > 1 ? `${tables.length} replicas show the same rows` : "";
  article.querySelector(".agreement").textContent = differ ? "the replicas differ" : same;
}

function show({ replica, tables, problem }) {
  for (const article of all("article")) {
    const figure = all("figure", article).find((one) => one.dataset.replica === replica);
    if (!figure) continue; // a table of another group
    const note = figure.querySelector("figcaption span");
    figure.classList.toggle("silent", !tables);
    note.title = problem ?? "";
    if (tables) {
      const { rows, more } = tables[article.dataset.table];
      const count = `${rows.length} ${rows.length === 1 ? "row" : "rows"}`;
      note.textContent = more ? `the first ${count}` : count;
      if (figure.dataset.rows !== JSON.stringify(rows)) {
        figure.dataset.rows = JSON.stringify(rows);
        figure.querySelector("tbody").replaceChildren(...rows.map(rowOf));
      }
    } else {
      note.textContent = "does not answer";
    }
    compare(article);
  }
}

// A hidden tab gives up its stream, because a browser opens only six connections to a server.
let changes = null;
function follow() {
  const live = document.getElementById("live");
  changes?.close();
  if (document.hidden) return;
  changes = new EventSource(`${location.origin}${root}/-/tables`);
  changes.onmessage = (event) => show(JSON.parse(event.data));
  changes.onopen = changes.onerror = ({ type }) => {
    live.textContent = type === "open" ? "live" : "no connection: these rows may be old";
    live.classList.toggle("bad", type !== "open");
  };
}
document.addEventListener("visibilitychange", follow);
follow();
