"""Checks a generated program, and lets runs try to contradict its green verdicts."""

import logging
from typing import NamedTuple

from bloomish.analysis import check
from bloomish.analysis.compile_target_services import target_for_cluster
from bloomish.analysis.coordinate import as_deployment, coordinate
from bloomish.checks.mixed_event_and_state_outputs import mixed_output_warnings
from bloomish.ir.errors import ProgramError
from bloomish.runtime.simulation.world.simulated_cluster import cluster_of_target
from bloomish.targets.target_spec import TargetSpec
from tests.analysis.promises.runs import ALIKE, contradiction


class Outcome(NamedTuple):
    """What became of a program: ill formed, flagged, unusable, confirmed or contradicted."""

    kind: str
    verdicts: tuple = ()
    why: str = ""


def outcome(trial, seed):
    names = {"__name__": "generated"}
    try:
        exec(trial.text, names)
        deployed = as_deployment(names["cluster"])
        for role in deployed.deployment.roles:
            for warning in mixed_output_warnings(role.program):
                return Outcome("ill formed", why=warning)
        if trial.log:
            made = coordinate(names["cluster"], log=trial.log, shards=trial.shards)
            deployed, report = made.deployed, made.after
        else:
            report = check(names["cluster"])
    except ProgramError as error:
        return Outcome("ill formed", why=str(error))
    roles = deployed.deployment.roles
    verdicts = tuple(
        (role.name, name, one.word, one.own)
        for one in report.verdicts
        for role in roles
        if one.word in ALIKE and one.role == role.name
        for name in [one.collection.removeprefix(f"{role.name}.")]
    )
    if not verdicts:
        return Outcome("flagged")
    cluster = cluster_of_target(target_for_cluster(TargetSpec("generated"), deployed))
    logging.disable(logging.CRITICAL)
    try:
        why = contradiction(cluster, verdicts, seed, trial.workloads)
    finally:
        logging.disable(logging.NOTSET)
    kind = "unusable" if why is None else "contradicted" if why else "confirmed"
    return Outcome(kind, verdicts, why or "")
