"""Finds the errors of one role quickly, so that each node can look for them at its start.

An *error* is a finding of `check` that implies a wrong result or a leak: see `ERRORS` in
`ir/diagnostics.py`.  `check` finds the same ones for all roles, among its other findings.
"""

from collections.abc import Iterable, Iterator

from bloomish import ir
from bloomish.analysis.services.offline_calls import not_free_errors
from bloomish.analysis.services.task_key_warnings import unstable_key_warnings
from bloomish.checks.impure_functions import impure_warnings
from bloomish.checks.monotone_recursion import non_monotone_warnings
from bloomish.ir.diagnostics import Diagnostic, errors_among, filter_ignored_warnings
from bloomish.ir.service_structure import Written
from bloomish.targets.program_loading import Target
from bloomish.targets.roles_and_nodes import TargetRole


def errors_of_role(target: Target, role: TargetRole) -> list[Diagnostic]:
    """Return the errors in the rules of a role that no comment answers."""
    source = role.program.service and role.program.service.source
    name = (source or role.program).name
    written = target.uncoordinated or target
    found = [*written.warnings, *written.diagnostics.get(name, ())]
    if source:
        found += filter_ignored_warnings(_of_service(source, role))
    else:
        found += _of_program(target, role)
    return errors_among(found)


def _of_service(source: ir.Program, role: TargetRole) -> Iterator[Diagnostic]:
    service = Written(source)
    yield from impure_warnings(source, role.externals, source.rules)
    assert role.program.service is not None
    yield from not_free_errors(service, {*role.program.service.free})
    for operation in service.operations.values():
        yield from unstable_key_warnings(service, operation)


def _of_program(target: Target, role: TargetRole) -> Iterable[str]:
    program = role.program
    found = [*non_monotone_warnings(program)]
    has_log = any(guard.ordered for guard in program.guards)
    if has_log and (impure := {*impure_warnings(program, role.externals, program.rules)}):
        # Late: only the whole analysis knows which rules are behind a log, and few nodes need it.
        from bloomish.analysis.check_pipeline import check

        found += (warning for warning in check(target).warnings if warning in impure)
    return found
