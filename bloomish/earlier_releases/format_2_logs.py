"""Lets a node with a store of format 2 keep its logs."""

from dataclasses import replace
from pathlib import Path

from bloomish.analysis.load_with_coordination import load_target
from bloomish.earlier_releases.format_2 import read_format_2
from bloomish.earlier_releases.store_choices import NUMBERED
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.replica.inserted_mechanisms import durable_modules, stored_mechanisms
from bloomish.runtime.node.replica.program_versions import Version, program_version
from bloomish.runtime.node.replica.recorded_choices import with_stored_names
from bloomish.targets.roles_and_nodes import target_roles


def with_logs_of_format_2(newest: Version, file: ClusterFile, path: Path) -> Version:
    """Return a version for a store of format 2, which has no program to plan from.

    In that format, each role that needs an order has a log.
    """
    if durable_modules(read_format_2(path, newest.program).program) <= durable_modules(
        newest.program
    ):
        return newest
    target = with_stored_names(load_target(replace(file.spec, mechanism="paxos")), NUMBERED)
    role = target_roles(target, tuple(file.nodes)).role_of_node(path.stem)
    kept = stored_mechanisms(role.program, path.stem)
    return replace(program_version(role.program, role.externals), kept=kept)
