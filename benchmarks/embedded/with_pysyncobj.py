"""A service that keeps its state with PySyncObj."""

import itertools
import json
import logging
import subprocess
import sys
import threading
import time
from pathlib import Path

from benchmarks.embedded import PAUSE, ROOT, System, say

TIMEOUT = 5.0
TUNED = {
    # Wake up for every command and send it at once, rather than twenty times per second.
    "appendEntriesUseBatch": False,
}


def pysyncobj(version: str, name: str = "", **settings: object) -> System:
    """Return a version of PySyncObj, installed into a folder of its own."""
    folder = ROOT / "build" / "peers" / f"pysyncobj-{version}"
    if not (folder / "pysyncobj").exists():
        command = [sys.executable, "-m", "pip", "install", "--quiet", "--no-deps"]
        subprocess.run([*command, "--target", folder, f"PySyncObj=={version}"], check=True)
    return System(f"PySyncObj {version}{name}", __name__, folder, settings)


def main() -> None:
    """Join the cluster, and answer requests."""
    from pysyncobj import FAIL_REASON, SyncObj, SyncObjConf, SyncObjException
    from pysyncobj.batteries import ReplDict

    logging.disable()  # when it is tuned, it logs hundreds of warnings about its journal
    number, ports, folder, settings = json.loads(sys.argv[1])
    addresses = [f"127.0.0.1:{port}" for port in ports]
    files = Path(folder)
    values = ReplDict()
    node = SyncObj(
        addresses[number],
        [address for address in addresses if address != addresses[number]],
        SyncObjConf(
            journalFile=str(files / f"{number}.journal"),
            fullDumpFile=str(files / f"{number}.dump"),
            **settings,
        ),
        consumers=[values],
    )

    def leads() -> bool:
        return bool(node._isLeader())

    def play(clients: int, seconds: float) -> tuple[float, list[float]]:
        """Let every client write again as soon as its last write is acknowledged."""
        over = threading.Event()
        took: list[float] = []
        refused: list[int] = []
        going = clients
        began = time.perf_counter()

        def write(client: int, number: int) -> None:
            at = time.perf_counter()

            def done(_: object, reason: int) -> None:
                nonlocal going
                now = time.perf_counter()
                if reason == FAIL_REASON.SUCCESS:
                    took.append(now - at)
                else:
                    refused.append(reason)
                if now - began < seconds and not refused:
                    write(client, number + 1)
                    return
                going -= 1
                if not going:
                    over.set()

            place = (number + 7 * client) % 1000
            values.set(f"key{place:05d}", f"val{number:05d}", callback=done)

        for client in range(clients):
            write(client, 0)
        over.wait()
        if refused:
            raise RuntimeError(f"writes were refused: {refused}")
        return time.perf_counter() - began, took

    def written(key: str) -> bool:
        try:
            values.set(key, "", sync=True, timeout=TIMEOUT)
        except SyncObjException:  # nobody knows whether it will still be written
            return False
        return True

    def begin(name: str) -> None:
        keys = filter(written, (f"{name} {count}" for count in itertools.count()))
        say([next(keys), list(values.keys())])
        for key in keys:
            say(key)
            time.sleep(PAUSE)

    for line in sys.stdin:
        verb, *arguments = json.loads(line)
        say({"leads": leads, "play": play, "begin": begin}[verb](*arguments))


if __name__ == "__main__":
    main()
