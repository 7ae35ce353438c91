"""The last lines of a report: how to see more, and what to do next."""

import shlex
from collections.abc import Iterator
from dataclasses import dataclass

from bloomish.analysis.check_result import Report
from bloomish.analysis.report.cause_ranking import ranked_causes
from bloomish.analysis.services.report_data import Explained


def _has_one_log_for_all(service: Explained) -> bool:
    """Return whether a service is not partitioned, and all its operations are ordered."""
    words = {found.word for found in service.operations if found.operation.kind == "operation"}
    declared = service.program.service
    return words == {"ordered"} and declared is not None and declared.partition is None


@dataclass(frozen=True, slots=True)
class CommandHints:
    """Writes commands for the command line.  Without a `target`, it writes calls of Python."""

    target: str = ""
    replicas: int = 1
    coordination: tuple[str, ...] = ()
    """The options with which the target was coordinated."""

    def closing_lines(self, report: Report) -> Iterator[str]:
        """Yield the lines with which a short report ends."""
        found = ranked_causes(report)
        ordered = (
            explanation.operation.name
            for service in report.services
            for explanation in service.operations
            if explanation.word == "ordered"
            and (explanation.other or explanation.rule and not explanation.operation.ordered)
        )
        if found:
            yield (
                f"more: {self._why_command(found[0].name)}    (all runs, paths and fixes; or `all`)"
            )
        elif report.services:
            yield (
                f"more: {self._why_command(next(ordered, 'all'))}    (fixes, and rules that get "
                "slow)"
            )
        if self.target and any(map(_has_one_log_for_all, report.services)):
            command = self._command_line("check", "--homes")
            yield f"more: {command}    (no operation is free; can each tenant have its own log?)"
        yield self.next_command_line(report)

    def next_command_line(self, report: Report) -> str:
        """Return the line with the next command."""
        if not self.target:
            return f"next: {'coordinate' if report.status else 'simulate'}(...)"
        if self.target.endswith(".ded"):
            return f"next: {self._command_line('ldfi')}"
        if report.status:
            options = (option for option in self.coordination if option != "--coordinate")
            return f"next: {self._command_line('coordinate', '--plan', *options)}"
        return f"next: {self._command_line('sim', *self.coordination)}"

    def _why_command(self, name: str) -> str:
        if not self.target:
            return f'print(report.why("{name}"))'
        replicas = ("--replicas", str(self.replicas)) if self.replicas > 1 else ()
        return self._command_line("check", *self.coordination, *replicas, "--why", name)

    def _command_line(self, verb: str, *options: str) -> str:
        return shlex.join(("bloomish", verb, self.target, *options))
