// What the tables of all nodes hold at a moment, side by side.
const panel = document.getElementById("tables");
const ROWS = 30;  // rows shown for each table; a click shows the others
const opened = new Set();  // tables that show all their rows
const inner = new Set(run.inner), unfolded = new Set();  // the nodes that show their inner tables
const inOrder = new Intl.Collator("en", { numeric: true }).compare;

/** Replay all changes up to a moment: for each node, its rows by collection, and what is new. */
function stateAt(moment) {
  const nodes = run.nodes.map(() => ({ tables: new Map(), added: new Set(), removed: new Map() }));
  for (const [when, node, collection, added, removed] of run.changes) {
    if (when > moment) break;
    const state = nodes[node];
    if (collection < 0) { state.tables.clear(); continue; }
    if (!state.tables.has(collection)) state.tables.set(collection, new Set());
    const rows = state.tables.get(collection);
    for (const row of removed) rows.delete(row);
    for (const row of added) rows.add(row);
    if (when < moment) continue;
    for (const row of added) state.added.add(collection + "/" + row);
    state.removed.set(collection, removed.filter(row => !rows.has(row)));
  }
  return nodes;
}
function whyDown(node, moment) {
  const down = run.downs.find(([who, from, to]) => who === node && from <= moment && moment < to);
  return down && down[3];
}

const comparisons = run.replicas.slice();  // a click on the name of a table adds or removes one
const holders = new Map(run.collections.map((_, collection) =>
  [collection, [...new Set(run.changes.filter(one => one[2] === collection).map(one => one[1]))]]));
const comparisonOf = (node, collection) =>
  comparisons.findIndex(([name, nodes]) => name === collection && nodes.includes(node));
function toggleComparison(node, collection) {
  const at = comparisonOf(node, collection);
  if (at >= 0) comparisons.splice(at, 1); else comparisons.push([collection, holders.get(collection)]);
  showTables(chosen.moment, chosen.node, false);
}

/** For each compared table of a node: the rows that not all replicas hold, and those it lacks. */
function compared(nodes, moment) {
  const found = new Map(), rowsOf = (node, collection) => nodes[node].tables.get(collection) || new Set();
  for (const [collection, everyone] of comparisons) {
    const isUp = node => [undefined, "stop"].includes(whyDown(node, moment));
    const held = everyone.filter(isUp).map(node => rowsOf(node, collection));
    const all = new Set(everyone.flatMap(node => [...rowsOf(node, collection)]));
    const differ = new Set([...all].filter(row => held.some(rows => !rows.has(row))));
    const known = new Set(held.flatMap(rows => [...rows]));
    // A crashed node cannot learn anything. But what it alone knew is lost, or contradicts the others.
    for (const node of everyone) {
      const lacks = isUp(node) ? [...differ].filter(row => known.has(row) && !rowsOf(node, collection).has(row)) : [];
      found.set(node + "/" + collection, { differ, lacks });
    }
  }
  return found;
}

function element(name, kind, text, ...children) {
  const made = document.createElement(name);
  if (kind) made.className = kind;
  if (text) made.textContent = text;
  made.append(...children);
  return made;
}
function tableOf(node, collection, state, same) {
  const held = state.tables.get(collection) || new Set();
  const gone = state.removed.get(collection) || [];
  const rows = [...new Set([...held, ...gone, ...(same ? same.lacks : [])])].map(row => {
    const kinds = [];
    if (held.has(row)) { if (state.added.has(collection + "/" + row)) kinds.push("added"); }
    else kinds.push(gone.includes(row) ? "removed" : "missing");
    if (same && same.differ.has(row)) kinds.push("differs");
    return [run.rows[row], kinds, row];
  });
  rows.sort((a, b) => inOrder(a[0], b[0]));
  const name = run.collections[collection], key = node + "/" + collection;
  const title = element("h3", "", "", element("small", "", String(held.size)));
  if (holders.get(collection).length > 1) {
    const compare = element("button", "", name);
    compare.title = same ? "do not compare the nodes" : "compare the nodes";
    compare.onclick = () => toggleComparison(node, collection);
    title.prepend(compare);
  } else title.prepend(name);
  const list = element("ul");
  // A long table begins with the rows that matter.
  const short = rows.length > ROWS && !opened.has(key);
  if (short) rows.sort((a, b) => (b[1].length > 0) - (a[1].length > 0));
  for (const [text, kinds, row] of short ? rows.slice(0, ROWS) : rows) {
    const lacks = kinds.includes("missing") ? "lacks " : "";
    const item = element("li", kinds.join(" "), lacks + (text || "()"));
    if (lacks) item.title = "other replicas hold this row";
    else if (kinds.includes("differs")) item.title = "not all replicas hold this row";
    onClick(item, () => explainRow(node, collection, row, held.has(row)));
    list.append(item);
  }
  if (short) {
    const more = element("button", "", `${rows.length - ROWS} more rows`);
    more.onclick = () => { opened.add(key); showTables(chosen.moment, chosen.node, false); };
    list.append(element("li", "more", "", more));
  }
  const columns = run.columns[run.nodes[node]]?.[name];
  const header = rows.length && Array.isArray(columns) ? [element("div", "columns", columns.join(", "))] : [];
  return element("div", "table", "", title, ...header, list);
}
/** What a node did at a moment, as short lines. */
function happenings(node, moment) {
  const lines = [];
  for (const [who, when, what, text] of run.marks)
    if (who === node && when === moment) lines.push([what === "violated" ? "bad" : "", what === "violated" ? text : `${what} ${text}`]);
  for (const tick of ticksAt(moment)) if (tick[0] === node && tick[3])
    for (const line of tick[3].split("\n")) lines.push(["", line]);
  for (const arrow of arrowsAt(moment)) {
    const [from, sent, to, arrived] = arrow, text = arrow[7] || "a message";
    if (to === node && arrived === moment) lines.push(["", `← ${run.nodes[from]}: ${text}`]);
    if (from === node && sent === moment)
      lines.push([arrived < 0 ? "bad" : "", `→ ${run.nodes[to] || "?"}: ${text}${arrived < 0 ? " (lost)" : ""}`]);
  }
  return lines;
}
function happening(node, moment, kind, text) {
  const item = element("li", kind, text), violation = run.explained[`${moment}/${node}`];
  if (text.startsWith("shows ")) onClick(item, () => explain("why", node, moment, text.slice(6)));
  if (text.startsWith("invariant") && violation !== undefined) onClick(item, () => showDerivation(violation));
  return item;
}
/** A button that shows or hides the tables of the protocols that a node runs. */
function foldButton(node, count) {
  const tables = `${count} ${count === 1 ? "table" : "tables"} of protocols`;
  const button = element("button", "fold", `${unfolded.has(node) ? "hide" : "show"} ${tables}`);
  button.onclick = () => {
    if (!unfolded.delete(node)) unfolded.add(node);
    showTables(chosen.moment, chosen.node, false);
  };
  return button;
}
function showTables(moment, node, scroll = true) {
  const nodes = stateAt(moment), same = compared(nodes, moment);
  const columns = nodes.map((state, who) => {
    const down = whyDown(who, moment);
    const lines = happenings(who, moment), tables = element("div");
    const more = lines.length > 12 ? [element("li", "", `and ${lines.length - 12} more`)] : [];
    const column = element("section", (who === node ? "chosen " : "") + (down ? "down" : ""), "",
      element("h2", "", run.nodes[who], element("small", "", down)),
      tables,
      element("ul", "happened", "",
        ...lines.slice(0, 12).map(([kind, text]) => happening(who, moment, kind, text)), ...more));
    const shared = comparisons.filter(one => one[1].includes(who)).map(one => one[0]);
    // A table that is empty now is shown, too, so that the others keep their places.
    const known = new Set([...holders.keys()].filter(one => holders.get(one).includes(who)).concat(shared));
    for (const [when, owner, collection] of run.unrecorded) if (owner === who && when <= moment) {
      known.delete(collection);
      tables.append(element("p", "", `${run.collections[collection]} is too large for the trace`));
    }
    const sorted = [...known].sort((a, b) => inOrder(run.collections[a], run.collections[b]));
    const own = sorted.filter(one => !inner.has(run.collections[one]));
    const others = sorted.filter(one => inner.has(run.collections[one]));
    const append = some => tables.append(...some.map(one => tableOf(who, one, state, same.get(who + "/" + one))));
    append(own);
    if (own.length && others.length) tables.append(foldButton(who, others.length));
    if (unfolded.has(who) || !own.length) append(others);
    return column;
  });
  panel.replaceChildren(...columns);
  if (!scroll) return;
  // Bring the node and what matters into view; only the panel scrolls.
  const column = columns[node];
  if (column && (column.offsetLeft < panel.scrollLeft ||
      column.offsetLeft + column.offsetWidth > panel.scrollLeft + panel.clientWidth))
    panel.scrollLeft = column.offsetLeft - 8;
  const row = panel.querySelector(".differs") || panel.querySelector(".added, .removed");
  if (row && (row.offsetTop < panel.scrollTop || row.offsetTop + 20 > panel.scrollTop + panel.clientHeight))
    panel.scrollTop = row.offsetTop - panel.clientHeight / 2;
}
