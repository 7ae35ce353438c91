"""The operator recovers a ledger to a moment, and changes its number of groups, among faults.

The real follower reads the simulated replicas, and the real restore reads its folder.  The judge is
one machine: a dict from each key to its payment.  A moment must have each payment that a replica
had applied by then, none that began later, and the credits of exactly these payments.  Clients then
repeat old keys, and those of the lost payments.  In the end, each payment is there once.
"""

from collections import Counter
from contextlib import closing
from dataclasses import replace
from math import inf
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from bloomish.ir.errors import BloomishError
from bloomish.ir.migrations import VOID
from bloomish.programs.log.interface import CONFIGURATION, DEMANDED, Configuration
from bloomish.programs.serving.partitions import cuts
from bloomish.runtime.node.clients.continuous_backup_requests import make_backup_report
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.operate import restore
from bloomish.runtime.operate.backup import BackupReplicas, ReplicaGroup, log_position
from bloomish.runtime.operate.backup_files import archive_member_name, archive_stores
from bloomish.runtime.operate.continuous.backup_folder import (
    COPY,
    BackupFolder,
    BackupIndex,
    FullCopy,
    cluster_of_branch,
    file_checksum,
)
from bloomish.runtime.operate.continuous.backup_follower import BackupFollower
from bloomish.runtime.operate.continuous.restore_points import RestorePoint, restorable_events
from bloomish.runtime.operate.restore_order import RestoreOrder
from bloomish.runtime.simulation.world.simulated_node import EPOCH
from bloomish.runtime.store.store import Store
from bloomish.runtime.store.upgrade import replace_store
from tests.isolation import isolated
from tests.operations import ledgers, test_changes
from tests.operations.machines import Machine
from tests.operations.test_groups import LOOK, PAUSE, GroupRun
from tests.operations.workloads import Workload

PERIOD, EVERY = 0.4, 6.0


class Operator(test_changes.Operator):
    def __init__(self, seed: int, folder, groups: int) -> None:
        super().__init__(seed, folder, groups)
        self.began: dict[str, float] = {}
        self.applied: dict[str, float] = {}
        """When each key was first used, and first seen in the tables of a replica."""
        self.history = {self.softwares[0].version.name: self.ledger}
        self.demanded: dict[str, str] = {}
        """The version that the log of each full copy demands.  Its replica may not run it yet."""
        self.backups = folder / f"backups {seed}"
        self.backups.mkdir()
        BackupFolder(self.backups, BackupIndex()).save()

    def play(self, steps: int) -> Counter[str]:
        self._found({name: ("", None) for one in self.softwares for name in one.founders}, "")
        for _ in range(steps):
            self.world.run(1.0 + self.plans.random())
            if self.ledger.groups:
                self._regroup()
                continue
            for _ in range(2):
                self.first._wait("health", self.first._is_healthy)
                self.plans.choice([self._release, self.first.replace, self._lose_follower])()
            self.plans.choice([self._recover, self._recover, self._regroup])()
        self._judge()
        return self.common.happened

    def _found(self, disks, identity: str) -> None:
        """Start a cluster with these disks, and its faults, its clients and its follower."""
        for run, software in zip(self.runs, self.softwares, strict=True):
            run.version, run.world.on_output = software.version.name, self._reply
            run.world.versions[run.version] = software
            for name in software.founders:
                disk, tables = disks[name]
                machine = Machine(run.world, name, disk, identity, run.version)
                if tables is not None:
                    machine.install(tables)
                machine.start()
            run._fault()
        self._client()
        self._restart_follower()
        self._follow()

    @property
    def time(self) -> float:
        return EPOCH + self.world.now

    def _payment(self, user: str):
        payment = super()._payment(user)
        self.began[payment.key] = self.time
        return payment

    def _release(self) -> None:
        self._upgrade(ledgers.some_changes(self.plans), may_conflict=False)
        self.history[self.softwares[0].version.name] = self.ledger

    # -- the follower

    def _restart_follower(self) -> None:
        def warn(text: str) -> None:
            assert "gone back" not in text, "no log goes back here"
            self.common.happened["gap"] += 1

        self.follower, self.follows = (
            BackupFollower(BackupFolder.read(self.backups), EVERY, inf, warn),
            True,
        )

    def _lose_follower(self) -> None:
        self.follows = False
        self.world.after(self.plans.uniform(0, 4), self._restart_follower)
        self.world.run(self.plans.uniform(0, 4))

    def _follow(self) -> None:
        """Ask some replicas.  The follower may crash before it saves their reports."""
        self.world.after(PERIOD, self._follow)
        machines = [one for one in self._machines() if one.up]
        for machine in machines:
            for _, _, key, *_ in machine.evaluator.contents("payments"):
                self.applied.setdefault(key, self.time)
        if not self.follows or self.ledger.groups:
            return
        for machine in self.plans.sample(machines, len(machines)):
            wish = self.follower.next_request(wants_entries=self.plans.random() < 0.7)
            if report := make_backup_report(machine.core, machine.identity, wish, machine.clock):
                self.follower.process_report(report, self.time)
        if self.plans.random() < 0.05:
            self.common.happened["crash of the follower"] += 1
            self._restart_follower()
            return
        self.follower.save()
        if machines and self.follower.needs_full_copy(self.time):
            self._copy(self.plans.choice(machines))

    def _stored(self, machine: Machine, path):
        """Write the disk of a machine as a store, and return its program and its tables."""
        version = machine.world.versions[machine.runs].version
        tables = machine.disk.stored_rows(version.program)
        replace_store(path, machine.name, version.program, version.values, TABLES, tables, 0, {})
        path.with_suffix(".mark").unlink()
        return version.program, tables

    def _copy(self, machine: Machine) -> None:
        wish = self.follower.next_request(wants_entries=False)
        has_state = make_backup_report(machine.core, machine.identity, wish, 0.0)
        machine.sync()
        if has_state and machine.up and not machine.evaluator.count(VOID):
            self.follower.roll_segment()
            path = self.follower.folder.reserve_file_name(COPY)
            program, tables = self._stored(machine, path.with_suffix(".sqlite"))
            path.with_suffix(".sqlite").rename(path)
            file = path.name, path.stat().st_size, file_checksum(path)
            position = log_position(program, [tables])
            ((configuration,),) = tables[machine.world.software.log + CONFIGURATION]
            self.demanded[path.name] = Configuration(*configuration).version
            self.follower.add(FullCopy(*file, self.follower.branch, self.time, *position))

    # -- recovering and regrouping

    def _recover(self, groups: int = 0) -> None:
        """Go back to some moment of this cluster, or to just before one of its upgrades."""
        cluster = self._machines()[0].identity

        def is_ours(one) -> bool:
            return cluster_of_branch(one.cluster) == cluster

        def copies() -> list[FullCopy]:
            return [*filter(is_ours, self.follower.folder.index.copies)]

        self.first._wait("full copy", lambda: self.follows and copies())
        folder = BackupFolder.read(self.backups)
        upgrades = [*filter(is_ours, restorable_events(folder.index))]
        while True:
            until = self.plans.uniform(copies()[0].time, self.time)
            moment = RestorePoint.choose(folder, until)
            if self.plans.random() < 0.5:  # more entries, and perhaps upgrades, lie on the way
                moment = RestorePoint.choose(folder, until, file=copies()[0].file)
            if upgrades and self.plans.random() < 0.3:
                event = self.plans.choice(upgrades)
                moment, until = RestorePoint.choose(folder, before=event.number), event.time
            passed = [one for one in upgrades if one.time < until and one.kind == "upgrade"]
            versions = [self.demanded[moment.copy.file]]
            versions += (one.id for one in passed if one.slot >= moment.copy.slot)
            try:
                self._restore_from(moment, self.history[versions[-1]], groups, until)
            except BloomishError as refusal:
                reasons = ("lacks the changes", "ends at", "has no full copy", "old version of")
                assert any(one in str(refusal) for one in reasons), refusal
                self.common.happened["refused moment"] += 1
                self.world.run(PERIOD)
                folder = BackupFolder.read(self.backups)
                continue
            self.common.happened["before an upgrade" if moment.before else "moment"] += 1
            self.common.happened["replayed upgrade"] += len(versions) > 1
            return

    def _regroup(self) -> None:
        groups = self.plans.choice([one for one in (0, 2, 3) if one != self.ledger.groups])
        self.common.happened[f"from {self.ledger.groups} to {groups} groups"] += 1
        if not self.ledger.groups:
            self._recover(groups)
            return
        began, chosen = self.time, list[Machine]()
        self.first._wait("backup", lambda: self._pause(chosen))
        paths = [self.folder / archive_member_name(number) for number in range(len(chosen))]
        for machine, path in zip(chosen, paths, strict=True):
            self._stored(machine, path)
        backup = archive_stores(paths, self.folder / "all.zip")
        self._restore_from(backup, self.ledger, groups, began, latest=self.time)

    def _pause(self, chosen: list[Machine]) -> bool:
        """Try to bring one replica of each group to the same moment."""
        name = f"backup {next(self.common.names)}"
        chosen[:] = [self.plans.choice(run._machines()) for run in self.runs]
        for machine in (one for one in chosen if one.up):
            machine.insert(cuts.PAUSE, (name, name, PAUSE))
        for _ in range(round(PAUSE / LOOK)):
            self.world.run(LOOK)
            tables = {
                one.name.partition("-")[0]: one.disk.stored_rows(one.world.software.program)
                for one in chosen
            }
            if not cuts.why_no_cut(tables, name):
                return True
        return False

    def _restore_from(self, source, ledger, groups: int, until: float, latest: float = 0.0) -> None:
        """Replace the cluster.  It must have the moment `until`, or one up to `latest`."""
        ledger = replace(ledger, groups=groups, is_free=ledger.is_free and not groups)
        softwares = self._built(ledger)
        roles = [
            ReplicaGroup(s.names[0].partition("-")[0], s.founders, s.version) for s in softwares
        ]
        replicas, data = (
            BackupReplicas(tuple(roles), ()),
            self.folder / f"data {self.seed} {self.time}",
        )
        stores = {name: data / f"{name}.sqlite" for name in replicas.replica_names}
        with patch.object(restore, "time", SimpleNamespace(time=lambda: self.time)):
            identity, _ = restore.restore_groups(RestoreOrder([source], roles), stores)
        disks = {}
        for software in softwares:
            for name in software.founders:
                layout = (software.program, software.version.values, TABLES)
                with closing(Store(stores[name], name, *layout)) as store:
                    tables = store.tables()
                disks[name] = tables[f"{software.log}disk"][0][0], tables
        shares = [disks[one.founders[0]][1] for one in softwares]
        is_before = isinstance(source, RestorePoint) and source.before
        kept = self._judge_moment(ledger, shares, until, inf if is_before else latest or until)
        self._replace_cluster(ledger, softwares)
        self._found(disks, identity)
        self.ids = {payment: id_ for payment, id_ in self.ids.items() if payment.key in kept}
        self.applied = {key: time for key, time in self.applied.items() if key in kept}
        for payment in (one for one in self.made if one not in self.ids):
            self._begin(payment)

    def _judge_moment(self, ledger, shares, until: float, latest: float) -> set[str]:
        stored, totals = test_changes._payments(ledger, shares)
        keys = [payment.key for _, payment in stored]
        assert len(keys) == len({*keys}), "a payment is there twice"
        assert {payment for _, payment in stored} <= {*self.made}
        lost = [key for key, time in self.applied.items() if time <= until and key not in keys]
        assert not lost, "a payment that the log had is lost"
        assert all(self.began[key] <= latest for key in keys), "a later payment is there"
        credit = Counter[str]()
        for _, payment in stored:
            credit[payment.shop] += payment.cents
        assert totals == credit, "the credits are not those of the payments"
        self.common.happened["payments restored"] += len(keys)
        self.common.happened["payments undone"] += len(self.applied.keys() - keys)
        return {*keys}

    def _replace_cluster(self, ledger, softwares) -> None:
        """Forget all machines, and all that was planned.  The time goes on."""
        old, self.common = self.common, SimpleNamespace(groups={})
        self.ledger, self.softwares = ledger, softwares
        self.history[softwares[0].version.name] = ledger
        pending, seed = "serving.pending_call" * ledger.is_free, self.plans.randrange(1 << 30)
        self.runs = [
            GroupRun(self.common, Workload(one.version, (), pending=pending), one, seed)
            for one in softwares
        ]
        self.first, self.world = self.runs[0], self.runs[0].world
        self.common.now, self.common.names = old.now + 1.0, old.names
        self.common.happened = old.happened
        self.open.clear()


@pytest.mark.slow
@pytest.mark.sample("0-0")
@pytest.mark.parametrize(("seed", "groups"), [(0, 0), (1, 2)])
def test_every_payment_is_there_once_after_recoveries(tmp_path, seed, groups):
    assert Operator(seed, tmp_path, groups).play(steps=1)["payments restored"]


@pytest.mark.slow
def test_a_gap_right_after_the_first_copy_is_listed_with_the_time_before_it(tmp_path):
    assert Operator(17, tmp_path, 0).play(steps=2)["gap"]


@pytest.mark.slow
def test_a_copy_between_an_upgrade_and_its_switch_leads_to_the_new_version(tmp_path):
    operator = Operator(1, tmp_path, 0)
    operator.first.faulty = False
    (old,), copies = operator.softwares, list[FullCopy]()

    def saved() -> BackupFolder:
        return BackupFolder.read(operator.backups)

    def copy_before_the_switch() -> None:
        machines = [one for one in operator._machines() if one.up]
        for one in machines:  # the follower keeps up, so that the restarts leave no gap
            wish = operator.follower.next_request(wants_entries=True)
            if report := make_backup_report(one.core, one.identity, wish, one.clock):
                operator.follower.process_report(report, operator.time)
        if halted := [one for one in machines if one.rows(DEMANDED)]:
            operator._copy(halted[0])
            copies.append(operator.follower.folder.index.copies[-1])
        else:
            operator.world.after(LOOK, copy_before_the_switch)

    operator._found(dict.fromkeys(old.founders, ("", None)), "")
    copy_before_the_switch()
    operator.world.run(1.0)
    operator._release()
    (copy,), (new,), until = copies, operator.softwares, operator.time
    assert copy.version == old.version.name != new.version.name == operator.demanded[copy.file]
    assert any(copy.time < time <= until for time in map(operator.began.get, operator.applied))
    operator.first._wait("entries", lambda: saved().index.latest_restorable_time(copy) >= until)
    moment = RestorePoint.choose(saved(), until, file=copy.file)
    operator._restore_from(moment, operator.ledger, 0, until)
    operator._judge()


@pytest.mark.campaign
def test_every_payment_is_there_once_in_a_campaign_of_recoveries(tmp_path, many_seeds):
    happened = Counter[str]()
    for seed in isolated(many_seeds[:30]):
        try:
            happened += Operator(seed, tmp_path, 2 * (seed % 5 == 1)).play(steps=2)
        except AssertionError as failure:
            raise AssertionError(f"seed {seed}: {failure}") from failure
    wanted = {"moment", "before an upgrade", "replayed upgrade", "payments undone"}
    assert happened.keys() >= wanted | {"from 0 to 2 groups", "from 2 to 3 groups"}
