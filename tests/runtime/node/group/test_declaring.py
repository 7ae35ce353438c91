"""`replicated` in a program, in a cluster file, in `check` and in exports."""

import pytest
import yaml

from benchmarks.programs import sharded
from bloomish import (
    BloomishError,
    Cluster,
    ProgramError,
    Service,
    replicated,
    table,
)
from bloomish.cli.main import run
from bloomish.notation.printer import deployment_text
from bloomish.targets.program_loading import load
from bloomish.targets.roles_and_nodes import target_roles
from tests.runtime.node.group.test_processes import cell

GROUPS = f"{sharded.__file__}:groups"


def test_the_rules_see_nodes_and_the_cluster_file_lists_their_members():
    declared = target_roles(load(GROUPS))
    assert declared.rosters["shard"] == ("shard-0", "shard-1")
    assert declared.process_names[2:] == (
        "shard-0-2",
        "shard-1-0",
        "shard-1-1",
        "shard-1-2",
        "teller-0",
    )
    listed = target_roles(load(GROUPS), ["shard-0-a", "shard-0-7", "teller-0"])
    assert listed.groups == {"shard-0": ("shard-0-a", "shard-0-7")}
    with pytest.raises(BloomishError, match="instead: shard-0-0, shard-0-1, shard-0-2"):
        target_roles(load(GROUPS), ["shard-0", "teller-0"])


def test_all_spellings_are_one_and_a_printed_cluster_keeps_the_word():
    shard, teller = sharded.Shard, sharded.Teller
    for role in (replicated(shard) * 2, 2 * replicated(shard, 3), replicated(shard * 2, 3)):
        cluster = Cluster(shard=role, teller=teller)
        assert repr(cluster) == "Cluster(shard=replicated(Shard, 3) * 2, teller=Teller)"
    names = {"__name__": "printed"}
    exec(deployment_text(cluster.compile().deployment), names)
    assert repr(names["cluster"]) == repr(cluster)


class Notes(Service):
    notes = table(text=str)


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        ((sharded.Shard, 0), "number of processes"),
        ((sharded.Shard, True), "number of processes"),
        (("Shard",), "takes a program"),
        ((replicated(sharded.Shard),), "takes a program"),
        ((Notes,), "replicas already"),
    ],
)
def test_what_cannot_be_replicated(arguments, said):
    with pytest.raises(ProgramError, match=said):
        replicated(*arguments)


@pytest.mark.slow
def test_a_role_with_a_log_is_refused_and_check_warns_of_tables_in_memory(tmp_path, capsys):
    (logged := tmp_path / "logged_group.py").write_text(
        "from bloomish import Cluster, replicated\n"
        "from bloomish.programs.protocols.keeper import Keeper\n"
        "cluster = Cluster(replica=replicated(Keeper) * 3)\n"
    )
    assert run(["sim", "--no-coordinate", str(logged), "--seeds", "1"]) == 2
    assert "replicas already" in capsys.readouterr().err
    cell(tmp_path, "forgetful")
    text = (file := tmp_path / "forgetful.py").read_text()
    file.write_text(text.replace(", durable=True", ""))
    run(["check", str(file)])
    assert "as written, a failover empties its tables that are not durable: values" in " ".join(
        "".join(capsys.readouterr()).split()
    )


@pytest.mark.slow
def test_exports_spread_the_members_of_each_group(tmp_path):
    file = tmp_path / "cluster.toml"
    file.write_text(f'program = "{cell(tmp_path, "exported", "replicated(Cell, 3) * 2")}"\n')
    units = ["export", "systemd", str(tmp_path / "units"), "--cluster", str(file), "--insecure"]
    assert run([*units, "--machines", "a,b"]) == 2
    assert run([*units, "--machines", "a,b,c"]) == 0
    hosts = [line.split('"')[1][0] for line in file.read_text().splitlines() if "cell-" in line]
    assert {*hosts[:3]} == {*hosts[3:]} == {*"abc"} and hosts[0] != hosts[3]
    assert (tmp_path / "units" / "bloomish-cell-1-2.service").exists()
    folder = tmp_path / "kubernetes"
    pods = ["export", "kubernetes", str(folder), "--cluster", str(file), "--insecure"]
    assert run([*pods, "--image", "registry.example/cells:1"]) == 0
    manifest = (folder / "cell-1.yaml").read_text()
    assert "replicas: 3" in manifest and "PodDisruptionBudget" in manifest
    volume, hourly = yaml.safe_load_all((folder / "bloomish-backup.yaml").read_text())
    pod = hourly["spec"]["jobTemplate"]["spec"]["template"]["spec"]
    assert hourly["kind"] == "CronJob" and pod["restartPolicy"] == "Never"
    assert pod["containers"][0]["args"] == ["backup", "/backup/all-nodes.backup"]
    job = yaml.safe_load((folder / "jobs/restore.yaml").read_text())["spec"]["template"]["spec"]
    assert job["containers"][0]["args"] == ["restore", "/backup/all-nodes.backup", "--send"]
    assert {"name": "backup", "mountPath": "/backup"} in pod["containers"][0]["volumeMounts"]
    claim = {"claimName": volume["metadata"]["name"]}
    assert {"name": "backup", "persistentVolumeClaim": claim} in pod["volumes"]
    assert "bloomish-backup.yaml" in (folder / "kustomization.yaml").read_text()
