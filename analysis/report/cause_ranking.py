"""The causes of a report, in the order in which they matter, and the line that counts them."""

from collections import Counter
from collections.abc import Container, Iterable
from dataclasses import dataclass, replace

from bloomish import ir
from bloomish.analysis.check_result import Counterexample, Harm, HarmKind, Point, Report, Verdict
from bloomish.analysis.points_of_order import PointKind
from bloomish.analysis.verdicts.verdict_selection import FLAGGED
from bloomish.ir.errors import location_text, pluralize

TITLES: dict[HarmKind, str] = {
    "broken invariant": "the invariant {} breaks",
    "copies differ": "the copies of {} differ for good",
    "torn request": "{} takes effect only in part",
    "interference": "two requests interfere",
    "repeated effect": "{} takes effect twice",
    "endless tick": "a tick never ends",
    "failing tick": "a tick fails",
    "lost message": "the copies of {} differ after a lost message",
}
GLOSSED = {PointKind.EXPORT.value: "export (sends rows that may change)"}
REUSED = ", if a `Key` of an input comes twice"
FAILURES: tuple[HarmKind, ...] = ("endless tick", "failing tick")
_FAULTS = (PointKind.SENT_ONCE.value, PointKind.FORGOTTEN.value)
_UNORDERED = (*_FAULTS, PointKind.CLOCK.value)
AGREED = "`convergent` allows that runs differ"


@dataclass(frozen=True, slots=True)
class ReportedCause:
    """A harm, a point of order, or both.  With neither, it is a `verdict` whose runs differ."""

    point: Point | None = None
    harm: Harm | None = None
    verdict: Verdict | None = None
    label: str = ""
    """What the title says in place of the id of the point."""
    race: Counterexample | None = None
    """The runs of a `convergent` verdict.  They differ, but do not refute it."""

    @property
    def span(self) -> ir.Span:
        subject = self.point or self.harm or self.verdict
        assert subject is not None
        return subject.span

    @property
    def name(self) -> str:
        """The name with which `--why` selects this cause."""
        if self.harm and not self.point:
            return str(self.span.line or self.harm.subject)
        return self.point.id if self.point else self.verdict.collection if self.verdict else ""

    @property
    def evidence(self) -> Counterexample | None:
        """The runs that show this cause, if there are any."""
        subject = self.harm or self.point or self.verdict
        return self.race or (subject.counterexample if subject else None)

    @property
    def why(self) -> str:
        """The reason for the end of the runs, or "" if they show none."""
        if self.verdict and not self.race:
            return "" if self.verdict.flags else self.verdict.proof
        why = self.evidence.reading.why if self.evidence else ""
        return f"{why}; {AGREED}" if self.race else why

    @property
    def headline(self) -> str:
        """What is wrong, in a few words."""
        words = [GLOSSED.get(self.point.kind, self.point.kind)] if self.point else []
        if self.harm and self.harm.kind == "torn request":  # no order of arrival is to blame
            words = []
        if self.harm:
            words.append(harm_title(self.harm) + REUSED * self.harm.counterexample.shares_an_id)
        elif self.verdict:
            words.append(f"{self.verdict.collection} differs between two runs")
        elif self.evidence and self.evidence.shares_an_id:
            words.append("only if two requests have one id")
        return ": ".join(words)

    @property
    def title(self) -> str:
        """The line that names this cause and its place."""
        place = location_text(self.span) or (self.point.rule if self.point else "")
        title = ": ".join(filter(None, (place, self.headline)))
        return f"{self.label or self.point.id}  {title}" if self.point else title


def races_left_after_ordering(
    report: Report, point: Point, evidence: Counterexample | None
) -> list[str]:
    """Return the races that stay if the rows of a point's rule get an order, one clause each."""
    own = [
        counterexample.reading.leaves
        for counterexample in (evidence, point.counterexample)
        if counterexample
    ]
    if evidence and evidence.inputs[1:]:
        own.append("a log still lets either request come first")
    others = [
        rival.id
        for rival in report.rivals(point)
        if rival.role != point.role or rival.kind in _UNORDERED
    ]
    return [*filter(None, own)][:1] + [f"an order here leaves {', '.join(others)}"] * bool(others)


def harm_title(harm: Harm) -> str:
    """Return what is wrong with a run, in a few words."""
    return TITLES[harm.kind].format(harm.subject)


def ranked_causes(report: Report) -> list[ReportedCause]:
    """Return the causes: harms, then races, then missing proofs.

    Each kind of harm has its turn before any kind has a second one.
    """
    points = {point.id: point for point in report.unguarded}
    seen: Counter[str] = Counter()
    harms = []
    for harm in report.harms:
        seen[harm.kind] += 1
        point = next((points[id] for id in harm.points if id in points), None)
        harms.append((seen[harm.kind], ReportedCause(point, harm)))
    found: list[ReportedCause] = []
    for rank, cause in sorted(harms, key=lambda harm: harm[0]):
        if not cause.point or cause.name not in (other.name for other in found):
            found.append(cause)
        elif rank == 1:
            found.append(replace(cause, label=f"{cause.name} again"))
    shown = {cause.point.id for cause in found if cause.point}
    others = sorted((other for id, other in points.items() if id not in shown), key=_cause_sort_key)
    names = {verdict.collection for verdict in report.verdicts}
    refuted = (
        verdict
        for verdict in report.verdicts
        if verdict.counterexample and not has_race_in(verdict, names)
    )
    return [
        *found,
        *(ReportedCause(point) for point in others if point.counterexample),
        *(ReportedCause(verdict=verdict) for verdict in refuted),
        *(
            ReportedCause(verdict=report.verdict(counterexample.collection), race=counterexample)
            for counterexample in report.convergent_races
        ),
        *(ReportedCause(point) for point in others if not point.counterexample),
    ]


def without_duplicate_causes(found: Iterable[ReportedCause]) -> list[ReportedCause]:
    """Return the causes, with only one for all points without a proof that would read the same."""
    twins: dict[object, list[ReportedCause]] = {}
    for place, cause in enumerate(found):
        point = None if cause.evidence else cause.point
        key = (point.span, point.rule, point.kind, point.reason) if point else place
        twins.setdefault(key, []).append(cause)
    return [
        replace(twin_causes[0], label=", ".join(cause.name for cause in twin_causes))
        if twin_causes[1:]
        else twin_causes[0]
        for twin_causes in twins.values()
    ]


def _cause_sort_key(point: Point) -> tuple[bool, bool]:
    """Rank a lost row before a change of order, and last the races of two requests with one id."""
    return bool(
        point.counterexample and point.counterexample.shares_an_id
    ), point.kind not in _FAULTS


def has_race_in(verdict: Verdict, collections: Container[str]) -> bool:
    """Return whether a point of order of a verdict has a race in one of these collections."""
    races = (point.counterexample for point in verdict.points)
    return any(race and race.collection in collections for race in races)


def summary_line(report: Report) -> str:
    """Return the result of a check in one line."""
    flagged = sum(verdict.word == FLAGGED for verdict in report.verdicts)
    need = f"{flagged} need{'s' if flagged == 1 else ''}" if flagged else "none needs"
    found = ranked_causes(report)
    failing = [cause for cause in found if cause.harm and cause.harm.kind in FAILURES]
    broken = [cause for cause in found if cause.harm and cause.harm.kind == "broken invariant"]
    shown = {cause.name for cause in found if cause.evidence and (cause.point or cause.verdict)}
    open_ = [cause for cause in found if not cause.evidence]
    counts = (
        (len(broken), "broken invariant", ""),
        (len(shown), "race", " shown"),
        (len(failing), "failing tick", ""),
        (len(open_), "point", " without a proof"),
    )
    details = ", ".join(pluralize(number, noun) + rest for number, noun, rest in counts if number)
    result = f"{pluralize(len(report.verdicts), 'verdict')}, {need} coordination"
    if accepted := sum(verdict.word == "accepted" for verdict in report.verdicts):
        result += f" ({accepted} accepted)"
    return f"{result}{':' if flagged else ', but'} {details}" if details else result
