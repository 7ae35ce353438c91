"""The choices of a running plan.  They are all that the planner knows of the past."""

from collections.abc import Mapping
from dataclasses import dataclass, field, fields
from typing import Any

from bloomish.earlier_releases.plan_choices import RETIRED_CHOICES


@dataclass(frozen=True, slots=True)
class StoredPlan:
    """The logs, queues, commits and waits that a new plan must keep."""

    logs: Mapping[str, str] = field(default_factory=dict)
    """The path of the log of each role that has one."""
    queues: Mapping[str, str] = field(default_factory=dict)
    """The path of the queue of each role that has one."""
    commands: frozenset[str] = frozenset()
    """The labels of the collections whose rows go through these logs and queues."""
    parts: frozenset[str] = frozenset()
    """The labels of the collections whose rows are parts of transactions."""
    deduplicated: frozenset[str] = frozenset()
    """The roles with a log whose output is deduplicated."""
    unvoted: frozenset[str] = frozenset()
    """The labels of the channels that carry parts in the new plan, but not in the stored one.  A
    sender may still have such a row on its disk, so the node goes on taking them."""
    has_seal: bool = False
    """Whether a seal is wanted even for writes with a lattice value."""
    whole: frozenset[str] = frozenset()
    """The labels of the channels that are planned as if they had `fifo=True`."""
    has_two_queues: bool = False
    """Whether a node may have several queues.  `queues` then has none of them, and `commands` lacks
    their labels, because the planner finds them again."""
    takes_first_windows: bool = False
    """Whether each rule waits for its first window, such as the day, and not for its shortest.
    Rows then keep the order of their arrival, and nothing waits for quiescence."""
    has_eager_lookups: bool = False
    """Whether a lookup for a final output runs at once, and not in the order of time."""
    queue_paths: Mapping[str, str] = field(default_factory=dict)
    """For "ROLE LABEL": the path of the queue that takes these rows at that role.  This is only
    set if a new plan would move a command.  It then takes the place of `queues`."""
    paths: Mapping[str, str] = field(default_factory=dict)
    """For "WORD SUBJECT": the path of a mechanism, if the plan has it: see `mechanism_names.py`."""
    places: Mapping[str, int] = field(default_factory=dict)
    """For the id of a collection: the first step that was about it.  Components are planned in this
    order, and new ones last, because that order numbers the small helpers, such as `whole2`."""
    is_numbered: bool = False
    """Whether the data has paths such as `turn` and `commit2`.  It only counts without `paths`."""

    @property
    def wants_numbers(self) -> bool:
        """Whether mechanisms are numbered by their position, because nothing else names them."""
        return self.is_numbered and not self.paths

    @property
    def names(self) -> StoredPlan:
        """The choices that ask for no mechanism, and only say what each is called."""
        return StoredPlan(paths=self.paths, places=self.places, is_numbered=self.is_numbered)

    @property
    def has_only_names(self) -> bool:
        """Whether the choices ask for no mechanism."""
        return self == self.names

    def as_data(self) -> dict[str, Any]:
        """Return the choices as JSON data, without those that are empty."""
        values = ((one.name, getattr(self, one.name)) for one in fields(self))
        return {
            name: sorted(value)
            if isinstance(value, frozenset)
            else value
            if isinstance(value, bool)
            else dict(sorted(value.items()))
            for name, value in values
            if value
        }

    @classmethod
    def from_data(cls, data: object) -> StoredPlan:
        """Return what `as_data` has written.  Raise ValueError for anything else."""
        if not isinstance(data, dict):
            raise ValueError("the choices are no object")
        found: dict[str, Any] = {}
        for name, value in data.items():
            if name in RETIRED_CHOICES:
                continue
            match getattr(cls(), name, None), value:
                case (bool(), bool()):
                    found[name] = value
                case (frozenset(), [*_]) if all(isinstance(item, str) for item in value):
                    found[name] = frozenset(value)
                case (dict(), dict()) if all(
                    isinstance(item, int if name == "places" else str) for item in value.values()
                ):
                    found[name] = value
                case _:
                    raise ValueError(f"the choice {name!r} is not known")
        return cls(**found)

    @classmethod
    def is_known(cls, key: str) -> bool:
        """Return whether `from_data` knows a key."""
        return hasattr(cls(), key)

    def __or__(self, other: StoredPlan) -> StoredPlan:
        """Return the choices of both."""
        names = (one.name for one in fields(self))
        return StoredPlan(**{name: getattr(self, name) | getattr(other, name) for name in names})
