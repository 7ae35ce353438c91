"""The old home of histories, and their old names."""

from bloomish.deprecated import warn
from bloomish.runtime.simulation.linearizability.history import ClientOperation as Operation
from bloomish.runtime.simulation.linearizability.history import History, HistoryFile
from bloomish.runtime.simulation.linearizability.history import HistoryEvent as Event
from bloomish.runtime.simulation.linearizability.history import HistoryHeader as Header
from bloomish.runtime.simulation.linearizability.history import HistoryNote as Note
from bloomish.runtime.simulation.linearizability.history import parse_history as parse
from bloomish.runtime.simulation.linearizability.history import read_history as read
from bloomish.runtime.simulation.linearizability.history_formats import (
    InvalidHistory as HistoryFault,
)

__all__ = [
    "Event",
    "Header",
    "History",
    "HistoryFault",
    "HistoryFile",
    "Note",
    "Operation",
    "parse",
    "read",
]

warn(
    "`bloomish.runtime.history`",
    "use `bloomish.runtime.simulation.linearizability.history`, where `read` is `read_history`",
)
