"""An operator who reads `status` and the logs of stopped nodes, and does what they say."""

import re
import shlex
import time
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import pairwise
from pathlib import Path

from tests.operations.advice.composed.help_texts import Message, messages_in
from tests.operations.advice.composed.machines import group_of
from tests.operations.advice.site import FILE, PLACEHOLDER, TIMEOUT

NODE = r"keep\d?-\d"
WHO = (
    rf"(?:the clients and )?all nodes|(?:the|all) replicas of \w+(?:, keep\d)*"
    rf"|(?:its|these) replicas|the members that are down|them|it|this one|{NODE}(?:, {NODE})*"
)
STEPS = {
    "run": r"`bloomish (?!status|coordinate)([^`]*)`",
    "wait": r"^(?:wait|ask again|first bring back|first give)\b",
    "leave_out": r"leave out `(--[\w-]+)`",
    "add": r"\badd `(--[^`]+)`( with its role)?",
    "name_another": r"\bname an? (?:later )?backup",
    "name_only_a_backup": r"restore a backup instead",
    "try_again": r"\btry again",
    "restore_lost_groups": r"stop and name only the lost groups, each with its `--group ROLE`",
    "stop": rf"(?<!not )\bstop ({WHO})\b",
    "start": rf"\b(re)?start ({WHO})\b(?: again)?,?(?: each)?(?: with ([^,.;]+))?",
    "move_away": rf"move all files ({NODE})\.\* away",
    "give_up_disk": r"treat it as a lost disk",
    "check_folders": r"which data folder each replica was started with",
    "unlist": r"delete it from the cluster file",
    "correct_clocks": r"correct the (?:clocks|wrong one of the two clocks)",
    "install": r"install one version at all replicas|give all replicas the same program",
}
"""What the operator can do, with the words that ask for it."""
LAST_RESORT = 10
"""After so many looks without work, the operator takes a way whose condition it cannot judge."""


class Impossible(Exception):
    """A way cannot be taken, or not yet."""


@dataclass
class Command:
    words: list[str]
    """As they were printed, with their placeholders."""
    help: str = ""
    backup: str | None = None


@dataclass
class Job:
    """The work on one message."""

    message: Message
    node: str
    group: str
    failed: Command | None = None
    """The command whose error the message is."""
    repeats: bool = False
    was_refused: bool = False
    has_begun: bool = False
    stopped: list[str] = field(default_factory=list)


class AutomaticOperator:
    def __init__(self, site, oracle, chance):
        self.site, self.oracle, self.chance = site, oracle, chance
        self.backups = {}
        """The file of each backup, with its only group or ""."""
        self.choice_rate = 0.5
        """How often it prefers a way that is as good as the one before it."""
        self._logs = {}
        """Why each node has refused to run with its present folder."""
        self._restored = []
        self._attempts = Counter()

    def bring_to_health(self, may_end_outage):
        """Follow advice until `status` is content.  `may_end_outage` gets what `status` prints."""
        looks, end = 0, time.monotonic() + TIMEOUT
        while True:
            if not looks:
                self.site.settle()
            was_switching = self.site.is_switching()
            status, said = self.site.command(["status", "--timeout", "1", "--cluster", FILE])
            jobs = [*map(self._job_for, messages_in(said)), *self._jobs_from_logs()]
            if was_switching:  # a warning may be about the version that is ending
                jobs = [job for job in jobs if not job.message.what.startswith("warning")]
            self.chance.shuffle(jobs)
            if any(self._follow(job, looks >= LAST_RESORT) for job in jobs):
                looks, end = 0, time.monotonic() + TIMEOUT
            elif status == 0 and not was_switching:
                return
            elif self.site.cut_off and looks and may_end_outage(said):
                self.site.end_outage()
                looks, end = 0, time.monotonic() + TIMEOUT
            else:
                assert time.monotonic() < end, f"no advice can be followed:\n{said}{self._logs}"
                looks += 1
                time.sleep(min(0.3 * looks, 1))

    def try_command(self, text):
        """Run a command that nobody has advised.  If it fails, follow the advice of its error."""
        job = Job(Message("", ""), self.site.first, group_of(self.site.first))
        with suppress(Impossible):
            self._execute(job, Command([*shlex.split(text), "--cluster", FILE]))

    # -- reading

    def _job_for(self, message, node="", group="", failed=None):
        advised = re.findall(rf"^start ({NODE})", message.help)
        node = node or next(iter([*advised, *re.findall(NODE, message.what)]), "")
        named = re.findall(r"\bkeep\d\b(?!-)", message.what)
        group = group or next(iter(named), group_of(node) or group_of(self.site.first))
        return Job(message, node, group, failed)

    def _read_logs(self):
        for name in [name for name, node in self.site.running.items() if node.ended.done()]:
            self._logs[name] = self.site.last_words(name)
            print(f"{name} has ended: {self._logs[name]}")

    def _jobs_from_logs(self):
        self._read_logs()
        for name, said in self._logs.items():
            if name not in self.site.cut_off:
                yield from (self._job_for(one, name, group_of(name)) for one in messages_in(said))

    def _judge(self, job, condition):
        """Return whether a condition holds, or None."""
        site = self.site
        nodes = site.nodes_of(job.group)
        others = {*nodes} - {job.node} - site.lost
        facts = {
            "most .*disks.* are lost|(those|the other disks) are lost": (
                2 * len(site.lost.intersection(nodes)) >= len(nodes)
            ),
            "its disk was lost": job.node in {*site.lost, *site.misplaced()},
            r"(its disk|that|the disk of \S+) is lost": job.node in site.lost,
            "most other replicas have their disks": 2 * len(others) > len(nodes),
            "a majority of its group runs": 2 * len(others & site.running.keys()) > len(nodes),
            "gone for good": job.node in site.gone,
            "while it runs": job.node in site.running,
            "from a restore": job.node in self._restored,
            "that is refused": job.was_refused,
            "a group has neither": not all(map(self._latest_source, site.groups)),
            "you cannot do that": any(
                2 * len(site.lost.intersection(other)) >= len(other)
                for other in map(site.nodes_of, {*map(group_of, site.lost)} - {job.group})
            ),
            "keeps a log|there (is|are) none|you have none|these are those": True,
            "you have neither": False,
            "keeps none|(without a|no) log|a new cluster|was moved|disk comes back|is newer": False,
        }
        return next((holds for words, holds in facts.items() if re.search(words, condition)), None)

    def _follow(self, job, is_desperate):
        """Take the first way of a message that fits.  Return whether there was one."""
        ways = job.message.ways
        for number, way in enumerate(ways):
            if way.is_choice and self.chance.random() < self.choice_rate:
                ways[number - 1 : number + 1] = way, ways[number - 1]
        refusal = None
        for accepted in (True, None) if is_desperate else (True,):
            for way in ways:
                judged = {self._judge(job, condition) for condition in way.conditions}
                if False in judged or (None in judged) != (accepted is None):
                    continue
                if refusal and not job.failed and "that is refused" not in str(way.conditions):
                    continue
                try:
                    self._take(job, way.text)
                    return True
                except Impossible as why:
                    if why.args:
                        job.was_refused, refusal = True, why
        assert not refusal, f"this advice cannot work: {job.message.help}\n{refusal}"
        return False

    def _take(self, job, text):
        pattern = "|".join(f"(?P<{name}>{words})" for name, words in STEPS.items())
        steps = [*re.finditer(pattern, text, re.IGNORECASE)]
        commands = [shlex.split(step[0].strip("`"))[1:] for step in steps if step["run"]]
        for words in commands:
            self._fill(job, Command(words, text))
        job.has_begun = job.repeats = False
        for step in steps:
            arguments = re.fullmatch(STEPS[step.lastgroup], step[0], re.IGNORECASE).groups()
            getattr(self, f"_{step.lastgroup}")(job, *arguments)
            job.has_begun = True
        if not job.has_begun:
            raise Impossible
        self._attempts[job.node, text] += 1
        assert self._attempts[job.node, text] <= 5, f"this advice leads in a circle: {text}"
        if job.repeats and not commands:
            self._execute(job, job.failed)

    # -- commands

    def _sources(self, job, command):
        """Return what may stand for BACKUP."""
        words, site = command.words, self.site
        group = words[words.index("--group") + 1] if "--group" in words else ""
        found = [path for path, only in self.backups.items() if only in ("", group)]
        if "store of" in command.help:
            wrong = [name for name in site.nodes_of(group) if name in site.mounted]
            found += (str(site.store_of(name)) for name in site.nodes_of(group) if name in site.own)
            found = found or [str(site.mounted[name] / f"{name}.sqlite") for name in wrong]
        return found

    def _latest_source(self, group):
        """Return a store of a group, or else its latest backup, or None."""
        site = self.site
        if names := site.own.keys() & site.nodes_of(group):
            return str(site.store_of(min(names)))
        found = [path for path, only in self.backups.items() if only in ("", group)]
        return max(found, key=self.oracle.age_of, default=None)

    def _fill(self, job, command):
        """Return the words of a command, without placeholders."""
        site, words = self.site, []
        for word in command.words:
            if word == "BACKUP":
                if not (sources := self._sources(job, command)):
                    raise Impossible
                if command.backup not in sources:
                    command.backup = self.chance.choice(sources)
                words.append(command.backup)
            elif word == "SOURCES":
                named = [role for option, role in pairwise(command.words) if option == "--group"]
                sources = dict.fromkeys(map(self._latest_source, named or site.groups))
                if named and None in sources:
                    raise Impossible
                words += filter(None, sources)
            elif word.startswith("DIR/"):
                words.append(word.replace("DIR", str(site.new_folder("restored")), 1))
            elif word == "TABLE":
                words.append("words")
            elif PLACEHOLDER.fullmatch(word):
                raise Impossible
            else:
                words.append(word)
        return words

    def _execute(self, job, command):
        """Run a command, and follow its advice.  Raise Impossible if it stays without effect."""
        site = self.site
        words = self._fill(job, command)
        self._read_logs()
        status, said = site.command(words)
        if status:
            errors = (self._job_for(one, job.node, job.group, command) for one in messages_in(said))
            if not any(self._follow(error, is_desperate=True) for error in [*errors][-1:]):
                raise Impossible(said)
            return
        self.oracle.note_command(words, said)
        if words[0] == "restore":
            folders = dict(re.findall(rf"^({NODE}): (/.*)", said, re.MULTILINE))
            self._restored = [*folders]
            for name, folder in folders.items():
                site.own[name] = site.mounted[name] = Path(folder)
                site.lost.discard(name)
                self._logs.pop(name, None)
        for warning in messages_in(said):
            self._follow(self._job_for(warning), is_desperate=False)

    def _run(self, job, text):
        self._execute(job, Command(shlex.split(text), job.message.help))

    def _try_again(self, job):
        if job.failed is None:
            raise Impossible
        job.repeats = True

    def _add(self, job, option, needs_role):
        self._try_again(job)
        _, known = self.site.command(
            [*job.failed.words[: 1 + (job.failed.words[0] == "admin")], "--help"]
        )
        added = [*option.split(), *[job.group] * bool(needs_role)]
        if added[0] == "--group" and "--group" in job.failed.words and not needs_role:
            words = job.failed.words
            groups = [role for word, role in pairwise([*words, *added]) if word == "--group"]
            job.failed = self._restore_of(groups)
            return
        if added[0] in job.failed.words or f" {added[0]} " not in known:
            raise Impossible
        job.failed.words += added

    def _restore_of(self, groups):
        """Return the command that restores some groups, beside the others."""
        sources = dict.fromkeys(map(self._latest_source, groups))
        if None in sources or len({*groups}) == len(self.site.groups):
            raise Impossible
        options = (word for group in groups for word in ("--group", group))
        return Command(["restore", *sources, *options, "--data", "DIR/{node}", "--cluster", FILE])

    def _restore_lost_groups(self, job):
        site = self.site
        groups = [
            group
            for group in site.groups
            if 2 * len(site.lost.intersection(site.nodes_of(group))) >= len(site.nodes_of(group))
        ]
        if not groups:
            raise Impossible
        command = self._restore_of(groups)
        site.halt(*self._reach(job, [name for one in groups for name in site.nodes_of(one)]))
        self._execute(job, command)
        self._start(job, False, "them", "these")

    def _leave_out(self, job, option):
        self._try_again(job)
        words = job.failed.words
        start = words.index(option)
        has_value = words[start + 1 :] and not words[start + 1].startswith("--")
        del words[start : start + 1 + bool(has_value)]

    def _name_another(self, job):
        if job.repeats:  # the command has changed, and `_fill` chooses a backup that fits it
            return
        self._try_again(job)
        command, age = job.failed, self.oracle.age_of
        later = [one for one in self._sources(job, command) if age(one) > age(command.backup)]
        if not (command.backup and later):
            raise Impossible
        command.backup = later[0]

    def _name_only_a_backup(self, job):
        self._try_again(job)
        options = job.failed.words[job.failed.words.index("--data") :]
        command = Command(
            ["restore", "BACKUP", *(one for one in options if one != "--accept-loss")]
        )
        self._fill(job, command)
        job.failed = command

    # -- machines

    def _nodes(self, job, who):
        site = self.site
        if "all nodes" in who:
            names = site.names
        elif who in ("it", "this one"):
            names = [job.node]
        elif who in ("them", "these replicas"):
            names = job.stopped or re.findall(NODE, job.message.what) or site.nodes_of(job.group)
        else:
            groups = (who.partition("replicas of ")[2] or job.group).split(", ")
            names = re.findall(NODE, who) or [name for one in groups for name in site.nodes_of(one)]
        return self._reach(job, names)

    def _reach(self, job, names):
        """Return the machines that still exist.  Work that has begun waits for those cut off."""
        if self.site.cut_off.intersection(names):
            if not job.has_begun:
                raise Impossible
            self.site.end_outage()
        return [name for name in names if name in self.site.names and name not in self.site.gone]

    def _wait(self, job):
        raise Impossible

    def _stop(self, job, who):
        job.stopped = self._nodes(job, who)
        self.site.halt(*job.stopped)

    def _start(self, job, restarts, who, folder):
        site, folder = self.site, folder or ""
        if "these" in folder:
            starts = {name: site.own[name] for name in self._reach(job, self._restored)}
        else:
            names = self._nodes(job, who)
            starts = self._folders(names, folder, restarts, job.has_begun)
        if not starts:
            raise Impossible
        if "their program" in folder:
            site.versions[job.node] = min(
                (site.versions[name] for name in site.nodes_of(job.group)),
                key=lambda kind: kind == site.versions[job.node],
            )
            site.write_files()
        for name, path in starts.items():
            self._logs.pop(name, None)
            site.boot(name, path)

    def _folders(self, names, wanted, restarts, has_begun):
        """Return the folder with which each node should start, if that changes anything."""
        site = self.site
        if "empty" in wanted:
            for name in names:
                site.give_up_disk(name)
            return {name: site.new_folder("empty") / name for name in names}
        if re.search("own|latest", wanted):
            right = {*site.running}.difference(site.misplaced())
            right |= {name for name in self._logs if site.mounted[name] == site.own.get(name)}
            return {name: site.own[name] for name in names if name in site.own.keys() - right}
        return {
            name: site.mounted[name]
            for name in names
            if name in site.mounted and (has_begun or name not in self._logs)
            if name not in site.running or restarts or wanted
        }

    def _move_away(self, job, name):
        self.site.mounted[name].rename(self.site.new_folder("moved"))

    def _give_up_disk(self, job):
        self.site.halt(job.node)
        self.site.give_up_disk(job.node)
        self._logs.pop(job.node, None)

    def _check_folders(self, job):
        site = self.site
        if not (wrong := site.misplaced()):
            raise Impossible
        site.halt(*wrong)
        site.mounted = {name: path for name, path in site.mounted.items() if name not in wrong}
        site.mounted |= {name: site.own[name] for name in wrong if name in site.own}

    def _unlist(self, job):
        self.site.halt(job.node)
        self.site.names.remove(job.node)
        self.site.write_files()

    def _correct_clocks(self, job):
        self.site.set_clocks_ahead()
        self.site.settle()

    def _install(self, job):
        site = self.site
        names = self._reach(job, site.names)
        if not (old := [name for name in names if site.versions[name] != site.kind]):
            raise Impossible
        for name in old:
            site.switch_version(name, site.kind)
