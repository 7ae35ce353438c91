"""Translates rules into plans that the engine executes.

- `planner.py`: decides which relations there are, and which rules fill them in what order.
- `plan_types.py`: the types of a plan, which the engine reads.
- `plan_cache.py`: makes each plan only once.
- `plan_printer.py`: prints a plan, for `bloomish show --format plan`.
- `rule_plan_cache.py`: plans each rule only once, although many programs have it.
- `rule_planning.py`: plans one rule, apart from its program.
- `rule_linking.py`: links that plan into a program.
- `rule_planning_context.py`: the body, types and registers of the rule that is being planned.
- `join_planning.py`: the steps of a rule's joins: in full, from a change, and backward from the
  head.
- `join_order.py`: which literal runs next.
- `page_order.py`: the same for a rule that stops early.
- `range_predicates.py`: which comparisons restrict the rows of an atom.
- `linear_comparisons.py`: solves a comparison that adds to a value or subtracts from it.
- `range_scans.py`: turns those comparisons into a scan of an index range.
- `head_values.py`: the values of a rule's head, and their conversions.
- `aggregate_planning.py`: the columns of the groups and results of an aggregate.
- `expression_encoding.py`: compiles expressions for the engine.
- `type_encoding.py`: encodes types for the engine.
- `python_callbacks.py`: the Python functions that the engine calls.
- `join_splitting.py`: splits a long recursive join, so that equal partial results count once.
- `top_k.py`: finds rankings of which only the first ranks are read.
- `maintained_totals.py`: lets an aggregate over an event read totals that are kept up to date.
- `aggregate_inlining.py`: inlines the matches of an aggregate over the state after a call.
"""
