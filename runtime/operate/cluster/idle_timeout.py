"""A time limit for a node's answer that leaves out the time in which this process could not run.

On an overloaded machine, a command needs seconds for its own work.  A plain time limit would blame
the node for these seconds.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

STEP = 0.05
"""The clock advances in steps of this many seconds.  A step that ends late does not count."""
OWN_DELAY = 60.0
"""After so many seconds of late steps, the wait ends nevertheless."""


class Overloaded(TimeoutError):
    """This process has been too slow to tell whether a node answers."""


@asynccontextmanager
async def idle_timeout(seconds: float) -> AsyncIterator[None]:
    """Raise TimeoutError once the block has waited for `seconds` while this process was idle."""
    loop = asyncio.get_running_loop()
    waited = 0.0
    delayed = 0.0

    async def count() -> None:
        nonlocal waited, delayed
        while waited < seconds and delayed < OWN_DELAY:
            began = loop.time()
            await asyncio.sleep(STEP)
            if (took := loop.time() - began) < 2 * STEP:
                waited += took
            else:
                delayed += took
        limit.reschedule(loop.time())

    try:
        async with asyncio.timeout(None) as limit:
            counting = asyncio.create_task(count())
            try:
                yield
            finally:
                counting.cancel()
    except TimeoutError:
        if limit.expired() and waited < seconds:
            raise Overloaded from None
        raise
