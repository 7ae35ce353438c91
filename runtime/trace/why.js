// The derivation of a row, at a click.
const derivation = document.getElementById("why");

/** A step and, once it is opened, those below it. `above` is the node and the tick of its parent. */
function stepOf(number, above, seen) {
  const [text, at, below] = run.steps[number];
  const line = element(below.length ? "summary" : "div", text.includes("[FAILS") ? "bad" : "", text,
    element("small", "", at === above ? "" : at));
  if (!below.length) return line;
  const details = element("details", "", "", line);
  const fill = () => {
    if (details.children.length === 1) details.append(...below.map(one => stepOf(one, at || above, seen)));
  };
  details.ontoggle = fill;
  if (!seen.has(number) && seen.size < 100) { seen.add(number); details.open = true; fill(); }
  return details;
}
function showDerivation(number, otherwise) {
  const close = element("button", "", "close");
  close.onclick = () => { derivation.hidden = true; };
  derivation.replaceChildren(close, number === undefined ? otherwise : stepOf(number, "", new Set()));
  derivation.hidden = false;
  derivation.scrollTop = 0;
}
/** Explain a row that a node got at a moment, or show the command that does. */
function explain(verb, node, moment, text) {
  const quoted = word => "'" + word.replaceAll("'", "'\\''") + "'";
  const tick = run.ticks.findLast(one => one[0] === node && one[1] <= moment);
  const command = `bloomish ${verb} ${quoted(text)} --trace ${quoted(run.file || "FILE")} ` +
    `--node ${quoted(run.nodes[node])}` + (tick ? ` --tick ${tick[2]}` : "");
  showDerivation(verb === "why" ? run.explained[`${moment}/${node}/${text}`] : undefined,
    element("div", "", `${run.unexplained || "This page does not have the answer."}\nAsk with:\n${command}`));
}
function onClick(item, action) {
  item.tabIndex = 0;
  item.onclick = action;
  item.onkeydown = event => { if (event.key === "Enter") action(); };
}
/** Explain a row of a table: why the node got it last, or why it lacks it. */
function explainRow(node, collection, row, isHeld) {
  const came = run.changes.findLast(([when, who, name, added]) =>
    when <= chosen.moment && who === node && name === collection && added.includes(row));
  const text = `${run.collections[collection]}(${run.rows[row]})`;
  if (isHeld && came) explain("why", node, came[0], text); else explain("why-not", node, chosen.moment, text);
}
