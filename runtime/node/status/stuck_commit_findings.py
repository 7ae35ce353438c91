"""What `bloomish status` says about old locks and torn commits."""

from bloomish.ir.errors import pluralize
from bloomish.programs.serving.partitions.stuck import LOCKED, TORN
from bloomish.runtime.network.node_status import StuckCommitsStatus
from bloomish.runtime.node.status.clock_status import format_duration


def stuck_commit_finding(role: str, status: StuckCommitsStatus) -> tuple[str, str, bool]:
    """Return what is wrong with some commits of a group, the fix, and whether it is a warning."""
    names = [
        f"{call['operation']} {call['id']}" + f" on {', '.join(call['keys'])}" * bool(call["keys"])
        for call in status["oldest"]
    ]
    named = "; ".join(names) + "; and more" * (status["count"] > len(names))
    others = ", ".join(status["groups"]) or "other groups"
    commits = f"{pluralize(status['count'], 'commit')} with {others}"
    if status["state"] == LOCKED:
        return (
            f"{role} has kept keys locked for {format_duration(status['oldest_seconds'])}, for "
            f"{commits}: {named}",
            f"the locks end when {others} can answer, or when a lost group is restored. If you "
            f"cannot wait, `bloomish admin commits unlock --all --group {role}` ends them, but "
            "these commits may then tear",
            False,
        )
    if status["state"] == TORN:
        lacking = " or ".join(status.get("lacking", [role]))
        rewound = status.get("rewound", 0)
        parts = []
        if torn := status["count"] - rewound:
            whole = f"{pluralize(torn, 'commit')} with {others}"
            parts.append(f"its part of {whole}, which took effect there")
        if rewound:
            parts.append(f"{pluralize(rewound, 'change')} of the copied tables")
        return (
            f"{lacking} lacks {', and '.join(parts)}. A client may have been told of the success: "
            f"{named}",
            f"`bloomish admin commits list --group {role}` prints these torn calls. Repair the "
            f"rows, and then run `bloomish admin commits dismiss --all --group {role}`",
            False,
        )
    return (
        f"{role} has ended its locks for {commits}, which may have taken effect there: {named}",
        f"wait: when {others} can answer, each of them has either failed or is reported as torn. "
        "If one stays, compare the rows, and dismiss it by its id, as in "
        f"`bloomish admin commits dismiss {status['oldest'][0]['id']} --group {role}`",
        True,
    )
