"""Groups the causes of a long report by the components of its program, or else by its files."""

from collections import Counter
from collections.abc import Iterator, Sequence
from os.path import basename

from bloomish.analysis.check_result import Report
from bloomish.analysis.component_reports import divided
from bloomish.analysis.components import Component, spans_of
from bloomish.analysis.report.cause_ranking import ReportedCause
from bloomish.analysis.shipped_programs import is_library_file

MOST_UNGROUPED = 8
"""A report with more causes than these is long."""


def grouped_causes(
    report: Report, causes: Sequence[ReportedCause]
) -> dict[str, list[ReportedCause]]:
    """Return the causes of each group, by its name.  The group of the first cause comes first."""
    shares = divided(report, report.source) if report.source else []
    if not shares:
        return _by_file(causes)
    choices = [[*_possible_names(component, share)] for component, share in shares]
    uses = Counter(name for own in choices for name in {*own})
    names: dict[object, str] = {}
    for own, (component, share) in zip(choices, shares, strict=True):
        name = next((name for name in own if uses[name] == 1), own[-1])
        spans = (span for role in component.roles for span in spans_of(role.program))
        names |= dict.fromkeys((*component.own, *spans), name)
        names |= {("point", point.id): name for point in share.points}
    groups: dict[str, list[ReportedCause]] = {}
    for cause in causes:
        verdict = cause.verdict.collection if cause.verdict else None
        key = ("point", cause.point.id) if cause.point else verdict or cause.span
        groups.setdefault(names.get(key, report.name), []).append(cause)
    return groups


def _by_file(causes: Sequence[ReportedCause]) -> dict[str, list[ReportedCause]]:
    """Return the causes in each file, or {} unless the author has written all of these files."""
    groups: dict[str, list[ReportedCause]] = {}
    for cause in causes:
        if not cause.span.file or is_library_file(cause.span.file):
            return {}
        groups.setdefault(basename(cause.span.file), []).append(cause)
    return groups


def _possible_names(component: Component, share: Report) -> Iterator[str]:
    """Yield the file and the `use` path that hold all rules, if any do, and then a collection."""
    rules = [rule for role in component.roles for rule in role.program.rules]
    files = {basename(rule.span.file) for rule in rules}
    paths = {rule.head.rpartition(".")[0] for rule in rules}
    for found in (files, paths):
        yield from (name for name in found if name and len(found) == 1)
    yield share.verdicts[0].collection if share.verdicts else min(component.own)
