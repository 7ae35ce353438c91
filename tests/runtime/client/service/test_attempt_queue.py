"""The rows of a task for a dead destination wait behind the others."""

import asyncio
import random

import pytest

from bloomish.runtime.client.service.attempt_queue import IN_A_ROW, AttemptQueue
from tests.runtime.operate.edits.sites import site_of
from tests.waiting import until


async def order_of_attempts(rows, fails):
    queue, order = AttemptQueue(1), []

    async def attempt(row):
        if await queue.enter(values := [*enumerate(row)]):
            await asyncio.sleep(0)
            order.append(row)
            queue.record(values, fails(row))
            queue.leave()

    await asyncio.gather(*map(attempt, rows))
    return order


def test_rows_keep_their_order_while_failures_are_rare():
    rows = [("north", number) for number in range(700)]
    assert asyncio.run(order_of_attempts(rows, lambda row: row[1] % 3 > 0)) == rows


@pytest.mark.parametrize("seed", range(10))
def test_a_few_failures_let_all_other_rows_go_first(seed):
    dice = random.Random(seed)
    targets = ["dead"] * 50 + dice.choices(["dead", "east", "west"], k=100)
    rows = [("north", number, to, dice.randrange(3)) for number, to in enumerate(targets)]
    order = asyncio.run(order_of_attempts(rows, lambda row: row[2] == "dead"))
    healthy = [row for row in rows if row[2] != "dead"]
    assert sorted(order) == rows
    assert max(map(order.index, healthy)) < len(healthy) + 2 * IN_A_ROW


def test_a_cancelled_attempt_loses_no_place():
    async def story():
        queue = AttemptQueue(1)
        await queue.enter([])
        waiting, chosen, last = (asyncio.ensure_future(queue.enter([])) for _ in range(3))
        await asyncio.sleep(0)
        waiting.cancel()
        queue.leave()
        chosen.cancel()
        return await asyncio.wait_for(last, 30)

    assert asyncio.run(story())


POST = """
import asyncio
from bloomish import *
number, numbers, target = variables("number numbers target")
async def carry(key: str, target: str, number: int) -> bool:
    if target == "dead":
        await asyncio.sleep(0.5)
        raise TimeoutError
    return True
class Post(Service):
    outbox = table(target=str, number=int)
    send = operation(target=str, numbers=list[int], ordered=True)
    deliver = task(carry, target=str, number=int).limits(concurrency=4)
    outbox(target, number) <+ send(target, numbers) & each(number, numbers)
    deliver.due(target, number) <= outbox(target, number)
    outbox(target, number) <- deliver(target, number, _)
cluster = Cluster(post=Post * 1)
"""


@pytest.mark.slow
def test_a_row_passes_more_dead_rows_than_the_rules_offer_at_a_time(tmp_path):
    (file := tmp_path / "post.py").write_text(POST)
    with site_of(tmp_path, file, "post-0") as site:
        site.nodes["post-0"].ask("send", "dead", [*range(1_500)], timeout=60)
        site.nodes["post-0"].ask("send", "healthy", [1, 2, 3], timeout=60)
        until(lambda: {target for target, _ in site.rows("outbox")} == {"dead"})
