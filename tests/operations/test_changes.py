"""The operator installs generated versions of a service, while clients pay and repeat their keys.

The judge is one machine: a dict from each key to its payment.  In the end, the tables hold each
acknowledged payment once, under the id that its callers were told, in whatever shape they have.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from random import Random
from types import SimpleNamespace
from typing import Any

import pytest

from bloomish import RequestFailed
from bloomish.analysis.services.compiler.partition_groups import compile_groups
from bloomish.analysis.services.compiler.service_compiler import compile_service
from bloomish.ir.migrations import CLOSING
from bloomish.ir.operation_signatures import unrecognised_retries
from bloomish.runtime.client.collection_info import CollectionInfo
from bloomish.runtime.client.service.call_encoding import CallAttempts, Signature
from bloomish.runtime.client.service.session_tokens import NEW
from bloomish.runtime.node.replica.program_versions import program_version
from bloomish.runtime.store.migrations import needs_dry_run
from bloomish.runtime.store.upgrade import check_upgrade, upgrade_tables
from bloomish.targets.program_loading import load
from tests.isolation import isolated
from tests.operations import ledgers
from tests.operations.ledgers import LONER, Ledger, Payment
from tests.operations.machines import Machine, Software
from tests.operations.test_groups import GroupRun
from tests.operations.workloads import Workload

USERS, SHOPS = ("ada", "bob", "cy"), ("north", "south", "west")
PATIENCE = 0.6
"""After this many seconds a client gives up an attempt, and connects to some replica."""


@dataclass
class Call:
    payment: Payment
    attempts: CallAttempts | None = None


def _payments(ledger: Ledger, groups: list[Any]) -> Any:
    """Return the payments and the credits in the tables of some groups."""
    payments, totals = ledgers.payments_in(
        ledger, lambda name: [row for tables in groups for row in tables.get(name, ())]
    )
    return sorted(payments), totals


class Operator:
    longest_delay = 8
    """Within so many seconds comes the payment that makes a migration fail."""

    def __init__(self, seed: int, folder: Any, groups: int) -> None:
        self.seed, self.folder, self.plans = seed, folder, Random(seed)
        self.ledger = Ledger(groups, is_free=not groups and seed % 2 == 0)
        self.common = SimpleNamespace(groups={})
        self.softwares = self._built(self.ledger)
        pending = "serving.pending_call" * self.ledger.is_free
        self.runs = [
            GroupRun(self.common, Workload(one.version, (), pending=pending), one, seed)
            for one in self.softwares
        ]
        self.first, self.world = self.runs[0], self.runs[0].world
        self.made: list[Payment] = []
        self.ids: dict[Payment, str] = {}
        """The acknowledged payments."""
        self.open: dict[str, Call] = {}
        self.signatures: dict[int, Signature] = {}
        """By the life of the replica that a client is connected to."""

    def _built(self, ledger: Ledger) -> list[Software]:
        file = self.folder / f"ledger_{self.seed}_{len([*self.folder.glob('*.py')])}.py"
        file.write_text(ledger.source())
        (source,) = load(str(file)).programs
        if ledger.groups:
            built = compile_groups(source, "g")
        else:
            built = {
                "replica": compile_service(source, {"pay"} if ledger.is_free else set(), "replica")
            }
        return [
            Software(program_version(one.program, one.externals), role, [*built])
            for role, one in built.items()
        ]

    def run(self, upgrades: int, changes: Sequence[str] = ()) -> Counter[str]:
        """Make some upgrades.  With `changes`, each one has these, and no conflict."""
        for run, software in zip(self.runs, self.softwares, strict=True):
            run.version, run.world.on_output = software.version.name, self._reply
            run.world.versions[run.version] = software
            for name in software.founders:
                Machine(run.world, name, "", "", run.version).start()
            run._fault()
        self._client()
        self.world.run(1.0)
        for _ in range(upgrades):
            some = [*changes] or ledgers.some_changes(self.plans)
            self._upgrade(some, not changes and self.plans.random() < 0.5)
        self._judge()
        return self.common.happened

    # -- the operator

    def _machines(self) -> list[Machine]:
        return [machine for run in self.runs for machine in run._machines()]

    def _install(self, softwares: list[Software], replaces: bool = False) -> None:
        """Restart each machine.  With `replaces`, the last one loses its disk instead."""
        for run, software in zip(self.runs, softwares, strict=True):
            run.version = software.version.name
            run.world.versions[run.version] = software
        machines = [(run, machine) for run in self.runs for machine in run._machines()]
        self.plans.shuffle(machines)
        for run, machine in machines:
            run._wait("health", run._is_healthy)
            if replaces and machine is machines[-1][1]:
                self.common.happened["replace"] += 1
                run._retire(machine.name)
                machine.crash()
                run._join(machine.name)
            else:
                machine.crash()
                machine.installed = run.version
                machine.start()

    def _cut_power(self, delay: float) -> None:
        """Crash all machines at once, soon after one has closed for a migration."""

        def is_closed() -> bool:
            return any(one.up and one.evaluator.count(CLOSING) for one in self._machines())

        self.first._wait("closing", lambda: is_closed() or self._has_switched() or self._problem())
        self.world.run(delay)
        self.common.happened["power cut in a migration"] += is_closed()
        for machine in self._machines():
            machine.crash()
        for machine in self._machines():
            machine.start()

    def _restore(self, ledger: Ledger, softwares: list[Software]) -> None:
        """Check that the new version finds the same payments in a backup of each group."""
        for run, old, new in zip(self.runs, self.softwares, softwares, strict=True):
            stored = self.plans.choice(run._machines()).disk.stored_rows(old.program)
            between, moved = new.version.restored(old.program, stored)
            rows = upgrade_tables(between, new.program, moved, new.version.values, self.folder)
            assert _payments(self.ledger, [stored]) == _payments(ledger, [rows])

    def _has_switched(self) -> bool:
        return all(one.up and one.runs == one.installed for one in self._machines())

    def _problem(self) -> str:
        found = [
            one.evaluator.contents("serving.migration_problem") if one.up else []
            for one in self._machines()
        ]
        return found[0][0][0] if all(found) else ""

    def _upgrade(self, changes: list[str], may_conflict: bool) -> None:
        new = ledgers.changed(self.ledger, changes, may_conflict)
        softwares = self._built(new)
        check_upgrade(self.softwares[0].program, softwares[0].program, self.folder)
        assert not [*unrecognised_retries(self.softwares[0].program, softwares[0].program)]
        if may_conflict:  # the second payment races with the migration
            self._begin(self._payment(LONER))
            delay = self.plans.uniform(0, self.longest_delay)
            self.world.after(delay, lambda: self._begin(self._payment(LONER)))
        else:
            self._restore(new, softwares)
        self._install(softwares, replaces=not may_conflict and self.plans.random() < 0.4)
        is_tried = needs_dry_run(self.softwares[0].program, softwares[0].program)
        if is_tried and self.plans.random() < 0.5:
            self._cut_power(self.plans.random() / 3)
        self.first._wait("end of the upgrade", lambda: self._has_switched() or self._problem())
        if self._has_switched():
            self.common.happened.update([*changes, *["migration"] * bool(new.migration)])
            self.common.happened["trial of a wider type"] += is_tried and not new.migration
            self.ledger, self.softwares = new, softwares
        else:
            self.common.happened["called off"] += 1
            assert may_conflict and "only" in self._problem(), self._problem()
            before = len(self.ids)
            self.first._wait("payment under the old version", lambda: len(self.ids) > before + 1)
            self._install(self.softwares)
            assert self._has_switched() or not all(one.up for one in self._machines())
        self.world.run(1.0)

    # -- clients

    def _payment(self, user: str) -> Payment:
        chance = self.world.chance
        self.made.append(
            Payment(f"key {len(self.made)}", user, chance.choice(SHOPS), chance.randint(1, 99))
        )
        return self.made[-1]

    def _client(self) -> None:
        chance = self.world.chance
        self.world.after(chance.uniform(0, 0.2), self._client)
        if self.first.writing:
            is_repeated = self.made and chance.random() < 0.5
            self._begin(
                chance.choice(self.made) if is_repeated else self._payment(chance.choice(USERS))
            )

    def _begin(self, payment: Payment) -> None:
        self._attempt(Call(payment), self.world.chance.choice(self._machines()))

    def _signature(self, machine: Machine) -> Signature:
        if machine.life not in self.signatures:
            program = machine.world.versions[machine.runs].program
            declared = (*program.service.source.collections, *program.collections)
            collections = {one.name: CollectionInfo(one.kind, one.columns) for one in declared}
            self.signatures[machine.life] = Signature("pay", collections)
        return self.signatures[machine.life]

    def _attempt(self, call: Call, machine: Machine) -> None:
        request = f"request {next(self.common.names)}"
        self.open[request] = call
        self.world.after(PATIENCE, self._give_up, request)
        if not machine.up:
            return
        signature, (key, user, shop, cents) = self._signature(machine), call.payment
        if call.attempts is not None and call.attempts.signature is not signature:
            try:
                call.attempts.upgrade(signature)
            except RequestFailed:  # the application repeats the call as this version takes it
                call.attempts = None
        if call.attempts is None:
            values = (*[user] * (not signature.has_caller), shop, key, cents)
            caller = user * signature.has_caller
            call.attempts = CallAttempts(
                signature, signature.canonical_arguments(values, {}, caller), NEW
            )
            call.attempts.caller = caller
            call.attempts.use_idempotency_key(key)
        machine.insert("pay", call.attempts.row(request))

    def _give_up(self, request: str) -> None:
        if call := self.open.pop(request, None):
            self._attempt(call, self.world.chance.choice(self._machines()))

    def _reply(self, machine: Machine, output: str, row: Any) -> None:
        call = self.open.get(row[0]) if output == "serving.reply" else None
        if call is None or call.attempts is None:
            return
        if (ok := call.attempts.answer(row)) is not None:
            del self.open[row[0]]
            assert [one.word for one in ok.rows] == [call.payment.key]
            assert self.ids.setdefault(call.payment, ok.id) == ok.id, "a key has two ids"
            self.common.happened["recalled"] += ok.id != call.attempts.id
        elif call.attempts.goes_on:
            self._attempt(self.open.pop(row[0]), machine)

    # -- the end

    def _judge(self) -> None:
        self.world.run(3.0)
        self.first.faulty = self.first.writing = False
        self.world.network.healed = True
        self.first._wait("answer", lambda: not self.open and not self.world.cut)
        assert self.ids.keys() == set(self.made)
        credit = Counter[str]()
        for payment in self.made:
            credit[payment.shop] += payment.cents
        wanted = sorted((id_, payment) for payment, id_ in self.ids.items()), dict(credit)

        def stored(place: int) -> Any:
            machines = [run._machines()[place] for run in self.runs]
            if not all(one.up and one.runs == one.installed for one in machines):
                return None
            names = (*self.ledger.tables(), "credit")
            tables = [{name: one.evaluator.contents(name) for name in names} for one in machines]
            return _payments(self.ledger, tables)

        self.first._wait("payments", lambda: all(stored(place) == wanted for place in range(3)))


@pytest.mark.slow
@pytest.mark.sample("0-0")
@pytest.mark.parametrize(("seed", "groups"), [(0, 0), (5, 2)])
def test_every_payment_is_there_once_after_upgrades(tmp_path, seed, groups):
    happened = Operator(seed, tmp_path, groups).run(upgrades=2)
    assert happened["migration"] and happened["recalled"]


@pytest.mark.slow
def test_commits_go_on_although_a_restarted_leader_wants_a_failed_migration_again(tmp_path):
    operator = Operator(1, tmp_path, groups=2)
    operator.longest_delay = 0
    assert operator.run(upgrades=2)["called off"] == 2


@pytest.mark.slow
def test_a_machine_with_only_the_new_version_replaces_a_founder_in_the_first_epoch(tmp_path):
    assert Operator(10011, tmp_path, groups=0).run(upgrades=1)["replace"]


@pytest.mark.slow
def test_all_groups_try_a_wider_type(tmp_path):
    assert Operator(2, tmp_path, groups=2).run(1, ["widen"])["trial of a wider type"]


@pytest.mark.campaign
def test_every_payment_is_there_once_in_a_campaign(tmp_path, many_seeds):
    happened = Counter[str]()
    for seed in isolated(many_seeds[:30]):
        try:
            happened += Operator(seed, tmp_path, 2 * (seed % 3 == 1)).run(upgrades=3)
        except AssertionError as failure:
            raise AssertionError(f"seed {seed}: {failure}") from failure
    troubles = ("called off", "replace", "power cut in a migration")
    assert happened.keys() >= {*ledgers.CHANGES, "migration", "recalled", *troubles}
