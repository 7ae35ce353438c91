"""Runs of the simulator confirm the green verdicts of generated programs, and notice wrong ones."""

from itertools import islice

import pytest

from bloomish.analysis.proofs import (
    key_conflict_steps,
    log_determined_collections,
    log_steps,
    normal_form,
    replica_agreement_steps,
    seal_steps,
    syntactic_monotonicity,
)
from bloomish.analysis.verdicts import protocol_verdicts
from tests.analysis.promises.campaign import outcome
from tests.analysis.promises.families import FAMILIES, trial


@pytest.mark.slow
@pytest.mark.sample("0")
@pytest.mark.parametrize("first", range(0, 360, len(FAMILIES)))
def test_no_run_contradicts_a_verdict(first):
    found = {seed: outcome(trial(seed)[1], seed) for seed in range(first, first + len(FAMILIES))}
    assert not {seed: one.why for seed, one in found.items() if one.kind == "contradicted"}
    assert any(one.kind == "confirmed" for one in found.values())


def always(*args, **named):
    return True


FAULTS = {
    "any two logs are shards": ("logs", [(log_determined_collections, "_are_shards", always)]),
    "no rule reads its address": (
        "logs",
        [(replica_agreement_steps, "_address_columns", lambda places: set())],
    ),
    "no replica waits for good": ("logs", [(replica_agreement_steps, "keeps_awake", always)]),
    "no rule interferes": ("logs", [(normal_form, "protocol_interference", lambda *args: "")]),
    "a protocol covers all": (
        "protocols",
        [(normal_form, "covers_rule", always), (protocol_verdicts, "covers_rule", always)],
    ),
    "no end is early": ("seals", [(seal_steps._PartitionEnd, "_derives_no_later_rows", always)]),
    "no column merges keys": ("conversions", [(key_conflict_steps, "is_injective_cast", always)]),
    "no column changes an order": (
        "conversions",
        [(syntactic_monotonicity, "is_order_preserving_cast", always)],
    ),
    "each sender is awaited": ("seals", [(seal_steps, "_lists_all_nodes", always)]),
    "no log needs to wait": (
        "coordinated",
        [(log_steps, "ordered_rules", lambda place: [])],
    ),
}


@pytest.mark.campaign
@pytest.mark.parametrize("fault", FAULTS)
def test_runs_contradict_a_prover_that_grants_too_much(fault, monkeypatch):
    family, planted = FAULTS[fault]
    for one in planted:
        monkeypatch.setattr(*one)
    trials = ((seed, *trial(seed)) for seed in range(10_000))
    mine = islice(((seed, made) for seed, name, made in trials if name == family), 400)
    assert any(outcome(made, seed).kind == "contradicted" for seed, made in mine)
