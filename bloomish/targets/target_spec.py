"""What a command or a call names as its target: a program, and how to coordinate it."""

from dataclasses import dataclass, field

from bloomish.ir.errors import BloomishError


@dataclass(frozen=True, slots=True)
class TargetSpec:
    """A TARGET and the coordination to insert into it.

    `coordinate` is None if the user has not stated a mode.  A command that runs the target then
    decides: see `Target.with_default_mode`.  All others take the program as written.
    `mechanism` forces one of "paxos", "2pc", "seal" and "fifo"; "" lets the analysis choose.
    `shards` is the number of logs that share the commands by key.
    """

    text: str
    coordinate: bool | None = False
    mechanism: str = ""
    shards: int = 1
    kept_service: str = field(default="", repr=False)
    """The digest of a stored service that keeps its free calls without the word `offline`."""

    def __post_init__(self) -> None:
        if not (self.mechanism or self.shards != 1):
            return
        if self.coordinate is False:
            raise BloomishError(
                "a mechanism or a number of shards is given, but coordination is switched off",
                fix="leave out `--no-coordinate`, `coordinate=False` in Python, or "
                "`coordinate = false` in the cluster file",
            )
        object.__setattr__(self, "coordinate", True)

    @property
    def options(self) -> list[str]:
        """The words of a command line that ask for this coordination."""
        coordinate = ["--coordinate"] if self.coordinate else []
        mechanism = ["--with", self.mechanism] if self.mechanism else []
        shards = ["--shards", str(self.shards)] if self.shards != 1 else []
        return [*coordinate, *mechanism, *shards]

    def __str__(self) -> str:
        """Return the spec as the command line writes it, for titles and messages."""
        return " ".join((self.text, *self.options))
