"""The version of a program does not depend on Python.  CI also runs this file on the newest one."""

import ast
import sys
from zlib import crc32

import pytest

from bloomish.checks.impure_functions import CLOCK, impure_reads
from bloomish.runtime.node.replica.code_digests import code_digest, known_digests
from bloomish.runtime.node.replica.untraced_code import modules_digest, untraced_modules
from bloomish.targets.module_loading import run_file

MAIN = """
{statement}
ROUNDING = {{"up": 1}}

def kind(net):
    import heapq
    from math import floor
    return floor({call}(net)) + heapq.nsmallest(1, ROUNDING.values())[0]
"""
RATES = "import time\ndef gross(net): return net * 119 // 100\n"
HAS_LAZY = sys.version_info >= (3, 15)
STORED = [
    ("import rates", "rates.gross", "ast:5b13232a0dbc", "ast:30965f35cd9a"),
    ("from rates import gross", "gross", "ast:bc228aebe8c1", "ast:56d9bb21bb19"),
    ("__lazy_modules__ = ['rates']; import rates", "rates.gross",
     "ast:5b13232a0dbc", "ast:ea332dcfae74"),
    *[
        ("lazy import rates", "rates.gross", "ast:5b13232a0dbc", "ast:ea332dcfae74"),
        ("lazy from rates import gross", "gross", "ast:bc228aebe8c1", "ast:8ffdf3e13640"),
    ] * HAS_LAZY,
]  # fmt: skip
"""An import, a call, the digest, and the one that release 0.11.0 has stored on Python 3.15."""


@pytest.fixture
def load(tmp_path):
    def load(main, rates=RATES):
        (folder := tmp_path / str(len([*tmp_path.iterdir()]))).mkdir()
        (folder / "shop").mkdir()
        for name in ("rates.py", "shop/rates.py", "shop/other.py"):
            (folder / name).write_text(rates)
        for name in ("rates", "shop", "shop.rates", "shop.other"):
            sys.modules.pop(name, None)
        (path := folder / f"main_{folder.name}.py").write_text(main)
        return run_file(path).kind

    return load


@pytest.mark.parametrize(("statement", "call", "digest", "stored"), STORED)
def test_a_digest_of_either_python_is_recognised(load, statement, call, digest, stored):
    function = load(source := MAIN.format(statement=statement, call=call))
    assert code_digest(function) == digest
    assert stored in known_digests(function)
    assert stored not in known_digests(load(source.replace('"up": 1', '"up": 2')))


@pytest.mark.parametrize(
    ("statements", "call"),
    [
        ("import rates", "rates.gross"),
        ("from rates import gross", "gross"),
        ("import shop.rates; import shop.other", "shop.rates.gross"),
        ("from shop import rates", "rates.gross"),
        ("import rates\nBY_LAND = {'no': lambda net: rates.gross(net)}", "BY_LAND['no']"),
    ],
)
def test_a_lazy_import_hides_no_code_from_the_version(load, statements, call):
    def version(header, rates):
        function = load(MAIN.format(statement=header + statements, call=call), rates)
        return code_digest(function), bool(untraced_modules(function, []))

    lazy = "__lazy_modules__ = ['rates', 'shop', 'shop.rates', 'shop.other']\n"
    edited = RATES.replace("119", "125")
    assert version(lazy, RATES) == version("", RATES) != version(lazy, edited)


@pytest.mark.parametrize("word", ["", *["lazy "] * HAS_LAZY])
def test_the_digest_of_whole_modules_is_that_of_each_python(load, word):
    function = load(MAIN.format(statement=f"{word}import rates", call="rates.gross"))
    assert modules_digest([function.__module__]) == "b2c08b3d3c95"


@pytest.mark.parametrize(
    ("statement", "call"), [("import time", "time.time"), ("from time import time", "time")]
)
def test_a_lazy_import_hides_no_clock_from_check(load, statement, call):
    function = load(f"__lazy_modules__ = ['time']\n{statement}\ndef kind(): return {call}()")
    assert [source for source, _ in impure_reads(function, set())] == [CLOCK]


def test_python_has_no_new_field_in_its_syntax_trees():
    """A new field would change all digests.  Leave it out of them, at least at its default."""
    kinds = (one for one in vars(ast).values() if isinstance(one, type(ast.AST)))
    fields = {
        f"{kind.__name__}.{name}" for kind in kinds for name in getattr(kind, "_fields", ())
    } - {"Import.is_lazy", "ImportFrom.is_lazy"}
    assert crc32(" ".join(sorted(fields)).encode()) == 2506221020
