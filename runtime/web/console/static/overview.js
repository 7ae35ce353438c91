// The first view: what is wrong and what to do, then the nodes and their groups.
import { chartsOfCalls } from "./charts.js";
import { badge, card, el, prose, show, table } from "./dom.js";
import { bytes, clock, counted, duration, number } from "./format.js";
import { isSilent } from "./server.js";

const TONES = { down: "bad", unknown: "warn", loading: "warn", "no vote": "warn", leads: "accent", up: "good" };
const sentence = (text) => text.replace(/^[a-z](?=[a-z]*[ ,;])/, (first) => first.toUpperCase());

// Nodes with the same finding share one entry.
function merged(findings) {
  const entries = new Map();
  for (const { node, text, cure } of findings) {
    const key = JSON.stringify([text, cure]);
    if (!entries.has(key)) entries.set(key, { nodes: [], text, cure });
    if (node) entries.get(key).nodes.push(node);
  }
  return [...entries.values()];
}

function finding({ nodes, text, cure }, word, tone, down = []) {
  const isDown = nodes.every((name) => down.includes(name));
  const who = nodes.length > 0 && [el("b", nodes.join(", "), isDown && ` ${nodes.length > 1 ? "do" : "does"} not answer`), ": "];
  const next = cure && el("span.cure", prose(sentence(cure)));
  return el(`li.${tone}`, badge(word, tone), el("p", who, prose(text), next));
}

function findings({ problems, warnings, upgrades, nodes }) {
  const down = nodes.filter(isSilent).map((one) => one.name);
  const all = nodes.length === 1 ? "The node answers." : `All ${nodes.length} nodes answer.`;
  const answering = down.length ? `Nodes that answer: ${nodes.length - down.length} of ${nodes.length}.` : all;
  const [title, tone] = verdict({ problems, warnings, upgrades });
  const besides = problems.length > 0 && warnings.length > 0 && `and ${counted(merged(warnings).length, "warning")}. `;
  const entries = [
    merged(problems).map((one) => finding(one, "problem", "bad", down)),
    merged(warnings).map((one) => finding(one, "warning", "warn")),
    upgrades.map((text) => finding({ nodes: [], text: text.replace("upgrade: ", "") }, "upgrade", "accent")),
  ];
  return el(`section.card.findings.${tone}`, el("h2", title, el("span.dim", besides, answering)), el("ul", entries));
}

/** Return the health of a cluster in a few words, and their tone. */
export function verdict({ problems, warnings, upgrades }) {
  if (problems.length) return [counted(merged(problems).length, "problem"), "bad"];
  if (warnings.length) return [counted(merged(warnings).length, "warning"), "warn"];
  return upgrades.length ? ["An upgrade waits", "warn"] : ["Healthy", "good"];
}

function version(node) {
  const newer = node.newest !== node.version && badge(`has ${node.newest.slice(0, 8)}`, "accent");
  return [el("code", { title: node.version }, node.version.slice(0, 8)), newer];
}

function nodeTable({ nodes, problems }) {
  const up = nodes.filter((one) => !isSilent(one));
  const some = (holds) => up.some(holds);
  const column = (title, key, cell, kind = "number") => [
    title,
    (node) => !isSilent(node) && el(node.unusual.includes(key) ? "mark" : "span", cell(node[key], node)),
    kind,
  ];
  const offset = (s) => (s === null ? "–" : Math.abs(s) < 1 ? "in step" : `${s > 0 ? "+" : "−"}${duration(Math.abs(s))}`);
  const differs = (tables) => (tables.length ? badge(`differ: ${tables.join(", ")}`, "bad") : "no difference");
  const hasLogs = some((one) => one.slots.length);
  const columns = [
    ["Node", (node) => [el("b", node.name), el("small", node.address)]],
    ["State", (node) => badge(node.state, TONES[node.state])],
    hasLogs && column("Slot", "slots", (slots) => slots.map(number).join(", ") || "–"),
    hasLogs && column("Behind", "behind", number),
    some((one) => one.version) && column("Version", "version", (_, node) => version(node), ""),
    new Set(up.map((one) => one.release)).size > 1 && column("bloomish", "release", (one) => one ?? "older", ""),
    hasLogs && column("Checksums", "differs", (tables, node) => (node.slots.length ? differs(tables) : "–"), ""),
    column("Clock", "clock", offset),
    column("Answers in", "answer", duration),
    column("Tick", "tick", duration),
    some((one) => one.disk !== null) && column("Disk sync", "commit", duration),
    some((one) => one.rejected) && column("Rejected", "rejected", number),
    column("Queued", "queued", bytes),
    some((one) => one.disk !== null) && column("Store", "store", bytes),
    some((one) => one.disk !== null) && column("Disk left", "disk", bytes),
    column("Memory", "memory", bytes),
  ];
  const troubled = new Set(problems.map((one) => one.node));
  return card("Nodes", null, table(columns, nodes, (node) => (troubled.has(node.name) ? "troubled" : "")));
}

function groupTable({ groups }) {
  const tone = ({ voters, members }) => (2 * voters <= members ? "bad" : voters < members ? "warn" : "good");
  const owed = (commits) => Object.keys(commits?.owed ?? {}).join(", ") || "–";
  const commits = groups.some((one) => one.commits);
  const columns = [
    ["Group", (one) => el("b", one.name)],
    ["Leader", (one) => one.leader ?? badge("none", "bad")],
    ["Votes", (one) => badge(`${one.voters} of ${one.members}`, tone(one))],
    commits && ["Locked keys", (one) => number(one.commits?.locked), "number"],
    commits && ["Queued calls", (one) => number(one.commits?.queued), "number"],
    commits && ["Waits for", (one) => owed(one.commits)],
  ];
  return groups.length > 0 && card("Groups", "each has one log", table(columns, groups));
}

function rightTable({ rights }) {
  const more = (one) => one.keys > one.largest.length && el("small", `and ${counted(one.keys - one.largest.length, "more key")}`);
  const columns = [
    ["Replica", (one) => el("b", one.replica)],
    ["In all", (one) => one.amount, "number"],
    ["Largest", (one) => [one.largest.join(", "), more(one)], "wraps"],
  ];
  return rights.length > 0 && card("Escrow rights", "what a replica may spend alone", table(columns, rights));
}

function frontierTable({ frontiers, nodes }) {
  const isDown = (name) => nodes.some((one) => one.name === name && one.state === "down");
  const holder = (name) => [isDown(name) ? badge(`${name} is down`, "bad") : name, " "];
  const nextMove = (one) => (one.has_ended ? "nothing: it has ended"
    : one.is_idle ? "nothing: all partitions are idle" : "a client's next watermark");
  const columns = [
    ["Node", (one) => el("b", one.node)],
    ["Stream", (one) => one.stream],
    ["Frontier", (one) => one.time ?? badge("none yet", "warn"), "number"],
    ["Held by", (one) => (one.held_by.length ? one.held_by.map(holder) : nextMove(one)), "wraps"],
  ];
  return frontiers.length > 0 && card("Frontiers", "all earlier windows are closed", table(columns, frontiers));
}

function pipeTable({ sources, sinks }) {
  const isStopped = (one) => one.silent_seconds === null || one.silent_seconds > 10;
  const trouble = (one) => (one.wait_reason ? badge("waiting", "warn") : isStopped(one) && badge("not running", "warn"));
  const notes = (one) => [
    one.state && one.state !== "open" ? badge(one.state, "accent") : trouble(one),
    one.holds_back && " holds the watermark",
  ];
  const columns = [
    ["Node", (one) => el("b", one.node)],
    ["Name", (one) => (one.output ? `sink ${one.output}` : `source ${one.name}`), "wraps"],
    ["Done", (one) => number(one.stored ?? one.records), "number"],
    ["Lag", (one) => (one.lag === null ? "" : `${number(one.lag)} ${one.lag_unit ?? "results"}`), "number"],
    ["State", notes, "wraps"],
  ];
  const pipes = [...sources, ...sinks];
  return pipes.length > 0 && card("Sources and sinks", "what is left to read, and to store", table(columns, pipes));
}

function changeTable({ changes }) {
  const columns = [["Time", (one) => clock(one.time)], ["Change", (one) => [el("b", one.node), " ", one.text]]];
  return changes.length > 0 && card("Changes", "while the console has looked", table(columns, changes));
}

export function overview(place, roles) {
  const charts = roles.some((role) => role.is_service) ? chartsOfCalls("") : [];
  const [top, bottom] = [el("div.stack"), el("div.pair")];
  return {
    elements: [top, charts.length > 0 && el("div.pair", charts.map((one) => one.element)), bottom],
    update(state) {
      show(top, findings(state), nodeTable(state));
      show(bottom, groupTable(state), rightTable(state), frontierTable(state), pipeTable(state), changeTable(state));
      charts.forEach((one) => one.update(state));
    },
  };
}
