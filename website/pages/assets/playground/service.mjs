// A service beside its calls: visitors change either, and see what each call gets, and when.
//
// The first run comes with the page. Python starts in worker.mjs when something is changed.

import { editor } from "./editor.mjs";
import { element } from "./element.mjs";

const TYPING = 600; // Milliseconds without a key after which the calls are played again.
const TIMEOUT = 120_000; // Milliseconds after which a run is stopped.
const LONG = 100; // Milliseconds from which on a wait is marked.

const place = document.getElementById("service");
const first = JSON.parse(place.querySelector("script").textContent);
const program = editor("service", wait);
const calls = editor("calls", wait);
const status = element("p", { className: "status", role: "status" });
const answers = element("tbody", {});
const classes = element("ul", {});
let worker;
let number = 0; // of the newest run
let typing = 0;
let runTimer = 0;

function wait() {
  clearTimeout(typing);
  typing = setTimeout(play, TYPING);
}

function play() {
  say(worker ? "…" : "Python is starting in your browser. This takes some seconds.");
  worker ??= new Worker(new URL("worker.mjs", import.meta.url), { type: "module" });
  worker.onmessage = hear;
  number += 1;
  worker.postMessage({ kind: "serve", number, program: program.field.value, calls: calls.field.value });
  answers.className = classes.className = "outdated";
  clearTimeout(runTimer);
  runTimer = setTimeout(giveUp, TIMEOUT);
}

function giveUp() {
  worker.terminate();
  worker = undefined;
  say("This takes too long, and was stopped.", true);
}

function hear({ data }) {
  if (data.number !== number) return; // the visitor has changed something since
  clearTimeout(runTimer);
  if (data.error) say(data.error, true);
  else show(data.run);
}

function say(text, isError = false) {
  status.textContent = text;
  status.classList.toggle("odd", isError);
}

function show(run) {
  const unproved = Object.values(run.classes).some(([, reason]) => reason.includes("no solver"));
  say(unproved ? "The browser has no solver, so what is not proved is ordered. The installed command can prove more." : "");
  answers.className = classes.className = "";
  answers.replaceChildren(...run.calls.map((one) =>
    element("tr", { className: one.waited >= LONG ? "waited" : "" },
      element("td", {}, element("code", {}, one.call)),
      element("td", {}, run.classes[one.name]?.[0] ?? "query"),
      element("td", {}, one.answer),
      element("td", {}, `${one.waited} ms`))));
  classes.replaceChildren(...Object.entries(run.classes).map(([name, [word, reason]]) =>
    element("li", {}, element("code", {}, name), " is ", element("strong", {}, word), ` (${reason})`)));
}

const heading = element("tr", {}, ...["call", "class", "answer", "waits"].map((name) => element("th", {}, name)));
place.replaceChildren(
  element("div", {}, program, classes),
  element("div", {}, calls, element("table", { className: "answers" }, element("thead", {}, heading), answers), status));
program.write(first.program);
calls.write(first.calls);
show(first.run);
