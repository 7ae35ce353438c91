"""Any input gives our parsers a result or a BloomishError.  `python -m tests.fuzzing` goes on."""

from contextlib import suppress

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from bloomish.ir.errors import BloomishError
from tests.fuzzing.parsers import PARSERS

SIGNS = [bytes([one]) for one in b"()[]{}\"'\\,;:.-+*/<>=@#_~&| \t\r\n\0\xff\x91\xc1\xdd019aXeE"]
WORDS = [b"9" * 5000, b"1e999", b"\\ud800", "²".encode(), "\u2028".encode(), b"None", b"{[]:1}"]
RUNS = [one * 3000 for one in (b"[", b"(", b"-", b"+1", b"#_", b"\x91", b'{"a":', b" ", b"/*")]
EDITS = st.lists(
    st.tuples(
        st.integers(0, 999),
        st.sampled_from([0, 0, 1, 1, 2, 5, 20, 999]),
        st.sampled_from([b"", *SIGNS, *WORDS, *RUNS]) | st.binary(max_size=4),
    ),
    min_size=1,
    max_size=3,
)
EACH = pytest.mark.parametrize("parse", PARSERS, ids=lambda parse: parse.__name__)


@EACH
def test_the_samples_are_valid(parse):
    for sample in PARSERS[parse]:
        parse(sample)


@pytest.mark.slow
@EACH
@settings(derandomize=True, deadline=None, max_examples=200)
@given(st.integers(0, 11), EDITS)
def test_damaged_input_gives_a_result_or_an_error_for_users(parse, sample, edits):
    data = PARSERS[parse][sample % len(PARSERS[parse])]
    for place, removed, inserted in edits:
        place %= len(data) + 1
        data = data[:place] + inserted + data[place + removed :]
    with suppress(BloomishError):
        parse(data)
