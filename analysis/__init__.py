"""The analysis: which rules of a program need coordination, why, and what to do about it.

from bloomish.analysis import check

report = check(Program)
report.verdict("elected").word  # "monotone"

From a target to a report:

- `target_loading.py`: loads what `check` is given, without importing the analysis.
- `check_pipeline.py`: `check`, the whole analysis.
- `recognised_errors.py`: only the errors of `check`, for a node that starts.
- `dependency_graph.py`: which rule reads and fills which collection.
- `dependency_graph_queries.py`: the same graph, with the queries that `check` needs.
- `components.py`: the parts of a program that no rule and no line connects.
- `component_reports.py`, `component_fixes.py`: divide a report among them, and try fixes on one.
- `ghost_collections.py`: leaves out the collections that exist only for tests.
- `monotonicity_modes.py`: what is known about the history of a collection.
- `monotonicity_inference.py`: finds the mode of every collection, as a fixpoint.
- `mode_read_tracking.py`: records which modes a rule has read, so that the inference can skip it.
- `points_of_order.py`: the points of order that the inference finds.
- `check_result.py`, `rule_cost_note.py`: the report as plain data.
- `sets_in_any_columns.py`: finds sets in columns of type `Any`.
- `shipped_programs.py`: tells the programs of bloomish from those of its users.
- `check_progress.py`: reports the progress of a long check.
- `pytest_plugin.py`: verdicts as assertions in a project's tests.

From a target to a program that runs:

- `coordinate.py`: `coordinate`, which inserts the coordination that a program needs.
- `load_with_coordination.py`: loads a target with its coordination, or with the plan of a store.
- `plan_gaps.py`: what a plan leaves open, and what an edit adds to that.
- `plan_file_format.py`: reads and writes `NAME.plan.json`.
- `compile_target_services.py`: compiles the services of a target.
- `precomputed_plan.py`: the plan of the shared state, which comes with the package.
- `cache_folder.py`, `result_cache.py`: cache plans and compiled services on disk.
- `cached_reports.py`: caches the planner's whole result, for the commands that print it.
- `moved_lines.py`: lets a cached result outlive a new comment, and name the present lines.
- `function_fingerprints.py`: decides whether a result that ran the user's functions may be cached.

The folders:

- `inference_rules/`, `properties/`: the inference rules, and the properties that they look up.
- `logic/`, `proofs/`: rules as formulas for z3, and the proofs behind green verdicts.
- `verdicts/`, `convergence/`: the verdicts, their causes, and whether replicas agree.
- `fixes/`: edits that remove a point of order.
- `report/`: a report as text, JSON, SARIF or a picture.
- `coordination/`, `streams/`: insert logs, commits and seals, and waits for windows and rounds.
- `services/`: the class of each operation of a service, and the compiler of services.
- `induction/`: `bloomish prove`, for the invariants of a cluster.
- `sql/`, `questions/`: verdicts on SQL views, and `bloomish ask`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from bloomish.analysis.check_pipeline import check
    from bloomish.analysis.check_result import Fix, Flag, Hop, Point, Report, Verdict

__all__ = ["Flag", "Hop", "Fix", "Point", "Report", "Verdict", "check"]


def __getattr__(name: str) -> Any:
    """Import public names on first use, because pytest loads this package in every run."""
    if name not in __all__:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    if name == "check":
        from bloomish.analysis.check_pipeline import check

        return check
    from bloomish.analysis import check_result

    return getattr(check_result, name)
