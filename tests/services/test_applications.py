"""Each application on three real processes, of which one is killed in the middle of its work."""

import asyncio
import json
import threading
from contextlib import AsyncExitStack, asynccontextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest
from click.testing import CliRunner

from bloomish import Ok, Refused, launch
from bloomish.cli.torture import torture
from tests.waiting import until

PATIENT = {"timeout": 60}


class Replicas:
    """Calls the replicas by their numbers, in one session."""

    def __init__(self, cluster, nodes):
        self.cluster, self.nodes, self.token = cluster, nodes, None

    async def ask(self, number, name, *values, **options):
        answer = await self.nodes[number].ask(
            name, *values, session=self.token, **PATIENT, **options
        )
        self.token = answer.token
        return answer

    async def race(self, name, *calls):
        """Make one call at each of the first replicas.  Return the places of the successes."""
        asking = (self.ask(number, name, *values) for number, values in enumerate(calls))
        answers = await asyncio.gather(*asking, return_exceptions=True)
        assert all(isinstance(one, (Ok, Refused)) for one in answers), answers
        return [number for number, one in enumerate(answers) if isinstance(one, Ok)]

    async def until(self, number, name, *values, rows):
        async def has_the_rows():
            return (await self.ask(number, name, *values)).rows == rows

        await until(has_the_rows)

    async def kill(self, number):
        name = list(self.cluster.members)[number]
        self.cluster.kill(name)
        await self.cluster.wait_for("dead", name)

    async def restart(self, number):
        name = list(self.cluster.members)[number]
        await self.cluster.restart(name)
        await self.cluster.wait_for("running", name)


@asynccontextmanager
async def running(application, data):
    target = f"bloomish.programs.services.{application}"
    async with launch(target, data=data) as cluster, AsyncExitStack() as stack:
        nodes = [
            await stack.enter_async_context(cluster.connect(one, 60)) for one in cluster.members
        ]
        yield Replicas(cluster, nodes)


@pytest.mark.campaign
def test_a_seat_is_sold_once_and_an_expired_hold_goes_to_whoever_waits(tmp_path):
    async def story():
        async with running("tickets", tmp_path) as shop:
            await shop.ask(0, "add_seat", 11)
            assert len(await shop.race("hold", *((11, user, 600.0) for user in "xyz"))) == 1
            await shop.ask(0, "add_seat", 12)
            assert len(await shop.race("hold", *((12, user, 1.0) for user in "abc"))) >= 1
            await shop.ask(1, "wait", 12, "dee", 600.0)
            await shop.kill(0)  # the leader, which runs the timers
            await shop.until(2, "seats_of", "dee", rows=[(12, False)])
            await shop.ask(2, "pay", 12, "dee")
            with pytest.raises(Refused, match="taken"):
                await shop.ask(1, "hold", 12, "eve", 1.0)
            assert (await shop.ask(1, "seats_of", "dee")).rows == [(12, True)]

    asyncio.run(story())


@pytest.mark.campaign
def test_the_last_item_is_sold_once_and_reviews_need_no_majority(tmp_path):
    async def story():
        async with running("shop", tmp_path) as shop:
            await shop.ask(0, "restock", "tea", 1)
            (buyer,) = await shop.race("buy", *((user, {"tea": 1}) for user in "abc"))
            assert len((await shop.ask(2, "history", "abc"[buyer], latest=True)).rows) == 1
            await shop.kill(0)
            await shop.kill(1)
            await shop.ask(2, "review", "tea", "strong")
            assert [row.text for row in (await shop.ask(2, "reviews_of", "tea")).rows] == ["strong"]
            assert (await shop.ask(2, "in_stock", "tea")).rows == [(0,)]

    asyncio.run(story())


@pytest.mark.campaign
def test_a_name_is_given_once_and_posts_go_on_after_a_kill(tmp_path):
    async def story():
        async with running("feed", tmp_path) as feed:
            assert len(await feed.race("sign_up", ("ada",), ("ada",), ("ada",))) == 1
            await feed.kill(0)
            await feed.ask(1, "follow", "bo", "ada")
            kept, deleted = [(await feed.ask(2, "publish", "ada", text)).id for text in "xy"]
            await feed.ask(1, "delete", "ada", deleted)
            await feed.ask(1, "like", "bo", kept)
            assert [row.post for row in (await feed.ask(2, "timeline", "bo")).rows] == [kept]
            assert (await feed.ask(2, "liked", kept)).rows == [(1,)]

    asyncio.run(story())


def test_a_deposit_survives_the_kill_of_the_only_replica_that_has_it(tmp_path):
    async def story():
        async with running("bank", tmp_path) as bank:
            await bank.ask(0, "open_account", "ada")
            await bank.ask(0, "deposit", "ada", 10)
            assert len(await bank.race("withdraw", ("ada", 7), ("ada", 7), ("ada", 7))) == 1
            await bank.ask(2, "statement", "ada", latest=True)
            await bank.kill(0)
            await bank.kill(1)
            await bank.ask(2, "deposit", "ada", 5, idempotency_key="once")
            await bank.kill(2)
            await asyncio.gather(bank.restart(1), bank.restart(2))
            await bank.nodes[2].ask("statement", "ada", **PATIENT)
            await bank.ask(2, "withdraw", "ada", 8)
            await bank.ask(1, "deposit", "ada", 5, idempotency_key="once")
            assert (await bank.ask(1, "statement", "ada")).rows == [(0,)]

    asyncio.run(story())


@pytest.fixture
def webhook(monkeypatch):
    """Start a server on loopback that fails until `works` is set.  It notes each request."""

    class Handler(BaseHTTPRequestHandler):
        requests, works = [], threading.Event()

        def do_POST(self):
            body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            self.requests.append((self.headers["Idempotency-Key"], body))
            self.send_response(204 if self.works.is_set() else 503)
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        monkeypatch.setenv("SCHEDULER_WEBHOOK", f"http://127.0.0.1:{server.server_port}/done")
        monkeypatch.setenv("no_proxy", "127.0.0.1")
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield Handler
        server.shutdown()


@pytest.mark.slow
def test_the_next_leader_calls_the_webhook_with_the_same_key(tmp_path, webhook):
    async def story():
        async with running("scheduler", tmp_path) as jobs:
            job = (await jobs.ask(1, "submit", "paint")).id
            (worker,) = await jobs.race("take", *((name, 600.0) for name in "abc"))
            await jobs.ask(2, "finish", job, "abc"[worker], "blue")
            while not webhook.requests:
                await asyncio.sleep(0.1)
            await jobs.kill(0)
            webhook.works.set()
            await jobs.until(2, "progress", job, rows=[("reported",)])
            return job

    job = asyncio.run(story())
    first, *others = webhook.requests
    assert first[1] == {"job": job, "result": "blue"} and others and others == [first] * len(others)


@pytest.mark.campaign
def test_torture_judges_a_service():
    arguments = ["bloomish.programs.services.tickets", "--for", "4", "--timeout", "5"]
    arguments += ["--schedule", "partition tickets-0|tickets-1,tickets-2 1-2", "--format", "json"]
    found = json.loads(CliRunner().invoke(torture, arguments, catch_exceptions=False).stdout)
    assert (found["problems"], found["undecided"]) == ([], [])
    assert found["operations"]["ok"] > 0 and "add_seat" not in found["untested"]
