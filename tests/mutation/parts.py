"""Which tests judge which part of the product: the telling ones, so that a run takes minutes."""

from __future__ import annotations

ANALYSIS, SIMULATION, RUNTIME, PROGRAMS = (
    "tests/analysis",
    "tests/sim",
    "tests/runtime",
    "tests/programs",
)
QUICK = ("-mnot slow",)
"""Leaves out the slow tests.  Each survivor would have to pass them all."""
VERDICTS = (
    "test_edges.py", "test_judgements.py", "test_rules.py", "test_counterexamples.py",
    "test_contracts.py", "test_conditions.py",
)  # fmt: skip
LOG = (
    "test_multipaxos_scripts.py", "test_multipaxos_store.py", "test_images.py", "test_versions.py",
    "test_multipaxos.py",
)  # fmt: skip


def _in(folder: str, *names: str) -> tuple[str, ...]:
    return tuple(f"{folder}/{name}" for name in names)


EVERY = {
    "analysis/rules": 16,
    "analysis/coordination": 100,
    "runtime/simulation/explore": 25,
    "runtime/simulation/ldfi": 35,
    "runtime/simulation/world": 20,
}
"""The default of `--every` for large folders, whose samples would take too long."""

TESTS: dict[str, tuple[str, ...]] = {
    "analysis/rules": _in(ANALYSIS, *VERDICTS),
    "analysis/properties": _in(ANALYSIS, *VERDICTS, "test_unfolding.py"),
    "analysis/monotonicity": _in(ANALYSIS, *VERDICTS),
    "analysis/coordination": (
        *_in(ANALYSIS, "coordination", "test_deliveries.py"), "-m", "not slow",
    ),
    "runtime/store": (
        *_in(
            f"{RUNTIME}/nodes", "test_parts.py", "test_torn_store.py", "test_store.py",
            "test_upgrades.py", "test_full_disk.py", "test_store_files.py",
            "test_upgraded_tables.py", "test_replaced_store.py",
            "test_slow_starts.py::test_a_node_says_how_far_it_is",
            "test_slow_starts.py::test_the_engine_computes_the_same_digests",
        ),
        "-knot a_node_whose_disk_is_full",  # it runs the store in another process
    ),
    "runtime/node": (
        *_in(
            f"{RUNTIME}/nodes", "test_parts.py", "test_timers.py", "test_ticks.py",
            "test_pace.py", "test_stopping.py", "test_starting.py", "test_answers.py",
            "test_requests.py", "test_waiting_requests.py", "test_disk_first.py",
            "test_failures.py", "test_links.py", "test_peers.py",
            "test_promises.py", "test_join.py", "test_durable_channels.py", "test_lost_disks.py",
            "test_versions.py", "test_watching.py",
        ),
        *QUICK,
    ),
    "runtime/network": _in(
        f"{RUNTIME}/nodes", "test_patience.py", "test_links.py", "test_peers.py",
        "test_inbound.py", "test_bounds.py", "test_framing.py", "test_callers.py",
        "test_send_queue.py",
        "test_stream.py", "test_certificates.py", "test_cluster_file.py",
        "test_join.py::test_a_node_that_changes_its_version_keeps_its_clients",
    ),
    "runtime/simulation/explore": _in(
        SIMULATION, "test_explore.py", "test_moves.py", "test_checking.py", "test_trust.py",
        "test_agreement.py", "test_witness_verb.py", "test_explore_dedalus.py",
        "test_ends.py::test_an_exploration_takes_the_end_last", "test_reductions.py",
        "test_explored_faults.py", "test_promises_kept.py", "test_trusted.py", "test_witnesses.py",
        "test_clusters.py",
    ),
    "runtime/simulation/ldfi": _in(
        SIMULATION, "test_ldfi.py", "test_ldfi_python.py", "test_ldfi_shipped.py",
        "test_every_run.py", "test_sweep.py", "test_ldfi_reports.py", "test_ldfi_verdicts.py",
        "test_ldfi_lineage.py",
    ),
    "runtime/simulation/linearizability": (
        *_in(SIMULATION, "test_linearizable.py", "test_order_search.py"),
        *_in(RUNTIME, "test_history.py"),
    ),
    "runtime/simulation/world": (
        *_in(
            SIMULATION, "test_world.py", "test_network.py", "test_made_up.py", "test_agreement.py",
            "test_mishaps.py", "test_coverage.py", "test_durable_channels.py", "test_steps.py",
            "test_ends.py::test_a_file_ends_what_it_feeds", "test_shared_plans.py",
            "test_lives.py", "test_located.py", "test_relevant.py", "test_clusters.py",
        ),
        f"{ANALYSIS}/coordination/test_settling.py::test_no_commit_has_half_of_a_command",
    ),
    "runtime/engine": _in(
        RUNTIME, "test_agreement_cases.py", "test_agreement_rare.py", "test_decisions.py",
        "test_series.py", "test_turns.py", "test_agreement.py", "engine",
    ),
    "programs/log/snapshots.py": (*_in(PROGRAMS, "test_images.py", "test_multipaxos.py"), *QUICK),
    "programs/log/membership.py": (*_in(PROGRAMS, "test_membership.py", *LOG), *QUICK),
    "programs/log/paxos.py": (*_in(PROGRAMS, *LOG, "test_membership.py"), *QUICK),
    "programs/multipaxos.py": (*_in(PROGRAMS, *LOG, "test_membership.py"), *QUICK),
    "programs/log/ordering.py": _in(
        PROGRAMS, "test_ordering_scripts.py", "test_replicated_scripts.py", "test_ordering.py",
    ),
    "programs/paxos.py": _in(PROGRAMS, "test_paxos_scripts.py", "test_paxos.py"),
    "programs/seal.py": _in(PROGRAMS, "test_seal_scripts.py", "test_seal.py"),
    "programs/sealing.py": _in(PROGRAMS, "test_sealing_scripts.py"),
    "programs/transactions.py": _in(
        PROGRAMS, "test_transactions_scripts.py", "test_transactions.py",
    ),
    "programs/two_phase_commit.py": _in(
        PROGRAMS, "test_two_phase_commit_scripts.py", "test_two_phase_commit.py",
    ),
    "programs/log/versions.py": (*_in(PROGRAMS, "test_versions.py", "test_multipaxos.py"), *QUICK),
}  # fmt: skip


def tests_of(part: str) -> tuple[str, ...]:
    """Return the tests of a file or folder: those of the nearest folder that has an entry."""
    place = part
    while place not in TESTS:
        place = place.rpartition("/")[0]
        if not place:
            raise SystemExit(
                f"no tests are listed for {part}\n"
                f"help: name them on the command line, or add them to {__file__}"
            )
    return TESTS[place]
