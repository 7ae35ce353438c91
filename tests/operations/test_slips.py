"""An operator errs: a wrong folder, a foreign cluster, a full disk, or a kill at any step.

No command may lose a file that it was not asked to replace.  An output that a command replaces is
the old one or the new one afterwards, and never a part of either.
"""

import json
import os
import re
import shutil
import tempfile
from contextlib import closing
from functools import cache
from pathlib import Path

import click
import pytest

from bloomish import BloomishError
from bloomish.cli.main import COMMANDS
from bloomish.programs.log.interface import Configuration
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.tls import Credentials
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.operate.backup import BackupReplicas
from bloomish.runtime.operate.edits import bulk_load, edit_sender
from bloomish.runtime.operate.export import kubernetes
from bloomish.runtime.operate.import_checks import require_complete_export
from bloomish.runtime.operate.pipes.file_pipes import FileSink
from bloomish.runtime.store.export_import import export_rows
from tests.command_line_page import commands
from tests.operations.cashbook import TO_CENTS, Following, refusal, restored, version, words
from tests.operations.slips import (
    FAULTS,
    FULL,
    Killed,
    command,
    each_fault,
    each_full_disk,
    each_kill,
    files,
)
from tests.pages import ROOT
from tests.runtime.operate.continuous.test_continuous import brisk, pay
from tests.runtime.operate.edits.sites import site_of
from tests.runtime.operate.pipes.test_ends import COLUMNS, results
from tests.runtime.operate.test_whole_backups import RELAY, RELAYS
from tests.torture.test_torture import ONE_PLACE
from tests.waiting import until

__all__ = ["brisk"]
pytestmark = pytest.mark.slow


NOTES = '''"""A program that begins with a docstring, as its output then does."""
from bloomish import Program, table
class Notes(Program):
    notes = table(text=str)
'''
TOLD = """
told(Node, X)@async :- tell(Self, Node, X);
told(Node, X)@next :- told(Node, X);
pre(Self, X) :- wanted(Self, X);
wanted(Self, X)@next :- wanted(Self, X);
post(Node, X) :- told(Node, X);
tell("a", "b", 1)@1;
wanted("b", 1)@1;
"""


@pytest.fixture
def kept(tmp_path):
    """Return a folder with what an operator keeps: a store, backups, and a continuous backup."""
    (folder := tmp_path / "kept").mkdir()
    with site_of(folder, version(tmp_path), "book-0") as site:
        with Following(site, folder / "backups") as backup:
            pay(site, "old")
            backup.now()
        assert site.run("backup", folder / "nightly.backup")[0] == 0
    return folder


def test_a_wrong_folder_or_a_foreign_cluster_costs_no_file(kept, tmp_path):
    before = files(kept)
    (other := tmp_path / "other").mkdir()
    with site_of(other, version(tmp_path), "book-0") as site:
        pay(site, "foreign")
        for path in (one for one in before if before[one]):
            assert site.run("backup", path)[0] == 2, path
        assert "backup of another cluster" in site.run("backup", kept / "nightly.backup")[1]
        assert site.run("node", "book-0", "--trace", kept / "cluster.toml")[0] == 2
        assert site.run("restore", kept / "backups", "--data", kept / "book-0")[0] == 2
        assert site.run("export", "kubernetes", kept, "--insecure")[0] == 2
        with pytest.raises(BloomishError, match="backup of another cluster"):
            with Following(site, kept / "backups", keep=0.001) as backup:
                backup.now()
        assert files(kept) == before
        for folder in (kept, kept / "book-0"):
            with Following(site, folder, keep=0.001) as backup:
                backup.now()
            assert site.run("certificates", folder)[0] == 0
            assert site.run("export", "systemd", folder, "--insecure")[0] == 0
    assert files(kept).items() >= before.items()
    with restored(tmp_path, kept / "nightly.backup") as site:
        assert site.run("backup", kept / "nightly.backup")[0] == 0


def test_an_export_that_was_cut_short_is_neither_imported_nor_restored(kept, tmp_path, monkeypatch):
    store, file, pieces = kept / "book-0" / "book-0.sqlite", kept / "cluster.toml", []
    with monkeypatch.context() as patch:
        patch.setattr("bloomish.cli.data.write_data", pieces.append)
        command("data", "export", store)
    whole = "".join(pieces)
    interrupted = ["".join(pieces[:count]) for count in (1, len(pieces) // 2, len(pieces) - 1)]
    lines = whole.splitlines(keepends=True)
    for given in (*interrupted, lines[0], "".join(lines[:-1])):
        assert command("data", "import", store, "--cluster", file, given=given)[0] == 2
    assert command("data", "export", store) == (0, whole)
    assert command("data", "import", store, "--cluster", file, given=whole)[0] == 0

    export, program = (
        tmp_path / "rows.jsonl",
        BackupReplicas.from_cluster_file(ClusterFile.read(file)).groups[0].version.program,
    )
    for count in range(len(lines)):
        with pytest.raises(BloomishError, match="only a part of an export"):
            require_complete_export(lines[:count], program, export)
    export.write_text("".join(lines[:-1]))
    assert "lacks the last line" in refusal(tmp_path, export)
    export.write_text("".join(sorted(one for one in lines if '"balance"' not in one[:20])))
    with restored(tmp_path, export) as site:  # a user may still change an export
        assert words(site) == ["old"] and not site.rows("balance")


def test_no_command_takes_rows_from_a_foreign_cluster_or_a_foreign_store(kept, tmp_path):
    store, file = kept / "book-0" / "book-0.sqlite", kept / "cluster.toml"
    stored = command("data", "export", store)
    before = files(kept)
    (other := tmp_path / "other").mkdir()
    (rows := tmp_path / "rows.csv").write_text("account,word,cents\n1,foreign,99\n")
    with site_of(other, version(tmp_path), "book-0") as site:
        pay(site, "foreign")
        paid = site.rows("payments")
        for words_ in (
            ("restore", kept / "nightly.backup", "--send"),
            ("restore", kept / "nightly.backup", "--data", other / "{node}"),
            ("members", "remove", "book-0", "--force"),
            ("members", "replace", "book-0"),
            ("members", "add", "book-1"),
            ("load", "payments", rows),
            ("exec", "DELETE FROM payments WHERE owner = 'ann'", "--yes"),
            ("admin", "drop-hidden", "payments"),
            ("source", f"payments={rows}", "--until-quiet"),
            ("sink", f"payments={kept / 'nightly.backup'}", "--until-quiet"),
        ):
            assert site.run(*words_)[0] in (1, 2), words_
        for words_ in (
            *("repair --from book-0", "drop-hidden --all", "give-up 1", "reset-time"),
            *("accept-version", "idle payments", "lost-calls --forget", "skip --all"),
            "commits unlock --all",
        ):
            assert site.run("admin", *words_.split())[0] in (0, 1, 2), words_
        assert site.run("found")[0] in (0, 1, 2)
        assert site.rows("payments") == paid
    status, exported = command("data", "export", other / "book-0" / "book-0.sqlite")
    assert status == 0 and "foreign" in exported
    for path in before:
        for given in (exported, ""):
            assert command("data", "import", path, "--cluster", file, given=given)[0] == 2, path
    (tmp_path / "notes.py").write_text(NOTES)
    for path in (store, file, kept / "nightly.backup"):
        assert command("coordinate", tmp_path / "notes.py", "-o", path)[0] == 2, path
    for _ in range(2):  # its own output is replaced
        assert command("coordinate", tmp_path / "notes.py", "-o", tmp_path / "out.py")[0] == 0
    assert command("new", kept)[0] == 2
    after = files(kept)
    assert after.keys() >= before.keys() and command("data", "export", store) == stored
    assert all(after[path] == before[path] for path in before if path.parent != store.parent)


RESTORE_STEPS = pytest.mark.parametrize("every", [3, pytest.param(1, marks=pytest.mark.campaign)])
"""A restore writes each of its stores in the same way."""


@FAULTS
@RESTORE_STEPS
def test_a_fault_at_any_step_of_a_backup_or_a_restore_costs_no_file(kept, tmp_path, fault, every):
    nightly, before = kept / "nightly.backup", files(kept)
    del before[nightly]
    shutil.copytree(kept / "book-0", tmp_path / "site" / "book-0")

    with site_of(tmp_path / "site", version(tmp_path), "book-0") as site:
        pay(site, "new")
        last = nightly.read_bytes()
        for _ in each_fault(fault, kept, lambda _: site.run("backup", nightly)):
            if nightly.read_bytes() != last:
                last = nightly.read_bytes()
                with restored(tmp_path, nightly) as new:
                    assert words(new) == ["new", "old"]
    before[nightly] = nightly.read_bytes()
    for _ in each_fault(
        fault, kept, lambda n: site.run("restore", nightly, "--data", kept / f"{n}"), every
    ):
        assert files(kept).items() >= before.items()


@FAULTS
@RESTORE_STEPS
def test_nor_at_any_step_of_a_backup_of_all_nodes(tmp_path, fault, every):
    (program := tmp_path / "relay.py").write_text(RELAY)
    (kept := tmp_path / "kept").mkdir()
    backup, rows = kept / "backup", {}

    def restore(folder):
        return site.run("restore", backup, "--data", folder / "{node}")

    def sent_in(folder):
        lines = export_rows(folder / "source-0" / "source-0.sqlite", TABLES, None)
        return sum(json.loads(line).get("table") == "sent" and '"row"' in line for line in lines)

    with site_of(tmp_path, str(program), *RELAYS) as site:
        site.nodes["source-0"].insert("put", [(1,)])
        assert site.run("backup", backup)[0] == 0
        site.nodes["source-0"].insert("put", [(2,)])
        for steps in each_fault(fault, kept, lambda _: site.run("backup", backup)):
            assert restore(folder := tmp_path / f"checked {steps}")[0] == 0
            rows[steps] = sent_in(folder)
    assert {*rows.values()} == {1, 2} and sorted(rows.values()) == [*rows.values()]

    for path in files(tmp_path / "source-0"):
        assert not path.stat().st_size or site.run("backup", path)[0] == 2
    (tmp_path / "source-0").rename(tmp_path / "aside")  # now only the last nodes are in the way
    before = files(tmp_path)
    status, said = restore(tmp_path)
    assert status == 2 and "overwrites nothing" in said and files(tmp_path) == before
    for _ in each_fault(fault, kept, lambda steps: restore(kept / f"{steps}"), every):
        assert files(tmp_path).items() >= before.items()


@FAULTS
def test_certificates_and_exports_can_be_repeated_after_any_fault(tmp_path, fault, monkeypatch):
    # So many exports would take minutes with the real wheel and real syncs.
    monkeypatch.setattr(
        kubernetes, "build_wheel", lambda: ("bloomish-0-py3-none-any.whl", b"wheel")
    )
    monkeypatch.setattr(os, "fsync", lambda descriptor: None)
    # This looks at each module of the process, and a worker has thousands.
    monkeypatch.setattr(kubernetes, "program_files", cache(kubernetes.program_files))
    (program := tmp_path / "relay.py").write_text(RELAY)
    settings = '[tls]\nfolder = "certificates"'
    with site_of(tmp_path, str(program), "source-0", settings=settings, begins=False) as site:
        for steps in each_fault(
            fault, tmp_path, lambda n: site.run("certificates", tmp_path / f"{n}")
        ):
            folder = tmp_path / f"{steps}"
            while (done := site.run("certificates", folder))[0]:
                (folder / re.search(r"Or remove (\S+),", done[1])[1]).unlink()
            assert Credentials.from_folder(folder, "source-0").days_left() > 1000

        folder = folder.rename(tmp_path / "certificates")
        (folder / "ca.pem.new").write_text("mine")
        before = {path: one for path, one in files(folder).items() if path.suffix != ".pem"}
        for _ in each_fault(fault, folder, lambda _: site.run("certificates", folder, "--renew")):
            assert files(folder).items() >= before.items()
            assert Credentials.from_folder(folder, "source-0").days_left() > 1000

        def export(name):
            return site.run("export", "kubernetes", tmp_path / f"export {name}")

        assert export("old")[0] == 0
        with (tmp_path / "export old" / "Dockerfile").open("a") as file:
            file.write("RUN mine\n")
        before = files(tmp_path / "export old")
        for _ in each_fault(fault, tmp_path, lambda _: export("old"), every=4):
            assert files(tmp_path / "export old") == before
        for steps in each_fault(fault, tmp_path, export, every=4):
            assert export(steps)[0] == 0


@FAULTS
def test_an_import_leaves_the_old_rows_or_the_new_ones(tmp_path, fault, monkeypatch):
    (program := tmp_path / "relay.py").write_text(RELAY)
    with site_of(tmp_path, str(program), *RELAYS) as site:
        site.nodes["source-0"].insert("put", [(1234567,)])
        until(lambda: site.rows("got", "sink-0"))
    store, found = tmp_path / "sink-0" / "sink-0.sqlite", set()

    def exported(path):
        return "\n".join(export_rows(path, TABLES, None))

    def imported(text, path=store):
        monkeypatch.setattr("bloomish.cli.data.input_lines", lambda: iter(text.splitlines()))
        return site.run("data", "import", path)

    old, before = exported(store), files(tmp_path)
    for text, path in [
        (exported(tmp_path / "source-0" / "source-0.sqlite"), store),
        ("", store),
        (old, shutil.copy(program, tmp_path / "sink-1.sqlite")),
        (old, shutil.copy(program, store.with_suffix(".jsonl"))),
    ]:
        assert imported(text, path)[0] == 2
        assert path == store or path.read_text() == RELAY
    assert exported(store) == old
    assert files(tmp_path).keys() >= before.keys()
    new = old.replace("1234567", "7654321")

    def into_a_copy(steps):
        return imported(new, shutil.copytree(store.parent, tmp_path / f"{steps}") / store.name)

    for steps in each_fault(fault, tmp_path, into_a_copy):
        # This process may still hold the locks that a killed one would have lost.
        left = shutil.copytree(tmp_path / f"{steps}", tmp_path / f"{steps} left") / store.name
        found.add(exported(left))
        assert imported(new, left)[0] == 0 and exported(left) == new
    assert found == {old, new}


@FAULTS
def test_a_new_project_is_finished_after_any_fault_and_takes_no_used_folder(tmp_path, fault):
    def contents(folder):
        return {path.name: content for path, content in files(folder).items()}

    assert command("new", tmp_path / "whole" / "shop")[0] == 0
    whole = contents(tmp_path / "whole")
    for steps in each_fault(fault, tmp_path, lambda n: command("new", tmp_path / f"{n}" / "shop")):
        folder = tmp_path / f"{steps}" / "shop"
        assert (left := contents(folder)).items() <= whole.items()
        assert command("new", folder)[0] == (2 if left == whole else 0)
        assert contents(folder) == whole
    (folder / "README.md").unlink()
    (folder / "shop.py").write_text("mine")
    before = files(tmp_path)
    for path in (folder, folder / "shop.py", tmp_path / "whole"):
        assert command("new", path)[0] == 2 and files(tmp_path) == before


AUTHORS = [(number, f"author {number}", None) for number in range(24)]


@pytest.fixture
def library(tmp_path, monkeypatch):
    """Yield a service with one author.  Its file `authors.csv` takes several steps."""
    monkeypatch.setattr(bulk_load, "STEP", 100)
    monkeypatch.setattr(edit_sender, "LARGEST", 300)
    lines = (f"{number},{name}\n" for number, name, _ in AUTHORS[1:])
    (tmp_path / "authors.csv").write_text("".join(["author,name\n", *lines]))
    with site_of(tmp_path, "library.py:library", "replica-0") as site:
        assert site.run("exec", "INSERT INTO authors VALUES (0, 'author 0', NULL)", "--yes")[0] == 0
        yield site


def sweep(site, fault, *words):
    if fault == "full":
        return each_full_disk(site, "replica-0", lambda: site.run(*words, "--timeout", 1))
    return each_kill(lambda: site.run(*words), fault=Killed if fault == "killed" else fault)


@pytest.mark.parametrize("fault", ["full", "killed"])
def test_a_load_keeps_whole_steps_and_can_be_repeated(library, fault):
    counts = []
    for _ in sweep(library, fault, "load", "authors", library.folder / "authors.csv"):
        counts.append(len(rows := library.rows("authors")))
        assert rows == AUTHORS[: len(rows)]
    assert counts == sorted(counts) and counts[-1] == len(AUTHORS) and len({*counts}) > 2


def test_an_interrupted_load_says_how_far_it_got(library):
    said = set()
    for status, text in sweep(
        library, KeyboardInterrupt, "load", "authors", library.folder / "authors.csv"
    ):
        loaded = re.search(r"loaded (\d+) of 23 rows", text)
        assert status == 0 or (status == 130 and "interrupted" in text), text
        said.add(int(loaded[1]) if loaded else text)
        assert not loaded or int(loaded[1]) < len(library.rows("authors"))
    assert "bloomish: interrupted before any row was loaded\n" in said and len(said) > 4


def test_a_load_changes_nothing_with_a_full_temporary_folder_or_a_wrong_file(library, monkeypatch):
    for path in (library.file, library.folder / "replica-0" / "replica-0.mark", library.folder):
        assert library.run("load", "authors", path)[0] == 2
    monkeypatch.setattr(tempfile, "TemporaryFile", lambda: open("/dev/full", "r+b", 0))  # noqa: SIM115
    status, said = library.run("load", "authors", library.folder / "authors.csv")
    assert status == 74 and "make room" in said and library.rows("authors") == AUTHORS[:1]


@pytest.mark.parametrize("fault", ["full", "killed"])
def test_an_exec_in_several_parts_changes_all_its_rows_or_none(library, fault):
    assert library.run("load", "authors", library.folder / "authors.csv")[0] == 0
    new = [(number, name, 1900) for number, name, _ in AUTHORS[:-1]]
    statements = "UPDATE authors SET born = 1900", "DELETE FROM authors WHERE author = 23"
    found = [library.rows("authors") for _ in sweep(library, fault, "exec", *statements, "--yes")]
    old = found.count(AUTHORS)
    assert old > 1 and found[old:] == [new] * (len(found) - old) and found[-1] == new


def test_a_change_of_members_loses_no_call_whenever_it_fails(tmp_path):
    names, paid = ("book-0", "book-1", "book-2"), []

    def members():
        ((configuration,),) = site.rows("serving.order.log.roll", "book-0")
        return dict(Configuration(*configuration).members)

    def change(*words, patience=60):
        return lambda: site.run("members", *words, "--timeout", patience)

    def goes_on():
        paid.append(f"word {len(paid):03}")
        pay(site, paid[-1])
        assert [word for _, word, _ in site.rows("payments", "book-0")] == paid

    def renew(name):
        site.stop(name)
        shutil.rmtree(tmp_path / name)
        site.start(name)

    with site_of(tmp_path, version(tmp_path), *names) as site:
        goes_on()
        for _ in each_kill(change("remove", "book-2"), lambda: "book-2" not in members()):
            goes_on()
        renew("book-2")
        for _ in each_kill(change("add", "book-2"), lambda: "book-2" in members(), every=2):
            goes_on()
        assert change("add", "book-2")()[0] == 0
        before = members()
        renew("book-2")
        replace = change("replace", "book-2", patience=2)
        for status, said in each_full_disk(site, "book-2", replace):
            assert status != 1 or "not done within 2 s" in said
            goes_on()
        assert members().items() - before.items() == {("book-2", members()["book-2"])}
        until(lambda: len(site.rows("payments", "book-2")) == len(paid))


def test_a_backup_with_the_files_of_another_version_keeps_the_running_one(tmp_path):
    """After `kubectl rollout undo`, the backup's pod still has the files of the bad release."""
    with site_of(tmp_path, version(tmp_path), "book-0", settings='name = "books"') as site:
        pay(site, "old")
        site.install(version(tmp_path, scale=100, more=TO_CENTS))
        status, said = site.run("backup", tmp_path / "backup")
        assert status == 0, said
    with restored(tmp_path, tmp_path / "backup") as site:
        assert site.rows("payments") == [(1, "old", 5)]


@FAULTS
def test_a_sink_has_each_result_once_after_any_fault(tmp_path, fault):
    def write(steps):
        with closing(FileSink(str(tmp_path / f"{steps}.jsonl"))) as sink:
            try:
                last = max((one.number for one in sink.open("out", COLUMNS)), default=0)
                for number in range(last + 1, 4):
                    sink.write(*results(number, number))
            except OSError:
                return (74,)
        return (0,)

    for steps in each_fault(fault, tmp_path, write):
        assert write(steps) == (0,)
        lines = (tmp_path / f"{steps}.jsonl").read_text().splitlines()
        assert [json.loads(line)["n"] for line in lines] == [1, 2, 3]
    (own := tmp_path / "mine.jsonl.cursors").write_text("mine")
    with pytest.raises(BloomishError, match="is not replaced"):
        write("mine")
    assert own.read_text() == "mine"


@pytest.mark.parametrize(
    "words",
    [
        "coordinate notes.py -o",
        "sim notes.py --seed 1 --trace",
        "trace run.jsonl -o",
        *(
            pytest.param(words, marks=pytest.mark.campaign)
            for words in (
                "check bloomish.programs.cart:destructive --page",
                "ldfi told.ded --nodes a,b --eot 3 --eff 2 --trace",
                "ldfi told.ded --nodes a,b --eot 3 --eff 2 --lineage",
                "book synchronous_replication --page",
            )
        ),
    ],
)
def test_an_output_is_the_old_one_or_the_new_one_and_never_a_foreign_file(
    tmp_path, monkeypatch, words
):
    monkeypatch.chdir(tmp_path)
    Path("notes.py").write_text(NOTES)
    Path("told.ded").write_text(TOLD)
    command(*"sim notes.py --seed 1 --trace run.jsonl".split())

    def write(name):
        """Status 1 or 3 is a verdict, and no failure of the command."""
        status = command(*words.split(), name)[0]
        return (0 if status in (1, 3) else status,)

    assert write("notes.py") == (2,) and Path("notes.py").read_text() == NOTES
    assert write("output") == (0,)
    new = Path("output").read_bytes()
    for fault in (FULL, Killed()):
        Path("output").write_bytes(old := new + b"old")
        found = [
            Path("output").read_bytes()
            for _ in each_fault(fault, tmp_path, lambda _: write("output"))
        ]
        assert found[0] == old != found[-1] and len({*found}) == 2


@FAULTS
def test_a_history_is_the_old_one_or_the_new_one_and_never_a_foreign_file(
    tmp_path, monkeypatch, fault
):
    async def no_processes(*arguments):
        """Start no nodes.  They would take seconds, and write only to a temporary folder."""

    def torture(_):
        status = command(
            "torture", "--no-coordinate", f"{ONE_PLACE}:durable", "--histories", tmp_path
        )[0]
        return (0 if status in (1, 3) else status,)

    monkeypatch.setattr("bloomish.runtime.simulation.torture.run._run", no_processes)
    (history := tmp_path / "1-nodes-seed-0-register.jsonl").write_text("mine")
    assert torture(0) == (2,) and files(tmp_path) == {history: b"mine"}
    history.write_bytes(old := b'{"type": "history", "old": true}')
    found = [history.read_bytes() for _ in each_fault(fault, tmp_path, torture)]
    assert found[0] == old != found[-1] and len({*found}) == 2


# -- no command is forgotten

FOREIGN = "no_command_takes_rows_from_a_foreign_cluster_or_a_foreign_store"
WRONG = "a_wrong_folder_or_a_foreign_cluster_costs_no_file"
OUTPUT = "an_output_is_the_old_one_or_the_new_one_and_never_a_foreign_file"
STEPS = "a_fault_at_any_step_of_a_backup_or_a_restore_costs_no_file"
NODES = "nor_at_any_step_of_a_backup_of_all_nodes"
EXPORTS = "certificates_and_exports_can_be_repeated_after_any_fault"
IMPORT = "an_import_leaves_the_old_rows_or_the_new_ones"
EXEC = "an_exec_in_several_parts_changes_all_its_rows_or_none"
LOAD = "a_load_keeps_whole_steps_and_can_be_repeated"
NEW = "a_new_project_is_finished_after_any_fault_and_takes_no_used_folder"
SINK = "a_sink_has_each_result_once_after_any_fault"
HISTORY = "a_history_is_the_old_one_or_the_new_one_and_never_a_foreign_file"
ORDER = "an_order_changes_nothing_else_and_can_be_repeated"
MEMBERS = "a_change_of_members_loses_no_call_whenever_it_fails"
DISK = "a_node_whose_disk_is_full_says_so_and_goes_on_when_there_is_space"
COMMITS = "a_node_that_is_killed_at_any_commit_has_its_long_values"
PIPES = "each_process_is_killed_and_a_second_reader_adds_nothing"
LOST = "the_calls_of_a_removed_replica_are_reported_until_they_are_forgotten"
MIGRATION = "nothing_changes_if_a_migration_is_refused"
FULL_MIGRATION = "a_full_disk_leaves_the_old_stores_of_a_migration"
KILLED_MIGRATION = "a_killed_migration_can_be_repeated"
TRUST = "a_failed_write_leaves_the_list_of_trusted_folders_whole"
DROPPED = "hidden_rows_survive_backups_and_exports_until_they_are_dropped"


class Exempt(str):
    """Why a fault cannot apply to a command."""


NO_FILE = Exempt("it writes no file of its own")
NO_CLUSTER = Exempt("it reaches no cluster that it has not started itself")
WRITERS = {
    "accept-version": (NO_FILE, FOREIGN, ORDER, "each_group_remembers_and_accepts"),
    "backup": (WRONG, WRONG, f"{STEPS} {NODES}", f"{STEPS} {NODES}"),
    "book": (OUTPUT, NO_CLUSTER, OUTPUT, OUTPUT),
    "certificates": (WRONG, WRONG, EXPORTS, EXPORTS),
    "check": (OUTPUT, Exempt("it only reads a cluster"), OUTPUT, OUTPUT),
    "commits": (NO_FILE, FOREIGN, ORDER, ORDER),
    "coordinate": (OUTPUT, NO_CLUSTER, OUTPUT, OUTPUT),
    "data": (IMPORT, FOREIGN, IMPORT, IMPORT),
    "drop-hidden": (NO_FILE, FOREIGN, ORDER, DROPPED),
    "exec": (NO_FILE, FOREIGN, EXEC, EXEC),
    "export": (WRONG, WRONG, EXPORTS, EXPORTS),
    "found": (NO_FILE, FOREIGN, ORDER, ORDER),
    "give-up": (NO_FILE, FOREIGN, ORDER, ORDER),
    "idle": (NO_FILE, FOREIGN, ORDER, ORDER),
    "ldfi": (OUTPUT, NO_CLUSTER, OUTPUT, OUTPUT),
    "load": (Exempt("it writes only a temporary file"), FOREIGN, LOAD, LOAD),
    "lost-calls": (NO_FILE, FOREIGN, LOST, LOST),
    "lsp": (Exempt("it writes only its own list of folders"), NO_CLUSTER, TRUST, TRUST),
    "members": (NO_FILE, FOREIGN, f"{MEMBERS} {ORDER}", f"{MEMBERS} {ORDER}"),
    "migrate": (MIGRATION, MIGRATION, FULL_MIGRATION, KILLED_MIGRATION),
    "new": (NEW, NO_CLUSTER, NEW, NEW),
    "node": (WRONG, WRONG, DISK, COMMITS),
    "repair": (NO_FILE, FOREIGN, ORDER, "the_operator_chooses_among_replicas_that_differ"),
    "reset-time": (NO_FILE, FOREIGN, ORDER, ORDER),
    "restore": (WRONG, FOREIGN, f"{STEPS} {NODES}", f"{STEPS} {NODES}"),
    "run": ("a_slip_costs_no_file", NO_CLUSTER, DISK, COMMITS),
    "sim": (OUTPUT, NO_CLUSTER, OUTPUT, OUTPUT),
    "sink": (SINK, FOREIGN, SINK, f"{SINK} {PIPES}"),
    "skip": (NO_FILE, FOREIGN, ORDER, ORDER),
    "source": (NO_FILE, FOREIGN, ORDER, PIPES),
    "torture": (HISTORY, NO_CLUSTER, HISTORY, HISTORY),
    "trace": (OUTPUT, NO_CLUSTER, OUTPUT, OUTPUT),
}
"""The commands that write or delete files or rows.

Each has the tests in which it meets a wrong folder, a foreign cluster, a full disk and a kill.
"""
READERS = (
    "ask call client demo explore history maelstrom prove query rejected repl serve show status "
    "why why-not"
).split()
"""The commands that write only temporary files, and change rows only as any client may."""
READ = re.compile(r"cluster_file|file|feeds|store|trace|(api|web)_(cert|cert_key|authorize|caller)")
"""The parameters with which they name a file to read."""


def test_each_command_that_writes_or_deletes_meets_faults():
    assert sorted([*WRITERS, *READERS]) == [*COMMANDS], "give a new command a sweep, and list it"
    sources = (path.read_text() for path in (ROOT / "tests").rglob("test_*.py"))
    tests = {name for text in sources for name in re.findall(r"def test_(\w+)", text)}
    for name, faults in WRITERS.items():
        named = {test for one in faults if not isinstance(one, Exempt) for test in one.split()}
        assert len(faults) == 4 and named <= tests, name
    for name in READERS:
        for one in commands()[name].params:
            is_path = isinstance(one.type, click.Path | click.File)
            if is_path or re.search("FILE|DIR|FOLDER|PATH", one.metavar or ""):
                assert READ.fullmatch(one.name), f"if {name} writes `{one.name}`, it needs a sweep"
