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

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any

from bloomish import ir
from bloomish.ir.errors import ProgramError
from bloomish.readers.source_positions import SourceText
from bloomish.readers.source_positions import dedalus_refusal as refusal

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
_INTEGER = re.compile("[0-9]{1,40}")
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
    parser = _DedalusParser(text, filename)
    while parser.token_kind != "end":
        yield parser.parse_statement()


class _DedalusParser:
    def __init__(self, text: str, filename: str) -> None:
        self._places = SourceText(text, filename)
        self._tokens = [match for match in _TOKEN.finditer(text) if match.lastgroup != "space"]
        self._at = 0

    # ---------------------------------------------------------------- tokens

    @property
    def token_kind(self) -> str:
        return str(self._tokens[self._at].lastgroup) if self._at < len(self._tokens) else "end"

    @property
    def current_token(self) -> str:
        return self._tokens[self._at][0] if self._at < len(self._tokens) else ""

    @property
    def next_token(self) -> str:
        return self._tokens[self._at + 1][0] if self._at + 1 < len(self._tokens) else ""

    def consume_token(self) -> str:
        self._at += 1
        return self._tokens[self._at - 1][0]

    def consume_if(self, word: str) -> bool:
        """Consume the next token if it is `word`, and return whether it was."""
        found = self.current_token == word
        self._at += found
        return found

    def expect_token(self, word: str) -> None:
        if not self.consume_if(word):
            raise self.unexpected_token_error(f"`{word}`")

    def span_from_token(self, first: int) -> ir.Span:
        """Return the span from the token at the index `first` to the last consumed token."""
        last = max(min(self._at, len(self._tokens)) - 1, first)
        return self._places.span_between(self._tokens[first].start(), self._tokens[last].end())

    def unexpected_token_error(self, expected: str) -> ProgramError:
        """Return the error for a token that does not fit."""
        place = min(self._at, len(self._tokens) - 1)
        here = "/*" if self.token_kind == "unclosed" else self.current_token[:60]
        shown = f"`{here}`" if here else "the end of the text"
        span = self._places.span_between(*self._tokens[place].span())
        span = replace(span, text=self._places.lines[span.line - 1].strip()[:200])
        fix = _FIXES.get(here, _EXAMPLE)
        return refusal(span, f"expected {expected}, but found {shown}", fix)

    # ------------------------------------------------------------ statements

    def parse_statement(self) -> Statement:
        first = self._at
        if self.current_token == "include" and self.next_token[:1] == '"':
            self.consume_token()
            path = self.consume_token()[1:-1]
            self.expect_token(";")
            return Include(path, self.span_from_token(first))
        name, args, time = self.parse_predicate(head=True)
        if self.consume_if(";"):
            span = self.span_from_token(first)
            if not time.isdigit():
                fix = f"write the only tick at which it holds, such as `{name}(...)@1;`"
                raise refusal(span, "this fact has no tick", fix)
            row = tuple(arg.value for arg in args if isinstance(arg, ir.Const))
            if len(row) < len(args):
                fix = 'put text in quotes: `"a"`'
                raise refusal(span, "the columns of a fact must be constants", fix)
            return ir.Facts(name, (row,), int(time), span)
        self.expect_token(":-")
        body = [self.parse_literal()]
        while self.consume_if(","):
            body.append(self.parse_literal())
        self.expect_token(";")
        span = self.span_from_token(first)
        if time not in _TIMES:
            fix = "write `@next`, `@async`, or no time for the same tick"
            raise refusal(span, "the head of a rule cannot have a fixed tick", fix)
        if not any(isinstance(literal, ir.Atom) for literal in body) or (
            time == "async" and not args
        ):
            fix = "begin heads that are sent, and some predicate of each body, with a location"
            raise refusal(span, "this rule has no location", fix)
        return ir.Rule("", name, args, _TIMES[time], tuple(body), span=span)

    def parse_literal(self) -> ir.Literal:
        first = self._at
        negated = self.current_token == "notin" and self.next_token != "("
        self._at += negated
        if not negated and (self.token_kind != "word" or self.next_token != "("):
            test = self.parse_expression()
            if not isinstance(test, ir.Binary) or test.op not in _OPERATORS[0]:
                raise self.unexpected_token_error("a comparison such as `X > 1`")
            return ir.Condition(test, self.span_from_token(first))
        name, args, time = self.parse_predicate(head=False)
        if time in ("next", "async"):
            fix = "in a body, write no time, or a fixed tick such as `@1`"
            raise refusal(self.span_from_token(first), f"only a head can have `@{time}`", fix)
        return ir.Atom(
            name, args, negated, int(time) if time else None, self.span_from_token(first)
        )

    def parse_predicate(self, head: bool) -> tuple[str, tuple[Any, ...], str]:
        """Return name, columns and time of a predicate."""
        if self.token_kind != "word" or self.next_token != "(":
            raise self.unexpected_token_error("a predicate")
        args: list[ir.HeadArg] = []
        name = self.consume_token()
        time = ""
        self.expect_token("(")
        while not self.consume_if(")"):
            if args and not self.consume_if(","):
                raise self.unexpected_token_error("`,` or `)`")
            args.append(self.parse_column(head))
        if self.consume_if("@"):
            if self.current_token not in ("next", "async") and not _INTEGER.fullmatch(
                self.current_token
            ):
                raise self.unexpected_token_error("`next`, `async`, or a tick such as `1`")
            time = self.consume_token()
        return name, tuple(args), time

    # ----------------------------------------------------------- expressions

    def parse_column(self, head: bool) -> ir.HeadArg:
        if not head and self.consume_if("_"):
            return ir.Wild()
        if not head or self.next_token != "<":
            return self.parse_expression(1)
        if self.current_token not in _AGGREGATES:
            raise self.unexpected_token_error(f"one of the aggregates {', '.join(_AGGREGATES)}")
        name = self.consume_token()
        self.expect_token("<")
        value = self.parse_expression(1)
        self.expect_token(">")
        return ir.Aggregate(name, value)

    def parse_expression(self, level: int = 0) -> ir.Expr:
        """Parse an expression whose operators have at least the precedence `level`."""
        if level == len(_OPERATORS):
            return self.parse_constant()
        left = self.parse_expression(level + 1)
        while self.current_token in _OPERATORS[level]:
            sign: Any = self.consume_token()
            left = ir.Binary("div" if sign == "/" else sign, left, self.parse_expression(level + 1))
        return left

    def parse_constant(self) -> ir.Expr:
        if self.token_kind == "string":
            return ir.Const(self.consume_token()[1:-1])
        sign = -1 if self.next_token.isdigit() and self.consume_if("-") else 1
        word = self.current_token
        if self.token_kind != "word" or word == "_" or self.next_token == "(":
            raise self.unexpected_token_error("a variable or a constant")
        if word.replace(".", "", 1).isdigit():
            if not _INTEGER.fullmatch(word) or int(word) >= 2**63:
                raise self.unexpected_token_error("an integer of 64 bits")
            return ir.Const(sign * int(self.consume_token()))
        self.consume_token()
        return ir.Var(word) if word[0] == "_" or word[0].isupper() else ir.Const(word)
