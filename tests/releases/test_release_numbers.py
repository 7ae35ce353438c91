"""Only the folder `bloomish/earlier_releases` knows a release before the previous one."""

import re

from tests.releases.record import RELEASES
from tests.releases.scenarios import numbers_of
from tests.test_import_contract import ROOT, sources

ON_THE_WIRE = "call it with bloomish 0.6.0 or later"
"""The stored rules of each service send this text, and clients compare it.  So it cannot change."""


def names_an_old_release(text):
    previous = numbers_of(RELEASES[-1].name)[:2]
    found = re.findall(
        r"(?i)\breleases?\s+(?:up\s+to\s+)?(0\.\d+)|(?<![\w.])(0\.\d+)\.0\b(?!\.\d)", text
    )
    return bool(re.search(r"(?i)(earlier|older)[\s#]*release", text)) or any(
        numbers_of(one or other)[:2] < previous for one, other in found
    )


def test_no_other_file_names_an_old_release():
    paths = (path for path in sources() if path.parent != ROOT / "bloomish/earlier_releases")
    found = {
        str(path.relative_to(ROOT))
        for path in paths
        if names_an_old_release(path.read_text().replace(ON_THE_WIRE, ""))
    }
    assert not found, "move that into `bloomish/earlier_releases`, or say what the data looks like"


def test_the_search_tells_a_release_from_other_numbers():
    assert all(
        map(
            names_an_old_release,
            ("as Release 0.8 did", "releases up to\n0.6", "in 0.10.0.", "an earlier\n# release"),
        )
    )
    assert not any(map(names_an_old_release, ("0.5 s", "127.0.0.1", "0.0.0.0", RELEASES[-1].name)))
