"""A store records its plan, and an unchanged start never plans."""

import io
import shutil
import subprocess
import sys
from contextlib import ExitStack, contextmanager, redirect_stdout
from dataclasses import replace

import pytest

from bloomish import connect
from bloomish.analysis import coordinate, result_cache
from bloomish.analysis.check_pipeline import as_deployment
from bloomish.analysis.coordination.editing.steps import STEPS, steps_of
from bloomish.analysis.coordination.plan_application import replay_steps
from bloomish.analysis.load_with_coordination import load_target
from bloomish.cli.main import run
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.replica import node_plan
from bloomish.runtime.node.replica.node_plan import load_node_program
from bloomish.runtime.node.replica.plan_record import recorded_plan, source_digest
from bloomish.runtime.node.replica.stored_plan import was_derived_from
from bloomish.runtime.operate.cluster.cluster import roles_to_launch
from bloomish.targets.program_loading import load
from tests.programs.micro import asking
from tests.releases.test_repaired_plans import runs_new_rules
from tests.runtime.operate.edits.sites import shared_path, site_of
from tests.runtime.operate.migration.test_migrate import (
    COORDINATED,
    NAMES,
    SERVERS,
    SOURCE,
    add,
    set_mode,
)
from tests.waiting import until

REPLICAS = """
from bloomish import *
from bloomish import _
key, node, number, total = variables("key node number total")
class Server(Program):
    servers = roster("server")
    add = input(key=int, number=int)
    added = channel(to=Address, key=int, number=int)
    added(node, key, number) <~ add(key, number) & servers(node)
    digits = table(key=Key(int), total=int, durable=True)
    assume("copies", digits)
    digits <= [(1, 0), (2, 0)]
    digits(key, 10 * total + number) <+- added(_, key, number) & digits(key, total)
cluster = Cluster(server=Server * 2)
"""


class HasPlanned(Exception):
    pass


@contextmanager
def later_release(folder, monkeypatch):
    """Yield a stopped cluster.  Its cache is gone, and its planner raises HasPlanned."""

    def plan(*_):
        raise HasPlanned

    (program := shared_path(folder, "digits.py")).write_text(SOURCE)
    with site_of(folder, str(program), *NAMES, settings=COORDINATED) as site:
        add(site, 1, 1, 1)
        site.stop(*NAMES)
        monkeypatch.setattr(result_cache, "bloomish_source_fingerprint", lambda: str(folder))
        monkeypatch.setattr(coordinate, "coordinate_deployment", plan)
        yield site


@pytest.mark.slow
def test_only_an_edit_or_another_mode_is_planned(tmp_path, monkeypatch):
    def start():
        load_node_program(ClusterFile.read(site.file), "server-0", tmp_path / "server-0")

    with later_release(tmp_path, monkeypatch) as site:
        store = tmp_path / "server-0" / "server-0.sqlite"
        record = recorded_plan(store)
        site.found(*NAMES)
        add(site, 1, 2, 12)
        assert not any("kept_plan" in node.status() for node in site.nodes.values())
        site.stop(*NAMES)
        assert recorded_plan(store) == record and "order" in dict(record.steps)
        assert roles_to_launch(ClusterFile.read(site.file).spec, store.parent).role("web").durable
        set_mode(site, f"{COORDINATED}\nshards = 2")
        with pytest.raises(HasPlanned):
            start()
        set_mode(site, COORDINATED)
        (edited := tmp_path / "digits.py").write_text(SOURCE.replace("10 *", "100 *"))
        site.install(str(edited))
        with pytest.raises(HasPlanned):
            start()


@pytest.mark.slow
def test_no_node_plans_an_edit_whose_plan_was_saved(tmp_path, monkeypatch):
    plan = coordinate.coordinate_deployment
    with later_release(tmp_path, monkeypatch) as site:
        (edited := tmp_path / "hundreds.py").write_text(SOURCE.replace("10 *", "100 *"))
        with other_planner(monkeypatch, f"{tmp_path} of the author", plan):
            assert run(["coordinate", str(edited), "--save-plan"]) == 0
        set_mode(site, f'{COORDINATED}\nname = "{site.program}"')
        site.install(str(edited))
        site.found(*NAMES)
        until(lambda: all(runs_new_rules(site.nodes[name]) for name in SERVERS))
        add(site, 1, 2, 102)


@pytest.mark.slow
@pytest.mark.parametrize("is_kept", [False, True], ids=["a new plan", "a kept log"])
def test_an_edit_is_planned_by_the_first_node_that_takes_it(is_kept, tmp_path, monkeypatch):
    plan = coordinate.coordinate_deployment
    source = SOURCE.replace("10 *", "100 *")
    source = source.replace('"copies"', '"varies"') if is_kept else source
    planners = (SERVERS[0], "web-0") if is_kept else ("web-0",)  # a kept log serves only one role
    with later_release(tmp_path, monkeypatch) as site:
        site.found(*NAMES)
        (edited := tmp_path / "hundreds.py").write_text(source)
        set_mode(site, f'{COORDINATED}\nname = "{site.program}"')
        site.install(str(edited))
        for name in sorted(NAMES, key=lambda name: name not in planners):
            site.stop(name)
            planner = plan if name in planners else coordinate.coordinate_deployment
            with other_planner(monkeypatch, f"{tmp_path} of {name}", planner):
                site.found(name)
        until(lambda: all(runs_new_rules(site.nodes[name]) for name in SERVERS))
        add(site, 1, 2, 102)
        assert all(("kept_plan" in node.status()) == is_kept for node in site.nodes.values())
        site.stop(*NAMES)
    records = [recorded_plan(tmp_path / name / f"{name}.sqlite") for name in SERVERS]
    assert records[0].as_data() == records[1].as_data()


@pytest.mark.slow
def test_a_plan_that_is_saved_against_the_cluster_keeps_its_log(tmp_path, monkeypatch, capsys):
    plan = coordinate.coordinate_deployment
    with later_release(tmp_path, monkeypatch) as site:
        source = SOURCE.replace("10 *", "100 *").replace('"copies"', '"varies"')
        (edited := tmp_path / "varying.py").write_text(source)
        words = ["coordinate", str(edited), "--save-plan", "--against", str(site.file)]
        site.found(*SERVERS)
        assert run(words) == 2 and "no node of web has told" in capsys.readouterr().err
        site.found("web-0")
        with other_planner(monkeypatch, f"{tmp_path} of the author", plan):
            assert run(words) == 0 and "keeps the mechanisms" in capsys.readouterr().out
        set_mode(site, f'{COORDINATED}\nname = "{site.program}"')
        site.install(str(edited))
        for name in (*SERVERS, "web-0"):
            site.stop(name)
            site.found(name)
        until(lambda: all(runs_new_rules(site.nodes[name]) for name in SERVERS))
        add(site, 1, 2, 102)
        assert len(site.nodes["server-0"].status()["logs"]) == 1


@pytest.mark.slow
@pytest.mark.parametrize("change", ["is gone", "does nothing"])
def test_the_stored_rules_run_if_a_step_no_longer_fits(change, tmp_path, monkeypatch):
    with later_release(tmp_path, monkeypatch) as site:
        if change == "is gone":
            monkeypatch.delitem(STEPS, "order")
        else:
            for step in STEPS.values():
                monkeypatch.setattr(step, "edit", lambda deployed, *_, **__: deployed)
        for digit, expected in ((2, 12), (3, 123)):
            site.found(*NAMES)
            add(site, 1, digit, expected)
            assert "runs the rules in its store" in site.nodes["web-0"].status()["kept_plan"]
            site.stop(*NAMES)


@pytest.mark.slow
@pytest.mark.sample("planner")
@pytest.mark.parametrize("other", ["planner", "options"])
def test_a_node_with_an_empty_disk_takes_the_steps_of_another_role(other, tmp_path, monkeypatch):
    def with_two_logs(deployed, request):
        return plan(deployed, replace(request, shards=2))

    plan, store = coordinate.coordinate_deployment, tmp_path / "web-0" / "web-0.sqlite"
    with later_release(tmp_path, monkeypatch) as site:
        monkeypatch.setattr(coordinate, "coordinate_deployment", with_two_logs)
        monkeypatch.setattr(node_plan, "load_validated_target", lambda target: target)
        steps = recorded_plan(store).steps
        shutil.rmtree(store.parent)
        site.found(*NAMES[1:])
        if other == "options":
            set_mode(site, f"{COORDINATED}\nshards = 2")
        assert steps_of(load_target(ClusterFile.read(site.file).spec).cluster) != steps
        site.found("web-0")
        add(site, 1, 2, 12)
        assert "kept_plan" not in site.nodes["web-0"].status()
    assert (recorded_plan(store).steps, recorded_plan(store).shards) == (steps, 1)


@pytest.mark.slow
def test_an_import_takes_the_exported_steps_and_never_plans(tmp_path, monkeypatch):
    with later_release(tmp_path, monkeypatch) as site:
        for name in NAMES:
            store = tmp_path / name / f"{name}.sqlite"
            record = recorded_plan(store)
            with redirect_stdout(rows := io.StringIO()):
                assert run(["data", "export", str(store)]) == 0
            shutil.rmtree(store.parent)
            monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(rows.getvalue().encode())))
            status, said = site.run("data", "import", store)
            assert status == 0, said
            assert recorded_plan(store) == record
        site.found(*NAMES)
        add(site, 1, 2, 12)


@contextmanager
def other_planner(monkeypatch, name, plan):
    """Let a release with its own cache plan for a while."""
    with monkeypatch.context() as patch:
        patch.setattr(result_cache, "bloomish_source_fingerprint", lambda: name)
        patch.setattr(coordinate, "coordinate_deployment", plan)
        patch.setattr(node_plan, "load_validated_target", lambda target: target)
        yield


@pytest.mark.slow
@pytest.mark.usefixtures("starts_with_gaps")
def test_a_sent_backup_brings_its_plan(tmp_path, monkeypatch):
    def sharded(deployed, request):
        return plan(deployed, replace(request, shards=2))

    def append(digit, expected):
        site.nodes["server-0"].insert("add", [(1, digit)])
        until(lambda: dict(site.rows("digits", "server-1"))[1] == expected)

    plan, backup = coordinate.coordinate_deployment, tmp_path / "all.zip"
    (program := shared_path(tmp_path, "own_digits.py")).write_text(REPLICAS)
    with site_of(tmp_path, str(program), *SERVERS, settings=COORDINATED, begins=False) as site:
        with other_planner(monkeypatch, str(tmp_path), sharded):
            site.found(*SERVERS)
            append(1, 1)
        status, said = site.run("backup", backup, "--all-nodes")
        assert status == 0, said
        site.stop(*SERVERS)
        status, said = site.run("migrate", "--data", tmp_path / "{node}", "--node", "server-0")
        assert status == 2 and "gives server-0 other tables or channels" in said
        with ExitStack() as stack:
            for name in SERVERS:
                words = ["node", name, "--cluster", site.file, "--data", tmp_path / "new"]
                command = [sys.executable, "-m", "bloomish", *words, "--wait-for-founding"]
                stack.callback(stack.enter_context(subprocess.Popen(command)).kill)
            status, said = site.run("restore", backup, "--send")
            assert status == 0, said
            for name in SERVERS:
                site.nodes[name] = stack.enter_context(connect(name, cluster=site.file, timeout=60))
            until(lambda: len(site.nodes["server-0"].status()["logs"]) == 2)
            append(2, 12)


@pytest.mark.slow
def test_a_plan_with_the_same_tables_and_channels_rolls(tmp_path, monkeypatch):
    def without_batches(deployed, request):
        found = plan(deployed, request)
        fewer = tuple(step for step in found.steps if step.do != "batching keys")
        return replace(found, steps=fewer, deployed=replay_steps(deployed, fewer))

    def steps(name):
        return recorded_plan(tmp_path / name / f"{name}.sqlite").steps

    plan, words = coordinate.coordinate_deployment, ("migrate", "--data", tmp_path / "{node}")
    (program := shared_path(tmp_path, "digits.py")).write_text(SOURCE)
    with site_of(tmp_path, str(program), *NAMES, settings=COORDINATED, begins=False) as site:
        with other_planner(monkeypatch, str(tmp_path), without_batches):
            site.found(*NAMES)
        today = steps_of(load_target(ClusterFile.read(site.file).spec).cluster)
        assert "stop that node first" in site.run(*words, "--node", "web-0")[1]
        for name in NAMES:
            site.stop(name)
            assert steps(name) != today
            status, said = site.run(*words, "--node", name)
            assert status == 0, said
            site.found(name)
        until(lambda: all(runs_new_rules(site.nodes[name]) for name in NAMES[1:]))
        add(site, 1, 1, 1)
        site.stop(*NAMES)
        assert all(steps(name) == today for name in NAMES)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["cached", "combined", "local"])
def test_a_store_without_a_record_knows_the_source_of_its_seals(name):
    source = as_deployment(getattr(asking, name))
    sealed = coordinate.coordinate(getattr(asking, name)).deployed
    for written, stored in zip(source.deployment.roles, sealed.deployment.roles, strict=True):
        assert was_derived_from(stored.program, written.program)
        shorter = replace(written.program, rules=(), facts=())
        has_own_rules = any(rule.op != "<~" for rule in written.program.rules)
        assert not (has_own_rules and was_derived_from(stored.program, shorter))


def test_the_digest_covers_rules_functions_and_assume_lines(tmp_path):
    def digest(source):
        digests.append(None)
        (path := tmp_path / f"digest_{len(digests)}.py").write_text(source)
        return source_digest(load(f"{path}:Counter"))

    digests = []
    source = """
from bloomish import *
n, = variables("n")
@function
def doubled(n: int) -> int:
    return 2 * n
class Counter(Program):
    put = input(n=int)
    seen = table(n=int)
    seen(doubled(n)) <= put(n)
"""
    assert digest(source) == digest(f"# a comment\n{source}")
    edits = (
        source.replace("2 * n", "3 * n"),
        source.replace("<= put", "<+ put"),
        source + '    assume("varies", seen)\n',
    )
    assert len({*map(digest, (source, *edits))}) == 4
