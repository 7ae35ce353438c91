"""Finds the position of a clause in a SQL text.

sqlglot knows the positions of identifiers, literals and function names, but not of the clauses
around them. So this module goes back through the tokens, from the first known position to the
keyword of the clause.
"""

from bisect import bisect
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from sqlglot import exp
from sqlglot.tokenizer_core import Token

from bloomish.ir import Span
from bloomish.readers.source_positions import SourceText

MOST_TOKENS = 60
"""How far a keyword may be from the first known position of its clause."""


@dataclass(frozen=True)
class TokenizedSql(SourceText):
    """A text with its tokens."""

    tokens: tuple[Token, ...] = ()
    origins: Sequence[int] = ()
    """If a template has made the text: for each line, the line of the template."""

    def original_line(self, line: int) -> int:
        """Return the line in the file that a line of the text comes from."""
        return (self.origins[line - 1] if line <= len(self.origins) else line) + self.first_line - 1

    def span_between(self, start: int, end: int) -> Span:
        """Return the span of the characters from `start` to `end`."""
        return replace(
            super().span_between(start, end), line=self.original_line(self.line_number_at(start))
        )

    @cached_property
    def _token_offsets(self) -> list[int]:
        return [token.start for token in self.tokens]

    def node_span(self, node: exp.Expr, *keywords: str) -> Span:
        """Return the position of a node, from the nearest of `keywords` before it, if given."""
        if not keywords and isinstance(node, exp.GroupConcat):
            keywords = ("GROUP_CONCAT", "STRING_AGG", "LISTAGG")
        elif not keywords and isinstance(node, exp.Func):
            keywords = (node.sql_name().upper(),)
        marks = [
            (expr.meta["start"], expr.meta["end"]) for expr in node.walk() if expr.meta.get("end")
        ]
        if not marks:
            parent = node.parent
            return self.node_span(parent, *keywords) if parent is not None else Span(self.filename)
        first, last = (bisect(self._token_offsets, at) - 1 for at in (min(marks)[0], max(marks)[1]))
        first, last = self._extend_to_balanced(self._preceding_keyword_index(first, keywords), last)
        return self.span_between(self.tokens[first].start, self.tokens[last].end + 1)

    def _preceding_keyword_index(self, first: int, keywords: Sequence[str]) -> int:
        """Return the index of the nearest of `keywords` at or before the token `first`.

        A keyword has one or two words. If none is found, return `first`.
        """
        for place in range(first, max(first - MOST_TOKENS, -1), -1):
            if self.tokens[place].text == ";":
                break
            word, *more = (token.text.upper() for token in self.tokens[place : place + 2])
            if any(keyword in (word, " ".join((word, *more))) for keyword in keywords):
                return place
        return first

    def _extend_to_balanced(self, first: int, last: int) -> tuple[int, int]:
        """Extend a range of tokens until each bracket in it has a partner.

        Words such as DESC, which sqlglot gives no position, may stand before a closing bracket.
        """
        signs = {"(": 1, ")": -1}
        depth = sum(signs.get(token.text, 0) for token in self.tokens[first : last + 1])
        while depth < 0 < first and self.tokens[first - 1].text == "(":
            first = first - 1
            depth = depth + 1
        while depth > 0 and last + 1 < len(self.tokens):
            last += 1
            depth += signs.get(self.tokens[last].text, 0)
        return first, last
