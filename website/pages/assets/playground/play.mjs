// The playground: visitors play a system of the book, and change its program and its story.
//
// Two texts are all that there is to a run: the program and the story.  Whoever drags a message, or
// presses a button on it, changes the story.  Python plays it in worker.mjs.

import { changes } from "./changes.mjs";
import { editor } from "./editor.mjs";
import { element } from "./element.mjs";
import { load } from "./load.mjs";
import { drawNodes, markTable } from "./nodes.mjs";
import { isAsStated, isChanged, replay } from "./replay.mjs";

const FIRST = "or_set"; // the system that visitors see who have chosen none
const TYPING = 600; // Milliseconds without a key after which the run is played again.
const TIMEOUT = 60_000; // Milliseconds after which a run is stopped: a rule may derive more and more rows.

const place = document.getElementById("play");
const systems = JSON.parse(place.querySelector("script").textContent);

let name = ""; // the system
let system; // its data, as website/scenes.py writes it
let texts = {}; // the files of the program, as the visitor has changed them
let file = ""; // the one that is shown
let number = 0; // of the newest run
let failures = [];
let differ = []; // tables of which some nodes hold different rows
let blamed = { changed: false, places: [] };
let points = []; // the rules that need coordination
let typing = 0;
let started = false;
let worker;
let asked = false; // Does the page wait for an answer?
let runTimer = 0;

const button = (label, onclick, pressed) =>
  element("button", { type: "button", ariaPressed: pressed === undefined ? null : String(pressed), onclick }, label);

const choice = element("select", { ariaLabel: "system", onchange: () => { location.hash = choice.value; } });
for (const [chapter, inside] of Map.groupBy(systems, (one) => one.chapter)) {
  const options = inside.map((one) => element("option", { value: one.name }, one.title));
  choice.append(element("optgroup", { label: chapter }, ...options));
}
const about = element("div", {});
const explanation = element("details", { className: "about" }, element("summary", {}, "What is this system for?"), about);
const story = editor("story", wait);
const result = element("p", { className: "conclusion", role: "status" });
const blame = element("p", { className: "blame" });
const nodes = element("div", { className: "rooms" });
const ways = element("div", { className: "ways" });
const why = element("p", {});
const files = element("div", { className: "ways" });
const stories = element("div", { className: "ways" });
const program = editor("program", () => { texts[file] = program.field.value; wait(); });
const legend = element("p", { className: "legend" }, "Rules with a yellow mark need coordination: their result depends on the order.");
const report = element("code", {}, "…");
const judged = element("summary", {});
const verdict = element("details", {}, judged,
  element("p", {}, "The playground has no solver, only its answers about the book. After a change, a verdict may say “not proved (no solver)”. The installed command can prove more."),
  element("pre", {}, report));
const whole = element("iframe", { title: "the whole run" });
const views = element("div", { className: "ways" });
const again = element("p", { className: "replay" });
const lists = element("div", {},
  element("p", {}, "Drag a message to another place, so that it arrives later or earlier; or off the picture, so that it is lost."), nodes);
const outcome = element("div", { className: "outcome" }, result, blame);
const run = element("div", { className: "run" }, element("header", {}, element("h2", {}, "The run"), views), lists, whole);
const told = element("div", { className: "story" }, element("header", {}, element("h2", {}, "The story"), stories), story, again);

/** Show the run as a space-time diagram, or as the messages and tables of each node. */
function view(asDiagram) {
  whole.hidden = !asDiagram;
  lists.hidden = asDiagram;
  views.replaceChildren(
    button("node by node", () => view(false), !asDiagram),
    button("space-time diagram", () => { view(true); ask("draw"); }, asDiagram));
}

/** Return whether the system has a story.  Some exercises only ask for verdicts. */
const isTold = () => Object.keys(system.stories).length > 0;

function ask(kind, more = {}) {
  const { target, texts: original } = system;
  worker.postMessage({ kind, number, target, texts, original, story: story.field.value, ...more });
  asked = true;
  watch();
}

/** Stop Python if it does not answer. */
function watch() {
  clearTimeout(runTimer);
  if (started && asked) runTimer = setTimeout(startPython, TIMEOUT, "This takes too long, and was stopped. Does a rule derive more and more rows?");
}

function startPython(problem = "") {
  worker?.terminate();
  started = false;
  worker = new Worker(new URL("worker.mjs", import.meta.url), { type: "module" });
  worker.onmessage = hear;
  if (problem) hear({ data: { number, error: problem } });
}

/** Play the run again once the visitor has stopped typing. */
function wait() {
  clearTimeout(typing);
  typing = setTimeout(play, TYPING);
}

/** Forget what was found out about the last run. */
function forget() {
  number += 1;
  failures = differ = points = [];
  blamed = { changed: false, places: [] };
}

function play() {
  clearTimeout(typing);
  forget();
  draw();
  result.className = "conclusion";
  result.textContent = started ? "…" : "Python is starting in your browser. This takes some seconds.";
  if (isTold()) ask("play");
  else judge();
}

const judge = () => ask("judge", { failed: failures.map((one) => one.collection), differ });

function hear({ data }) {
  if (data.kind === "ready") {
    place.dataset.ready = started = true;
    watch();
  }
  if (data.number !== number) return; // the visitor has changed something since
  asked = false;
  clearTimeout(runTimer);
  if (data.error) {
    result.className = "conclusion odd";
    result.textContent = data.error;
    if (data.place) blamed.places = [data.place];
    draw();
  } else if (data.kind === "draw") {
    whole.srcdoc = data.picture;
  } else if (data.kind === "play") {
    show(data.scene);
    judge();
    if (!whole.hidden) ask("draw");
  } else {
    report.textContent = data.report;
    if (!isTold()) result.textContent = "";
    if (!system.exercise) accuse(data); // in an exercise, visitors find the bug themselves
    draw();
  }
}

/** Show which rules need coordination, and which one is to blame. */
function accuse(data) {
  points = data.points;
  const places = data.blamed.filter((one) => !failures.length || !differ.includes(one.collection));
  blamed = { changed: data.changed, places, none: failures.length && !data.changed && !places.length };
  const here = places.find((one) => one.file === file);
  if (here && document.activeElement !== program.field) program.show(here.line); // unless the visitor is typing
  if (failures.length || !places.length) return;
  const tables = places.map((one) => one.collection);
  result.className = "conclusion odd";
  result.textContent = `The replicas differ in ${tables.join(" and ")}.`;
  for (const table of tables) markTable(nodes, table);
}

function show(scene) {
  failures = scene.failures;
  differ = scene.differ;
  result.className = failures.length ? "conclusion odd" : "conclusion";
  const [first, ...others] = failures.map((one) => one.text);
  const solved = system.exercise && isChanged(system, texts) && !isAsStated(system, texts);
  result.textContent = [first ?? `${solved ? "Solved! " : ""}Everything went as told.`, ...(others.length ? [`and ${others.length} more`] : [])].join("; ");
  const wrong = new Set(failures.map((one) => one.collection));
  drawNodes(nodes, scene.nodes, wrong, story.field.value, (text) => { story.write(text); play(); });
  draw();
}

/** Light up what the visitor has changed, what went wrong, and the rule to blame. */
function draw() {
  story.light(new Map(failures.map((one) => [one.line, "odd"])));
  const { found, gaps } = changesOf(file);
  const look = blamed.changed ? "odd" : "changed";
  const lines = new Map([...gaps.map((line) => [line, `${look} gap`]), ...found.map((line) => [line, look])]);
  for (const [places, mark] of [[blamed.places, "odd"], [points, "point"]]) {
    for (const one of places.filter((one) => one.file === file)) {
      for (let line = one.line; line < one.line + one.lines; line += 1) lines.set(line, `${lines.get(line) ?? ""} ${mark}`);
    }
  }
  program.light(lines);
  legend.hidden = !points.length;
  drawBlame();
  drawFiles();
  drawWays();
  drawReplay();
}

function drawBlame() {
  const [first] = blamed.places;
  if (blamed.changed) {
    blame.textContent = "To blame: what has changed in the program. Without that, the story goes well.";
  } else if (first) {
    const where = button(`${short(first.file)}, line ${first.line}`, () => open(first.file, first.line));
    blame.replaceChildren("To blame: ", where, first.why ? `: ${first.why}` : "");
  } else {
    blame.textContent = blamed.none ? "No rule is to blame. The story wants something else, or wants it too early." : "";
  }
}

/** Draw a button for each file of the program, and for each story, if there are several. */
function drawFiles() {
  const inside = Object.keys(texts);
  files.hidden = inside.length < 2;
  files.replaceChildren(...inside.map((one) => button(short(one), () => open(one), one === file)));
  const told = Object.entries(system.stories);
  stories.hidden = told.length < 2;
  stories.replaceChildren(...told.map(([name, text]) =>
    button(name, () => { story.write(text); play(); }, text === story.field.value)));
}

/** Return which lines of a file the visitor has changed.  Imported words do not count. */
function changesOf(path) {
  const withoutImports = (text) => text.replace(/^from bloomish import .*$/gm, "");
  return changes(withoutImports(system.texts[path]), withoutImports(texts[path]));
}

const short = (path) => path.split("/").at(-1);

function open(path, line = 0) {
  file = path;
  program.write(texts[file]);
  draw();
  if (line) program.show(line);
}

function drawWays() {
  const { exercise, change } = system;
  const labels = exercise ? ["the exercise", "the solution"] : ["as it is", "with one rule changed"];
  const stated = isAsStated(system, texts);
  ways.hidden = !change;
  ways.replaceChildren(
    button(labels[0], () => choose({}), !isChanged(system, texts)),
    button(labels[1], () => choose({ [change?.file]: change?.text }), stated),
  );
  why.textContent = stated ? change.why : exercise && change ? "Find the bug, and change the program until the story goes well." : "";
}

/** Put these files in the place of the original ones. */
function choose(changed) {
  texts = { ...system.texts, ...changed };
  const isOwn = !Object.values(system.stories).includes(story.field.value);
  if (isAsStated(system, texts) && !isOwn) story.write(system.stories[system.change.story]);
  const path = Object.keys(changed)[0] ?? file;
  const { found, gaps } = changesOf(path);
  open(path, found[0] ?? gaps[0]);
  play();
}

function drawReplay() {
  const [steps, command] = replay(name, system, texts, story.field.value);
  again.replaceChildren("To replay this on your machine, ", steps, element("code", {}, command));
}

async function begin() {
  const wanted = location.hash.slice(1);
  const isService = wanted === "cinema"; // service.mjs draws it
  document.getElementById("service").hidden = !isService;
  for (const part of place.children) part.hidden = isService && part !== choice;
  if (isService) {
    choice.value = wanted;
    return;
  }
  name = systems.some((one) => one.name === wanted) ? wanted : FIRST;
  const data = await (await load(`${name}.json`)).json();
  if (wanted !== location.hash.slice(1)) return; // the visitor has chosen another one since
  clearTimeout(typing);
  system = data;
  choice.value = name;
  about.innerHTML = system.about;
  about.append(element("p", {}, element("a", { href: system.page }, "Read more")));
  story.write(Object.values(system.stories)[0] ?? "");
  for (const one of [run, told]) one.hidden = !isTold();
  view(Boolean(system.picture));
  whole.srcdoc = system.picture ?? "";
  explanation.open = system.exercise;
  report.textContent = "…"; // not that of the system before
  verdict.open = !system.exercise;
  judged.textContent = system.exercise ? "What does bloomish check say? Guess first." : "What bloomish check says of it";
  texts = { ...system.texts };
  forget();
  const [main] = Object.keys(texts);
  open(main);
  program.scrollTop = 0;
  program.show(texts[main].split("\n").findIndex((line) => line.startsWith("class ")) + 1, true);
  if (system.scene) show(system.scene);
  judge();
}

place.replaceChildren(choice, explanation, outcome,
  element("div", { className: "texts" },
    element("div", { className: "program" }, element("header", {}, element("h2", {}, "The program"), ways, files), why, program, legend, verdict),
    element("div", {}, run, told)));
startPython();
addEventListener("hashchange", begin);
begin();
