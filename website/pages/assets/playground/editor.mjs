// A text field with syntax colours that can light up lines.  It grows with its text, so the browser scrolls as usual.

import { coloured } from "./colours.mjs";
import { element } from "./element.mjs";

/** Return an element with the field; `changed` is called when the visitor types. */
export function editor(label, changed) {
  const field = element("textarea", { ariaLabel: label, spellcheck: false, wrap: "off", oninput: typed, onkeydown: indent });
  const behind = element("pre", { ariaHidden: "true" });
  const whole = element("div", { className: "editor" }, element("div", {}, behind, field));
  let lit = new Map();

  function typed() {
    lit = new Map();
    draw();
    changed();
  }

  /** Begin a new line below the text of the last one, as Python wants it. */
  function indent(event) {
    const [spaces] = field.value.slice(0, field.selectionStart).split("\n").at(-1).match(/^ */);
    if (event.key === "Enter" && spaces) {
      event.preventDefault();
      document.execCommand("insertText", false, `\n${spaces}`); // so that it can be undone
    }
  }

  function draw() {
    const lines = field.value.split("\n");
    field.rows = lines.length;
    field.cols = Math.max(40, ...lines.map((line) => line.length)) + 1;
    behind.replaceChildren(...coloured(field.value).map((line, index) => {
      return element("span", { className: lit.get(index + 1) ?? "" }, ...line, "\n");
    }));
  }

  return Object.assign(whole, {
    field,
    write(text) {
      field.value = text;
      lit = new Map();
      draw();
    },
    /** Light up lines: a map from their numbers to a class. */
    light(lines) {
      lit = lines;
      draw();
    },
    /** Scroll to a line if it is out of sight, or `always`; leave the page where it is. */
    show(line, always = false) {
      const top = behind.children[line - 1]?.offsetTop ?? 0;
      if (always || top < whole.scrollTop || top > whole.scrollTop + whole.clientHeight - 40) whole.scrollTop = top - 30;
    },
  });
}
