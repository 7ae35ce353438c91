// Builds elements. A value only ever becomes a text node or an attribute, never markup.

const flat = (children) =>
  children.flat(Infinity).filter((one) => one !== null && one !== undefined && one !== false);

/** Return an element. `kind` is a tag with classes, such as "td.number". Attributes may follow. */
export function el(kind, ...children) {
  const [tag, ...classes] = kind.split(".").filter(Boolean);
  const element = document.createElement(tag);
  if (classes.length) element.classList.add(...classes);
  if (children[0]?.constructor === Object) {
    for (const [name, value] of Object.entries(children.shift())) {
      if (flat([value]).length) element.setAttribute(name, value === true ? "" : value);
    }
  }
  element.append(...flat(children));
  return element;
}

/** Give an element these children. What has not changed stays, with its selection and its focus. */
export function show(parent, ...children) {
  patch(parent, [...el("div", null, children).childNodes]);
}

function patch(parent, wanted) {
  wanted.forEach((node, place) => {
    const old = parent.childNodes[place];
    if (!old) parent.append(node);
    else if (!old.cloneNode().isEqualNode(node.cloneNode())) old.replaceWith(node);
    else if (!old.isEqualNode(node)) patch(old, [...node.childNodes]);
  });
  while (parent.childNodes.length > wanted.length) parent.lastChild.remove();
}

export const card = (title, note, ...content) =>
  el("section.card", el("h2", title, note && el("span.dim", note)), content);

export const badge = (text, tone = "") => el(`span.badge.${tone}`, text);

export const nothing = (text) => el("p.dim.pad", text);

/** Return a table. A column is [heading, function from a row to its cell, class of the cell]. */
export function table(columns, rows, classOf = () => "") {
  const shown = columns.filter(Boolean);
  const head = shown.map(([title, , kind = ""]) => el(`th.${kind}`, { scope: "col" }, title));
  const cells = (row) => shown.map(([, cell, kind = ""]) => el(`td.${kind}`, null, cell(row)));
  const body = rows.map((row) => el(`tr.${classOf(row)}`, cells(row)));
  return el("div.scrolls", { tabindex: 0 }, el("table", el("thead", el("tr", head)), el("tbody", body)));
}

/** Return a message, with what it has between backticks as code. */
export const prose = (text) =>
  text.split(/`([^`\n]+)`/).map((part, place) => (place % 2 ? el("code", part) : part));

/** Return an error of the server, with its help. */
export const failure = (error) =>
  el("p.failure.pad", prose(error.message), error.help && el("span.cure", prose(error.help)));

export const href = (place) => `#${new URLSearchParams(place)}`;
