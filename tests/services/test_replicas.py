"""Three replicas inside the test: upgrades, rollbacks, lost sessions and forgotten ids."""

import asyncio
import shutil

import pytest

from benchmarks.embedded import free_ports
from bloomish import OutcomeUnknown, Refused, SessionLost, join
from tests.waiting import until

SOURCE = """
from bloomish import *
from bloomish import _

a, n = variables("a n")


class Pages(Service, offline=True):
    remember(hours=0.5 / 3600)
    hits = counter(page=str)
    hit = operation(page=str, by=int)
    reset = operation(page=str, ordered=True)
    seen = query(page=str).returns(hits=int)
    gone = table(page=str)

    hits.add(a, n) <+ hit(a, n)
    gone(a) <+ reset(a)
    seen.answer(n) <= seen(a) & hits(a, n)
{more}

cluster = Cluster(pages=Pages * 3)
"""
NOT_NEGATIVE = """
    negative = invariant(page=str)
    hit.refuse("not positive") <= hit(_, n) & (n <= 0)
    negative(a) <= hits(a, n) & (n < 0)
"""


class Pages:
    def __init__(self, folder):
        self.folder, self.nodes = folder, {}
        ports = free_ports(3)
        nodes = "".join(f'pages-{n} = "127.0.0.1:{port}"\n' for n, port in enumerate(ports))
        for version, more in (("old", ""), ("new", NOT_NEGATIVE)):
            (folder / version).mkdir()
            (folder / version / "pages.py").write_text(SOURCE.format(more=more))
            (folder / version / "cluster.toml").write_text(
                f'program = "pages.py"\n[nodes]\n{nodes}'
            )

    async def start(self, *numbers, version="old"):
        await self.stop(*numbers)
        file = self.folder / version / "cluster.toml"
        opening = [join(file, name=f"pages-{n}", data=self.folder / "data") for n in numbers]
        self.nodes |= dict(zip(numbers, await asyncio.gather(*opening), strict=True))

    async def stop(self, *numbers):
        for number in numbers:
            if number in self.nodes:
                await self.nodes.pop(number).close()

    async def hit(self, number, page="home", by=1):
        """Make a call, and return whether it was answered early."""
        answer = await self.nodes[number].ask("hit", page, by, session=None, timeout=60)
        return bool(answer.token.needs)

    async def hits(self, number, page="home", **options):
        answer = await self.nodes[number].ask("seen", page, timeout=60, **options)
        return sum(row.hits for row in answer.rows)

    async def until_early(self, number):
        await until(lambda: self.hit(number, "other"), pause=0.05)


def run(folder, story):
    async def main():
        pages = Pages(folder)
        try:
            await pages.start(0, 1, 2)
            for number in range(3):
                await pages.until_early(number)
            await story(pages)
        finally:
            await pages.stop(0, 1, 2)

    asyncio.run(main())


@pytest.mark.slow
def test_an_upgrade_waits_for_pending_calls_and_excuses_old_rows(tmp_path):
    async def story(pages):
        await pages.stop(0, 1)
        assert await pages.hit(2, by=-5)
        await pages.stop(2)
        await pages.start(0, 1, version="new")
        assert not await pages.hit(0), "a replica that offers a version drains"
        await pages.start(2, version="new")
        async with asyncio.timeout(60):
            while True:
                try:
                    await pages.hit(0, "other", 0)
                except Refused, OutcomeUnknown:  # the switch ends the connection
                    break
        assert await pages.hits(1, latest=True) == -4
        assert not await pages.hit(1), "a row violates the new invariant"
        await pages.hit(1, by=3)
        await pages.until_early(1)

    run(tmp_path, story)


@pytest.mark.slow
def test_a_replica_that_is_rolled_back_answers_early_in_a_new_epoch(tmp_path):
    async def story(pages):
        await pages.start(2, version="new")
        assert not await pages.hit(2)
        await pages.start(2)
        await pages.until_early(2)
        (log,) = (await pages.nodes[2].status())["logs"]
        assert log["epoch"] > 1

    run(tmp_path, story)


@pytest.mark.slow
def test_a_session_is_lost_with_the_call_that_an_older_copy_of_a_disk_lacks(tmp_path):
    data, copy = tmp_path / "data", tmp_path / "copy"

    async def story(pages):
        await pages.stop(2)
        shutil.copytree(data, copy, ignore=shutil.ignore_patterns("pages-[01]*"))
        await pages.start(2)
        await pages.until_early(2)
        logged = (await pages.nodes[2].ask("hit", "home", 1)).token
        await pages.nodes[2].decided()
        await pages.stop(0, 1)
        lost = (await pages.nodes[2].ask("hit", "home", 10)).token
        assert logged.needs and lost.needs
        await pages.stop(2)
        for file in data.glob("pages-2*"):
            file.unlink()
        shutil.copytree(copy, data, dirs_exist_ok=True)
        await pages.start(2)
        later = (await pages.nodes[2].ask("hit", "home", 100, session=None)).token
        await pages.start(0, 1)
        assert later.needs and await pages.hits(0, session=later) == 101
        for number in (0, 2):  # the log now has a call with a greater number
            assert await pages.hits(number, session=logged) == 101
            with pytest.raises(SessionLost) as error:
                await pages.hits(number, session=lost)
            assert await pages.hits(number, session=error.value.token) == 101

    run(tmp_path, story)


@pytest.mark.slow
def test_a_session_is_lost_while_its_replica_is_away_and_its_id_stays(tmp_path):
    async def story(pages):
        await pages.stop(0, 1)
        token = (await pages.nodes[2].ask("hit", "home", 1, idempotency_key="k")).token
        await pages.stop(2)
        await pages.start(0, 1)
        await pages.nodes[0].ask("hit", "home", 1, idempotency_key="k", timeout=60)
        await pages.nodes[0].ask("reset", "home", idempotency_key="k", timeout=60)
        with pytest.raises(SessionLost) as lost:
            await pages.hits(1, session=token)
        assert await pages.hits(1, session=lost.value.token) == 1

        async def given_keys():
            return [row for row in await pages.nodes[0].contents("serving.answers") if row[2]]

        assert len(await given_keys()) == 1, "only the id of the free call outlives its time"
        await pages.start(2)
        assert await pages.hits(1, session=token, latest=True) == 1
        async with asyncio.timeout(60):
            while await given_keys():
                await asyncio.sleep(0.1)

    run(tmp_path, story)
