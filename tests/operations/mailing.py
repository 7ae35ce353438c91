"""A service whose task never ends, so its key stays in `serving.work`."""

import asyncio

from bloomish import Cluster, Service, operation, table, task, variables

(word,) = variables("word")


async def hang(key: str, word: str) -> str:
    await asyncio.Event().wait()
    return key


class Mailing(Service):
    letters = table(word=str)
    write = operation(word=str, ordered=True)
    send = task(hang, word=str)

    letters(word) <+ write(word)  # fmt: skip
    send.due(word) <= letters(word)  # fmt: skip  # noqa: B015


cluster = Cluster(replica=Mailing * 1)
