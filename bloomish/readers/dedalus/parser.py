"""Parses `.ded` files into rules and facts, with one method per line of the grammar.

    clause   := 'include' STRING ';' | pred ';' | pred ':-' literal (',' literal)* ';'
    literal  := pred | expr
    pred     := ['notin'] IDENT '(' [column (',' column)*] ')' ['@next' | '@async' | '@' INT]
    column   := '_' | IDENT '<' IDENT '>' | sum
    expr     := sum ('=='|'!='|'<'|'>'|'<='|'>=') sum
    sum      := mul (('+'|'-') mul)* ;  mul := const (('*'|'/') const)*
    const    := STRING | ['-'] INT | IDENT

The notation is the one that Molly accepts (Alvaro, Rosen, Hellerstein, "Lineage-driven Fault
Injection", SIGMOD 2015). Molly's own parser nests expressions to the right, but passes them to C4
as text. C4 reads them with the usual precedence, and so does this parser.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any

from bloomish import ir
from bloomish.ir.errors import ProgramError
from bloomish.readers.places import Places
from bloomish.readers.places import dedalus_refusal as refusal

_TOKEN = re.compile(
    r"""
    (?P<space>\s+|//[^\n]*|/\*.*?\*/)
  | (?P<unclosed>/\*.*)
  | (?P<string>"[^"]*")
  | (?P<word>[A-Za-z0-9._?]+)
  | (?P<sign>:-|==|!=|<=|>=|.)
    """,
    re.VERBOSE | re.DOTALL,
)
_WHOLE = re.compile("[0-9]{1,40}")
_OPERATORS = (("==", "!=", "<", ">", "<=", ">="), ("+", "-"), ("*", "/"))
"""The binary operators, from the lowest precedence to the highest."""
_AGGREGATES = ("count", "max", "min", "sum")
_TIMES: dict[str, ir.Operator] = {"": "<=", "next": "<+", "async": "<~"}
_EXAMPLE = (
    'write a rule such as `p(X) :- q(X, _), notin r(X), X > 1;`, or a fact such as `p("a", 1)@1;`'
)
_FIXES = {
    "!": "write `!=` to compare, or `notin p(...)` to negate",
    "=": "write `==` to compare",
    ">": "write `!=` to compare, and an aggregate such as `count<X>` only in a head",
    "'": 'put text in double quotes: `"a"`',
    '"': 'close this text with `"`',
    "/*": "close a comment with `*/`",
    "#": "begin a comment with `//`, and write a location as an ordinary first column",
    ".": "end a statement with `;`",
    "<": "write `:-` after a head, and an aggregate such as `count<X>` in it",
}
"""What to write instead of a word that does not fit."""


@dataclass(frozen=True, slots=True)
class Include:
    """A reference to another file: `include "file.ded";`."""

    path: str
    span: ir.Span


Statement = ir.Rule | ir.Facts | Include


def parse(text: str, filename: str) -> Iterator[Statement]:
    """Yield all statements of a text. Raise an error for the first mistake."""
    parser = _Parser(text, filename)
    while parser.kind != "end":
        yield parser.statement()


class _Parser:
    def __init__(self, text: str, filename: str) -> None:
        self._places = Places(text, filename)
        self._tokens = [match for match in _TOKEN.finditer(text) if match.lastgroup != "space"]
        self._at = 0

    # ---------------------------------------------------------------- tokens

    @property
    def kind(self) -> str:
        return str(self._tokens[self._at].lastgroup) if self._at < len(self._tokens) else "end"

    @property
    def here(self) -> str:
        return self._tokens[self._at][0] if self._at < len(self._tokens) else ""

    @property
    def after(self) -> str:
        return self._tokens[self._at + 1][0] if self._at + 1 < len(self._tokens) else ""

    def take(self) -> str:
        self._at += 1
        return self._tokens[self._at - 1][0]

    def takes(self, word: str) -> bool:
        """Consume the next token if it is `word`, and return whether it was."""
        found = self.here == word
        self._at += found
        return found

    def expect(self, word: str) -> None:
        if not self.takes(word):
            raise self.wrong(f"`{word}`")

    def since(self, first: int) -> ir.Span:
        """Return the span from the token at the index `first` to the last consumed token."""
        last = max(min(self._at, len(self._tokens)) - 1, first)
        return self._places.at(self._tokens[first].start(), self._tokens[last].end())

    def wrong(self, expected: str) -> ProgramError:
        """Return the error for a token that does not fit."""
        place = min(self._at, len(self._tokens) - 1)
        here = "/*" if self.kind == "unclosed" else self.here[:60]
        shown = f"`{here}`" if here else "the end of the text"
        span = self._places.at(*self._tokens[place].span())
        span = replace(span, text=self._places.lines[span.line - 1].strip()[:200])
        fix = _FIXES.get(here, _EXAMPLE)
        return refusal(span, f"expected {expected}, but found {shown}", fix)

    # ------------------------------------------------------------ statements

    def statement(self) -> Statement:
        first = self._at
        if self.here == "include" and self.after[:1] == '"':
            self.take()
            path = self.take()[1:-1]
            self.expect(";")
            return Include(path, self.since(first))
        name, args, time = self.predicate(head=True)
        if self.takes(";"):
            span = self.since(first)
            if not time.isdigit():
                fix = f"write the only tick at which it holds, such as `{name}(...)@1;`"
                raise refusal(span, "this fact has no tick", fix)
            row = tuple(arg.value for arg in args if isinstance(arg, ir.Const))
            if len(row) < len(args):
                fix = 'put text in quotes: `"a"`'
                raise refusal(span, "the columns of a fact must be constants", fix)
            return ir.Facts(name, (row,), int(time), span)
        self.expect(":-")
        body = [self.literal()]
        while self.takes(","):
            body.append(self.literal())
        self.expect(";")
        span = self.since(first)
        if time not in _TIMES:
            fix = "write `@next`, `@async`, or no time for the same tick"
            raise refusal(span, "the head of a rule cannot have a fixed tick", fix)
        if not any(isinstance(literal, ir.Atom) for literal in body) or (
            time == "async" and not args
        ):
            fix = "begin heads that are sent, and some predicate of each body, with a location"
            raise refusal(span, "this rule has no location", fix)
        return ir.Rule("", name, args, _TIMES[time], tuple(body), span=span)

    def literal(self) -> ir.Literal:
        first = self._at
        negated = self.here == "notin" and self.after != "("
        self._at += negated
        if not negated and (self.kind != "word" or self.after != "("):
            test = self.expression()
            if not isinstance(test, ir.Binary) or test.op not in _OPERATORS[0]:
                raise self.wrong("a comparison such as `X > 1`")
            return ir.Condition(test, self.since(first))
        name, args, time = self.predicate(head=False)
        if time in ("next", "async"):
            fix = "in a body, write no time, or a fixed tick such as `@1`"
            raise refusal(self.since(first), f"only a head can have `@{time}`", fix)
        return ir.Atom(name, args, negated, int(time) if time else None, self.since(first))

    def predicate(self, head: bool) -> tuple[str, tuple[Any, ...], str]:
        """Return name, columns and time of a predicate."""
        if self.kind != "word" or self.after != "(":
            raise self.wrong("a predicate")
        args: list[ir.HeadArg] = []
        name = self.take()
        time = ""
        self.expect("(")
        while not self.takes(")"):
            if args and not self.takes(","):
                raise self.wrong("`,` or `)`")
            args.append(self.column(head))
        if self.takes("@"):
            if self.here not in ("next", "async") and not _WHOLE.fullmatch(self.here):
                raise self.wrong("`next`, `async`, or a tick such as `1`")
            time = self.take()
        return name, tuple(args), time

    # ----------------------------------------------------------- expressions

    def column(self, head: bool) -> ir.HeadArg:
        if not head and self.takes("_"):
            return ir.Wild()
        if not head or self.after != "<":
            return self.expression(1)
        if self.here not in _AGGREGATES:
            raise self.wrong(f"one of the aggregates {', '.join(_AGGREGATES)}")
        name = self.take()
        self.expect("<")
        value = self.expression(1)
        self.expect(">")
        return ir.Aggregate(name, value)  # type: ignore[arg-type]  # its name was checked

    def expression(self, level: int = 0) -> ir.Expr:
        """Parse an expression whose operators have at least the precedence `level`."""
        if level == len(_OPERATORS):
            return self.constant()
        left = self.expression(level + 1)
        while self.here in _OPERATORS[level]:
            sign: Any = self.take()
            left = ir.Binary("div" if sign == "/" else sign, left, self.expression(level + 1))
        return left

    def constant(self) -> ir.Expr:
        if self.kind == "string":
            return ir.Const(self.take()[1:-1])
        sign = -1 if self.after.isdigit() and self.takes("-") else 1
        word = self.here
        if self.kind != "word" or word == "_" or self.after == "(":
            raise self.wrong("a variable or a constant")
        if word.replace(".", "", 1).isdigit():
            if not _WHOLE.fullmatch(word) or int(word) >= 2**63:
                raise self.wrong("a whole number of 64 bits")
            return ir.Const(sign * int(self.take()))
        self.take()
        return ir.Var(word) if word[0] == "_" or word[0].isupper() else ir.Const(word)
