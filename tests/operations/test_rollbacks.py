"""The operator tries canaries, releases and rolls back, while clients call and repeat their keys.

Each user makes one call after the other, so the order of a user's calls is known.  A call that the
running release cannot take waits for a later one.  In the end, the release with all additions must
have the tables of one machine that has never been rolled back: see `releases.py`.
"""

from collections import Counter
from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from bloomish import RequestFailed
from bloomish.analysis.services.compiler.partition_groups import compile_groups
from bloomish.analysis.services.compiler.service_compiler import compile_service
from bloomish.ir.rollback_hidden_data import HIDDEN_ROWS, HIDDEN_SHAPES
from bloomish.runtime.client.collection_info import CollectionInfo
from bloomish.runtime.client.service.call_encoding import CallAttempts, Signature
from bloomish.runtime.client.service.session_tokens import NEW
from bloomish.runtime.node.replica.program_versions import program_version
from bloomish.runtime.store.upgrade import check_upgrade, data_loss_problems
from bloomish.targets.program_loading import load
from tests.isolation import isolated
from tests.operations.machines import Machine, Software
from tests.operations.releases import ADDITIONS, OPERATIONS, Books, Release, Step
from tests.operations.test_groups import GroupRun
from tests.operations.workloads import Workload

USERS, SHOPS = tuple(f"user {number}" for number in range(12)), ("north", "south", "west")
PATIENCE = 0.6
"""After this many seconds a client gives up an attempt, and connects to some replica."""
_BUILT: dict[Release, list[Software]] = {}


@pytest.fixture(autouse=True)
def _free_software():
    yield
    _BUILT.clear()


def built(release: Release, folder: Path) -> list[Software]:
    """Return the software of each group."""
    if release not in _BUILT:
        (file := folder / f"books_{len(_BUILT)}.py").write_text(release.source())
        (source,) = load(str(file)).programs
        free = {one.name for one in source.program.service.operations if release.is_free}
        roles = compile_groups(source, "g") if release.groups else {}
        roles = roles or {"replica": compile_service(source, free, "replica")}
        versions = {
            role: program_version(one.program, one.externals) for role, one in roles.items()
        }
        _BUILT[release] = [Software(one, role, [*roles]) for role, one in versions.items()]
    return _BUILT[release]


@dataclass
class Call:
    step: Step
    is_repetition: bool
    attempts: CallAttempts | None = None


class Operator:
    def __init__(self, seed: int, folder: Path, release: Release) -> None:
        self.folder, self.release, self.common = folder, release, SimpleNamespace(groups={})
        pending = "serving.pending_call" * release.is_free
        self.runs = [
            GroupRun(self.common, Workload(one.version, (), pending=pending), one, seed)
            for one in built(release, folder)
        ]
        self.first, self.world = self.runs[0], self.runs[0].world
        self.chance, self.happened = self.world.chance, self.common.happened
        self.past = [release]
        """The releases that all groups have run."""
        self.releases: dict[str, Release] = {}
        """By the name of a version."""
        self.books, self.ids = Books(), dict[Step, str]()
        self.tokens = dict.fromkeys(USERS, NEW)
        self.busy: dict[str, Step] = {}
        """The call of each user that has no answer yet."""
        self.is_plain = False
        """Whether users make only calls that the first release takes."""
        self.open: dict[str, Call] = {}
        self.signatures: dict[tuple[int, str], Signature] = {}

    def run(self, moves: list[str]) -> Counter[str]:
        self._offer(self.release)
        for run in self.runs:
            run.world.on_output = self._reply
            for name in run.software.founders:
                Machine(run.world, name, "", "", run.version).start()
            run._fault()
        self._client()
        for move in moves:
            self.world.run(1 + self.chance.random())
            getattr(self, move)()
        self._judge()
        return self.happened

    # -- the moves

    def upgrade(self) -> None:
        self._switch_to(self._later())

    def add_all(self) -> None:
        self._switch_to(self.release._replace(additions=frozenset(ADDITIONS)))

    def roll_back(self) -> None:
        if (earlier := self._earlier()) is None:
            return self.upgrade()
        self.happened["rollback with calls under way"] += bool(self.busy)
        self._switch_to(earlier)
        self.happened["hidden rows"] += any(self._counts(HIDDEN_ROWS))
        return None

    def canary(self) -> None:
        """Give one or two machines a later or an earlier release, and take it back."""
        self.happened["canary"] += 1
        machines = self.chance.sample(self._machines(), self.chance.randint(1, 2))
        for release in (self._other(), self.release):
            self._install(release, machines)
            self.world.run(self.chance.random())

    def change_of_mind(self) -> None:
        """Give all machines another release, and take it back while the log may be switching."""
        self.happened["change of mind"] += 1
        self._install(self._other(), self._machines())
        self.world.run(self.chance.random() / 2)
        self._switch_to(self.release)

    def replace(self) -> None:
        run = self.chance.choice(self.runs)
        run._wait("health", run._is_healthy)
        self.happened["snapshot with hidden rows"] += any(self._counts(HIDDEN_ROWS))
        run.replace()

    def drop_hidden(self) -> None:
        """Roll back and drop.  No call without an answer may have written what is dropped."""
        self.is_plain = True
        self.add_all()
        self.first._wait("answer", lambda: not any(one.needs for one in self.busy.values()))
        self.roll_back()
        self.happened["drop"] += any(self._counts(HIDDEN_ROWS))

        def is_done() -> bool:
            for machine in (one for one in self._machines() if one.up):
                for table in (HIDDEN_SHAPES, HIDDEN_ROWS):
                    for name in {row[0] for row in machine.evaluator.contents(table)}:
                        machine.insert("serving.drop_request", (name,))
            are_up = all(one.up for one in self._machines())
            return are_up and not any((*self._counts(HIDDEN_SHAPES), *self._counts(HIDDEN_ROWS)))

        self.first._wait("drop", is_done)
        self.books.forget(frozenset(ADDITIONS) - self.release.additions)
        self.is_plain = False

    def _later(self) -> Release:
        more = self.chance.sample(ADDITIONS, self.chance.randint(1, 3))
        return self.release._replace(additions=self.release.additions.union(more))

    def _earlier(self) -> Release | None:
        earlier = [one for one in self.past if one.additions < self.release.additions]
        return self.chance.choice(earlier) if earlier else None

    def _other(self) -> Release:
        return self.chance.choice([self._later(), self._earlier()]) or self._later()

    def _machines(self) -> list[Machine]:
        return [machine for run in self.runs for machine in run._machines()]

    def _counts(self, table: str) -> list[int]:
        return [one.evaluator.count(table) for one in self._machines() if one.up]

    def _offer(self, release: Release) -> None:
        for run, software in zip(self.runs, built(release, self.folder), strict=True):
            run.version = software.version.name
            run.world.versions[run.version], self.releases[run.version] = software, release

    def _install(self, release: Release, machines: list[Machine]) -> None:
        """Restart some machines with a release.  None of them may refuse it."""
        self._offer(release)
        for machine in self.chance.sample(machines, len(machines)):
            (run,) = (one for one in self.runs if one.world is machine.world)
            run._wait("health", run._is_healthy)
            machine.crash()
            old, new = (run.world.versions[name].program for name in (machine.runs, run.version))
            check_upgrade(old, new, self.folder, tables := machine.disk.stored_rows(old))
            assert not [*data_loss_problems(old, new, tables)]
            machine.installed = run.version
            machine.start()

    def _switch_to(self, release: Release) -> None:
        machines = self._machines()
        self._install(release, machines)
        if self.chance.random() < 0.3:
            self.world.run(self.chance.random() / 2)
            self.happened["power cut"] += 1
            for machine in machines:
                machine.crash()
            for machine in machines:
                machine.start()

        def has_switched() -> bool:
            versions = ([one.runs, *(row[0][2] for row in one.rows("roll"))] for one in machines)
            pairs = zip(machines, versions, strict=True)
            return all(one.up and names == [one.installed] * 2 for one, names in pairs)

        # The log may still decide a version that was taken back, and then switch again.
        for seconds in (1.5, 0):
            self.first._wait("switch", has_switched)
            self.world.run(seconds)
        self.release = release
        self.past += [release] * (release not in self.past)

    # -- clients

    def _client(self) -> None:
        chance = self.chance
        self.world.after(chance.uniform(0, 0.2), self._client)
        if not self.first.writing:
            return
        machine, user = chance.choice(self._machines()), chance.choice(USERS)
        if self.ids and chance.random() < 0.4:
            self._attempt(Call(chance.choice([*self.ids]), is_repetition=True), machine)
        elif user not in self.busy:
            key, operation = f"key {next(self.common.names)}", chance.choice((*OPERATIONS, "pay"))
            operation = operation if operation == "note" or user in self.books.paid else "pay"
            memo = key * (operation == "pay" and chance.random() < 0.7)
            step = Step(key, operation, user, chance.choice(SHOPS), chance.randint(1, 99), memo)
            release = self.past[0] if self.is_plain else self.releases[machine.runs]
            step = step if release.takes(step) else step._replace(memo="")
            if release.takes(step):
                self.busy[user] = step
                self._attempt(Call(step, is_repetition=False), machine)

    def _signature(self, machine: Machine, operation: str) -> Signature:
        if (machine.life, operation) not in self.signatures:
            declared = machine.world.versions[machine.runs].program.collections
            collections = {one.name: CollectionInfo(one.kind, one.columns) for one in declared}
            self.signatures[machine.life, operation] = Signature(operation, collections)
        return self.signatures[machine.life, operation]

    def _attempt(self, call: Call, machine: Machine) -> None:
        step, request = call.step, f"request {next(self.common.names)}"
        is_taken = self.releases[machine.runs].takes(step)
        if call.is_repetition and not is_taken:
            return
        self.open[request] = call
        self.world.after(PATIENCE, self._give_up, request)
        if not machine.up or (not is_taken and step.operation != "pay"):
            return
        signature = self._signature(machine, step.operation)
        try:
            if call.attempts is None:
                arguments = signature.canonical_arguments(step.arguments, {})
                call.attempts = CallAttempts(signature, arguments, self.tokens[step.user])
                call.attempts.use_idempotency_key(step.key)
            elif call.attempts.signature is not signature:
                call.attempts.upgrade(signature)
        except RequestFailed:
            assert not is_taken, "a call has failed that this release can take"
            self.happened["failed clearly"] += 1
            call.attempts = None
        else:
            assert is_taken, "a release has taken a parameter that it lacks"
            machine.insert(step.operation, call.attempts.row(request))

    def _give_up(self, request: str) -> None:
        if call := self.open.pop(request, None):
            self._attempt(call, self.chance.choice(self._machines()))

    def _reply(self, machine: Machine, output: str, row: Any) -> None:
        if output != "serving.reply" or (call := self.open.get(row[0])) is None:
            return
        step, attempts = call.step, call.attempts
        if (ok := attempts.answer(row)) is not None:
            del self.open[row[0]]
            assert self.ids.setdefault(step, ok.id) == ok.id, "a key has two ids"
            self.happened["recalled"] += ok.id != attempts.id
            if not call.is_repetition:
                self.books.apply(self.busy.pop(step.user))
                self.tokens[step.user] = ok.token
                self.happened["call"] += 1
        elif attempts.goes_on:
            self._attempt(self.open.pop(row[0]), machine)

    # -- the end

    def _judge(self) -> None:
        self.add_all()
        self.first.faulty = self.first.writing = False
        self.world.network.healed = True
        self.first._wait("answer", lambda: not self.open and not self.world.cut)

        def is_right(place: int) -> bool:
            machines = [run._machines()[place] for run in self.runs]
            return all(one.up for one in machines) and self.books.are_in(
                lambda table: [row for one in machines for row in one.evaluator.contents(table)]
            )

        self.first._wait("tables of one machine", lambda: all(map(is_right, range(3))))
        assert not any(self._counts(HIDDEN_SHAPES)) and not any(self._counts(HIDDEN_ROWS))
        assert self.happened["compared"] and not self.happened["differs"]


KINDS = {"ordered": Release(0, False), "free": Release(0, True), "groups": Release(2, False)}
MOVES = ("upgrade", "roll_back", "roll_back", "canary", "change_of_mind", "replace", "drop_hidden")


@pytest.mark.slow
@pytest.mark.sample("free")
@pytest.mark.parametrize("kind", ["free", "groups"])
def test_a_rollback_loses_and_doubles_nothing(tmp_path, kind):
    moves = ["add_all", "canary", "roll_back", "replace"]
    happened = Operator(1, tmp_path, KINDS[kind]).run(moves)
    assert happened["hidden rows"] and happened["recalled"]


@pytest.mark.slow
def test_a_replica_that_has_missed_a_switch_catches_up_with_the_old_release_installed(tmp_path):
    operator = Operator(1, tmp_path, old := KINDS["ordered"])
    run, world = operator.first, operator.world
    run.faulty = False
    operator._offer(old)
    world.on_output = operator._reply
    for name in run.software.founders:
        Machine(world, name, "", "", run.version).start()
    *others, late = machines = operator._machines()
    operator._install(old._replace(additions=frozenset(ADDITIONS)), machines)
    new = run.version
    world.cut |= {(one.name, late.name) for one in others}
    for one in others:  # its consent arrives, and it hears nothing more
        one.insert(run.software.log + "offering", (one.name, late.name, new))
    run._wait("switch", lambda: all(one.runs == new for one in others))
    late.crash()
    operator._client()
    (missed,) = late.disk.stored_rows(run.software.program)[run.software.log + "current"]
    run._wait("truncation", lambda: all(one.rows("floor") > [missed[:1]] for one in others))
    world.cut.clear()
    late.installed = late.runs
    late.start()
    run._wait("health", run._is_healthy)
    assert late.runs == new != late.installed and late.rows("current") > [missed]
    assert late.rows("able") == [(late.installed,)]


def play(seed: int, folder: Path) -> Counter[str]:
    operator = Operator(seed, folder, [*KINDS.values()][seed % 3])
    return operator.run(["upgrade", *operator.chance.choices(MOVES, k=6)])


@pytest.mark.campaign
def test_rollbacks_lose_and_double_nothing_in_a_campaign(tmp_path, many_seeds):
    happened = Counter[str]()
    for seed in isolated(many_seeds[:30]):
        try:
            happened += play(seed, tmp_path)
        except AssertionError as failure:
            raise AssertionError(f"seed {seed}: {failure}") from failure
    wanted = ("rollback with calls under way", "snapshot with hidden rows", "failed clearly")
    assert happened.keys() >= {*wanted, "canary", "change of mind", "drop", "recalled"}
