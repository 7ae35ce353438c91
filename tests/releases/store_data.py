"""Makes data folders: `python store_data.py FOLDER RELEASE`, run by the release to record."""

import asyncio
import itertools
import json
import sys
from pathlib import Path

from scenarios import ENDS, SCENARIOS, numbers_of

WRITES = 12
CLIENTS = 4


def launched(scenario, folder, release):
    if release != "0.1.0-format2":
        from bloomish import launch

        options = {"coordinate": scenario.coordinate, "shards": scenario.shards}
        return launch(scenario.target, data=folder, check=False, **options)
    from bloomish.runtime.cluster import launch

    options = f" --coordinate --shards {scenario.shards}" if scenario.coordinate else ""
    return launch(scenario.target + options, data=folder)


async def store(scenario, end, folder, release):
    """Write until the cluster ends.  Return the numbers of sent and of acknowledged writes."""
    sent, acknowledged = [], []
    numbers = itertools.count(1) if end == "killed" else iter(range(1, WRITES + 1))
    async with launched(scenario, folder, release) as cluster:
        running = scenario({name: await cluster.connect(name) for name in scenario.nodes})

        async def client():
            for n in numbers:
                sent.append(n)
                await running.write(n)
                acknowledged.append(n)

        clients = [asyncio.create_task(client()) for _ in range(CLIENTS)]
        while len(acknowledged) < WRITES:
            await asyncio.sleep(0.001)
            for task in filter(asyncio.Task.done, clients):
                task.result()
        if end == "killed":
            # One after the other, so that replicas lag, and the last entries stay undecided.
            for name in scenario.nodes:
                cluster.kill(name)
                await asyncio.sleep(0.05)
        else:
            await asyncio.sleep(0.5)
        for task in clients:
            task.cancel()
        await asyncio.gather(*clients, running.close(), return_exceptions=True)
        for node in running.at.values():
            await node.close()
    return {"sent": sent, "acknowledged": sorted(acknowledged)}


def main(top, release):
    for (name, scenario), end in itertools.product(SCENARIOS.items(), ENDS):
        if numbers_of(scenario.since) <= numbers_of(release):
            folder = top / f"{name}-{end}"
            writes = asyncio.run(asyncio.wait_for(store(scenario, end, folder, release), 120))
            (folder / "writes.json").write_text(json.dumps(writes))
            print(f"{folder.name}: {len(writes['acknowledged'])} of {len(writes['sent'])} writes")


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2])
