"""Replicas with empty folders begin only on an order, and hold back a harmful rollout."""

import logging
import shutil
import subprocess
import sys
from base64 import b64encode
from contextlib import ExitStack
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest

from benchmarks.embedded import free_ports
from bloomish import connect
from bloomish.cli.main import run
from bloomish.cli.node import WAY_BACK
from bloomish.ir.errors import HELP
from bloomish.runtime.node.status.health import assess_health
from bloomish.runtime.node.status.rolling_restart import RolloutGate
from bloomish.runtime.operate import bootstrap
from bloomish.runtime.operate.export.auxiliary_pods import TOKEN
from tests.runtime.node.status.test_health import A, B, C, D, status
from tests.runtime.operate.migration.test_migrate import NAMES, SERVERS, SOURCE, WEB
from tests.waiting import until

GUESTS = """
from bloomish import *

class Guests(Service):
    guests = table(guest=Key(str), room=int)
    register = operation(guest=str, room=int)
    guests <+- register

cluster = Cluster(replica=Guests * 3)
"""


class Pods(ExitStack):
    """Processes that start with the default options."""

    def __init__(self, folder, capsys, monkeypatch, program=GUESTS, names=(A, B, C), more=""):
        super().__init__()
        self.folder, self._capsys, self.running = folder, capsys, {}
        ports = free_ports(2 * len(names))
        self.http = dict(zip(names, ports[len(names) :], strict=True))
        nodes = "".join(f'{name} = "127.0.0.1:{ports[n]}"\n' for n, name in enumerate(names))
        (folder / "guests.py").write_text(program)
        more = more or "coordinate = false\n"
        (folder / "cluster.toml").write_text(f'program = "guests.py"\n{more}[nodes]\n{nodes}')
        monkeypatch.setenv("BLOOMISH_CLUSTER", str(folder / "cluster.toml"))
        monkeypatch.delenv("BLOOMISH_WAIT_FOR_FOUNDING", raising=False)

    def start(self, *names):
        for name in names:
            words = [name, "--data", self.folder / name, "--http", f"127.0.0.1:{self.http[name]}"]
            command = [sys.executable, "-m", "bloomish", "node", *words]
            log = self.enter_context((self.folder / f"{name}.log").open("w"))
            self.running[name] = self.enter_context(subprocess.Popen(command, stderr=log))
            self.callback(self.running[name].kill)

    def lose(self, *names):
        for name in names:
            self.running[name].kill()
            self.running[name].wait()
            shutil.rmtree(self.folder / name)
        self.start(*names)

    def run(self, *words):
        return run([*map(str, words)]), "".join(self._capsys.readouterr())

    def says(self, text):
        return until(lambda: text in (said := self.run("status")[1]) and said, pause=0.2)

    def log(self, name):
        return (self.folder / f"{name}.log").read_text()

    def probe(self, name):
        try:
            with urlopen(f"http://127.0.0.1:{self.http[name]}/rollout") as answer:
                return answer.read().decode()
        except HTTPError as refusal:
            with refusal:
                return refusal.read().decode()


@pytest.fixture
def pods(tmp_path, capsys, monkeypatch):
    with Pods(tmp_path, capsys, monkeypatch) as made:
        yield made


@pytest.mark.slow
def test_lost_disks_begin_no_empty_cluster_and_take_a_restore(pods, monkeypatch):
    backup = pods.folder / "backup"
    pods.start(A, B, C)
    assert "help: for a new cluster, run `bloomish found" in pods.says("all replicas of this log")
    assert pods.run("found") == (0, "founded\n")
    pods.says("\nhealthy")
    assert pods.probe(A) == "ready\n"
    assert pods.run("call", "register", "ada", 1)[0] == pods.run("backup", backup)[0] == 0
    assert "nothing has changed" in pods.run("found")[1]
    assert "overwrites nothing" in pods.run("restore", backup, "--send")[1]

    pods.lose(B)
    fix = f"{HELP}if its disk was lost, `bloomish members replace {B}"
    assert fix in pods.says(f"{B}: has no vote") and fix in pods.log(B)

    pods.lose(A, B, C)
    pods.says(f"{C}: all replicas of this log have empty disks")
    assert "empty disk" in pods.probe(A)

    (other := pods.folder / "other").mkdir()
    (other / "guests.py").write_text(GUESTS.replace("room=int", "room=float"))
    words = [
        "restore",
        backup,
        "--send",
        "--cluster",
        shutil.copy(pods.folder / "cluster.toml", other),
    ]
    done = subprocess.run(
        [sys.executable, "-m", "bloomish", *words], capture_output=True, text=True
    )
    assert done.returncode == 2 and "nothing is sent" in done.stderr
    assert not [*pods.folder.rglob(".*restored*")]

    async def only_one_starts(node, verb, order, *more):
        if order != "start" or node.address == A:
            return await request(node, verb, order, *more)

    request = bootstrap.request_if_supported
    monkeypatch.setattr(bootstrap, "request_if_supported", only_one_starts)
    monkeypatch.setattr(bootstrap, "PIECE", 10_000)
    assert pods.run("restore", backup, "--send")[0] == 0
    pods.says("\nhealthy")
    for name in (A, B, C):
        assert "ada" in pods.run("query", "guests", "--node", name)[1]
        assert not list((pods.folder / name).glob(".*restored*"))

    pods.running[C].terminate()
    pods.running[C].wait()
    (pods.folder / "guests.py").write_text(GUESTS.replace("room=int", "room=bytes"))
    pods.start(C)
    assert pods.running[C].wait() == 2 and pods.log(C).endswith(f"\n{WAY_BACK}\n")


@pytest.mark.slow
def test_the_api_of_a_cluster_admits_only_its_token(pods, monkeypatch):
    (token := pods.folder / "token").write_text("sesame\n")
    monkeypatch.setenv("BLOOMISH_TOKEN_FILE", str(token))
    words = ["serve", "--api", "0", "--api-authorize", TOKEN]
    command = [sys.executable, "-m", "bloomish", *words]
    api = pods.enter_context(subprocess.Popen(command, stderr=subprocess.PIPE, text=True))
    pods.callback(api.kill)
    url = api.stderr.readline().split()[-1]  # it does not wait for the cluster
    with pytest.raises(HTTPError, match="503") as refusal:
        urlopen(f"{url}ready.txt")
    refusal.value.close()
    pods.start(A, B, C)
    assert pods.run("found")[0] == 0

    def register(credential):
        headers = {"Content-Type": "application/json", "Authorization": credential}
        try:
            answer = urlopen(Request(f"{url}register", b'{"guest": "bo", "room": 2}', headers))
        except HTTPError as refusal:
            answer = refusal
        with answer:
            return answer.status

    for wrong in ("", "Bearer ", "Bearer sesam", "Basic é", "Other sesame"):
        assert register(wrong) == 401
    assert register("Bearer sesame") == register(f"Basic {b64encode(b'me:sesame').decode()}") == 200
    with urlopen(f"{url}ready.txt") as answer:
        assert answer.read() == b"ready\n"
    token.write_text("")
    assert register("Bearer ") == 401
    assert pods.run("serve", "--api", 0, "--role", "shop")[0] == 2


def test_a_restore_goes_to_folders_or_to_replicas(pods):
    for words in ([], ["--send", "--data", "x"]):
        status, said = pods.run("restore", pods.folder / "guests.py", *words)
        assert status == 2 and "either --data or --send" in said


def test_founding_names_the_nodes_that_do_not_answer(pods):
    status, said = pods.run("found", "--timeout", 0.2)
    assert status == 2 and f"{A}, {B}, {C}: not reached" in said


def test_a_group_that_has_lost_its_disks_is_not_founded_beside_the_others(pods, monkeypatch):
    async def states(*_, of_all):
        return {"bank0-0": "begun", "bank0-1": "waiting", "bank1-0": "waiting"}

    monkeypatch.setattr(bootstrap, "_wait_for_states", states)
    status, said = pods.run("found")
    assert status == 2 and "bank0 has data, and bank1 has none" in said


def test_a_rollout_waits_until_the_log_can_spare_a_member(caplog):
    rollout = RolloutGate(None, logging.getLogger("bloomish"))
    why = rollout.reason_to_wait(status(A, silent=(C,)))
    assert "would take away the majority" in why and C in why and why in caplog.text
    assert not rollout.reason_to_wait(status(A))
    assert not rollout.reason_to_wait(status(A, silent=(C,))), "only a new pod holds a rollout back"
    assert rollout.reason_to_wait(status(A, why_not_ready="it lags")) == "it lags"
    for members, silent in (((A,), ()), ((A, B), ()), ((A, B, C, D, "replica-4"), (D,))):
        assert not RolloutGate(None, logging.getLogger()).reason_to_wait(status(A, members, silent))


def test_pods_that_were_taken_from_under_the_log_stop_rollouts_and_drains(pods):
    rollout = RolloutGate(pods.folder / "cluster.toml", logging.getLogger("bloomish"))
    assert not rollout.reason_to_wait(status(A))
    five = {name: status(name, (A, B, C, D, "replica-4")) for name in (A, B, C)}
    text, fix = rollout.reason_to_wait(five[A]).split(HELP)
    assert text.endswith(f"deleted from the cluster file: {D}, replica-4")
    assert assess_health(five).findings[0].fix == fix


@pytest.mark.slow
def test_a_node_without_a_log_waits_with_the_replicas_for_a_restore(tmp_path, capsys, monkeypatch):
    def add(digit, expected):
        with connect(WEB, cluster=tmp_path / "cluster.toml", timeout=60) as web:
            web.insert("add", [(1, digit)])
        for name in SERVERS:
            with connect(name, cluster=tmp_path / "cluster.toml", timeout=60) as server:
                until(lambda: dict(server.contents("digits"))[1] == expected)

    backup = tmp_path / "backup"
    with Pods(tmp_path, capsys, monkeypatch, SOURCE, NAMES, "coordinate = true\n") as pods:
        monkeypatch.setenv("BLOOMISH_WAIT_FOR_FOUNDING", "1")
        pods.start(*NAMES)
        assert pods.run("found") == (0, "founded\n")
        add(1, 1)
        assert pods.run("backup", backup, "--all-nodes")[0] == 0
        add(2, 12)
        pods.lose(*NAMES)
        pods.says(f"{WEB}: this node has an empty disk, and waits with {', '.join(SERVERS)}")
        ended, said = pods.run("restore", backup, "--send")
        assert ended == 0, said
        add(3, 13)
        pods.says("\nhealthy")
