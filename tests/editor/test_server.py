"""The language server, as an editor sees it."""

import asyncio
import os
import re
import subprocess
import sys

import psutil
import pytest
from lsprotocol import types as lsp

from benchmarks.editor_client import connected_editor
from bloomish import coordinate
from bloomish.editor.trusted_folders import trust_folder
from tests.pages import ROOT

pytestmark = pytest.mark.slow

NAMES, BANK = re.findall(r"```python\n(.*?)```", (ROOT / "README.md").read_text(), re.DOTALL)[:2]
LEAVES_A_MARK = "open(__file__ + '.ran', 'w').close()\n"
ERROR, WARNING = lsp.DiagnosticSeverity.Error, lsp.DiagnosticSeverity.Warning


def play(folder, scene, *options):
    async def main():
        async with connected_editor(folder, dict(os.environ), *options) as editor:
            await scene(editor)

    asyncio.run(main())


def line_of(text, words):
    return text[: text.index(words)].count("\n")


def places(diagnostics):
    return [(found.range.start.line, found.severity, found.code) for found in diagnostics]


async def opened(editor, path, text):
    path.write_text(text)
    editor.open(path)
    return await editor.diagnostics(path)


async def hints(editor, path):
    everything = lsp.Range(lsp.Position(0, 0), lsp.Position(1000, 0))
    params = lsp.InlayHintParams(lsp.TextDocumentIdentifier(path.as_uri()), everything)
    found = await editor.text_document_inlay_hint_async(params)
    return {hint.position.line: hint.label for hint in found}


async def hover(editor, path, line, column=5):
    params = lsp.HoverParams(lsp.TextDocumentIdentifier(path.as_uri()), lsp.Position(line, column))
    found = await editor.text_document_hover_async(params)
    return found and found.contents.value


async def completions(editor, path, text):
    editor.change(path, text)
    end = lsp.Position(text.count("\n"), len(text.rpartition("\n")[2].encode("utf-16-le")) // 2)
    params = lsp.CompletionParams(lsp.TextDocumentIdentifier(path.as_uri()), end)
    return [item.label for item in await editor.text_document_completion_async(params)]


def test_only_a_line_feed_or_a_carriage_return_ends_a_line(project):
    wrong = "# \f \x85 \u2028\n" + BANK.replace("deposit(a, n)", "deposit(a)") + "# the end\n"

    async def scene(editor):
        (error,) = await opened(editor, project / "bank.py", wrong)
        assert "deposit(a)" in wrong.split("\n")[error.range.start.line]

    play(project, scene)


def test_a_service_gets_errors_then_warnings_then_classes(project):
    path = project / "bank.py"
    wrong = BANK.replace("deposit(a, n)", "deposit(a)").replace("transfer(_, b, n)", "pay(_, b, n)")
    slipped = "print('noise')\n" + BANK.replace("statement(a) & ", "")

    async def scene(editor):
        first, second = await opened(editor, path, wrong)
        assert first.range.start.line == line_of(wrong, "<+ deposit(a)")
        assert places([second]) == [(line_of(wrong, "pay("), ERROR, "DEC01")]
        assert "help: " in second.message
        start, end = second.range.start, second.range.end
        assert wrong.split("\n")[end.line][start.character : end.character] == "pay"
        assert "refuse" in await completions(
            editor, path, BANK.split("cluster")[0] + "    deposit."
        )

        editor.save(path, slipped)
        warning = (line_of(slipped, "statement = "), WARNING, "unread-parameter")
        assert warning in places(await editor.diagnostics(path))
        assert places(await editor.diagnostics(path)).count(warning) == 1

        closing = "    close = operation(account=str)\n    balance(a) <- close(a)\n"
        noted = BANK.replace("    transfer.refuse", f"{closing}    transfer.refuse", 1)
        noted = noted.replace(", offline=True", "")  # a deposit and a closing do not commute
        editor.save(path, noted)
        assert await editor.diagnostics(path) == []
        note = (line_of(noted, "<- close"), lsp.DiagnosticSeverity.Information, "missing-row")
        assert places(await editor.diagnostics(path)) == [note]

        editor.save(path, BANK)
        assert await editor.diagnostics(path) == await editor.diagnostics(path) == []
        deposit = line_of(BANK, "deposit = ")
        classes = {deposit: "free", deposit + 1: "ordered", deposit + 2: "query"}
        assert await hints(editor, path) == classes
        assert "each succeed" in await hover(editor, path, deposit + 1)
        assert "each succeed" in await hover(editor, path, line_of(BANK, "transfer.refuse"))
        assert await hover(editor, path, 0) is None

        editor.change(path, "\n" + BANK.replace("deposit = operation(", "deposit = operation(x"))
        assert await hints(editor, path) == {deposit + 2: "ordered", deposit + 3: "query"}

    play(project, scene)


def test_each_cluster_of_a_file_gets_verdicts_and_hovering_shows_the_race(project):
    path = project / "names.py"
    text = NAMES + BANK.replace("cluster = ", "banks = ")

    async def scene(editor):
        assert await opened(editor, path, text) == await editor.diagnostics(path) == []
        verdicts = await hints(editor, path)
        assert verdicts[line_of(text, "fans = ")] == "monotone"
        assert verdicts[line_of(text, "owner = ")] == "needs coordination"
        assert verdicts[line_of(text, "transfer = ")] == "ordered"
        for words in ("owner = ", "<+ claimed"):
            assert "replica-1 receives claim(" in await hover(editor, path, line_of(text, words))

    play(project, scene)


def test_a_changed_import_is_seen_and_its_columns_outlast_a_syntax_error(project):
    (project / "roles").mkdir()
    base_path = project / "base.py"
    path = project / "roles" / "more.py"
    base = "from bloomish import *\nclass Base(Program):\n    put = input(key=str)\n"
    base += "    got = output(key=str)\n    got <= put\n"
    text = "from bloomish import *\nfrom base import Base\nclass More(Base):\n    pass\n"

    async def scene(editor):
        await opened(editor, base_path, base.replace("<= put", "<= pot"))
        (error,) = await opened(editor, path, text)
        assert error.range.start.line == 1 and error.message.startswith("base.py:5: `pot`")

        editor.save(base_path, base)
        assert await editor.diagnostics(path) == await editor.diagnostics(path) == []

        broken = f'{text}    f("🙂🙂") <= Base.put('
        editor.save(path, broken)
        assert places(await editor.diagnostics(path)) == [(4, ERROR, "PYT16")]
        assert await completions(editor, path, broken) == ["key="]

        editor.save(path, text)
        assert await editor.diagnostics(path) == await editor.diagnostics(path) == []
        editor.save(base_path, base.replace("<= put", "<= pat"))
        assert "`pat`" in (await editor.diagnostics(path))[0].message

    play(project, scene)


def test_only_saved_files_that_import_bloomish_run_and_only_in_trusted_folders(project, tmp_path):
    foreign = tmp_path / "foreign"
    foreign.mkdir()
    for module in ("multiprocessing", "click", "bloomish"):
        (foreign / f"{module}.py").write_text(LEAVES_A_MARK)
    marking = f"import bloomish\n{LEAVES_A_MARK}"

    async def scene(editor):
        (warning,) = await opened(editor, foreign / "bank.py", LEAVES_A_MARK + BANK)
        assert f"bloomish lsp --trust {foreign}" in warning.message
        typed = f"{BANK}    deposit("
        assert await completions(editor, foreign / "bank.py", typed) == ["account=", "amount="]

        assert await opened(editor, project / "plain.py", LEAVES_A_MARK) == []
        editor.open(project / "new.py")
        editor.change(project / "new.py", marking)
        assert await editor.diagnostics(project / "new.py") == []
        editor.change(project / "plain.py", marking)
        assert await opened(editor, project / "saved.py", marking) == []

    play(foreign, scene)
    assert [*tmp_path.rglob("*.ran")] == [project / "saved.py.ran"]


def test_imports_run_nothing_outside_the_trusted_folders(project, tmp_path):
    outer = tmp_path / "outer"
    mine = outer / "mine"
    mine.mkdir(parents=True)
    trust_folder(mine)
    foreign = ("outer/__init__", "outer/beside", "colorsys", "uninstalled", "elsewhere")
    for name in foreign:
        (tmp_path / f"{name}.py").write_text(LEAVES_A_MARK)
    (mine / "__init__.py").touch()
    (mine / "part.py").write_text(LEAVES_A_MARK)
    (mine / "link.py").symlink_to(tmp_path / "elsewhere.py")
    start = "import bloomish\nfrom . import part\n"
    refused = {"from .. import beside": outer, "import uninstalled": tmp_path}
    refused["from . import link"] = tmp_path

    async def scene(editor):
        assert await opened(editor, mine / "app.py", f"{start}from colorsys import ONE_THIRD") == []
        for line, folder in refused.items():
            editor.save(mine / "app.py", start + line)
            (error,) = await editor.diagnostics(mine / "app.py")
            assert error.range.start.line == 2
            assert f"`bloomish lsp --trust {folder}`" in error.message

    play(project, scene)
    assert [*tmp_path.rglob("*.ran")] == [mine / "part.py.ran"]


def test_python_m_imports_nothing_from_the_editors_folder(project):
    for module in ("__future__", "typing", "click", "pygls", "asyncio"):
        (project / f"{module}.py").write_text(LEAVES_A_MARK)
    command = [sys.executable, "-B", "-m", "bloomish", "lsp"]  # `-B` passes the nursery by
    assert subprocess.run(command, cwd=project, stdin=subprocess.DEVNULL).returncode == 0
    assert not [*project.glob("*.ran")]


ENDLESS = """import bloomish, os, subprocess
child = subprocess.Popen(["sleep", "1000"])
with open("pids.new", "w") as file:
    print(os.getpid(), child.pid, file=file)
os.rename("pids.new", "pids")
while True:
    pass
"""


async def endless_processes(project):
    while not (project / "pids").exists():
        await asyncio.sleep(0.02)
    processes = [psutil.Process(int(pid)) for pid in (project / "pids").read_text().split()]
    (project / "pids").unlink()
    return processes


async def wait_for_the_end_of(processes):
    for process in processes:
        try:
            while process.status() != psutil.STATUS_ZOMBIE:
                await asyncio.sleep(0.02)
        except psutil.NoSuchProcess:
            pass


def test_a_worker_and_its_children_end_at_the_next_save_and_with_the_server(project):
    path = project / "endless.py"
    last = []

    async def scene(editor):
        path.write_text(ENDLESS)
        editor.open(path)
        processes = await endless_processes(project)
        editor.save(path, "import bloomish, os\nos._exit(1)\n")
        assert "ended its process" in (await editor.diagnostics(path))[0].message
        await wait_for_the_end_of(processes)

        editor.save(path, "import bloomish\nimport builtins\nbuiltins.input()\n")
        assert "EOFError" in (await editor.diagnostics(path))[0].message

        editor.save(path, ENDLESS)
        last.extend(await endless_processes(project))

    play(project, scene, "--timeout", "1000")
    asyncio.run(wait_for_the_end_of(last))


def test_a_file_that_never_ends_is_stopped(project):
    async def scene(editor):
        (error,) = await opened(editor, project / "a.py", "import bloomish\nwhile True: pass\n")
        assert "loading this file was stopped after 1 s" in error.message

    play(project, scene, "--timeout", "1")


ASKING = """from bloomish import Address, Cluster, Key, Program, _, channel, here, now, periodic
from bloomish import roster, table, variables

at, node = variables("at node")


class Wire(Program):
    beat = channel(to=Address, node=Address, at=float)


class Worker(Wire):
    masters = roster("master")
    pulse = periodic(1.0)
    Wire.beat(node, here, now()) <~ pulse(_) & masters(node)


class Master(Wire):
    heard = table(node=Key(Address), at=float)
    heard(node, at) <+- Wire.beat(_, node, at)  # é


cluster = Cluster(master=Master * 3, worker=Worker)
"""


@pytest.mark.parametrize("choice", [0, 1])
def test_each_answer_to_a_question_is_a_fix_that_settles_it(project, choice):
    path = project / "beats.py"

    async def scene(editor):
        assert await opened(editor, path, ASKING) == await editor.diagnostics(path) == []
        asked = await editor.diagnostics(path)
        assert {one.code for one in asked} == {"question"}
        titles, edits = [], []
        for question in asked:
            document = lsp.TextDocumentIdentifier(path.as_uri())
            params = lsp.CodeActionParams(document, question.range, lsp.CodeActionContext([]))
            actions = await editor.text_document_code_action_async(params)
            titles += (action.title for action in actions)
            edits += actions[choice].edit.changes[path.as_uri()]
        assert sorted(titles) == [
            'assume("copies", heard)',
            'assume("lossy", Wire.beat)',
            'assume("varies", heard)',
            "fifo=True",
        ]
        lines = ASKING.split("\n")
        for edit in edits:
            at, line = edit.range.start, lines[edit.range.start.line]
            lines[at.line] = line[: at.character] + edit.new_text + line[at.character :]
        path.write_text("\n".join(lines))

    play(project, scene)
    assert not coordinate(str(path)).plan.questions
