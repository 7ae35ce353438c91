"""Values of type `Json` on their way through real nodes, commands, files and HTTP."""

import asyncio
import json
import sqlite3
import subprocess
import sys
from contextlib import aclosing, closing

import pytest

from bloomish import launch
from bloomish.runtime.client.python_codegen import generate_python_client
from tests.pages import ROOT
from tests.runtime.operate.edits.sites import site_of
from tests.runtime.web.api.served import served
from tests.runtime.web.api.typescript import client_of, tsc
from tests.values import documents
from tests.values.documents import VALUES, Documents, exact

pytestmark = pytest.mark.slow
ROWS = exact([*enumerate(VALUES)])
TARGET = f"{documents.__file__}:cluster"
PIPELINE = f"{documents.__file__}:pipeline"


def lines_of(values):
    return "".join(json.dumps({"n": n, "doc": value}) + "\n" for n, value in enumerate(values))


def test_load_queries_edits_exports_and_a_backup(tmp_path):
    (tmp_path / "docs.jsonl").write_text(lines_of(VALUES))
    with site_of(tmp_path, TARGET, "a-0") as site:

        def succeeds(*words):
            status, text = site.run(*words)
            assert status == 0, text
            return text

        def stored():
            return exact(sorted(site.rows("docs"), key=lambda row: row[0]))

        succeeds("load", "docs", tmp_path / "docs.jsonl")
        assert stored() == ROWS
        for question in (
            "docs",
            "SELECT * FROM docs ORDER BY n",
            "SELECT n, coalesce(doc, doc) AS doc FROM docs ORDER BY n",
        ):
            found = json.loads(succeeds("query", question, "--format", "json"))
            assert exact([(row["n"], row["doc"]) for row in found]) == ROWS
        for question in (
            "SELECT doc ->> '$.theme' FROM docs WHERE doc ->> '$.mail.weekly[0]' = 1",
            'docs(_, doc) & (x == doc["theme"].as_str()) & (doc["mail"]["weekly"][0] == 1)',
        ):
            assert "dark" in succeeds("query", question)

        for question, form in (("docs", "csv"), ("docs", "json"), ("SELECT * FROM docs", "csv")):
            text = succeeds("query", question, "--format", form, "--exact")
            (tmp_path / f"out.{form}").write_text(text)
            succeeds("exec", "DELETE FROM docs", "--yes")
            succeeds("load", "docs", tmp_path / f"out.{form}")
            assert stored() == ROWS
        succeeds("exec", "INSERT INTO docs SELECT n + 100, doc FROM docs", "--yes")
        succeeds("exec", "DELETE FROM docs WHERE n < 100", "--yes")
        assert stored() == exact([*enumerate(VALUES, 100)])
        succeeds("exec", """UPDATE docs SET doc = '{"a": [1.0]}' WHERE n = 100""", "--yes")
        expected = exact([*enumerate([{"a": [1.0]}, *VALUES[1:]], 100)])
        assert stored() == expected

        succeeds("backup", tmp_path / "backup")
        site.stop("a-0")
        store = tmp_path / "a-0" / "a-0.sqlite"
        exported = succeeds("data", "export", store)
        assert '"doc": {"json": {"a": [1.0]}}' in exported
        command = [
            sys.executable,
            "-m",
            "bloomish",
            "data",
            "import",
            store,
            "--cluster",
            site.file,
        ]
        subprocess.run(command, input=exported, text=True, check=True, cwd=ROOT)
        site.start("a-0")
        assert stored() == expected
        site.stop("a-0")
        (tmp_path / "a-0").rename(tmp_path / "lost")
        succeeds("restore", tmp_path / "backup", "--data", tmp_path / "{node}")
        site.start("a-0")
        assert exact(site.nodes["a-0"].ask("everything", timeout=60).rows) == expected


def test_a_pipeline_brings_values_to_its_sinks(tmp_path):
    (tmp_path / "events.jsonl").write_text(lines_of(VALUES))
    with site_of(tmp_path, PIPELINE, "job-0", settings="coordinate = true") as site:
        status, text = site.run(
            "source", f"event={tmp_path}/events.jsonl", "--lateness", 0, "--end"
        )
        assert status == 0, text
        status, text = site.run("sink", f"copy={tmp_path}/out.sqlite", "--until-quiet")
        assert status == 0, text
    with closing(sqlite3.connect(tmp_path / "out.sqlite")) as database:
        rows = database.execute("SELECT n, doc FROM copy ORDER BY n").fetchall()
    assert exact([(n, json.loads(text or "null")) for n, text in rows]) == ROWS


def test_a_client_of_a_program_inserts_and_watches():
    async def main():
        async with launch(PIPELINE) as running, running.connect("job-0", 60) as node:
            watch = await node.watch("current")
            await node.insert("event", [(value, 1) for value in VALUES])
            watched = [(await anext(watch))[0] for _ in VALUES]
            return watched, [doc for (doc,) in await node.contents("seen")]

    for found in asyncio.run(main()):
        assert sorted(map(exact, found)) == sorted(map(exact, VALUES))


def test_a_typed_client_and_a_watch_tell_one_from_true():
    typed = {"__name__": "typed"}
    exec(generate_python_client(Documents.ir, "documents.py", blocking=False), typed)

    async def main():
        async with launch(TARGET) as running, running.connect("a-0", 60) as node:
            client = typed["Documents"](node)
            await client.put(1, {"a": 1}, timeout=60)
            answers = node.watch("get", 1)
            first = await anext(answers)
            await client.put(1, {"a": True}, timeout=60)
            second = await anext(answers)
            await answers.aclose()
            return [answer.rows[0].doc for answer in (first, second, await client.get(1))]

    assert exact(asyncio.run(main())) == '[{"a": 1}, {"a": true}, {"a": true}]'


DRIVE = """
import { Documents, type JsonValue } from "./documents.js";

declare const process: { argv: string[] };
const client = new Documents({ url: process.argv[2] ?? "" });
const doc: JsonValue = [{ bytes: "00" }, { $int: "1" }, 2n ** 70n, 1, 1.5, true, null, [], {}];
await client.put({ n: 100, doc });
await client.put({ n: 101, doc: (await client.get({ n: 100 })).rows[0]?.doc ?? null });
"""


def test_http_and_the_typescript_client(tmp_path):
    with served(TARGET) as api:
        for n, value in enumerate(VALUES):
            assert api.post("/put", json={"n": n, "doc": value}).ok
        rows = api.get("/everything?latest=true").json()["rows"]
        assert exact([(row["n"], row["doc"]) for row in rows]) == ROWS
        refused = api.post("/put", json={"n": 0, "doc": {"forbidden": True}})
        assert exact(refused.json()["rows"]) == '[[{"forbidden": true}]]'
        headers = {"Content-Type": "application/json"}
        assert api.post("/put", data='{"n": 0, "doc": [1e999]}', headers=headers).status_code == 422
        assert '"doc": {"description": "Any JSON value."}' in json.dumps(
            api.get("/openapi.json").json()
        )

        (tmp_path / "documents.ts").write_text(client_of(TARGET))
        (tmp_path / "package.json").write_text('{"type": "module"}')
        (tmp_path / "drive.ts").write_text(DRIVE)
        assert tsc(tmp_path, "drive.ts", "--target", "es2022", "--module", "es2022") == ""
        subprocess.run(["node", "drive.js", api.url], cwd=tmp_path, check=True, timeout=100)
        sent = [{"bytes": "00"}, {"$int": "1"}, 2**70, 1, 1.5, True, None, [], {}]
        assert exact(api.get("/get?n=101&latest=true").json()["rows"]) == exact([{"doc": sent}])


VERSION = """
from bloomish import *
from bloomish import Json

key, pairs, result, value = variables("key pairs result value")

@function
def as_object(pairs: Any) -> Json:
    return dict(pairs)

def echo(idempotency_key, value) -> Json:
    return [value, type(value).__name__]

class Settings(Service):
    {}

cluster = Cluster(a=Settings * 1)
"""
BEFORE = """
    settings = table(key=Key(str), value=Any)
    settings <= [("ada", (("a", 1), ("b", (True,))))]
    get = query().returns(value=Any)
    get.answer(value) <= get() & settings(_, value)
"""
AFTER = """
    settings = table(key=Key(str), value=Json)
    to_json = migration(settings=table(key=Key(str), value=Any))
    settings(key, as_object(pairs)) <+ to_json.settings(key, pairs)
    results = table(result=Json)
    work = task(echo, value=Json)
    work.due(value) <= settings(_, value) & notin(results(_))
    results(result) <+ work(_, result)
    find = query().returns(result=Json)
    find.answer(result) <= find() & results(result)
"""


def test_a_migration_turns_pairs_into_json_and_a_task_gets_it(tmp_path):
    async def first_rows(name, body, question):
        (tmp_path / name).write_text(VERSION.format(body.strip()))
        async with (
            launch(str(tmp_path / name), data=tmp_path / "data") as running,
            running.connect("a-0", 60) as node,
            aclosing(node.watch(question)) as answers,
        ):
            async for answer in answers:
                if answer.rows:
                    return answer.rows

    assert asyncio.run(first_rows("before.py", BEFORE, "get"))
    rows = asyncio.run(first_rows("after.py", AFTER, "find"))
    assert exact(rows) == exact([[[{"a": 1, "b": [True]}, "dict"]]])
