"""Only the folders `earlier_releases` know a release before the previous one."""

import re

from tests.releases.record import RELEASES
from tests.releases.scenarios import numbers_of
from tests.test_import_contract import ROOT, sources

EXCEPTIONS = """
analysis/coordination/order/replicated_timers.py
analysis/services/compiler/validated_invariants.py
analysis/services/plan_lock_file.py
analysis/streams/window_analysis.py
bloomish/checks/snapshot_coverage.py
bloomish/ir/call_compatibility.py
programs/protocols/keeper.py
programs/protocols/retries.py
programs/serving/core/signatures.py
programs/serving/partitions/commits.py
programs/serving/partitions/forwarding.py
programs/serving/partitions/journals.py
programs/serving/partitions/older_disks.py
programs/serving/partitions/probes.py
programs/serving/partitions/releases.py
programs/serving/records.py
programs/two_phase_commit.py
runtime/client/service/call_encoding.py
runtime/client/service/page_cursors.py
runtime/client/service/task_runner.py
runtime/input/source_positions.py
runtime/network/cluster_identity.py
runtime/network/node_status.py
runtime/node/replica/code_digests.py
runtime/node/replica/snapshot_sender.py
runtime/node/replica/view_rehearsal.py
runtime/node/safety_checks/group_0_history.py
runtime/node/status/dropped_rows_text.py
runtime/operate/continuous/backup_folder.py
runtime/operate/pipes/change_outliers.py
runtime/operate/pipes/change_snapshots.py
runtime/operate/pipes/kafka_sink.py
runtime/operate/pipes/kafka_source.py
runtime/store/migration_history.py
runtime/store/missing_commits.py
runtime/store/sqlite_database.py
runtime/store/window_compatibility.py
"""
"""These files still serve the data or the peers of such a release.  The list may only shrink."""


def names_an_old_release(text):
    previous = numbers_of(RELEASES[-1].name)[:2]
    found = re.findall(
        r"(?i)\breleases?\s+(?:up\s+to\s+)?(0\.\d+)|(?<![\w.])(0\.\d+)\.0\b(?!\.\d)", text
    )
    return any(numbers_of(one or other)[:2] < previous for one, other in found)


def test_no_further_file_names_an_old_release():
    paths = (path for path in sources() if "earlier_releases" not in path.parts)
    found = {
        str(path.relative_to(ROOT)) for path in paths if names_an_old_release(path.read_text())
    }
    assert not found.difference(EXCEPTIONS.split()), "move that into a folder `earlier_releases`"


def test_the_search_tells_a_release_from_other_numbers():
    assert all(
        map(names_an_old_release, ("as Release 0.8 did", "releases up to\n0.6", "in 0.10.0."))
    )
    assert not any(map(names_an_old_release, ("0.5 s", "127.0.0.1", "0.0.0.0", RELEASES[-1].name)))
