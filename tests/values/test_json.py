"""The type `Json` in rules, in the simulator, and in the readers and writers of values."""

# fmt: off
import json
import logging
import re
from datetime import date
from typing import Any

import pytest

from bloomish import (
    Cluster,
    Json,
    Key,
    LWWRegister,
    Program,
    ProgramError,
    ProgramWarning,
    Refused,
    RequestFailed,
    Service,
    SetUnion,
    compile,
    operation,
    simulate,
    table,
    variables,
)
from bloomish.cli.main import run as run_command
from bloomish.ir.json import from_json, to_json
from bloomish.ir.json_documents import decode, decode_all, encode
from bloomish.lattices.values import Values
from bloomish.notation.column_types import column_type, parse_column
from bloomish.notation.lint import class_warnings
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.input import cell_parsing
from bloomish.runtime.input.json_values import json_value
from bloomish.runtime.input.postgresql_reader import _parser_for_type as postgresql_parser
from bloomish.runtime.input.postgresql_writer import postgresql_text
from bloomish.runtime.input.row_reader import RowReader
from bloomish.runtime.input.time_parsing import TimeParser
from bloomish.runtime.store.upgrade import UpgradeRefused
from tests.services.random_services import loaded
from tests.values.documents import VALUES, Copies, Documents, Note, cluster, exact
from tests.values.test_value_edges import stored

x = variables("x")
DOC = {"s": "a", "n": 2, "f": 2.5, "w": 2.0, "t": True, "l": [1, "b", 1], "o": {"k": None}}
DOC["big"] = 2**53 + 1
RULES = """
from datetime import date
from typing import Any
from bloomish import *
from bloomish import Json
from tests.values.documents import Note, merged
d, i, k, x = variables("d i k x")
class Rules(Program):
    given = input(d=Json, k=str)
    found = output(value={type_})
    found({head}) <= given(d, k) & {body}
"""


def rules(type_, head, body='(k != "")'):
    return loaded(RULES.format(type_=type_, head=head, body=body), "Rules")


def derived(cls, which):
    compiled = compile(cls)
    node = make_evaluator(compiled.program, compiled.externals, which=which)
    node.insert("given", [(encode(DOC), "s"), (None, "")])
    node.tick(0.0)
    return sorted(exact(decode_all(value)) for (value,) in node.contents("found"))


@pytest.mark.parametrize("which", ["reference", "auto"])
@pytest.mark.parametrize(
    ("type_", "head", "body", "values"),
    [
        ("Json", '[d["o"], d[k], d["l"][-2], d["l"][3], d["s"]["x"], d[0]]', '(k != "")',
         [[{"k": None}, "a", "b", None, None, None]]),
        ("Json", 'd["o"]', "(k == k)", [None, {"k": None}]),
        ("Json", '[d["w"].as_int(), d["f"].as_int(), d["t"].as_int(), d["n"].as_float()]',
         '(k != "")', [[2, None, None, 2.0]]),
        ("Json", '{k: d["t"].as_bool(), "a": {"b": [], "c": {}}, "d": date(2030, 1, 31)}',
         '(k != "")', [{"s": True, "a": {"b": [], "c": {}}, "d": "2030-01-31"}]),
        ("Json", 'when(k == "", 1, d["l"])', "(k == k)", [1, [1, "b", 1]]),
        ("Json", 'merged(d["o"], {"z": k})', '(k != "")', [{"k": None, "z": "s"}]),
        ("Json", '"text"', '(d == None)', ["text"]),
        ("Note", 'Note("a", {"b": 1})', '(k != "")', [["a", {"b": 1}]]),
        ("list[Json]", '[1, True]', '(k != "")', [[1, True]]),
        ("Json", "x", 'each(x, d["l"])', ["b", 1]),
        ("int", "i", 'each(x, d["l"], position=i) & (x == 1)', [0, 2]),
        ("str", "i", "each(i, x, d) & (x == 2)", ["n", "w"]),
        ("str", "i", "each(i, x, d) & (x < 3)", ["f", "n", "w"]),
        ("str", "i", "each(i, x, d) & (x == True)", ["t"]),
        ("str", "i", "each(i, x, d) & (x == 9007199254740993)", ["big"]),
        ("str", "i", "each(i, x, d) & (x == 9007199254740992)", []),
        ("str", "i", 'each(i, x, d) & (x >= "a")', ["s"]),
        ("str", "i", 'each(i, x, d) & (x == {"k": None})', ["o"]),
        ("str", "x", '(x == d["s"].as_str()) & (x != None)', ["a"]),
        ("str", "k", 'd["o"].keys().contains("k")', ["s"]),
        ("str", "k", 'notin(given({}, _)) & (d["s"] != "a")', [""]),
    ],
)
def test_rules_read_and_build_values(which, type_, head, body, values):
    assert derived(rules(type_, head, body), which) == sorted(map(exact, values))


def test_a_printed_and_a_stored_program_have_the_same_rules(tmp_path, capsys):
    head = '{k: [d["a"], 1.0, {"b": {}}], "c": Json(k)}'
    text = RULES.format(type_="Json", head=head, body='each(x, d) & (x == "a") & (d[0] > 1)')
    (tmp_path / "written.py").write_text(text)
    assert run_command(["show", str(tmp_path / "written.py")]) == 0
    program = loaded(text, "Rules").ir
    assert loaded(capsys.readouterr().out, "Rules").ir.rules == program.rules
    assert from_json(to_json(program)) == program


@pytest.mark.parametrize(
    ("type_", "head", "said"),
    [
        ("str", 'd["s"]', "as_str"),
        ("int", 'd["n"] + 1', "as_int"),
        ("int", 'd["n"].as_int()', "may be None"),
        ("bool", "d < d", "does not work on Json"),
        ("Json", "d.theme", r'write `d\["theme"\]`'),
        ("Json", "d.fence.cm", r'write `d\["fence"\]\["cm"\]`'),
        ("Json", 'd["a"].b.c.as_int()', r'write `d\["a"\]\["b"\]\["c"\]`'),
        ("Json", "k[0]", "only a value of type Json"),
        ("Json", "d[1:]", "slice"),
        ("SetUnion(Json)", "{d}", "no set holds a dict"),
    ],
)
def test_a_wrong_rule_is_refused(type_, head, said):
    with pytest.raises(ProgramError, match=said):
        rules(type_, head)


@pytest.mark.filterwarnings("ignore::bloomish.ProgramWarning")
@pytest.mark.parametrize("head", ["d", '{"a": k}'])
def test_a_rule_that_fills_an_any_column_gets_a_warning(head):
    (warning,) = class_warnings(rules("Any", head, "(d != k)"))
    assert warning.code == "dict-in-any" and "declare `value=Json`" in warning


def test_equal_values_have_one_form_and_others_differ():
    assert encode({"b": 1, "a": (2,)}) == encode({"a": [2], "b": 1}) == b'\xffjson:{"a":[2],"b":1}'
    assert len({*map(encode, VALUES)}) == len(VALUES)
    assert [exact(decode(encode(value))) for value in VALUES] == [*map(exact, VALUES)]


@pytest.mark.slow
@simulate(cluster, seeds=1, faults="none")
def test_a_service_gives_values_back(run):
    for number, value in enumerate(VALUES):
        run.ask("a-0", "put", number, value)
    rows = run.ask("a-0", "everything").rows
    assert [(type(row.doc), exact(row.doc)) for row in rows] == [
        (type(value), exact(value)) for value in VALUES
    ]
    assert exact(sorted(run.rows("a-0", "docs"))) == exact([*enumerate(VALUES)])
    notes = [Note("a", value) for value in VALUES]
    assert exact(run.ask("a-0", "echo", notes).rows[0].notes) == exact(notes)

    page = run.ask("a-0", "pages")
    paged = [*page.rows]
    while page.cursor:
        page = run.ask("a-0", "pages", cursor=page.cursor)
        paged += page.rows
    assert sorted(exact(row.doc) for row in paged) == sorted(map(exact, VALUES))

    run.ask("a-0", "put", 0, {"a": 1})
    run.ask("a-0", "patch", 0)
    assert run.ask("a-0", "get", 0).rows[0].doc == {"a": 1, "seen": True}
    for row in ('docs(0, {"seen": True, "a": 1})', 'docs(0, Json({"a": 1, "seen": True}))'):
        assert 'docs(0, Json({"a": 1, "seen": True}))' in run.why("a-0", row)
    with pytest.raises(Refused, match="forbidden") as refusal:
        run.ask("a-0", "put", 0, {"forbidden": True})
    assert exact(refusal.value.rows) == '[[{"forbidden": true}]]'
    too_deep = json.loads("[" * 201 + "]" * 201)
    for wrong in (b"1", {1: 2}, [date.min], {1}, float("nan"), "\ud800", too_deep):
        with pytest.raises(RequestFailed, match=r"the argument `doc`: .* is not of type Json"):
            run.ask("a-0", "put", 0, wrong)


@pytest.mark.slow
@simulate(Cluster(a=Documents * 3), seeds=1)
def test_invented_calls_agree_with_one_machine(run):
    run.invent()
    run.go(2)


@simulate(Cluster(a=Copies), seeds=1, faults="none")
def test_a_program_keeps_values_apart(run):
    run.insert("a-0", "event", *((value, 1) for value in VALUES))
    run.quiet()
    assert sorted(exact(doc) for (doc,) in run.rows("a-0", "seen")) == sorted(map(exact, VALUES))


@pytest.mark.slow
def test_a_dict_for_an_any_parameter_gets_a_warning_and_stays_pairs():
    class Untyped(Service):
        values = table(value=Any)
        put = operation(value=Any)
        values(x) <+ put(x)

    @simulate(Cluster(a=Untyped * 1), seeds=1, faults="none")
    def scenario(run):
        run.ask("a-0", "put", [1, [2]])
        with pytest.warns(ProgramWarning, match="(?s)a dict in the argument `value`.*`Json`"):
            run.ask("a-0", "put", [{"a": 1}])
        assert ((("a", 1),),) in [value for (value,) in run.rows("a-0", "values")]

    scenario()


def test_an_object_in_a_file_gets_a_warning_if_its_column_is_any(caplog):
    cell_parsing._warn_of_object.cache_clear()
    reader = RowReader("a.jsonl", "t", [parse_column("value", Any)], Values())
    with caplog.at_level(logging.WARNING):
        list(reader.rows(['{"value": [{"bytes": "00"}]}\n'], "jsonl"))
        assert not caplog.text
        list(reader.rows(['{"value": [{"a": 1}]}\n'] * 2, "jsonl"))
    assert len(re.findall("declare the column as `Json`", caplog.text)) == 1


@pytest.mark.parametrize("written", [Json, list[Json], Note, LWWRegister(Json)], ids=str)
def test_json_comes_back_from_other_types(written):
    type_ = column_type(written)
    for value in VALUES:
        by_type = {Json: value, list[Json]: [value], Note: ("a", value)}
        given = by_type.get(written, ((1, "a"), value))
        held = Values().conform_value(given, type_)
        text = json.dumps(json_value(held, type_))
        parsed = cell_parsing.json_to_typed_value(cell_parsing.parse_json(text), type_)
        assert Values().conform_value(parsed, type_) == held


def test_a_store_keeps_values_and_refuses_another_type(tmp_path):
    rows = [(encode(value), encode(value)) for value in VALUES]
    stored(tmp_path, rows, key=Key(Json), doc=Json)
    assert set(stored(tmp_path, key=Key(Json), doc=Json)) == set(rows)
    for other in (Any, bytes | None, str):
        with pytest.raises(UpgradeRefused):
            stored(tmp_path, key=Key(Json), doc=other)


def test_facts_are_encoded():
    class Settings(Program):
        settings = table(doc=Json)
        settings <= [({"a": []},), ("text",)]

    assert decode_all(Settings.ir.facts[0].rows) == (({"a": []},), ("text",))
    with pytest.raises(ProgramError, match="no set holds"):
        column_type(SetUnion((int, Json)))


def test_a_dump_of_postgresql_comes_back():
    column = parse_column("doc", Json)
    for value in VALUES:
        text = postgresql_text(json_value(encode(value), column.type), column.type)
        assert postgresql_parser(column.type, TimeParser())(text) == encode(value)
    with pytest.raises(ValueError, match="does not fit into a float"):
        postgresql_parser(column.type, TimeParser())('{"a": [0.1234567890123456789012345]}')
