"""What the runs with escrow and with groups share: writes as calls, and a campaign."""

from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Any

from bloomish.analysis.load_with_coordination import load_target
from bloomish.programs.serving import records
from bloomish.runtime.client.collection_info import CollectionInfo
from bloomish.runtime.client.service.call_encoding import CallAttempts, Signature
from bloomish.runtime.client.service.session_tokens import NEW
from bloomish.runtime.node.replica.program_versions import Version, program_version
from bloomish.targets.roles_and_nodes import target_roles
from bloomish.targets.target_spec import TargetSpec
from tests.operations.workloads import Write, ends_as


def versions_in(file: str) -> dict[str, Version]:
    """Return what each role of a cluster in this folder runs."""
    declared = target_roles(load_target(TargetSpec(str(Path(__file__).with_name(file)))))
    return {role.name: program_version(role.program, role.externals) for role in declared.roles}


def call_of(
    version: Version,
    name: str,
    table: str,
    keys: Callable[[str], tuple[int, ...]] = lambda word: (),
) -> Write:
    """Return a call whose arguments are some keys and the word, which ends a row of the table."""
    program = version.program
    signature = Signature(
        name, {c.name: CollectionInfo(c.kind, c.columns) for c in program.collections}
    )

    def row(word: str) -> Any:
        arguments = (*keys(word), word)
        return CallAttempts(signature, arguments, NEW, signature.call_id(word, arguments)).row(word)

    is_early = name in program.service.free
    return Write(name, row, table, -1, is_early, ends_as(records.OK), ends_as(records.FAILED))


def campaign(play: Callable[[int], Counter[str]], seeds: range, *more: str) -> None:
    """Play these seeds, and then further ones until the operator has done everything."""
    wanted, happened = {"replace", "add", "remove", "restore", "switch", *more}, Counter[str]()
    for seed in range(seeds.start, seeds.stop + 30):
        try:
            happened += play(seed)
        except AssertionError as failure:
            raise AssertionError(f"seed {seed}: {failure}") from failure
        if seed + 1 >= seeds.stop and wanted <= happened.keys():
            break
    assert wanted <= happened.keys()
