"""A service for the benchmark of cold starts. It keeps its keys in a file, or forgets them."""

import itertools
import json
import sys
import time
from pathlib import Path

from benchmarks.embedded import PAUSE, say

number, _, folder, settings = json.loads(sys.argv[1])
_, name = json.loads(sys.stdin.readline())
file = Path(folder) / "keys"
with file.open("w" if settings["forgetful"] else "a") as keys:
    for count in itertools.count():
        key = f"{name} {count}"
        print(key, file=keys, flush=True)
        say(key if count else [key, file.read_text().splitlines()])
        time.sleep(PAUSE)
