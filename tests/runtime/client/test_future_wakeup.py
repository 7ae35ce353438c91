"""`set_results` does what `set_result` does for each future."""

import asyncio
from contextvars import ContextVar

from bloomish.runtime.client.future_wakeup import set_results

NAME = ContextVar("name")


async def story(complete):
    loop, seen = asyncio.get_running_loop(), []
    loop.set_exception_handler(lambda _, context: seen.append(repr(context["exception"])))
    futures = [loop.create_future() for _ in range(7)]

    async def wait(number):
        NAME.set(number)
        try:
            seen.append((await futures[number], NAME.get()))
        except asyncio.CancelledError:
            seen.append(("cancelled", NAME.get()))

    tasks = [asyncio.create_task(wait(number)) for number in (0, 1, 2, 2, 4, 5)]
    futures[3].add_done_callback(lambda _: 1 / 0)
    await asyncio.sleep(0)
    tasks[1].cancel()
    complete([(future, f"result {number}") for number, future in enumerate(futures)])
    seen.append("nobody has run")
    tasks[4].cancel()
    await asyncio.gather(*tasks)
    return [*seen, futures[6].result()]


def one_by_one(results):
    for future, result in results:
        if not future.done():
            future.set_result(result)


def test_results_cancellations_errors_and_contexts_are_the_same():
    wanted = asyncio.run(story(one_by_one))
    assert asyncio.run(story(set_results)) == wanted and len(wanted) == 9
