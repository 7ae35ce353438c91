"""A ledger in several versions, and a follower beside its nodes."""

import asyncio
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import count
from zlib import crc32

from bloomish.runtime.operate.continuous.backup_folder import INDEX, BackupFolder
from bloomish.runtime.operate.continuous.follow_loop import run_continuous_backup
from tests.runtime.operate.edits.sites import Site, site_of
from tests.waiting import until

SOURCE = """
from bloomish import *
from bloomish import _
from tests.operations import cashbook
a, b, n, word, key = variables("a b n word key")
@function
def {fee}(word: str, cents: int) -> int:
    return cashbook.fee(word, cents)
def post(key: str, account: int, word: str) -> str:
    return cashbook.post(key, account)
class Book(Service):
    {head}
    payments = table(account=Key(int), word=Key(str), cents=int)
    balance = counter(account=int)
    letters = table(account=int, word=str)
    posted = table(account=Key(int), word=Key(str), key=str)
    motto = table(word=str)
    pay = operation(source=int, target=int, word=str, cents=int, ordered=True).returns(left=int)
    write = operation(account=int, word=str)
    say = operation(word=str)
    send = task(post, account=int, word=str).limits(attempts=1000)
    payments(a, word, {fee}(word, n) * {scale}) <+ pay(a, _, word, n)
    balance.add(a, -n * {scale}) <+ pay(a, _, _, n)
    balance.add(b, n * {scale}) <+ pay(_, b, _, n)
    pay.answer(n) <= pay(a, _, _, _) & balance(a, n)
    letters(a, word) <+ write(a, word)
    motto(word) <+ say(word)
    send.due(a, word) <= letters(a, word)
    letters(a, word) <- send(a, word, _)
    posted(a, word, key) <+ send(a, word, key)
    letters(a, word) <- send.failed(a, word, _)
    {more}
cluster = Cluster(book=Book * 3)
"""
TO_CENTS = """
    cents = migration(
        payments=table(account=Key(int), word=Key(str), cents=int), balance=counter(account=int)
    )
    payments(a, word, n * 100) <+ cents.payments(a, word, n)
    balance.add(a, n * 100) <+ cents.balance(a, n)
"""
TROUBLES: set[str] = set()
"""Has "memory" while `fee` fails for the word "heavy", and "post" while the post is closed."""
KEYS: dict[int, set[str]] = {}
"""The keys with which the task has been called for each account."""
_FILES = count()


def fee(word: str, cents: int) -> int:
    if word == "heavy" and "memory" in TROUBLES:
        raise MemoryError
    if word == "broken":
        raise ValueError("no such fee")
    return cents


def post(key: str, account: int) -> str:
    KEYS.setdefault(account, set()).add(key)
    if "post" in TROUBLES:
        raise ConnectionError
    return key


def version(folder, groups=0, scale=1, more="", head="", fee="fee") -> str:
    """Write a version of the ledger beside a test's folder, and return its target.

    Equal versions share one file, so they are compiled and planned only once.
    """
    head = f'partition(by="account", groups={groups})\n    {head}' if groups else head
    text = SOURCE.format(head=head, scale=scale, more=more, fee=fee)
    path = folder.parent / "cashbooks" / f"book_{crc32(text.encode()):x}.py"
    if not path.exists():
        path.parent.mkdir(exist_ok=True)
        path.write_text(text)
    return str(path)


def names_of(groups: int) -> list[str]:
    return [f"book{number}-0" for number in range(groups)] or ["book-0"]


@contextmanager
def restored(folder, backup, *options, groups=0, **changes) -> Iterator[Site]:
    """Run a new cluster from a backup.  Its attribute `said` has the output of the restore."""
    (new := folder / f"new {next(_FILES)}").mkdir()
    target, names = version(folder, groups, **changes), names_of(groups)
    with site_of(new, target, *names, begins=False) as site:
        status, site.said = site.run("restore", backup, "--data", new / "{node}", *options)
        assert status == 0, site.said
        site.start(*names)
        yield site


def refusal(folder, backup, *options, groups=0, **changes) -> str:
    """Return why a restore fails.  It must leave nothing behind."""
    (new := folder / f"new {next(_FILES)}").mkdir()
    with site_of(new, version(folder, groups, **changes), *names_of(groups), begins=False) as site:
        status, said = site.run("restore", backup, "--data", new / "{node}", *options)
    assert status == 2 and [*new.iterdir()] == [site.file], said
    return said


def words(site: Site) -> list[str]:
    return sorted(word for name in site.nodes for _, word, _ in site.rows("payments", name))


class Following(threading.Thread):
    """`bloomish backup --follow` in a thread, for the time of a `with` block."""

    def __init__(self, site: Site, folder, every=3600.0, keep=86400.0, group="") -> None:
        super().__init__()
        self._group = group
        self._arguments, self.folder = (str(site.file), folder, every, keep), folder
        self.warnings: list[str] = []
        self.error: Exception | None = None
        self._begun = threading.Event()

    def run(self) -> None:
        async def main() -> None:
            self._loop, self._end = asyncio.get_running_loop(), asyncio.Event()
            self._begun.set()
            await run_continuous_backup(
                *self._arguments, self._end, lambda text: None, self.warnings.append, self._group
            )

        try:
            asyncio.run(main())
        except Exception as error:
            self.error = error

    def __enter__(self) -> Following:
        self.start()
        self._begun.wait()
        return self

    def __exit__(self, *fault) -> None:
        if self.is_alive():
            self._loop.call_soon_threadsafe(self._end.set)
        self.join()
        if self.error:
            raise self.error

    @property
    def index(self):
        return BackupFolder.read(self.folder).index

    def now(self) -> float:
        """Return this moment, as soon as the folder has it."""

        def has(moment: float) -> bool:
            if self.error:
                raise self.error
            index = (self.folder / INDEX).exists() and self.index
            return (
                index and index.copies and index.latest_restorable_time(index.copies[-1]) > moment
            )

        until(lambda: has(0.0))
        moment = time.time()
        until(lambda: has(moment))
        return moment
