"""A replica answers alone only where the author of the service says so."""

from dataclasses import replace
from random import Random

import pytest

from bloomish import Cluster, ProgramError, Service, compile, simulate
from bloomish.analysis.compile_target_services import with_compiled_services
from bloomish.analysis.services.operation_classes import plan_service
from bloomish.cli.main import run as run_command
from bloomish.runtime.node.status.clock_status import ClockJumpDetector
from bloomish.runtime.simulation.random.seeded_run import run_seed
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_cluster import cluster_of_target
from bloomish.targets.program_loading import Target
from bloomish.targets.target_spec import TargetSpec
from tests.services.random_services import loaded, service
from tests.services.simulated import under_all_faults

WIKI = """
from bloomish import *

text, user = variables("text user")


class Wiki(Service{service}):
    readers = table(user=str)
    pages = table(text=str)
    readers <= [("eve",)]
    revoke = operation(user=str, ordered=True)
    write = operation(text=str{write})
    who = query({who}).returns(user=str)
    readers(user) <- revoke(user)
    pages(text) <+ write(text)
    who.answer(user) <= who() & readers(user)
"""
CUT = "partition wiki-2|wiki-0,wiki-1 3-60"


def wiki(service="", write="", who=""):
    return WIKI.format(service=service, write=write, who=who)


def cluster(**words):
    return Cluster(wiki=loaded(wiki(**words), "Wiki") * 3)


def go_to(run, second):
    run.go(second - run.world.now / SECOND)


def answers_alone(run, name, *arguments):
    call = run.call("wiki-2", name, *arguments, session=None)
    run.go(0.05)
    return call.exchange.answer is not None and call.exchange.node == "wiki-2"


@pytest.mark.parametrize(
    ("words", "writes", "reads"),
    [
        ({}, False, False),
        ({"write": ", offline=True"}, True, False),
        ({"write": ", late=True"}, True, False),
        ({"who": "offline=True"}, False, True),
        ({"service": ", offline=True"}, True, True),
    ],
    ids=["no word", "operation", "late", "query", "service"],
)
def test_a_replica_that_is_cut_off_answers_only_what_has_the_word(words, writes, reads):
    @simulate(cluster(**words), seeds=1, schedule=CUT)
    def story(run):
        go_to(run, 2.5)
        run.ask("wiki-2", "who")
        go_to(run, 3.1)
        assert answers_alone(run, "write", "hi") == writes
        go_to(run, 11)
        assert answers_alone(run, "who")
        go_to(run, 13)
        assert answers_alone(run, "who") == reads

    story()


def test_the_judge_notices_a_query_that_sees_older_rows(monkeypatch):
    monkeypatch.setattr(ClockJumpDetector, "watch", lambda *arguments: None)

    @simulate(cluster(), seeds=1, schedule=CUT)
    def story(run):
        go_to(run, 2.5)
        run.ask("wiki-2", "who")
        go_to(run, 3.1)
        run.ask("wiki-0", "revoke", "eve", session="operator")
        run.world.nodes["wiki-2"].clock_offset -= 30 * SECOND
        go_to(run, 15)
        answers_alone(run, "who")

    with pytest.raises(AssertionError, match="stale rows were too old"):
        story()


def test_the_log_gets_barriers_only_while_queries_come_and_only_the_first_query_waits():
    @simulate(cluster(), seeds=1, faults="none")
    def story(run):
        first = run.ask("wiki-2", "who").token.position
        waits = []
        for _ in range(12):
            run.go(1)
            began = run.world.now
            last = run.ask("wiki-2", "who").token.position
            waits.append(run.world.now - began)
        assert 2 <= last - first <= 3
        run.go(30)
        began = run.world.now
        assert last < run.ask("wiki-2", "who").token.position <= last + 2
        assert run.world.now - began > max(waits)

    story()


@pytest.mark.slow
@pytest.mark.parametrize("number", [0, 3, 4])
def test_random_services_with_some_words_keep_their_promises(number):
    source = compile(service(number))
    free, chance = plan_service(source).free, Random(number)
    marked = tuple(
        replace(one, offline=(one.name in free or one.kind == "query") and chance.random() < 0.5)
        for one in source.program.service.operations
    )
    program = replace(source.program, service=replace(source.program.service, operations=marked))
    target = with_compiled_services(
        Target(TargetSpec("random"), (replace(source, program=program),))
    )
    assert {*target.programs[0].program.service.free} == free & {
        one.name for one in marked if one.offline
    }
    for seed in range(2):
        result = run_seed(under_all_faults(cluster_of_target(target, several=3)), seed)
        assert not result.violations and result.services[0].decided


def test_check_says_what_the_word_would_gain_and_risk(tmp_path, capsys):
    (file := tmp_path / "wiki.py").write_text(wiki())
    assert run_command(["check", str(file), "--strict"]) == 0
    said = capsys.readouterr().out
    assert "write   free     waits for the log; `offline=True` answers at once, but a lost" in said
    assert "who     query    answered from its replica, by rows at most 10 s old" in said


@pytest.mark.parametrize("command", [["check"], ["run", "--in-memory", "--for", "1"]])
def test_the_word_on_an_operation_that_is_not_free_is_an_error(command, tmp_path, capsys):
    source = wiki().replace("ordered=True", "offline=True")
    source += "    revoke.refuse('unknown') <= revoke(user) & notin(readers(user))\n"
    (file := tmp_path / "wiki.py").write_text(source)
    assert run_command([command[0], str(file), *command[1:]]) == 2
    assert "`revoke` is declared with `offline=True`, but it is not" in "".join(capsys.readouterr())


def test_a_subclass_inherits_the_word_of_its_service_unless_it_takes_it_back():
    class Base(Service, offline=True):
        pass

    class Heir(Base):
        pass

    class Careful(Base, offline=False):
        pass

    assert [compile(one).program.service.offline for one in (Heir, Careful)] == [True, False]
    with pytest.raises(ProgramError, match="takes only the option `offline=True`"):

        class Wrong(Service, offline="yes"):
            pass
