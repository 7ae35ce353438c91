"""A client in a pod.  It writes five rows a second, and ends if a call fails or a row is lost."""

import itertools
import time

import bloomish

with bloomish.connect("/hotel/cluster.toml", timeout=600) as hotel:
    for count in itertools.count(1):
        hotel.ask("register", f"guest {count}", count, timeout=600)
        if count % 25 == 0:
            rows = hotel.ask("everyone", latest=True, timeout=600).rows
            lost = {f"guest {one + 1}" for one in range(count)} - {row[0] for row in rows}
            assert not lost, lost
            print(count, flush=True)
        time.sleep(0.2)
