"""Composes the losses of whole groups: two at once, under load, or after disks went back."""

import random
import shutil
import threading
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import NamedTuple

from bloomish import NodeUnavailable, OutcomeUnknown
from tests.operations.advice.composed.acknowledged_calls import Call
from tests.operations.advice.composed.cases import Play
from tests.operations.advice.composed.machines import DIRECT
from tests.operations.advice.kinds import SERVICE, SITE
from tests.operations.cashbook import Following
from tests.waiting import until

SIZES = ((1,), (3,), (1, 1), (3, 1), (1, 1, 1), (1, 1, 1), (3, 1, 1), (1, 3, 1))
LOAD = 8
"""How many calls the client begins before the loss."""


class Disaster(NamedTuple):
    sizes: tuple[int, ...]
    """The replicas of each group.  With one number, the service has one log."""
    lost: tuple[int, ...]
    """The groups that lose all their disks."""
    backup: str
    """A "continuous" backup of each group, a file of "each" group, one of "all", or "none"."""
    goes_back: bool = False
    """Whether all data folders are put back while the continuous backups run."""
    has_load: bool = False
    """Whether a client makes calls while the disks are lost."""
    backup_pauses: bool = False
    """Whether the continuous backups stop until the logs have grown beyond their earlier ends."""
    keeps_running: bool = False
    """Whether the operator always prefers a restore beside the groups that are left."""
    later_rounds: int = 0
    """If not 0, two sites go on from older disks for so many rounds of calls.  The last site is
    then started with its disk of the discarded history, which has one such round."""
    aged: tuple[int, ...] = ()
    """How many commits with the last site group 0 forgets with an older disk, and how many it then
    begins, which take their numbers."""

    @property
    def kind(self):
        if len(self.sizes) == 1:
            return replace(SERVICE, size=self.sizes[0])
        sites = enumerate(self.sizes[1:], 1)
        others = tuple(f"keep{group}-{number}" for group, size in sites for number in range(size))
        office = replace(SITE, role="keep0", size=self.sizes[0], others=others)
        return office.edited("groups=2", f"groups={len(self.sizes)}")

    @property
    def victims(self):
        """No single replica has a fault of its own."""
        return 0


def compose_disaster(seed):
    chance = random.Random(seed)
    while True:
        sizes = chance.choice(SIZES)
        lost = sorted({chance.randrange(len(sizes)) for _ in range(2)})
        backup = chance.choice(("continuous", "continuous", "each", "all", "none"))
        if len(sizes) == 3 and chance.random() < 0.3:
            return Disaster(sizes, chance.choice([(), (2,)]), backup, later_rounds=1 + seed % 2)
        if sizes in ((1, 1), (1, 1, 1)) and chance.random() < 0.2:
            forgotten = chance.randint(1, 2)
            return Disaster(sizes, (), "none", aged=(forgotten, forgotten + chance.randint(0, 2)))
        if backup == "none" and not 1 < len(lost) < len(sizes):
            continue
        goes_back = backup == "continuous" and chance.random() < 0.6
        case = Disaster(sizes, tuple(lost), backup, goes_back, chance.random() < 0.5)
        if goes_back or case.has_load or len(lost) > 1:
            return case._replace(backup_pauses=goes_back and chance.random() < 0.5)


class DisasterPlay(Play):
    def __init__(self, case, site, seed):
        super().__init__(case, site, seed)
        self.chance = random.Random(seed)
        self.followers, self.following = [], ExitStack()
        if case.keeps_running:
            self.operator.choice_rate = 1.0

    def run(self):
        print(self.case)
        self._boot(self.site.names)
        self._call_all_groups()
        with self.following:
            self._begin_backups()
            if self.case.goes_back:
                self._put_all_folders_back()
            discarded = self._fork_the_sites() if self.case.later_rounds else {}
            if self.case.aged:
                self._age_group_0(*self.case.aged)
            elif not discarded:
                self._call_all_groups()
            self._wait_for_followers()
            self.oracle.on_all_disks = len(self.oracle.calls)
            with self._load():
                self._lose_disks()
            for name, folder in discarded.items():
                self.site.boot(name, folder)
            self.operator.bring_to_health(bool)
            self._call_all_groups()
            self._require_all_calls()

    def _call_all_groups(self):
        self._make_calls(links=True)
        for site in self.site.groups[2:]:
            self._call("link", site, "keep0")
            self._call("link", "keep1", site)
        until(self._agreed_keys)

    def _begin_backups(self):
        groups = self.site.groups if self.has_groups and self.case.backup != "all" else [""]
        for group in groups if self.case.backup != "none" else ():
            if self.case.backup == "continuous":
                self.operator.backups[str(self.site.new_folder(f"{group}-backups"))] = group
            else:
                self._back_up(group)
        if self.case.backup == "continuous":
            self._start_followers()

    def _start_followers(self):
        clients = SimpleNamespace(file=DIRECT)
        self.followers = [
            self.following.enter_context(Following(clients, Path(folder), group=group))
            for folder, group in self.operator.backups.items()
        ]
        self._wait_for_followers()

    def _wait_for_followers(self):
        for follower in self.followers:
            follower.now()
            self.oracle.note_copy(follower.folder)

    def _put_all_folders_back(self):
        """Discard calls that the backups have.  The oracle forgets them, so none may return."""
        site, calls = self.site, self.oracle.calls
        site.halt(*site.names)
        older = shutil.copytree(site.data, site.new_folder("older"))
        kept = len(calls)
        self._boot(site.names)
        self._call_all_groups()
        self._wait_for_followers()
        if self.case.backup_pauses:
            self.following.close()
        site.halt(*site.names)
        shutil.rmtree(site.data)
        older.rename(site.data)
        calls[kept:] = [Call({}, None)] * (len(calls) - kept)
        self._boot(site.names)
        for _ in range(3):  # the logs grow beyond their earlier ends
            self._call_all_groups()
        if self.case.backup_pauses:
            self._start_followers()

    def _age_group_0(self, forgotten, later):
        """Let group 0 serve from an older disk, whose copied tables are the latest."""
        site = self.site
        names, pair = site.nodes_of("keep0"), ("keep0", site.groups[-1])
        # A copy from a stopped node would be noticed by its starts.
        older = {name: shutil.copytree(site.own[name], site.new_folder("older")) for name in names}
        for _ in range(forgotten):
            self._call("link", *pair)
        until(self._agreed_keys)
        site.halt(*site.names)
        for name in names:
            shutil.rmtree(site.own[name])
            older[name].rename(site.own[name])
        self._boot(site.names)
        for _ in range(later):
            with suppress(NodeUnavailable, OutcomeUnknown):
                self._call("link", *pair, timeout=1)

    def _fork_the_sites(self):
        """Return the folders of the last site that have a discarded history."""
        site, calls = self.site, self.oracle.calls
        names = [*site.nodes_of("keep1"), *site.nodes_of("keep2")]

        def call_the_sites():
            self._call("put", "keep2")
            self._call("link", "keep1", "keep2")
            until(self._agreed_keys)

        site.halt(*names)
        older = {name: shutil.copytree(site.own[name], site.new_folder("older")) for name in names}
        kept = len(calls)
        self._boot(names)
        call_the_sites()
        site.halt(*names)
        discarded = {name: site.own[name].rename(site.new_folder("discarded")) for name in names}
        for name in names:
            older[name].rename(site.own[name])
            self.oracle.note_copy(discarded[name] / f"{name}.sqlite")
        # Discarded calls may return only if no other state of their group is left.
        may_return = bool(self.case.lost) and self.case.backup == "none"
        calls[kept:] = [Call(call.rows if may_return else {}, None) for call in calls[kept:]]
        self._boot(names)
        for _ in range(self.case.later_rounds):
            call_the_sites()
        return {name: discarded[name] for name in site.nodes_of("keep2")}

    @contextmanager
    def _load(self):
        """Let a client make one call after the other, if the case has load."""
        if not self.case.has_load:
            yield
            return
        groups, has_ended = self.site.groups, threading.Event()
        choices = [("put", group) for group in groups]
        choices += [("set_price", "keep0")] * self.has_groups
        choices += [("link", one, other) for one in groups for other in groups if one != other]

        def call():
            while not has_ended.is_set():
                with suppress(NodeUnavailable, OutcomeUnknown):
                    self._call(*self.chance.choice(choices), timeout=2)

        client = threading.Thread(target=call)
        client.start()
        try:
            until(lambda: len(self.oracle.calls) >= self.oracle.on_all_disks + LOAD, pause=0.02)
            yield
        finally:
            has_ended.set()
            client.join()
        if all(
            size == 1 for group, size in enumerate(self.case.sizes) if group not in self.case.lost
        ):
            self.oracle.on_all_disks = len(self.oracle.calls)  # no disk that is left can lag

    def _lose_disks(self):
        site = self.site
        names = [name for group in self.case.lost for name in site.nodes_of(site.groups[group])]
        site.halt(*names)
        for name in names:
            shutil.rmtree(site.own[name])
            site.give_up_disk(name)
