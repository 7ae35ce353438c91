"""`bloomish check --homes`: prints among whom each call of a service must coordinate."""

from collections.abc import Iterator, Sequence
from dataclasses import asdict

from bloomish.analysis.services.operation_classes import plan_service
from bloomish.analysis.services.partition_proposal import PartitionProposal, propose_partitions
from bloomish.cli.printing import print_json, print_lines
from bloomish.cli.progress import showing_progress
from bloomish.ir.errors import BloomishError
from bloomish.ir.service_structure import Written, is_uncompiled_service
from bloomish.targets.program_loading import Target

OTHER_COLUMNS = 3
"""How many columns are named beside the judged one."""


def print_partition_proposal(target: Target, column: str | None, form: str) -> int:
    """Print the proposal for a column; by default for the declared one, or else the best one."""
    services = [compiled for compiled in target.programs if is_uncompiled_service(compiled.program)]
    if len(services) != 1:
        raise BloomishError(
            f"--homes judges one service, but {target.spec.text} has {len(services)}",
            fix="name a service, as in `shop.py:Shop`",
        )
    service = Written(services[0].program)
    with showing_progress():
        free = () if service.service.partition else plan_service(services[0]).free
    proposals = propose_partitions(service, free)
    declared = service.service.partition.by if service.service.partition else None
    by_column = {proposal.column: proposal for proposal in proposals}
    column = column or declared or proposals[0].column
    if column not in by_column:
        raise BloomishError(
            f"no table can be split by `{column}`", fix=f"name one of: {', '.join(by_column)}"
        )
    chosen = by_column.pop(column)
    if form == "json":
        others = [{"column": name, "at_home": other.at_home} for name, other in by_column.items()]
        print_json({**asdict(chosen), "at_home": chosen.at_home, "other_columns": others})
    else:
        print_lines(_proposal_lines(service, chosen, [*by_column.values()]))
    return 0


def _proposal_lines(
    service: Written, proposal: PartitionProposal, others: Sequence[PartitionProposal]
) -> Iterator[str]:
    as_written, edited = proposal.at_home
    yield (
        f"{service.program.name} by `{proposal.column}`: {as_written} of {len(proposal.calls)} "
        f"calls need at most one tenant as written, and {edited} after the edits"
    )
    width = max((len(call.name) for call in proposal.calls), default=0)
    yield f"{'':{width}}  {'coordinates with':17}  after the edits"
    for call in proposal.calls:
        after = "" if call.edited == call.as_written else call.edited
        yield f"{call.name:{width}}  {call.as_written:17}  {after}".rstrip()
    for call in proposal.calls:
        if call.locks_shared:
            tables = ", ".join(f"`{table}`" for table in call.locks_shared)
            yield f"lock  `{call.name}` needs {tables}, so it locks all shared tables, too"
    yield from (f"edit  {edit}" for edit in proposal.edits)
    yield from (f"lost  {loss}" for loss in proposal.lost)
    if spanning := [call.name for call in proposal.calls if call.edited == "all"]:
        yield f"lost  {', '.join(spanning)}: no call can touch all tenants; pass a set of tenants"
    if any(call.edited == "nobody" for call in proposal.calls):
        yield "note  once the service is partitioned, a free call passes the log of its tenant, too"
    if others:
        scores = (
            f"{other.column} ({other.at_home[0]} and {other.at_home[1]})"
            for other in others[:OTHER_COLUMNS]
        )
        yield f"other columns, for --by: {', '.join(scores)}"
    if service.service.partition is None:
        line = f'partition(by="{proposal.column}", groups=4, anywhere=True)'
        yield f"next: make the edits, and add `{line}`"
