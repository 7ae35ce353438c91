"""The rules that a node adds to its program, on a real machine as in a simulation."""

from dataclasses import replace

from bloomish import ir
from bloomish.ir.inserted_waits import ORDER, inserted_paths
from bloomish.runtime.node.recovery.node_recovery import RecoveryRules, add_recovery_rules
from bloomish.runtime.node.recovery.queue_rules import portion_size
from bloomish.runtime.node.recovery.view_rules import SUSPENDED
from bloomish.runtime.node.replica.admission_control import add_admission_rules
from bloomish.runtime.node.replica.command_retention import retain_commands
from bloomish.runtime.node.replica.divergence_checksums import add_pause_rules
from bloomish.runtime.node.replica.file_snapshots import add_file_snapshot_rules
from bloomish.runtime.node.replica.learners import add_learner_rules
from bloomish.runtime.node.replica.log_retention import add_retention_rules
from bloomish.runtime.node.replica.member_rosters import bind_rosters_to_members
from bloomish.runtime.node.replica.sender_sessions import add_session_inputs, add_stale_disk_rules
from bloomish.runtime.node.replica.snapshot_sender import send_snapshots_in_blocks
from bloomish.runtime.node.replica.version_jumps import add_jump_rules
from bloomish.runtime.node.replica.version_withdrawal import add_withdrawal_rules
from bloomish.runtime.node.step.rows_after_end import add_rules_for_rows_after_end

FOLDED_PORTIONS = 4
"""A fold takes at most as many waiting rows as this many portions of the queue have."""


def add_runtime_rules(program: ir.Program, folds: bool = True) -> tuple[ir.Program, RecoveryRules]:
    """Return a program with the rules that the runtime adds, and what its remedies can do.

    A run that is recorded needs `folds=False`, because `why` explains it by the planned rules.
    """
    planned = program
    program = add_stale_disk_rules(
        add_session_inputs(retain_commands(add_withdrawal_rules(program)))
    )
    program = add_learner_rules(
        add_file_snapshot_rules(send_snapshots_in_blocks(bind_rosters_to_members(program)))
    )
    program = add_retention_rules(add_pause_rules(add_admission_rules(add_jump_rules(program))))
    program = add_rules_for_rows_after_end(program, planned)
    program, recovery = add_recovery_rules(program, is_recorded=not folds)
    if folds and ORDER in inserted_paths(planned):
        # Only this case imports the analysis of streams, which keeps the start of a node short.
        from bloomish.analysis.streams.time_order_fold import UNFOLD, with_fold

        most = FOLDED_PORTIONS * portion_size(planned)
        if folding := with_fold(program, planned, SUSPENDED, most):
            return folding, replace(recovery, unfolding=[(UNFOLD, (True,))])
    return program, recovery
