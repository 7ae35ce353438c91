"""Composes the shape of a cluster, a fault and a mistake, and plays them."""

import random
import re
import shutil
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from bloomish import NodeUnavailable, OutcomeUnknown, connect
from tests.operations.advice.composed.acknowledged_calls import AcknowledgedCalls, Call
from tests.operations.advice.composed.automatic_operator import AutomaticOperator
from tests.operations.advice.composed.machines import DIRECT, group_of
from tests.operations.advice.kinds import LABELLING, SERVICE, SITE
from tests.operations.advice.site import TIMEOUT
from tests.waiting import until

SIZES = ((1,), (3,), (1, 1), (1, 3), (3, 1), (3, 3))
FAULTS = ("crash", "lost disk", "damaged store", "deleted folder", "lost machine", "wrong clock")
WRONG_DISKS = ("empty disk", "older disk", "foreign disk")
HASTY_COMMANDS = (
    "members replace {node} --timeout 2",
    "members remove {node} --timeout 2",
    "members remove {node} --force --timeout 2",
    "admin repair --from {node} --timeout 2",
    "restore BACKUP --group {group} --data 'DIR/{{node}}' --timeout 2",
    "restore BACKUP --data 'DIR/{{node}}' --timeout 2",
)


class Case(NamedTuple):
    sizes: tuple[int, ...]
    """The replicas of each group.  With one number, the service has one log."""
    group: int
    """The group with the fault."""
    fault: str
    victims: int
    """How many replicas of that group have the fault."""
    mistake: str = ""
    backup: str = "all"
    """The backups: "none", one of "all" groups, or also a later one of "each" group."""
    commits: str = "early"
    """Whether the last cross-group commit is "early", "late" or "under way" at the fault."""
    is_cut_off: bool = False
    upgraded: str = ""
    """Who has the next version: one "replica" of the group, the "group", or the "others"."""

    @property
    def kind(self):
        if len(self.sizes) == 1:
            return replace(SERVICE, size=self.sizes[0])
        other = 1 - self.group
        others = tuple(f"keep{other}-{number}" for number in range(self.sizes[other]))
        return replace(SITE, role=f"keep{self.group}", size=self.sizes[self.group], others=others)

    @property
    def keeps_a_majority(self):
        return 2 * self.victims < self.sizes[self.group]

    @property
    def is_local(self):
        """Whether the group can be repaired without any other group."""
        if self.mistake.startswith("restore"):
            return False
        is_harmless = self.fault in ("crash", "wrong clock") and self.mistake not in WRONG_DISKS
        return is_harmless or self.keeps_a_majority

    @property
    def is_fair(self):
        """Whether the product can notice all that happens, and the operator has a way out."""
        has_groups = len(self.sizes) > 1
        is_whole = self.victims == self.sizes[self.group]
        is_office = has_groups and self.group == 0
        if not has_groups and (self.is_cut_off or self.upgraded == "others"):
            return False
        if self.fault == "lost machine" and not self.keeps_a_majority:
            return False  # with new machines, this is a lost disk
        if self.fault == "wrong clock" and (not is_whole or self.mistake.startswith("restore")):
            return False  # a minority's clock stays out of the log
        if self.mistake in WRONG_DISKS:
            if self.fault not in ("crash", "lost disk"):
                return False
            has_witness = is_office or (has_groups and self.mistake != "older disk")
            if is_whole and not (has_witness or (has_groups and self.commits == "late")):
                return False
        has_rows = not is_whole or self.fault in ("crash", "wrong clock") or is_office
        return self.backup != "none" or (has_rows and self.commits != "under way")


def compose(seed):
    chance = random.Random(seed)
    while True:
        sizes = chance.choice(SIZES)
        group = chance.randrange(len(sizes))
        case = Case(
            sizes,
            group,
            chance.choice((*FAULTS, "crash", "lost disk")),
            chance.randint(1, sizes[group]),
            chance.choice(chance.choice([("",), WRONG_DISKS, WRONG_DISKS, HASTY_COMMANDS])),
            chance.choice(("none", "all", "each")),
            chance.choice(("early", "late", "under way")),
            chance.random() < 0.3,
            chance.choice(("", "", "", "replica", "group", "others")),
        )
        if case.is_fair:
            return case


class Play:
    def __init__(self, case, site, seed):
        self.case, self.site = case, site
        self.oracle = AcknowledgedCalls()
        self.operator = AutomaticOperator(site, self.oracle, random.Random(seed))
        self.victims = site.replicas[: case.victims]
        self.group = group_of(site.first)
        self.has_groups = len(case.sizes) > 1
        self.wrong_disks = {name: site.new_folder("empty") / name for name in self.victims}

    def run(self):
        print(self.case)
        self._live()
        self._upgrade()
        self._fail()
        self._err()
        self.operator.bring_to_health(self._may_end_outage)
        self._make_calls(links=True)
        self._require_all_calls()

    def _require_all_calls(self):
        complaints = [*self.oracle.complaints(until(self._agreed_keys))]
        assert not complaints, complaints

    # -- clients

    def _call(self, operation, *groups, timeout=TIMEOUT):
        number = len(self.oracle.calls)
        rows = {f"{group[4:]}/{operation} {number}.": group for group in groups}
        arguments = [*rows, 1] if operation == "set_price" else [*rows]
        self.oracle.calls.append(Call(rows, None))
        with connect(groups[0], cluster=DIRECT, timeout=max(timeout, 5)) as service:
            answer = service.ask(operation, *arguments, timeout=timeout)
        self.oracle.calls[number] = Call(rows, answer.id)

    def _make_calls(self, links):
        for group in self.site.groups:
            self._call("put", group)
        if self.has_groups:
            self._call("set_price", "keep0")
            if links:
                self._call("link", "keep0", "keep1")

    def _agreed_keys(self):
        """Return the keys of each group, if its replicas agree, and all copies are up to date."""
        keys, prices = set(), set()
        for name in self.site.names:
            with connect(name, cluster=DIRECT, timeout=TIMEOUT) as node:
                own = frozenset(row[0] for row in node.contents("words"))
                if self.has_groups:
                    prices.add(copy := frozenset(row[0] for row in node.contents("prices")))
                    own |= copy if group_of(name) == "keep0" else set()
                    if node.status()["service"]["commits"]["owed"]:
                        return None
            keys.add((group_of(name), own))
        return len(prices) <= 1 and len(keys) == len(self.site.groups) and dict(keys)

    # -- the story

    def _boot(self, names):
        for name in names:
            self.site.boot(name)
        until(lambda: self.site.is_ready(*self.site.names), pause=0.1)

    def _keep_wrong_disks(self, label):
        self.site.halt(*self.victims)
        for name in self.victims:
            self.wrong_disks[name] = self.site.new_folder(label) / name
            shutil.copytree(self.site.own[name], self.wrong_disks[name])

    def _back_up(self, group):
        path = str(self.site.new_folder(f"{group}-backup"))  # the oracle reads the group
        until(
            lambda: (
                self.site.run(f"backup '{path}' --group '{group}'", None) and Path(path).exists()
            )
        )
        self.operator.backups[path] = group
        self.oracle.note_copy(path)

    def _live(self):
        case, site = self.case, self.site
        if case.is_cut_off:
            site.lay_relays()
        if case.mistake == "foreign disk":
            self._boot(site.names)
            site.halt(*site.names)
            self._keep_wrong_disks("foreign")
            shutil.rmtree(site.data)
        self._boot(site.names)
        self._make_calls(links=True)
        if case.mistake == "older disk":
            until(self._agreed_keys)
            self._keep_wrong_disks("older")
            for name, folder in self.wrong_disks.items():
                self.oracle.note_copy(folder / f"{name}.sqlite")
            self._boot(self.victims)
        if case.backup != "none":
            self._back_up("")
        if case.backup == "each" and self.has_groups:
            self._make_calls(links=True)
            self._back_up(self.group)
        self._make_calls(links=case.commits == "late")
        until(self._agreed_keys)
        self.oracle.on_all_disks = len(self.oracle.calls)

    def _upgrade(self):
        site = self.site
        names = {
            "replica": site.replicas[-1:],
            "group": site.replicas,
            "others": site.kind.others,
        }.get(self.case.upgraded)
        if names:
            site.install(site.kind.having(LABELLING))
            for name in names:
                site.switch_version(name, site.kind)
            until(lambda: not site.is_switching() and site.is_ready(*site.names), pause=0.1)

    def _fail(self):
        case, site = self.case, self.site
        if case.is_cut_off:
            site.begin_outage()
        if case.fault == "wrong clock":
            site.set_clocks_ahead(*self.victims)
            self._call("put", self.group)
        elif case.fault != "deleted folder":
            site.halt(*self.victims)
        for name in self.victims if case.fault not in ("crash", "wrong clock") else ():
            folder = site.own[name]
            site.give_up_disk(name)
            if case.fault == "damaged store":
                (folder / f"{name}.sqlite").write_bytes(b"garbage!" * 1000)
                site.boot(name, folder)
            else:
                shutil.rmtree(folder)
            site.gone |= {name} if case.fault == "lost machine" else set()
        for other in {*site.groups} - {self.group}:
            self._call("put", other)
            if case.commits == "under way":
                with suppress(NodeUnavailable, OutcomeUnknown):
                    self._call("link", other, self.group, timeout=0.5)

    def _err(self):
        if self.case.mistake in WRONG_DISKS:
            for name, folder in self.wrong_disks.items():
                self.site.boot(name, folder)
        elif self.case.mistake:
            command = self.case.mistake.format(node=self.site.first, group=self.group)
            self.operator.try_command(command)

    def _may_end_outage(self, said):
        """Let the outage last until a fault that concerns only its group has been repaired."""
        working = re.findall(rf"^{self.group}-\d +(?:up|leads) ", said, re.MULTILINE)
        is_whole = len(working) == len(self.site.nodes_of(self.group))
        return not self.case.is_local or (is_whole and "agreed time" not in said)
