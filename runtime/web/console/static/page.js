// Asks for the state of the cluster again and again, and shows the view that the address names.
//
// A view is a function of that address and the roles. It returns its `elements`, and may have an
// `update` that gets each new state.
import { discardCharts } from "./charts.js";
import { badge, el, href, prose, show } from "./dom.js";
import { sessions } from "./form.js";
import { clock } from "./format.js";
import { operations } from "./operations.js";
import { overview, verdict } from "./overview.js";
import { program } from "./program.js";
import { get, isSilent } from "./server.js";
import { tables } from "./tables.js";
import { tasks } from "./tasks.js";

const PAUSE = 2000; // milliseconds between two polls
const LATE = 1500; // milliseconds after which the last answer no longer counts
const KEPT = 600; // seconds that the charts show
const VIEWS = { overview, operations, tasks, tables, program };
const part = (id) => document.getElementById(id);

// The secret is in a cookie by now. Keep it out of the address bar and of bookmarks.
if (location.search) history.replaceState(null, "", location.origin + location.pathname + location.hash);

let state, view;
let outage = null; // the Error that says why the state is unknown
let [described, describedFor] = [{ roles: [], writes: false }, null];

function place() {
  const found = Object.fromEntries(new URLSearchParams(location.hash.slice(1)));
  return { ...found, view: Object.hasOwn(VIEWS, found.view) ? found.view : "overview" };
}

function showHeader() {
  const kinds = described.roles.flatMap((role) => role.operations.map((one) => one.kind));
  const failing = state.scheduled.filter((one) => one.failing).length;
  const tab = (name, ...label) => el("a", { href: href({ view: name }), "aria-current": place().view === name && "page" }, label);
  show(
    part("tabs"),
    tab("overview", "Overview"),
    kinds.length > 0 && tab("operations", "Operations"),
    kinds.some((kind) => kind === "task" || kind === "timer") && tab("tasks", "Tasks", failing > 0 && badge(failing, "bad")),
    tab("tables", "Tables"),
    tab("program", "Program"),
  );
  const name = [...new Set(described.roles.map((role) => role.program))].join(", ");
  show(part("name"), name);
  showHealth(...(outage ? ["Unknown", ""] : verdict(state)), name);
}

function showHealth(words, tone, name) {
  show(part("health"), words);
  part("health").className = `badge ${tone}`;
  document.title = [words, name, "bloomish"].filter(Boolean).join(" · ");
}

function openView() {
  if (!state) return;
  view = VIEWS[place().view](place(), described.roles, described.writes);
  const height = part("view").offsetHeight;
  discardCharts(part("view"));
  part("view").style.minHeight = `${Math.min(height, scrollY + innerHeight)}px`; // keeps the place
  part("view").replaceChildren(...view.elements.filter(Boolean));
  showHeader();
  view.update?.(state);
}

// The roles are asked for again when nodes come, go, restart or change their version.
async function describe() {
  const nodes = JSON.stringify(state.nodes.map((one) => [one.name, one.incarnation, one.program, one.version]));
  if (nodes === describedFor) return;
  const found = await get("roles");
  const isDown = (name) => state.nodes.some((one) => one.name === name && isSilent(one));
  const lacked = (role) => role.nodes.some(isDown) && !found.roles.some((one) => one.name === role.name);
  const isWhole = state.nodes.every((one) => !one.program || found.roles.some((role) => role.nodes.includes(one.name)));
  describedFor = isWhole ? nodes : null;
  found.roles = [...found.roles, ...described.roles.filter(lacked)].sort((a, b) => a.name.localeCompare(b.name));
  if (JSON.stringify(found) === JSON.stringify(described)) return;
  described = found;
  openView();
}

// An old state must not look like a healthy cluster.
function showOutdated(error) {
  outage = error;
  document.body.classList.toggle("outdated", Boolean(error));
  part("outdated").hidden = !error;
  if (!error) return;
  const help = error.status === 403 && " Open the address that the command has printed at its last start.";
  const since = state && ` This page shows the state of ${clock(state.time)}.`;
  show(part("outdated"), "The state is unknown: ", prose(error.message), ".", help, since);
  showHealth("Unknown", "", "");
}

// A paused server accepts requests, and never answers. So does one that waits for a node.
async function nextState() {
  let isWaiting = true;
  const watch = setTimeout(async () => {
    const isHealthy = state && verdict(state)[1] === "good";
    const slow = () => isHealthy && new Error("a node is slow to answer");
    const error = await get("ping", {}, LATE / 1000).then(slow, (error) => error);
    if (error && isWaiting) showOutdated(error);
  }, LATE);
  try {
    return await get("state", { after: state?.time ?? 0 });
  } finally {
    isWaiting = false;
    clearTimeout(watch);
  }
}

// Another server may run another program, so nothing of the last one stays.
function forget() {
  [state, view, described, describedFor] = [null, null, { roles: [], writes: false }, null];
  sessions.clear();
}

async function look() {
  try {
    const next = await nextState();
    if (state && next.server !== state.server) forget();
    const kept = (state?.intervals ?? []).filter((one) => one.end > next.time - KEPT);
    state = { ...next, intervals: [...kept, ...next.intervals] };
    showOutdated(null);
    showHeader();
    if (view) view.update?.(state);
    else openView();
    await describe();
  } catch (error) {
    showOutdated(error);
  }
  setTimeout(look, PAUSE);
}

addEventListener("hashchange", openView);
look();
