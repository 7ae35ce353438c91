"""`bloomish export`: systemd and Kubernetes accept the files, and systemd runs them."""

import os
import shlex
import shutil
import subprocess
import sys
import sysconfig
import time
from base64 import b64decode
from pathlib import Path
from types import SimpleNamespace

import click
import psutil
import pytest
import yaml

from bloomish import BloomishError
from bloomish.cli.main import bloomish, run
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.tls import Credentials
from bloomish.runtime.operate.export.auxiliary_pods import TOKEN
from bloomish.runtime.operate.export.deployment_files import program_files
from bloomish.runtime.web.api.standalone_server import READY
from tests.pages import ROOT
from tests.runtime.node.replica.test_log_bootstrap import GUESTS

pytestmark = pytest.mark.usefixtures("one_wheel")

NODES = {"server-0": 7000, "client-0": 7001, "client-1": 7002}


@pytest.fixture
def cluster(tmp_path: Path) -> Path:
    """Return the cluster file of a key-value store with certificates."""
    (tmp_path / "shop.py").write_text("import prices\nfrom bloomish.programs.kvs import cluster\n")
    (tmp_path / "prices.py").touch()
    lines = ['program = "shop.py"', "coordinate = false", "[nodes]"]
    lines += [f'{name} = "127.0.0.1:{port}"' for name, port in NODES.items()]
    tmp_path.chmod(0o755)  # a node with a user of its own reads the cluster file, too
    path = tmp_path / "cluster.toml"
    path.write_text("\n".join([*lines, "[tls]", 'folder = "certificates"']))
    assert run(["certificates", str(tmp_path / "certificates"), "--cluster", str(path)]) == 0
    return path


@pytest.mark.skipif(not shutil.which("systemd-analyze"), reason="systemd is not installed")
def test_systemd_accepts_the_units(cluster: Path, tmp_path: Path) -> None:
    assert run(["export", "systemd", str(tmp_path), "--cluster", str(cluster)]) == 0
    units = list(tmp_path.glob("*.service"))
    assert {unit.name for unit in units} == {f"bloomish-{name}.service" for name in NODES}
    done = subprocess.run(["systemd-analyze", "verify", *units], capture_output=True, text=True)
    # systemd 254 has brought RestartSteps and RestartMaxDelaySec.
    complaints = [line for line in done.stderr.splitlines() if "'Restart" not in line]
    assert (done.returncode, complaints) == (0, [])


@pytest.mark.campaign  # it boots a machine, which not every machine allows
@pytest.mark.skipif(
    os.geteuid() != 0 or not Path("/lib/systemd/systemd").exists(),
    reason="only root can start systemd, if it is installed",
)
def test_systemd_runs_the_nodes_and_restarts_them(cluster: Path, tmp_path: Path) -> None:
    script = Path(__file__).with_name("systemd.sh")
    private = ["--mount", "--pid", "--net", "--uts", "--ipc", "--cgroup", "--kill-child", "--fork"]
    machine = subprocess.Popen(
        ["unshare", *private, "bash", script, ROOT, tmp_path],
        env=os.environ | {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )

    end = time.monotonic() + 180

    def healthy() -> bool:
        assert time.monotonic() < end, "no node runs. A unit cannot see a Python in /tmp"
        if machine.poll() == 77:
            pytest.skip(f"no right to mount file systems: {machine.communicate()[0]}")
        assert machine.returncode is None, machine.communicate()[0]
        status = [sys.executable, "-m", "bloomish", "status", "--cluster", str(cluster)]
        inside = ["nsenter", "--net", "--target", str(machine.pid), *status]
        return subprocess.run(inside, capture_output=True).returncode == 0

    try:
        while not healthy():
            time.sleep(0.5)
        (server,) = (
            process
            for process in psutil.Process(machine.pid).children(recursive=True)
            if "server-0" in process.cmdline()
        )
        assert server.uids().real not in (0, os.getuid())
        server.kill()
        server.wait()
        while not healthy():
            time.sleep(0.5)
    finally:
        machine.kill()
        machine.wait()


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("kubectl"), reason="kubectl is not installed")
def test_the_manifests_fit_the_schema_of_kubernetes(cluster: Path, tmp_path: Path) -> None:
    validate = pytest.importorskip("kubernetes_validate").validate
    folder = tmp_path / "manifests"
    assert run(["export", "kubernetes", str(folder), "--cluster", str(cluster)]) == 0
    done = subprocess.run(["kubectl", "kustomize", folder], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    manifests = {
        (one["kind"], one["metadata"]["name"]): one for one in yaml.safe_load_all(done.stdout)
    }
    for manifest in manifests.values():
        validate(manifest, "1.32", strict=True)
    server, client = (manifests["StatefulSet", role]["spec"] for role in ("server", "client"))
    assert "volumeClaimTemplates" in server and "volumeClaimTemplates" not in client
    assert (server["replicas"], client["replicas"]) == (1, 2)
    sources = server["template"]["spec"]["volumes"][0]["projected"]["sources"]
    held = [[*manifests["ConfigMap", one["configMap"]["name"]]["data"]] for one in sources]
    assert held == [["cluster.toml"], ["prices.py", "shop.py"]]
    assert not list(folder.rglob("ca.key"))


def exported(cluster: Path, role: str = "server") -> dict:
    """Export a cluster, and return the template of the pods of a role."""
    assert run(["export", "kubernetes", str(cluster.parent / "k"), "--cluster", str(cluster)]) == 0
    *_, stateful_set = yaml.safe_load_all((cluster.parent / "k" / f"{role}.yaml").read_text())
    assert stateful_set["metadata"]["name"] == role
    return stateful_set["spec"]["template"]


@pytest.mark.slow
def test_the_dockerfile_installs_the_wheel_beside_it(cluster: Path, tmp_path: Path) -> None:
    exported(cluster)
    (wheel,) = (tmp_path / "k").glob("*.whl")
    steps = f"COPY {wheel.name} /tmp/\nRUN pip install --no-cache-dir /tmp/{wheel.name}\n"
    assert steps in (tmp_path / "k" / "Dockerfile").read_text()
    image = tmp_path / "image"
    options = ["--quiet", "--no-deps", "--no-index", "--no-compile", "--target", image]
    subprocess.run([sys.executable, "-m", "pip", "install", *options, wheel], check=True)
    about = next(image.glob("*/METADATA")).read_text()
    assert "Requires-Dist: click" in about and "Requires-Dist: uvicorn" in about
    # Without `site`, Python finds no other bloomish than the installed one.
    paths = os.pathsep.join([str(image), str(Path(yaml.__file__).parent.parent)])
    command = [sys.executable, "-S", image / "bin" / "bloomish", "show", "bloomish.programs.kvs"]
    subprocess.run(command, check=True, cwd=image, env={**os.environ, "PYTHONPATH": paths})


@pytest.mark.slow
def test_a_new_export_keeps_the_lines_that_a_user_has_added(cluster: Path, tmp_path: Path) -> None:
    arguments = ["export", "kubernetes", str(tmp_path / "manifests"), "--cluster", str(cluster)]
    file, own = tmp_path / "manifests/Dockerfile", "COPY own.whl /tmp/\nRUN pip install rich\n"
    assert run([*arguments, "--image", "shop:1"]) == 0
    first = file.read_text().replace("USER ", f"{own}USER ")
    file.write_text(first)
    assert run([*arguments, "--image", "shop:2"]) == 0
    assert file.read_text() == first.replace("shop:1", "shop:2")


def objects(folder: Path) -> dict[str, dict]:
    files = yaml.safe_load((folder / "kustomization.yaml").read_text())["resources"]
    found = (one for file in files for one in yaml.safe_load_all((folder / file).read_text()))
    return {f"{one['kind']}/{one['metadata']['name']}": one["spec"] for one in found}


def arguments(spec: dict) -> list[str]:
    return spec["template"]["spec"]["containers"][0]["args"]


@pytest.fixture
def service(tmp_path: Path) -> list[str]:
    """Return the command that exports a service into the folder `k`."""
    (tmp_path / "guests.py").write_text(GUESTS)
    (file := tmp_path / "guests.toml").write_text('program = "guests.py"\n[tls]\nfolder = "keys"')
    assert run(["certificates", str(tmp_path / "keys"), *(f"replica-{n}" for n in range(3))]) == 0
    return ["export", "kubernetes", str(tmp_path / "k"), "--cluster", str(file)]


@pytest.mark.slow
def test_a_service_gets_a_whole_deployment_whose_secrets_stay(service, tmp_path: Path) -> None:
    validate, folder = pytest.importorskip("kubernetes_validate").validate, tmp_path / "k"
    assert run(service) == 0
    secrets = {path: path.read_text() for path in (folder / "secrets").iterdir()}
    assert run(service) == 0
    assert secrets == {path: path.read_text() for path in secrets}
    assert len({*secrets.values()}) == 5 and not list(folder.rglob("ca.key"))
    assert {path.stat().st_mode & 0o77 for path in secrets if path.suffix != ".pem"} == {0}
    for file in {*folder.rglob("*.yaml")} - {folder / "kustomization.yaml"}:
        for manifest in yaml.safe_load_all(file.read_text()):
            validate(manifest, "1.32", strict=True)
            if "template" in manifest["spec"]:  # each pod runs a command that exists
                name, *words = arguments(manifest["spec"])
                command = bloomish.get_command(click.Context(bloomish), name)
                command.make_parser(click.Context(command)).parse_args(words)
    made = objects(folder)
    assert "--wait-for-founding" in arguments(made["StatefulSet/replica"])
    assert f"--api-authorize={TOKEN}" in arguments(made["Deployment/bloomish-api"])
    assert f"--web-authorize={TOKEN}" in arguments(made["Deployment/bloomish-console"])
    assert "Service/bloomish-api" in made and "Service/bloomish-console" not in made
    assert "Deployment/bloomish-backup" in made and "Job/bloomish-restore" not in made
    assert (folder / "jobs/restore.yaml").exists()
    client = ClusterFile.read(folder / "client/cluster.toml")
    assert client.name == ClusterFile.read(folder / "cluster.toml").name
    assert Credentials.from_folder(client.tls, "client").days_left() > 0


@pytest.mark.slow
def test_the_api_gets_the_users_functions_without_running_them(service, tmp_path: Path) -> None:
    (tmp_path / "auth.py").write_text("import os, users\nKEY = os.environ['ONLY_IN_THE_POD']\n")
    (tmp_path / "users.py").write_text("from auth import KEY\n")
    assert run([*service, "--api-caller", f"{tmp_path}/absent.py:who"]) == 2
    assert run([*service, "--api-caller", f"{tmp_path}/auth.py:who"]) == 0
    assert {path.name for path in (tmp_path / "k/api").iterdir()} == {"auth.py", "users.py"}
    given = arguments(objects(tmp_path / "k")["Deployment/bloomish-api"])
    assert given[-2:] == ["--role=replica", "--api-caller=/etc/bloomish/api/auth.py:who"]


@pytest.mark.slow
def test_an_export_does_not_replace_its_own_cluster_file(cluster: Path, capsys) -> None:
    before = {one: one.read_bytes() for one in cluster.parent.rglob("*.toml")}
    assert run(["export", "kubernetes", str(cluster.parent), "--cluster", str(cluster)]) == 2
    assert "name another folder" in capsys.readouterr().err
    assert {one: one.read_bytes() for one in cluster.parent.rglob("*.toml")} == before


@pytest.mark.slow
def test_the_environment_of_python_may_be_inside_the_project(cluster: Path, monkeypatch) -> None:
    project, paths = cluster.parent, sysconfig.get_paths()
    monkeypatch.setattr(sysconfig, "get_path", (paths | {"stdlib": project / "env/lib"}).get)
    for name, file in (("__main__", ".venv/bin/bloomish"), ("some_of_python", "env/lib/some.py")):
        monkeypatch.setitem(sys.modules, name, SimpleNamespace(__file__=project / file))
    assert [*program_files(str(project / "shop.py"))[1]] == ["shop.py"]
    monkeypatch.setitem(sys.modules, "own", SimpleNamespace(__file__=project / "own/__init__.py"))
    with pytest.raises(BloomishError, match="only files beside it are copied"):
        program_files(str(project / "shop.py"))


@pytest.mark.slow
def test_a_module_from_an_earlier_working_directory_is_not_copied(cluster, monkeypatch):
    monkeypatch.chdir(cluster.parent)
    monkeypatch.setitem(sys.modules, "earlier", SimpleNamespace(__file__="earlier.py"))
    assert "earlier.py" not in program_files(str(cluster.parent / "shop.py"))[1]


@pytest.mark.slow
def test_an_export_with_fewer_nodes_warns(cluster: Path, capsys) -> None:
    assert "--wait-for-founding" not in exported(cluster)["spec"]["containers"][0]["args"]
    assert "applying this stops" not in capsys.readouterr().err
    cluster.write_text(cluster.read_text().replace('client-1 = "127.0.0.1:7002"', ""))
    exported(cluster)
    assert "warning: applying this stops client-1" in capsys.readouterr().err


@pytest.mark.slow
def test_a_pod_has_a_folder_for_temporary_files(cluster: Path) -> None:
    pod = exported(cluster)["spec"]
    assert {"name": "temporary", "mountPath": "/tmp"} in pod["containers"][0]["volumeMounts"]
    assert {"name": "temporary", "emptyDir": {}} in pod["volumes"]


@pytest.mark.slow
def test_a_pod_sees_only_its_own_key(cluster: Path) -> None:
    pod = exported(cluster, "client")["spec"]
    (mount,) = (one for one in pod["containers"][0]["volumeMounts"] if "subPathExpr" in one)
    (volume,) = (one for one in pod["volumes"] if one["name"] == mount["name"])
    assert mount["subPathExpr"] == "$(NODE)"
    for node in ("client-0", "client-1"):
        seen = {
            one["key"] for one in volume["secret"]["items"] if one["path"].startswith(f"{node}/")
        }
        assert seen == {"ca.pem", f"{node}.pem", f"{node}.key"}


@pytest.mark.slow
def test_a_new_node_reaches_running_pods_and_a_new_program_restarts_them(cluster: Path) -> None:
    before = exported(cluster)
    cluster.write_text(cluster.read_text().replace("[tls]", 'client-2 = "127.0.0.1:7003"\n[tls]'))
    assert run(["certificates", str(cluster.with_name("certificates")), "client-2"]) == 0
    assert exported(cluster) == before
    kustomization = yaml.safe_load((cluster.parent / "k" / "kustomization.yaml").read_text())
    assert kustomization["configMapGenerator"][0]["options"] == {"disableNameSuffixHash": True}
    with cluster.with_name("shop.py").open("a") as program:
        program.write("PRICE = 2\n")
    old, new = (pod["spec"]["volumes"][0]["projected"] for pod in (before, exported(cluster)))
    assert old["sources"][0] == new["sources"][0], "both versions share the list of nodes"
    assert old["sources"][1] != new["sources"][1], "the old program stays, for `rollout undo`"


def one_node(folder: Path, role: str, file: str = "one.py") -> Path:
    (folder / file).write_text(
        "from bloomish import Cluster, Program\nclass One(Program): pass\n"
        f"cluster = Cluster(**{{{role!r}: One}})\n"
    )
    (folder / "cluster.toml").write_text(f'program = "{file}"\n[nodes]\n"{role}-0" = "a:1"\n')
    return folder / "cluster.toml"


@pytest.mark.slow
@pytest.mark.sample("no")
@pytest.mark.parametrize("word", ["no", "null"])
def test_names_stay_text_in_yaml(tmp_path: Path, word: str) -> None:
    words = ["--cluster", str(one_node(tmp_path, word)), "--insecure", "--image", "1.10"]
    assert run(["export", "kubernetes", str(tmp_path / "k"), *words]) == 0
    service, _, pods = yaml.safe_load_all((tmp_path / "k" / f"{word}.yaml").read_text())
    assert service["metadata"]["name"] == pods["spec"]["serviceName"] == word
    assert pods["spec"]["template"]["spec"]["containers"][0]["image"] == "1.10"


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize(
    ("engine", "role", "file", "image", "why"),
    [
        ("kubernetes", "a" * 53, "one.py", "x", "cannot name the nodes"),
        ("kubernetes", "Big_one", "one.py", "x", "cannot name the nodes"),
        ("kubernetes", "kustomization", "one.py", "x", "cannot name the nodes"),
        ("kubernetes", "one", "a=b.py", "x", "cannot hold a file called 'a=b.py'"),
        ("kubernetes", "one", "one.py", "Shop:", "not the name of an image"),
        ("systemd", "a/../../b", "one.py", "x", "a/../../b"),
    ],
)
def test_a_name_that_cannot_work_is_refused(tmp_path, capsys, engine, role, file, image, why):
    words = ["--cluster", str(one_node(tmp_path, role, file)), "--insecure", "--image", image]
    assert run(["export", engine, str(tmp_path / "k"), *words]) == 2
    assert why in capsys.readouterr().err and not (tmp_path / "k").exists()


@pytest.mark.slow
def test_a_file_without_nodes_gets_certificates_and_a_memory_limit(tmp_path: Path, capsys) -> None:
    (tmp_path / "limited.py").write_text(GUESTS)
    (file := tmp_path / "cluster.toml").write_text(
        'program = "limited.py"\n[tls]\nfolder = "keys"\n'
    )
    assert run(["certificates", str(tmp_path / "keys"), "--cluster", str(file)]) == 0
    words = ["export", "kubernetes", str(folder := tmp_path / "out"), "--cluster", str(file)]

    def by_kind(name: str) -> dict:
        return {one["kind"]: one["spec"] for one in yaml.safe_load_all((folder / name).read_text())}

    def resources(name: str, kind: str) -> dict:
        return by_kind(name)[kind]["template"]["spec"]["containers"][0]["resources"]

    assert run(words) == 0 and "no memory limit" in capsys.readouterr().err
    assert "limits" not in resources("replica.yaml", "StatefulSet")
    assert run([*words, "--memory", "4"]) == 2
    assert run([*words, "--memory", "4Gi"]) == 0 and "warning" not in capsys.readouterr().err
    assert resources("replica.yaml", "StatefulSet")["limits"] == {"memory": "4Gi"}
    assert resources("jobs/restore.yaml", "Job")["requests"]["memory"] == "4Gi"
    api = by_kind("bloomish-api.yaml")
    assert api["PodDisruptionBudget"]["selector"] == api["Deployment"]["selector"]
    (container,) = api["Deployment"]["template"]["spec"]["containers"]
    assert container["readinessProbe"]["httpGet"]["path"] == f"/{READY}"


RATES = """
from pathlib import Path

from bloomish.programs.kvs import cluster

HERE = Path(__file__).parent

def rate():
    import MODULE

    return (HERE / "NAME").read_text(), HERE / "cluster.toml"
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("module", "name", "refusal"),
    [
        ("late_taxes", "rates.json", ""),
        ("late_taxes", "data/rates.json", "only files beside the program"),
        ("late_package.taxes", "rates.json", "only files beside it"),
        ("late_taxes", "server.yaml", "has a file server.yaml of its own"),
    ],
)
def test_an_export_has_what_functions_import_and_read(cluster, capsys, module, name, refusal):
    project, folder = cluster.parent, cluster.parent / "out"
    (project / "shop.py").write_text(RATES.replace("MODULE", module).replace("NAME", name))
    for file in (project / f"{module.replace('.', '/')}.py", project / name):
        file.parent.mkdir(exist_ok=True)
        file.write_bytes(b"100\r\n")
    status = run(["export", "kubernetes", str(folder), "--cluster", str(cluster)])
    assert status == (2 if refusal else 0) and refusal in capsys.readouterr().err
    if not refusal:
        listed = (folder / "kustomization.yaml").read_text()
        assert '"late_taxes.py"' in listed and '"rates.json"' in listed
        assert (folder / name).read_bytes() == b"100\r\n"
        assert ClusterFile.read(folder / "cluster.toml").nodes["server-0"][0] != "127.0.0.1"


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("kubectl"), reason="kubectl is not installed")
@pytest.mark.parametrize(
    ("name", "kind", "part", "mode"),
    [("weights.bin", "Secret", "data", 0o600), ("rates.csv", "ConfigMap", "binaryData", 0o644)],
)
def test_pods_get_a_file_that_is_not_utf_8(cluster, name, kind, part, mode):
    (cluster.parent / "shop.py").write_text(RATES.replace("MODULE", "math").replace("NAME", name))
    (cluster.parent / name).write_bytes(b"caf\xe9\r\n\0")
    pod = exported(cluster)
    built = subprocess.check_output(["kubectl", "kustomize", cluster.parent / "k"])
    (holder,) = (one for one in yaml.safe_load_all(built) if name in one.get(part, ()))
    assert holder["kind"] == kind and b64decode(holder[part][name]) == b"caf\xe9\r\n\0"
    source = {kind[0].lower() + kind[1:]: {"name": holder["metadata"]["name"]}}
    assert source in pod["spec"]["volumes"][0]["projected"]["sources"]
    (copy,) = (cluster.parent / "k").rglob(name)
    assert copy.stat().st_mode & 0o777 == mode


def test_the_advice_to_make_certificates_runs_as_printed(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    Path("my shop.toml").write_text('[nodes]\nreplica-0 = "127.0.0.1:7000"\n')
    assert run(["export", "systemd", "units", "--cluster", "my shop.toml"]) == 2
    assert run(shlex.split(capsys.readouterr().err.split("`")[1])[1:]) == 0


def test_an_export_is_coordinated_by_default_but_leaves_the_mode_to_the_stores(cluster, tmp_path):
    cluster.write_text(cluster.read_text().replace("coordinate = false", ""))
    folder = tmp_path / "manifests"
    assert run(["export", "kubernetes", str(folder), "--cluster", str(cluster)]) == 0
    assert {"coordinate" in one.read_text() for one in folder.rglob("cluster.toml")} == {False}
    texts = (path.read_text() for path in folder.glob("*.yaml"))
    manifests = (one for text in texts for one in yaml.safe_load_all(text))
    sets = [one["spec"] for one in manifests if one.get("kind") == "StatefulSet"]
    assert len(sets) == 2 and all("volumeClaimTemplates" in spec for spec in sets)
