"""Fuzzes one parser with atheris, which follows the coverage of Python code.

    pip install '.[fuzzing]'
    python -m tests.fuzzing feed -max_total_time=600

An input that raises anything but BloomishError, or takes ten seconds, is saved in a file.
"""

import logging
import sys
import tempfile
from contextlib import suppress
from pathlib import Path

import atheris

# Not the journal: atheris would learn its checksums from the comparison, and forge a commit.
READING = ["readers", "runtime.input", "runtime.evaluate.reference.frame_codec"]
READING += ["runtime.simulation.linearizability", "runtime.simulation.story"]

with atheris.instrument_imports(include=[f"bloomish.{name}" for name in READING]):
    from bloomish.ir.errors import BloomishError
    from tests.fuzzing.parsers import PARSERS

NAMED = {parse.__name__: parse for parse in PARSERS}
if len(sys.argv) < 2 or sys.argv[1] not in NAMED:
    sys.exit(f"name a parser: {', '.join(NAMED)}")
PARSE = NAMED[sys.argv[1]]


@atheris.instrument_func
def attempt(data):
    with suppress(BloomishError):
        PARSE(data)


logging.disable()
with tempfile.TemporaryDirectory() as corpus:
    for number, sample in enumerate(PARSERS[PARSE]):
        Path(corpus, str(number)).write_bytes(sample)
    atheris.Setup([sys.argv[0], corpus, "-timeout=10", *sys.argv[2:]], attempt)
    atheris.Fuzz()
