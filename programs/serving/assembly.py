"""Puts modules together: the core, and the features that a service uses.

Each combination is a class with a name such as `ReplicaWithFreeCallsAndTimers`. A program that
`bloomish coordinate -o` prints imports it by that name, so each class is created on its first
import.
"""

import types
from collections.abc import Iterable, Iterator
from functools import cache
from importlib import import_module
from typing import Any

CORE = (
    "core.rounds:RoundRules",
    "core.logged_calls:LoggedCallRules",
    "core.answers:AnswerRules",
    "core.clocks:ClockRules",
    "core.progress:ProgressRules",
    "core.requests:RequestRules",
    "core.signatures:SignatureRules",
    "core.sessions:SessionRules",
    "core.local_runs:LocalRunRules",
    "core.queries:QueryRules",
    "core.submissions:SubmissionRules",
    "core.replies:ReplyRules",
    "core.draining:DrainingRules",
    "core.edits:EditRules",
    "core.migrations:MigrationRules",
    "core.history:HistoryRules",
    "core.hidden:HiddenRules",
)
FEATURES = {
    "Trials": ("core.trials:TrialRules",),
    "StaleReads": ("core.stale_reads:StaleReadRules",),
    "StoredBounds": ("core.stored_bounds:StoredBoundRules",),               # needs StaleReads
    "FreshQueries": ("core.fresh_queries:FreshQueryRules",),                # needs StaleReads
    "Feeds": ("core.feeds:FeedRules",),
    "Secrets": ("core.secrets:SecretRules",),
    "Validation": ("core.validation:ValidationRules",),
    "Audits": ("free.audits:AuditRules",),
    "FreeCalls": (
        "free.audits:AuditRules",
        "free.early_calls:EarlyCallRules",
        "free.pending:PendingCallRules",
        "free.bundles:BundleRules",
        "free.admissions:AdmissionRules",
        "free.pins:PinRules",
        "free.polls:PollRules",
        "free.generations:GenerationRules",
    ),
    "FinalRefusals": ("free.refusals:RefusalRules",),                       # needs FreeCalls
    "Escrow": ("free.rights:RightRules", "free.escrow:EscrowRules"),        # needs FreeCalls
    "Timers": ("scheduled.scans:ScanRules", "scheduled.timers:TimerRules"),
    "Tasks": ("scheduled.scans:ScanRules", "scheduled.tasks:TaskRules"),
    "Attempts": ("scheduled.attempts:AttemptRules",),                       # needs Tasks
    "Partitions": (
        "partitions.contacts:ContactRules",
        "partitions.debts:DebtRules",
        "partitions.forwarding:ForwardingRules",
        "partitions.locks:LockRules",
        "partitions.probes:ProbeRules",
        "partitions.closings:ClosingRules",
        "partitions.commits:CommitRules",
        "partitions.endings:EndingRules",
        "partitions.releases:ReleaseRules",
        "partitions.journals:JournalRules",
        "partitions.migrations:GroupMigrationRules",
    ),
    "Copies": ("partitions.copies:CopyRules",),                             # needs Partitions
}
"""The rules of each feature. They are imported only if a service uses it."""


def modules(features: Iterable[str]) -> tuple[Any, ...]:
    """Return the classes with the rules of the core, and of these features."""
    paths = dict.fromkeys((*CORE, *(path for name in features for path in FEATURES[name])))
    pairs = (path.split(":") for path in paths)
    return tuple(getattr(import_module(f"{__package__}.{file}"), name) for file, name in pairs)


def replica_with(features: Iterable[str]) -> type:
    """Return the protocol of a replica that has these features, without the service's own rules."""
    return _replica(tuple(sorted(set(features), key=list(FEATURES).index)))


@cache
def _replica(features: tuple[str, ...]) -> type:
    name = f"ReplicaWith{'And'.join(features)}" if features else "Replica"
    own = {"__module__": __name__}
    return types.new_class(name, modules(features), exec_body=lambda body: body.update(own))


def base_tables(replica: type) -> Iterator[str]:
    """Yield the tables of a protocol that depend only on the log: the base."""
    yield from (table.name for module in replica.__mro__ for table in vars(module).get("BASE", ()))


def __getattr__(name: str) -> Any:
    features = name.removeprefix("ReplicaWith").split("And") if name != "Replica" else []
    if not name.startswith("Replica") or not FEATURES.keys() >= set(features):
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return replica_with(features)
