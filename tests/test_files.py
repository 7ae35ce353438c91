"""Commands read files as people save them, and keep users' text as text."""

import ast
import io
import json
import subprocess
import sys

import pytest

from bloomish.cli.main import run
from bloomish.cli.terminal_escaping import filter_streams, unfiltered_stream
from bloomish.runtime.operate import file_input
from bloomish.targets.program_loading import load
from bloomish.targets.roles_and_nodes import target_roles

SHOP = """from bloomish import Cluster, Key, Program, input, output, table, variables
n, item = variables("n item")
class Shop(Program):
    put = input(n=int, item=str)  # für C:\\Users\\new, we await "it" in async def \"\"\"
    kept = table(n=Key(int), item=str, durable=True)
    seen = output(n=int, item=str)
    kept(n, item) <= put(n, item)
    seen <= kept
cluster = Cluster(shop=Shop)
"""
CLUSTER = 'program = "shop.py"\ncoordinate = false\n[nodes]\nshop-0 = "127.0.0.1:1"\n'
ROW = {"table": "kept", "row": {"n": 1, "item": "thé"}}
IMPORT = ["data", "import", "shop-0.sqlite", "--cluster", "cluster.toml"]


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "shop.py").write_text(SHOP)
    (tmp_path / "cluster.toml").write_text(CLUSTER, "utf-8-sig", newline="\r\n")
    return tmp_path


@pytest.fixture
def command(monkeypatch, capsys):
    def call(*arguments, given=b""):
        monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(given)))
        return run(arguments), "".join(capsys.readouterr())

    return call


def process(*arguments, given=b""):
    line = [sys.executable, "-m", "bloomish", *arguments]
    done = subprocess.run(line, input=given, capture_output=True, timeout=120)
    return done.returncode, done.stdout.decode(), done.stderr.decode()


@pytest.mark.parametrize(
    ("suffix", "text"),
    [
        ("py", SHOP),
        ("ded", 'p("é")@1;\nq(X) :- p(X);\n'),
        ("dl", "+ p('é')\nq(X) <= p(X)\nprint(q(X))\n"),
        ("sql", "CREATE TABLE t (a TEXT);\nCREATE VIEW v AS SELECT a FROM t WHERE a = 'é';\n"),
    ],
    ids=lambda value: value[:3],
)
def test_a_program_is_the_same_however_it_is_saved(folder, suffix, text):
    (folder / f"plain.{suffix}").write_text(text)
    (folder / f"saved.{suffix.upper()}").write_text(text, "utf-8-sig", newline="\r\n")
    plain, saved = (
        load(name).programs[0].program for name in (f"plain.{suffix}", f"saved.{suffix.upper()}")
    )
    assert (saved.rules, saved.facts) == (plain.rules, plain.facts)
    assert [one.span.text for one in saved.rules] == [one.span.text for one in plain.rules]
    assert [one.doc for one in saved.collections] == [one.doc for one in plain.collections]


@pytest.mark.parametrize(
    "given",
    [
        f"{json.dumps(ROW)}\r\n\r\n".encode("utf-8-sig"),
        json.dumps([ROW], indent=2).encode(),
    ],
)
def test_an_import_of_nothing_empties_no_store_unless_asked(command, given):
    assert command(*IMPORT, given=given) == (0, "shop-0.sqlite: 1 row\n")
    status, said = command(*IMPORT, given=b"\n")
    assert status == 2 and "--allow-empty" in said
    assert command(*IMPORT, given=b'{"row": 1}')[0] == 2
    assert json.loads(command("data", "export", "shop-0.sqlite")[1]) == ROW
    assert command(*IMPORT, "--allow-empty")[0] == 0
    assert command("data", "export", "shop-0.sqlite") == (0, "")


@pytest.mark.parametrize(("read", "status"), [(1, 0), (2, 1)])
def test_the_clients_of_a_history_may_have_names(command, read, status):
    events = [("ida", "invoke", "write", 1), ("nemesis", "info", "kill", None)]
    events += [
        ("ida", "ok", "write", 1),
        ("tom", "invoke", "read", None),
        ("tom", "ok", "read", read),
    ]
    lines = [dict(zip(("process", "type", "f", "value"), one, strict=True)) for one in events]
    given = "\r\n".join(map(json.dumps, lines)).encode("utf-8-sig")
    found, said = command("history", "-", given=given)
    assert found == status and "2 operations" in said


@pytest.mark.parametrize("given", [b"", b"[]", b'{"process": "nemesis", "type": "info"}\n'])
def test_an_empty_history_is_no_success(command, given):
    status, said = command("history", "-", given=given)
    assert status == 3 and "nothing was tested" in said
    assert '"verdict": "unknown"' in command("history", "-", "--format", "json", given=given)[1]


@pytest.mark.slow
def test_a_feed_from_a_spreadsheet_keeps_the_declared_types_of_sql(folder):
    (folder / "m.sql").write_text(
        "CREATE TABLE t (id INTEGER PRIMARY KEY, zip TEXT, age INTEGER, vip BOOLEAN);\n"
        "CREATE VIEW v AS SELECT * FROM t;"
    )
    given = "Members\r\nZIP;Id;Age;VIP\r\n01067;1;30;WAHR\r\n2.50;2;;\r\n".encode("utf-16")
    feeding = "run", "m.sql", "--feed", "insert_t=-", "--until-quiet"
    _, rows, said = process(*feeding, "--encoding", "UTF16", given=given)
    assert '(1, "01067", 30, True' in rows and '(2, "2.50", None, None' in rows
    assert "NOTE: standard input:1: skipped as a title" in said


@pytest.mark.slow
def test_a_feed_without_rows_is_no_success():
    status, _, said = process("run", "shop.py", "--feed", "put=-", "--until-quiet")
    assert status == 1 and "standard input: there are no rows" in said


def test_a_large_feed_is_checked_with_progress_and_read_again(folder, monkeypatch):
    monkeypatch.setattr(file_input, "REPLAY_BUFFER", 100)
    (file := folder / "big.CSV").write_text("".join(f"{n},tea\n" for n in range(600)))
    shown = []
    feed = file_input.parse_feed("put=big.CSV", target_roles(load("shop.py")), shown.append)
    assert shown[-1] == "big.CSV: 512 rows checked"
    file.write_text("1,milk\n")
    assert list(feed.rows) == [(1, "milk")]


@pytest.mark.parametrize("blocking", [[], ["--blocking"]])
def test_a_comment_stays_text_in_the_generated_client(command, folder, blocking):
    (folder / 'a\\N"""await .py').write_text(SHOP)
    module = ast.parse(command("client", 'a\\N"""await .py', *blocking)[1])
    assert 'a\\N"""await .py' in ast.get_docstring(module)
    assert ast.get_docstring(module.body[-1].body[2]) == SHOP.split("# ")[1].split("\n")[0]


def test_any_names_give_a_client_that_works(command, folder):
    (folder / "odd.py").write_text(
        "from bloomish import *\n"
        "class Watch(Program):\n"
        "    node = input(self=int, self_=int)\n"
        "    a_b = output(self=int, self_=int)\n"
        "    aB = output(x=int, y=int)\n"
        "    a_b <= node\n"
    )
    made, inserted = {}, []

    class Node:
        def insert(self, *arguments):
            inserted.append(arguments)

    exec(command("client", "odd.py", "--blocking")[1], made)
    made["Watch_"](Node()).node_(1, 2)
    assert inserted == [("node", [(1, 2)])]
    assert (made["AB"]._fields, made["AB_"]._fields) == (("self_", "self__"), ("x", "y"))


def test_control_characters_are_shown_and_json_stays_valid(monkeypatch):
    written = io.BytesIO()
    monkeypatch.setattr("sys.stdout", io.TextIOWrapper(written, "ascii"))
    monkeypatch.setattr("sys.stderr", io.StringIO())
    filter_streams()
    print("é\x1b[31m\r\t")
    print(json.dumps("\x9b\u202e", ensure_ascii=False))
    unfiltered_stream(sys.stdout).write("\x1b[K")
    text, data, own = written.getvalue().decode().split("\n")
    assert (text, json.loads(data), own) == ("é\\u001b[31m\\u000d\t", "\x9b\u202e", "\x1b[K")
    assert data.isascii()


def test_a_name_is_text_in_the_status(folder):
    (folder / "cluster.toml").write_text(CLUSTER.replace("shop-0", '"db[/eu]\\u001b[2J-0"'))
    status, said, _ = process("status", "--cluster", "cluster.toml")
    assert status == 1 and said.count("db[/eu]\\u001b[2J-0") > 1 and "\x1b" not in said
