"""The paths by which old stores name the functions of bloomish that have moved since."""

MOVED_FUNCTIONS = {
    f"bloomish.programs.{stored}": f"bloomish.programs.{module}"
    for module, paths in {
        "log.functions": (
            "log.membership:majority log.membership:step membership:majority membership:step "
            "log.ordering:node_of log.ordering:oldest_kept ordering:node_of "
            "log.paxos:above log.paxos:after log.paxos:gaps "
            "multipaxos:above multipaxos:after multipaxos:gaps"
        ),
        "log.rounds": "turns:batched",
        "serving.functions": (
            "serving.groups.commits:too_large_to_carry serving.pending:fitting "
            "serving.requests:weight serving.scheduling:key_of"
        ),
        "serving.partitions.keys": "serving.groups.keys:group_of_key",
    }.items()
    for stored in paths.split()
} | {"bloomish.readers.sql.scalar:sql_value": "bloomish.readers.sql.scalar_evaluation"}
"""For the stored path of a function that has moved: the module that has it now."""
