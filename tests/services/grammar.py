"""The types and expressions from which `composed_services.py` makes its rules.

In a form, `<int>` is any expression of that type, and `$int$` is one that has a variable.  `T` is
one type of the service, the same in the whole form.  `E` is the type of its lattices' elements.
"""

from enum import Enum
from typing import NamedTuple

from bloomish import Lattice, function, morphism


class Colour(Enum):
    RED = "a"
    BLUE = "b"


class Point(NamedTuple):
    left: int
    name: str


class Span(Lattice):
    carrier = (int, int)
    bottom = (2**63 - 1, -(2**63))

    def merge(a, b):
        return min(a[0], b[0]), max(a[1], b[1])

    @morphism
    def is_wide(a) -> bool:
        return a[0] < 1


@function
def mirrored(n: int) -> int:
    return 3 - n


HEAD = """\
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from typing import Any, Literal
from uuid import UUID

from bloomish import *
from bloomish import Json, unique
from tests.services.grammar import Colour, Point, Span, mirrored

"""
CONSTANTS = {
    "int": ["0", "1", "2", "3"],
    "str": ['"a"', '"b"', '"A"', '"d"'],
    "bytes": ['b"a"', 'b"b"', 'b""'],
    "UUID": ["UUID(int=1)", "UUID(int=2)", "UUID(int=3)"],
    "date": ["date(2030, 1, 31)", "date(2030, 2, 1)", "date(2030, 2, 2)"],
    "Colour": ["Colour.RED", "Colour.BLUE"],
    "Point": ['Point(1, "a")', 'Point(1, "b")', 'Point(0, "a")'],
    "float": ["0.5", "1.0", "2.0"],
    "Decimal": ['Decimal("1")', 'Decimal("1.5")', 'Decimal("2")'],
    "datetime": [f"datetime(2030, 1, {day}, tzinfo=UTC)" for day in (1, 2, 3)],
    "timedelta": ["timedelta(days=1)", "timedelta(days=2)", "timedelta(0)"],
    "Address": ['"a"', '"b"'],
    'Literal["a", "b"]': ['"a"', '"b"'],
    "tuple[int, str]": ['(1, "a")', '(2, "a")', '(1, "b")'],
    "bool": ["True", "False"],
    "int | None": ["None", "1", "2"],
    "list[int]": ["()", "(1,)", "(2, 1)", "(0, 3, 0)"],
    "Any": ["1", "2", "3", '"a"', '"b"', "2.5", "(1, 2)"],
    "SetUnion(int)": ["{1}", "{1, 2}", "{0, 3}"],
    "Json": [
        f"Json({text})"
        for text in ('{"a": 1, "b": "a"}', '{"a": True, "b": [1, 1.0]}', "1", "1.0", "[]", "{}")
    ],
}
"""Each type has so few values that the arguments of calls meet the rows of tables."""
SPLITTING = list(CONSTANTS)[:7]
"""The types by which a service can be partitioned."""
ORDERED = list(CONSTANTS)[:14]
NARROWER = {
    "str": ["Colour", "Address", 'Literal["a", "b"]'],
    "float": ["int"],
    "Decimal": ["int"],
    "int | None": ["int"],
    "Any": [name for name in CONSTANTS if name != "Json"],
    "Json": ["int", "str"],
}
"""The other types that a head may put into a column."""

FORMS = {
    "int": [
        *("$int$ + <int>", "$int$ - <int>", "$int$ * 2", "-$int$", "$int$ % 2", "$int$ // 2"),
        *("div($int$, 2)", "abs($int$)", "mirrored($int$)", "size($str$)", "size($list[int]$)"),
        *("$Point$.left", "size($SetUnion(int)$ | {0})", "field($tuple[int, str]$, 0, int)"),
    ],
    "str": ["$str$.lower()", "$str$ + <str>", "$Point$.name", 'formatted("{}", $int$)'],
    "float": ["$float$ + <float>", "$int$ / 2", "$float$ * 2"],
    "Decimal": ["$Decimal$ + <Decimal>", "$Decimal$ * <int>"],
    "date": ["$date$ + timedelta(days=1)", "$datetime$.date()"],
    "datetime": ["$datetime$ + <timedelta>"],
    "timedelta": ["$date$ - <date>", "$timedelta$ + <timedelta>"],
    "bytes": ["$bytes$ + <bytes>"],
    "Point": ["Point($int$, <str>)"],
    "tuple[int, str]": ["($int$, <str>)", "(<int>, $str$)"],
    "list[int]": ["($int$, <int>)"],
    "SetUnion(int)": ["{$int$}", "$SetUnion(int)$ | $SetUnion(int)$"],
    "bool": ["<test>"],
    "test": [
        *("$T$ < <T>", "$T$ <= <T>", "$T$ > <T>", "$T$ >= <T>", "$T$ == <T>", "$T$ != <T>") * 2,
        *("$T$ > $T$", "$T$ <= $T$") * 2,
        *("either(<test>, <test>)", "not_(<test>)", "not_(<test> & <test>)", "$bool$ == True"),
        *("$Any$ == <Any>", "$Any$ != $Any$", "$int | None$ == None", "$int | None$ > <int>"),
        *("$str$.startswith(<str>)", "one_of($int$, [0, 2])", "$SetUnion(int)$.contains(<int>)"),
    ],
}
WITH_JSON = {
    "Json": ['$Json$["a"]', "$Json$[<str>]", "$Json$[<int>]", 'Json({"a": $int$, "b": [<Json>]})'],
    "test": [
        *("$Json$ == <Json>", "$Json$ != <Json>", "$Json$ == None", '$Json$["a"] >= <int>'),
        *("$Json$.as_int() == <int>", '$Json$["b"] == <str>', "$Json$.keys().contains(<str>)"),
    ]
    * 3,
}
"""The further forms of a service that has the type `Json`."""
OF_ORDERED = ["when(<test>, $T$, <T>)", "greatest($T$, <T>)"]
"""The forms of each type with an order."""
FAILING = ["2 // $int$"]
"""Only heads have these.  In a body, it may depend on the plan whether a call fails."""
AGGREGATES = {
    "int": ["count()", "count($T$)", "sum_($int$)", "index($T$)", "index($T$, per=$int$)"],
    "float": ["avg($int$)", "sum_($float$)"],
    "Decimal": ["sum_($Decimal$)"],
    "list[int]": ["collect($int$)"],
    "Any": ["collect($T$)", "min_($T$)"],
}
PICKING = [
    *("min_($T$)", "max_($T$)") * 3,
    *("choose($T$)", "argmin($T$, by=$int$)", "argmax($T$, by=$int$)"),
]
"""The aggregates of each type with an order."""

# A lattice: the forms of its values, and those of tests.  `L` is the lattice.
LATTICES = {
    "SetUnion(E)": (["{<E>}"], ["$L$.contains(<E>)", "size($L$) > 1"]),
    "Max(E)": (["<E>"], ["$L$ >= <E>"]),
    "Min(int)": (["<int>"], ["$L$ < <int>"]),
    "Bool": (["<test>", "False"], ["$L$ == True"]),
    "MapUnion(E, Max(int))": (["{<E>: <int>}"], ["$L$.contains_key(<E>)", "$L$.at(<E>) > 1"]),
    "Pair(Max(int), SetUnion(E))": (
        ["(<int>, {<E>})"],
        ["$L$.first() > 1", "$L$.second().contains(<E>)"],
    ),
    "Lex(Max(int), SetUnion(E))": (
        ["(<int>, {<E>})"],
        ["$L$.version() > 1", "$L$.value().contains(<E>)"],
    ),
    "Antichain(SetUnion(int), E)": (
        ["({<int>}, <E>)"],
        ["$L$.size() > 1", "$L$.values().contains(<E>)"],
    ),
    "VectorClock": (['{"a": <int>}', '{"b": <int>}'], ['$L$.dominates({"a": 1})']),
    "LWWRegister(E)": (['((<int> * 1.0, "a"), <E>)'], ["$L$.value() == <E>"]),
    "MVRegister(E)": (['({"a": <int>}, <E>)', '({"b": <int>}, <E>)'], ["$L$.size() > 1"]),
    "GCounter": (['{"a": <int>}', '{"b": <int>}'], ["$L$.value() > 2"]),
    "PNCounter": (['({"a": <int>}, {"b": <int>})'], ["$L$.value() < 0"]),
    "ORSet(E)": (
        ['({(<E>, ("a", <int>))}, {(<E>, ("a", 0))})'],
        ["$L$.contains(<E>)", "$L$.size() > 1"],
    ),
    "Span": (["(<int>, <int>)"], ["$L$.is_wide()"]),
}
