"""A client in a pod.  It writes five rows a second, and ends if a call fails or a row is lost."""

import itertools
import time
from contextlib import suppress

import bloomish


def patiently(*call, **options):
    """Repeat a call that gets no answer.  A pod that the majority needs may start slowly."""
    for _ in range(9):
        with suppress(bloomish.OutcomeUnknown):
            return hotel.ask(*call, timeout=60, **options)
    return hotel.ask(*call, timeout=60, **options)


with bloomish.connect("/hotel/cluster.toml", timeout=60) as hotel:
    for count in itertools.count(1):
        patiently("register", f"guest {count}", count)
        if count % 25 == 0:
            rows = patiently("everyone", latest=True).rows
            lost = {f"guest {one + 1}" for one in range(count)} - {row[0] for row in rows}
            assert not lost, lost
            print(count, flush=True)
        time.sleep(0.2)
