"""The commands of docs/how-to/kubernetes.md run on a real Kubernetes, while a client writes.

`make test-kubernetes` fetches the programs, and runs this.
"""

import json
import os
import re
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

import psutil
import pytest

from bloomish.cli.node import WAY_BACK
from tests.pages import ROOT, blocks

HERE, TOOLS = Path(__file__).parent, ROOT / "build/kubernetes"
PAGES = ("kubernetes.md", "kubernetes-changes.md", "kubernetes-backup.md")
GUIDE = [block for page in PAGES for block in blocks(ROOT / "docs/how-to" / page)]
SECONDS = 600
RULE = '    register.refuse("no such room") <= register(_, 13)\n'
MIGRATION = """
    rooms = table(guest=Key(str), room=int)
    moved = migration(guests=table(guest=Key(str), room=int))
    rooms(guest, room) <+ moved.guests(guest, room)
"""


def commands_after(words: str) -> str:
    texts = (one for one in GUIDE if one.language == "text")
    (block,) = (one for one in texts if words in " ".join(one.before.split()))
    return block.text


class Site:
    """An operator's shell inside the namespaces of the process `first`."""

    def __init__(self, state: Path, first: psutil.Process) -> None:
        self.folder, self._first = state / "hotel", first
        self.folder.mkdir()
        for block in GUIDE:
            if "." in block.options:
                (self.folder / block.options).write_text(block.text)
        self._environment = first.environ()
        self._environment["PATH"] += f":{Path(sys.executable).parent}"
        self._prelude = f'docker() {{ {HERE}/cluster.sh build {state} "$3" "$4"; }}; . ./hotel.sh'

    def sh(self, script: str) -> str:
        """Return what a script prints.  Each of its lines must succeed."""
        enter = ["nsenter", "--all", f"--target={self._first.pid}", f"--wdns={self.folder}"]
        shell = ["timeout", f"{SECONDS}", "bash", "-ec", f"{self._prelude}\n{script}"]
        done = subprocess.run(
            [*enter, *shell],
            env=self._environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        assert done.returncode == 0, f"{script}\n{done.stdout[-3000:]}"
        return done.stdout

    def follow(self, words: str) -> str:
        """Run the commands of the guide that come after a paragraph with these words."""
        return self.sh(commands_after(words))

    def until(self, command: str, text: str) -> str:
        return self.sh(f"until ({command} || true) 2>&1 | grep -F -- '{text}'; do sleep 2; done")

    def edit(self, old: str, new: str) -> None:
        text = (program := self.folder / "hotel.py").read_text()
        assert old in text
        program.write_text(text.replace(old, new))

    def pods(self) -> dict[str, dict]:
        listed = json.loads(self.sh("k get pods --output json"))["items"]
        return {one["metadata"]["name"]: one for one in listed}

    def written(self) -> int:
        """Wait until the client has checked all its rows again, and return their number."""
        before = self.sh("k logs writer")
        while (now := self.sh("k logs writer")) == before:
            assert self.pods()["writer"]["status"]["phase"] == "Running", now
            time.sleep(2)
        return int(now.split()[-1])


def start(site: Site) -> None:
    site.edit("Cluster, Key,", "Cluster, Key, _, migration,")
    site.sh("manifests; sed -i '/^USER/i RUN touch /mine' manifests/Dockerfile; manifests")
    site.follow("Build the image")
    assert "founded\n" in site.follow("Then apply the folder")
    site.sh("k exec replica-0 -- ls /mine")


def call(site: Site) -> None:
    assert "ada" in site.follow("Call a service")
    assert '"rows": []' in site.follow("a call from your own machine")
    assert "<html" in site.follow("The console has no Service")
    container = {
        "name": "writer",
        "image": "hotel:1",
        "command": ["python", "-c", (HERE / "writer.py").read_text()],
        "volumeMounts": [{"name": "client", "mountPath": "/hotel"}],
    }
    volume = {"name": "client", "secret": {"secretName": "bloomish-client"}}
    spec = {"containers": [container], "volumes": [volume], "restartPolicy": "Never"}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "writer"}, "spec": spec}
    (site.folder / "writer.json").write_text(json.dumps(pod))
    site.sh("k create --filename writer.json; k wait --for condition=Ready pod/writer --timeout 2m")


def commands_in_a_pod(site: Site) -> None:
    site.sh(r"""
        printf 'guest,room\ncy,7\n' | k exec --stdin replica-0 -- sh -c 'cat > /tmp/more.csv'
        operate load guests /tmp/more.csv
        operate exec "UPDATE guests SET room = 8 WHERE guest = 'cy'" --yes
        operate why 'guests("cy", 8)'
        operate backup /tmp/hotel.backup
        operate restore /tmp/hotel.backup --data '/tmp/restored/{node}'
        operate check /etc/bloomish/cluster/hotel.py
    """)


def kill(site: Site) -> None:
    site.sh("k delete pod replica-0; healthy")
    pod = site.sh("k exec replica-1 -- readlink /proc/1/ns/pid").strip()
    (node,) = (one for one in site._first.children(recursive=True) if _is_in(one, pod))
    node.kill()
    site.until("k get pod replica-1 --output jsonpath={..restartCount}", "1")
    site.sh("healthy")


def _is_in(process: psutil.Process, namespace: str) -> bool:
    try:
        return os.readlink(f"/proc/{process.pid}/ns/pid") == namespace
    except OSError:  # it has ended
        return False


def drain(site: Site) -> None:
    replicas = "--pod-selector app.kubernetes.io/name=replica"
    site.until("k get pdb replica --output jsonpath={.status.currentHealthy}", "3")
    said = site.sh(f"k drain machine --delete-emptydir-data {replicas} --timeout 20s || true")
    assert len(re.findall("(?m)^pod/.* evicted$", said)) == 1 and "disruption budget" in said, said
    site.sh("k uncordon machine; healthy")


def upgrade_and_undo(site: Site) -> None:
    site.edit("    everyone.answer", f"{RULE}    everyone.answer")
    site.follow("Change the program")
    site.until("operate call register di 13", "no such room")
    site.follow("bring the previous version back")
    site.sh("until operate call register di 13; do sleep 2; done")
    site.edit(RULE, "")


def migrate_and_fail_to_undo(site: Site) -> None:
    site.edit("    guests = table(guest=Key(str), room=int)\n", MIGRATION)
    site.edit("guests(guest, room) <+-", "rooms(guest, room) <+-")
    site.edit("& guests(", "& rooms(")
    site.follow("Change the program")
    site.until("operate query rooms", "ada")
    site.sh("healthy; k rollout undo statefulset/replica")
    site.until("k logs --tail 1 replica-2", WAY_BACK)
    site.written()
    site.follow("Change the program")


def lose_a_volume(site: Site) -> None:
    site.follow("Delete the PersistentVolumeClaim")
    assert "`bloomish members replace replica-1" in site.sh("k logs replica-1")


def grow_and_shrink(site: Site) -> None:
    site.follow("Write the new nodes")
    five = (site.folder / "cluster.toml").read_text()
    # The mistake: pods go, and the log keeps its members.
    assert "for good" in site.sh("sed -i '/^replica-[34]/d' cluster.toml; apply")
    site.until("k logs replica-2", "would take away the majority")
    site.until("k get statefulset replica", "0/3")
    oldest = site.pods()["replica-1"]["metadata"]["uid"]
    site.written()
    assert site.pods()["replica-1"]["metadata"]["uid"] == oldest
    (site.folder / "cluster.toml").write_text(five)
    site.sh("apply; healthy")
    site.follow("Remove the nodes")


def memory(site: Site) -> None:
    site.written()
    for name, pod in site.pods().items():
        requested = pod["spec"]["containers"][0]["resources"].get("requests")
        if requested and "deletionTimestamp" not in pod["metadata"]:
            peak = re.search(r"VmHWM:\s*(\d+)", site.sh(f"k exec {name} -- cat /proc/1/status"))
            print(f"{name}: {int(peak[1]) >> 10}Mi of {requested['memory']}")
            assert int(peak[1]) >> 10 < int(requested["memory"].removesuffix("Mi"))


def back_up_and_restore(site: Site) -> None:
    site.sh("k delete pod writer --ignore-not-found --now; operate call register last 1")
    site.until("operate status", "backup: has all changes up to")
    time.sleep(5)  # the backup lags
    site.follow("List what it holds")
    rows = site.sh("operate query 'SELECT count(*), sum(room) FROM rooms'")
    site.follow("delete the data of the cluster")
    site.until("operate status", "replica-2: all replicas of this log have empty disks")
    assert "restored as the new cluster" in site.follow("Start the Job")
    assert site.sh("operate query 'SELECT count(*), sum(room) FROM rooms'") == rows
    site.until("operate status", "backup: has all changes up to")
    assert '"rows": []' in site.follow("a call from your own machine")


BANK = """
operate() { k exec --stdin teller-0 -- bloomish "$@"; }
healthy() {
    for role in shard-0 shard-1 teller; do k rollout status statefulset/$role; done
    until operate status; do sleep 2; done
}
"""
CUSTOMER = """
import asyncio, sys, bloomish

async def main(name, *numbers):
    async with bloomish.connect("teller-0", cluster="/etc/bloomish/cluster/cluster.toml") as teller:
        print((await teller.ask(name, *map(int, numbers), timeout=300)).word)

asyncio.run(main(*sys.argv[1:]))
"""


def _ask(site: Site, words: str) -> None:
    assert site.sh(f"k exec --stdin teller-0 -- python - {words} < customer.py").split() == ["ok"]


def _balances(site: Site) -> list[str]:
    asked = "operate query 'SELECT amount FROM balances' --format csv --node"
    return [site.sh(f"{asked} {shard}").split()[-1] for shard in ("shard-0", "shard-1")]


def start_groups(site: Site) -> None:
    (bank,) = (one for one in blocks(ROOT / "docs/how-to/replicate.md") if "# bank.py" in one.text)
    (site.folder / "bank.py").write_text(bank.text)
    (site.folder / "customer.py").write_text(CUSTOMER)
    settings = 'program = "bank.py"\ncoordinate = true\n[tls]\nfolder = "certificates"\n'
    (site.folder / "cluster.toml").write_text(settings)
    with (site.folder / "hotel.sh").open("a") as functions:
        functions.write(BANK)
    site.sh("manifests")
    site.follow("Build the image")
    assert "founded\n" in site.follow("Then apply the folder")
    _ask(site, "pay_in 0 100")
    _ask(site, "transfer 0 1 30")


def back_up_and_restore_groups(site: Site) -> None:
    assert "rows from shard-0, shard-1, teller-0" in site.follow("Take one more backup now")
    _ask(site, "transfer 0 1 5")
    site.follow("delete the data of all nodes")
    site.until("operate status", "shard-1-2: all replicas of this log have empty disks")
    assert "restored as the new cluster" in site.follow("Start the Job")
    assert _balances(site) == ["70", "30"]
    _ask(site, "transfer 1 0 10")
    assert "rows from shard-0" in site.follow("Take one more backup now")
    assert _balances(site) == ["80", "20"]


GROUPS = [start_groups, back_up_and_restore_groups]
SERVICE = [
    start,
    call,
    commands_in_a_pod,
    kill,
    drain,
    upgrade_and_undo,
    migrate_and_fail_to_undo,
    lose_a_volume,
    grow_and_shrink,
    memory,
    back_up_and_restore,
]


def test_the_steps_follow_all_commands_of_the_guide() -> None:
    followed = re.findall(r'site[.]follow[(]"(.*?)"', Path(__file__).read_text())
    assert {*map(commands_after, followed)} == {one.text for one in GUIDE if one.language == "text"}


@pytest.mark.campaign
@pytest.mark.timeout(3600)
@pytest.mark.skipif(not (TOOLS / "complete").exists(), reason="run `make test-kubernetes`")
@pytest.mark.parametrize("steps", [SERVICE, GROUPS], ids=["service", "groups"])
def test_the_guide_works(tmp_path: Path, steps: list[Callable[[Site], None]]) -> None:
    with subprocess.Popen([HERE / "cluster.sh", "run", TOOLS, tmp_path]) as cluster:
        try:
            while not (tmp_path / "ready").exists():
                assert cluster.poll() is None, f"Kubernetes has not started; see {tmp_path}/*.log"
                time.sleep(1)
            (unshare,) = psutil.Process(cluster.pid).children()
            site = Site(tmp_path, unshare.children()[0])
            for step in steps:
                began = time.monotonic()
                step(site)
                print(f"{step.__name__}: {time.monotonic() - began:.0f} s", flush=True)
        finally:
            cluster.terminate()
