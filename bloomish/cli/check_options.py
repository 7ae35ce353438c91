"""What a user has asked `check` for."""

from typing import NamedTuple


class CheckOptions(NamedTuple):
    """The options on which a report depends."""

    target: str = ""
    form: str = "text"
    replicas: int = 1
    explain: bool = False
    explore: bool = True
    thorough: bool = False
    why: str = ""
    coordination: tuple[str, ...] = ()
    """The options with which the target was coordinated."""
    strict: bool = False
    runs_planned: bool = False
    """Whether a new cluster would run the target with a plan, which it does not have yet."""

    @property
    def wants_full_report(self) -> bool:
        """Whether the report has all causes in full, so that all fixes must be tried."""
        if self.form != "text" or self.why == "all":
            return True
        return not self.why and (self.explain or self.thorough)
