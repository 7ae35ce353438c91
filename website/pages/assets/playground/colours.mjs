// Colours the text of a program or a story, line by line.

import { element } from "./element.mjs";
import Prism from "./prism.mjs";

/** Yield the pieces of Prism's tokens, each with its innermost kind. */
function* pieces(token, kind = "") {
  if (typeof token === "string") yield [token, kind];
  else if (Array.isArray(token)) for (const one of token) yield* pieces(one, kind);
  else yield* pieces(token.content, token.alias ?? token.type);
}

/** Return the elements of each line.  A token, such as a docstring, may span several lines. */
export function coloured(text) {
  const lines = [[]];
  for (const [piece, kind] of pieces(Prism.tokenize(text, Prism.languages.python))) {
    piece.split("\n").forEach((part, index) => {
      if (index) lines.push([]);
      if (part) lines.at(-1).push(kind ? element("i", { className: kind }, part) : part);
    });
  }
  return lines;
}
