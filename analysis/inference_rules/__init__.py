"""The inference rules, one function each.  They give each rule of a program its mode.

A refinement excuses a part of a rule that a transfer rule would otherwise flag. The transfer rules
then derive the mode of the rule: first from its body, then from what its head does with the result.

Constants, rosters and facts are `Const`, and inputs and channels are `Event`.  A collection that
several rules fill gets the best mode that all of them satisfy.  `Event` or `Part` together with
`Retract` is `Nondet`.  Rules that depend on each other are judged until no mode changes.  For a
lattice value, "only grows" means that it only rises, and "rows are missing" that it may be too low.

The rule of the program that first turned a good mode into `Nondet` is the point of order.  `check`
prints it, and the JSON report also names the inference rule that found it.

The inference judges schedules, not crashes.  A program that gets `Nondet` may still have a proof,
and is then green.  A program that gets another mode may have none.  Its points of order are then
the rules at which the proof fails.

These rules only explain a verdict.  To let `check` accept more programs, prefer a new step in
`analysis/proofs`.  To add an inference rule:

1. Write a function, and enter it in the lists below.
2. Add a generator of *near misses*: programs that differ only slightly from the programs that the
   rule calls safe.  The generator is a module in `tests/analysis/nearmiss`, where `r4.py` is an
   example.
3. For each condition, add a line to `tests/analysis/edges.txt`, or to a file beside it.
"""

from bloomish.analysis.inference_rules.body_transfer_rules import (
    t1_join,
    t2_negation,
    t3_aggregate,
    t4_threshold,
    t9_cell_sent,
    t10_entanglement,
    t12_choice,
    t13_clock,
)
from bloomish.analysis.inference_rules.complete_data_refinements import (
    r13_assumed,
    r14_contract,
)
from bloomish.analysis.inference_rules.false_positive_refinements import (
    r1_constant,
    r2_local,
    r4_once_per_key,
    r6_threshold,
    r9_cell_export,
)
from bloomish.analysis.inference_rules.head_transfer_rules import (
    t5_irreversible,
    t6_accumulate,
    t7_deletion,
    t8_overwrite,
    t11_key_race,
    t14_ordered,
    t15_proved,
)

REFINEMENTS = (
    r1_constant,
    r4_once_per_key,
    r6_threshold,
    r9_cell_export,
    r13_assumed,
    r14_contract,
)

TRANSFER = (
    # the body
    t4_threshold,
    t9_cell_sent,
    t13_clock,
    t1_join,
    t10_entanglement,
    t2_negation,
    t3_aggregate,
    t12_choice,
    r2_local,
    # the head
    t5_irreversible,
    t7_deletion,
    t8_overwrite,
    t11_key_race,
    t6_accumulate,
    t14_ordered,
    t15_proved,
)
