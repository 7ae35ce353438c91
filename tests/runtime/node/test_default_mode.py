"""A program runs coordinated unless somebody asks for less.  An old cluster keeps its mode."""

import asyncio
import shutil
import subprocess
import sys

import pytest

from bloomish import BloomishError, launch, simulate
from bloomish.cli.main import run
from tests.runtime.operate.edits.sites import shared_path, site_of
from tests.waiting import until

pytestmark = pytest.mark.slow
RULES = """
from bloomish import *
from bloomish import _
name, replica, user = variables("name replica user")
class Names(Program):
    replicas = roster("replica")
    claim = input(name=str, user=str)
    claimed = channel(to=Address, name=str, user=str, fifo=True)
    owners = table(name=Key(str), user=str, durable=True)
    assume("copies", owners)
    converged(owners)
    claimed(replica, name, user) <~ claim(name, user) & replicas(replica)
    owners(name, user) <+ claimed(_, name, user) & notin(owners(name, _))
"""
NAMES = RULES + "cluster = Cluster(replica=Names * 3)\n"
UNDECIDED = NAMES.replace('    assume("copies", owners)\n', "").replace(
    "& notin(owners(name, _))", "& notin(owners(name, _)) & (user != here)"
)
REPLICAS = ("replica-0", "replica-1", "replica-2")
UNSTATED = "# coordinate: no line says so"


def written(tmp_path, name, text):
    (file := shared_path(tmp_path, f"{name}.py")).write_text(text)
    return file


def has_log(site, node):
    return bool(site.nodes[node].status()["logs"])


def claim(site, name, *nodes):
    site.nodes[nodes[0]].insert("claim", [(name, "ada")])
    for node in nodes:
        until(lambda node=node: (name, "ada") in site.rows("owners", node))


@pytest.mark.parametrize(
    ("text", "options", "status"),
    [
        (NAMES, [], 0),
        (NAMES, ["--no-coordinate"], 1),
        (NAMES.replace("* 3)", "* 3).as_written()"), [], 1),
        (NAMES.replace("* 3)", "* 3).as_written()"), ["--coordinate"], 0),
        (RULES, [], 0),
        (RULES, ["--no-coordinate"], 1),
    ],
    ids=["default", "option", "statement", "both", "no cluster", "no cluster, option"],
)
def test_sim_finds_the_race_only_as_written(tmp_path, capsys, text, options, status):
    (file := tmp_path / "names.py").write_text(text)
    seeds = "50" if status else "3"  # the first failure ends the search
    assert run(["sim", str(file), "--seeds", seeds, "--faults", "network", *options]) == status
    said = capsys.readouterr().out
    assert "3 nodes" in said
    assert ("--no-coordinate" in said) == ("--no-coordinate" in options)  # in the replay


def test_a_simulated_test_gives_a_name_to_one_user():
    exec(NAMES, names := {"__name__": "names"})

    def race(run):
        for number, node in enumerate(REPLICAS):
            run.insert(node, "claim", ("tea", f"user {number}"))
        run.go(5)
        assert len({row for node in REPLICAS for row in run.rows(node, "owners")}) == 1

    simulate(names["cluster"], seeds=4, faults="none")(race)()
    for cluster, mode in ((names["cluster"], False), (names["cluster"].as_written(), None)):
        with pytest.raises(AssertionError):
            simulate(cluster, coordinate=mode, seeds=4, faults="none")(race)()


def test_run_names_the_log(tmp_path, capfd):
    assert run(["run", str(written(tmp_path, "names", NAMES)), "--for", "0"]) == 0
    assert capfd.readouterr().err.count("a log orders the writes at replica") == 1


@pytest.mark.parametrize("first", [None, False])
def test_launch_keeps_the_mode_of_its_data(tmp_path, first):
    file = written(tmp_path, "names", NAMES)

    async def has_logs(mode):
        async with launch(file, coordinate=mode, data=tmp_path, report=print) as cluster:
            return {bool(status["logs"]) for status in (await cluster.status()).values()}

    assert asyncio.run(has_logs(first)) == asyncio.run(has_logs(None)) == {first is None}


def test_a_new_cluster_is_coordinated_and_so_is_its_restore(tmp_path):
    with site_of(tmp_path, written(tmp_path, "names", NAMES), *REPLICAS, settings=UNSTATED) as site:
        claim(site, "tea", *REPLICAS)
        assert all(has_log(site, node) for node in REPLICAS)
        store = tmp_path / "replica-0" / "replica-0.sqlite"
        command = [sys.executable, "-m", "bloomish", "check", site.program, "--against", store]
        refused = subprocess.run(command, capture_output=True, text=True)
        assert refused.returncode == 2 and "a running node uses" in refused.stderr
        restore(site)
        assert has_log(site, "replica-1") and site.rows("owners") == [("tea", "ada")]


def restore(site):
    status, said = site.run("backup", site.folder / "backup")
    assert status == 0, said
    site.stop(*REPLICAS)
    for node in REPLICAS:
        shutil.rmtree(site.folder / node)
    status, said = site.run("restore", site.folder / "backup", "--data", site.folder / "{node}")
    assert status == 0, said
    site.found(*REPLICAS)


@pytest.fixture
def old(tmp_path):
    """Stop a cluster that has run as written.  Its file then states no mode."""
    with site_of(tmp_path, written(tmp_path, "names", NAMES), *REPLICAS) as site:
        claim(site, "tea", *REPLICAS)
        site.stop(*REPLICAS)
        site.file.write_text(site.file.read_text().replace("coordinate = false", ""))
        yield site


def test_stores_keep_their_mode_and_status_fails_until_it_is_stated(old):
    old.found(*REPLICAS)
    claim(old, "coffee", *REPLICAS)
    assert not any(has_log(old, node) for node in REPLICAS)
    status, said = old.run("status")
    assert status != 0 and "owners" in said and "coordinate = false" in said and "migrate" in said
    old.stop(*REPLICAS)
    old.file.write_text(f"coordinate = false\n{old.file.read_text()}")
    old.found(*REPLICAS)
    until(lambda: old.run("status")[0] == 0)


def test_a_restore_keeps_the_mode_of_its_backup(old):
    old.found(*REPLICAS)
    restore(old)
    assert not has_log(old, "replica-1") and old.rows("owners") == [("tea", "ada")]


def test_migrate_gives_it_the_default(old):
    new = old.folder / "new"
    status, said = old.run("migrate", "--data", old.folder / "{node}", "--to", new / "{node}")
    assert status == 0, said
    old.folder = new
    old.found(*REPLICAS)
    claim(old, "coffee", *REPLICAS)
    assert has_log(old, "replica-1") and ("tea", "ada") in old.rows("owners")


def test_an_empty_disk_takes_the_mode_of_running_nodes(old):
    shutil.rmtree(old.folder / "replica-2")
    old.found("replica-0", "replica-1")
    old.start("replica-2")
    assert not has_log(old, "replica-2")


def test_nodes_in_different_modes_say_so(tmp_path):
    text = NAMES.replace('    assume("copies", owners)', '    assume("varies", owners)')
    file = written(tmp_path, "varying", text.replace("    converged(owners)\n", ""))
    with site_of(tmp_path, file, *REPLICAS[:2], begins=False) as site:
        site.found("replica-0")
        site.stop("replica-0")
        site.file.write_text(site.file.read_text().replace("coordinate = false", ""))
        site.found("replica-1")  # no peer can tell it the mode
        site.found("replica-0")
        site.nodes["replica-0"].insert("claim", [("tea", "ada")])
        until(lambda: "replica-0 as written" in site.run("status")[1])
        assert site.rows("owners", "replica-1") == []
        site.nodes["replica-1"].insert("claim", [("milk", "bo")])
        assert "bloomish migrate" in site.run("status")[1]
        site.stop(*REPLICAS[:2])
        new = tmp_path / "new"
        status, said = site.run("migrate", "--data", tmp_path / "{node}", "--to", new / "{node}")
        assert status == 0, said
        site.folder = new
        site.found(*REPLICAS[:2])
        until(lambda: all(len(site.rows("owners", node)) == 2 for node in REPLICAS[:2]))


def test_a_wiped_replica_that_starts_first_names_the_other_mode(old):
    shutil.rmtree(old.folder / "replica-1")
    command = [sys.executable, "-m", "bloomish", "node", "replica-1", "--cluster", old.file]
    command += ["--data", old.folder / "replica-1", "--wait-for-founding"]
    with subprocess.Popen(command) as process:
        try:
            until(lambda: "has an empty disk" in old.run("status")[1])
            old.found("replica-0", "replica-2")
            until(lambda: "as written. So they exchange no rows" in old.run("status")[1])
            assert "all replicas of this log have empty disks" not in old.run("status")[1]
        finally:
            process.kill()


def test_a_node_begins_no_cluster_with_an_open_choice(tmp_path):
    file = written(tmp_path, "undecided", UNDECIDED)
    with site_of(tmp_path, file, *REPLICAS, settings=UNSTATED, begins=False) as site:
        with pytest.raises(BloomishError, match=r'(?s)needs a complete plan.*assume\("copies"'):
            site.start("replica-0")
        assert not [*tmp_path.glob("*/*.sqlite")]


def test_a_plan_for_one_node_does_not_run_on_three(tmp_path):
    names = ("names-0", "names-1", "names-2")
    file = written(tmp_path, "alone", RULES)
    with (
        site_of(tmp_path, file, *names, settings=UNSTATED, begins=False) as site,
        pytest.raises(BloomishError, match=r"Cluster\(names=Names \* 3\)"),
    ):
        site.start("names-0")


def test_sim_leaves_out_no_claim_unasked(tmp_path, capsys):
    text = "from bloomish.programs import lock_server as l\nfrom bloomish import Cluster\n"
    text += "cluster = Cluster(server=l.Server, client=l.Client * 2).claiming(l.MutualExclusion)"
    (file := tmp_path / "claimed.py").write_text(text)
    assert run(["sim", str(file), "--seeds", "1"]) == 2
    assert "has claims" in capsys.readouterr().err
    assert run(["sim", "bloomish.programs.lock_server", "--seeds", "3"]) == 0


MIXED = """
from bloomish import *

(text,) = variables("text")

class Notes(Service):
    notes = table(text=str)
    write = operation(text=str)
    notes(text) <+ write(text)

class Audit(Program):
    add = input(text=str)
    kept = table(text=str)
    kept <= add

cluster = Cluster(notes=Notes, audit=Audit)"""


def test_a_program_beside_a_service_runs_as_written_only_if_that_is_stated(tmp_path, capsys):
    (mixed := tmp_path / "mixed.py").write_text(MIXED)
    (stated := tmp_path / "stated.py").write_text(f"{MIXED}.as_written()")
    briefly = ["--for", "0.1", "--data", str(tmp_path / "data")]
    assert run(["run", str(mixed), *briefly]) == 2
    assert "with a service cannot coordinate Audit" in capsys.readouterr().err
    assert run(["run", str(stated), "--for", "0.1"]) == 0
    assert run(["run", str(mixed), "--no-coordinate", *briefly]) == 0
    assert run(["run", str(mixed), *briefly]) == 0, "a stored cluster always starts"
