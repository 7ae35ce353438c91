"""A store records its plan, and an unchanged start never plans."""

import shutil
from contextlib import contextmanager
from dataclasses import replace

import pytest

from bloomish.analysis import coordinate, result_cache
from bloomish.analysis.check_pipeline import as_deployment
from bloomish.analysis.coordination.editing.steps import STEPS, steps_of
from bloomish.analysis.load_with_coordination import load_target
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.replica import node_plan
from bloomish.runtime.node.replica.plan_record import recorded_plan, source_digest
from bloomish.runtime.node.replica.stored_plan import was_derived_from
from bloomish.runtime.node.startup import load_node_program
from bloomish.runtime.operate.cluster.cluster import roles_to_launch
from bloomish.targets.program_loading import load
from tests.programs.micro import asking
from tests.runtime.operate.edits.sites import shared_path, site_of
from tests.runtime.operate.migration.test_migrate import COORDINATED, NAMES, SOURCE, add, set_mode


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
