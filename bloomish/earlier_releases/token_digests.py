"""Recognises a function by the digest that release 0.1.0 stored for it.

That digest was made from tokens, and from the `repr` of constants.  So it depends on the version of
Python, which splits f-strings since 3.12, and on the hash seed, which orders sets.  A store records
neither the version nor the seed.  So the function is unchanged if any of the possible digests fits.
"""

import ast
import inspect
import io
import logging
import math
import re
import textwrap
import tokenize
from collections.abc import Iterator
from itertools import accumulate, islice, permutations, product
from typing import Any

from bloomish.ir.python_source_lookup import package_of, parse_definition
from bloomish.runtime.node.replica.code_digests import CONSTANTS, short_hash

log = logging.getLogger("bloomish.store")

MOST = 50_000
"""How many orders of sets are tried."""
OUR_FUNCTIONS: dict[str, str] = {
    "bloomish.programs.membership:majority": "ast:f38ea1cdb128",
    "bloomish.programs.membership:step": "ast:d4fc201619f8",
    "bloomish.programs.multipaxos:above": "ast:ff9cfbbf0fc7",
    "bloomish.programs.multipaxos:after": "ast:824bb88318d2",
    "bloomish.programs.multipaxos:gaps": "ast:a2e44f2cd2d4",
    "bloomish.programs.sharding:shard_of": "ast:0cfb5895b768",
    "bloomish.programs.state.leaderboard:first": "ast:d5d308d638e7",
    "bloomish.programs.turns:batched": "ast:1364ea347e80",
}
"""The digests that bloomish's own functions had in 0.1.0.  Stores of that release have only the
paths of these functions.
"""


class _TooManyCandidates(Exception):
    """There are too many possible texts."""


def matches_legacy_digest(external: Any, stored: str) -> bool:
    """Return whether release 0.1.0 may have given this digest to a function or class."""
    try:
        for as_in_3_11 in (False, True):
            lines = list(_candidate_texts(external, set(), as_in_3_11))
            if math.prod(map(len, lines)) > MOST:
                raise _TooManyCandidates
            if any(short_hash("\n".join(texts)) == stored for texts in product(*lines)):
                return True
    except _TooManyCandidates:
        log.warning(
            "%s is taken as unchanged: release 0.1.0 gave it another digest in each process",
            external.__qualname__,
        )
        return True
    return False


def _candidate_texts(external: Any, seen: set[str], as_in_3_11: bool) -> Iterator[list[str]]:
    """Yield the possible texts of each part of the digest."""
    yield ["\n".join(_source_tokens(textwrap.dedent(inspect.getsource(external)), as_in_3_11))]
    methods = [external] if inspect.isfunction(external) else vars(external).values()
    functions = (getattr(method, "__func__", method) for method in methods)
    for method in filter(inspect.isfunction, functions):
        scope = inspect.getclosurevars(method).globals
        if as_in_3_11:
            names = set(_python311_co_names(getattr(parse_definition(method), "body", []), method))
            scope = {name: used for name, used in method.__globals__.items() if name in names}
        for name, used in sorted(scope.items()):
            if name in seen:
                continue
            seen.add(name)
            if isinstance(used, CONSTANTS):
                yield [f"{name} = {text}" for text in _possible_reprs(used)]
            elif package_of(used) == package_of(external):
                yield from _candidate_texts(inspect.unwrap(used), seen, as_in_3_11)


def _python311_co_names(node: Any, function: Any) -> Iterator[str]:
    """Yield the names that Python 3.11 has in `co_names`, which excludes names of inner scopes."""
    if isinstance(node, ast.Name):
        if node.id not in (*function.__code__.co_varnames, *function.__code__.co_cellvars):
            yield node.id
    elif isinstance(node, ast.Attribute):
        yield node.attr
    if hasattr(node, "generators"):
        inner = [node.generators[0].iter]
    elif isinstance(node, (ast.Lambda, ast.FunctionDef)):
        inner = node.args.defaults
    elif isinstance(node, ast.AnnAssign):
        inner = [node.value] if node.value else []
    else:
        inner = node if isinstance(node, list) else list(ast.iter_child_nodes(node))
    for child in inner:
        yield from _python311_co_names(child, function)


def _possible_reprs(value: Any) -> list[str]:
    """Return what `repr` may have returned for a constant."""
    text = repr(value)
    if not isinstance(value, (tuple, frozenset)) or not value:
        if not isinstance(value, (str, bytes)) and re.search(r" at 0x\w+>", text):
            raise _TooManyCandidates
        return [text]
    items = [_possible_reprs(item) for item in value]
    if isinstance(value, tuple) and all(len(texts) == 1 for texts in items):
        return [text]
    if type(value) is tuple:
        found = (
            f"({', '.join(combination)}{',' * (len(combination) == 1)})"
            for combination in product(*items)
        )
    elif type(value) is frozenset:
        orders = (combination for order in permutations(items) for combination in product(*order))
        found = (f"frozenset({{{', '.join(combination)}}})" for combination in orders)
    else:
        raise _TooManyCandidates
    return [text, *islice((variant for variant in found if variant != text), MOST)]


def _source_tokens(source: str, whole_strings: bool) -> Iterator[str]:
    """Yield the tokens of Python code without comments and docstrings."""
    starts = [0, *accumulate(map(len, io.StringIO(source)))]
    statement: list[tuple[int, str]] = []
    opened: list[int] = []
    for word in tokenize.generate_tokens(io.StringIO(source).readline):
        kind = tokenize.tok_name[word.type]
        if whole_strings and kind == "FSTRING_START":
            opened.append(starts[word.start[0] - 1] + word.start[1])
        elif opened:
            if kind == "FSTRING_END":
                text = source[opened.pop() : starts[word.end[0] - 1] + word.end[1]]
                statement += [] if opened else [(tokenize.STRING, text)]
        elif kind in ("INDENT", "DEDENT"):
            yield kind
        elif kind == "NEWLINE":
            if [type_ for type_, _ in statement] != [tokenize.STRING]:
                yield from (text for _, text in statement)
                yield "\n"
            statement = []
        elif kind not in ("COMMENT", "NL"):
            statement.append((word.type, word.string))
