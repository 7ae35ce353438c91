"""Work on backups hides only the warning about a commit marker, and only while it lasts."""

import logging
from contextlib import ExitStack

from bloomish.runtime.operate.backup_files import suppress_marker_warning
from bloomish.runtime.store.store import MISSING_MARKER


def test_two_suppressions_may_end_in_any_order(caplog):
    caplog.set_level("WARNING", "bloomish")
    log = logging.getLogger("bloomish.store")
    first, second = ExitStack(), ExitStack()
    first.enter_context(suppress_marker_warning())
    second.enter_context(suppress_marker_warning())
    first.close()
    log.warning(MISSING_MARKER, "hidden", "mark", 1)
    log.warning("other: a warning")
    second.close()
    log.warning(MISSING_MARKER, "later", "mark", 1)
    assert [message.partition(":")[0] for message in caplog.messages] == ["other", "later"]
