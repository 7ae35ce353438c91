"""A restore changes the number of groups.  `operations/test_recoveries.py` adds faults."""

import pytest

from bloomish.programs.protocols.sharding import shard_of
from bloomish.programs.serving.assembly import FEATURES, base_tables, replica_with
from bloomish.runtime.operate import repartitioning
from tests.operations import cashbook
from tests.operations.cashbook import names_of, refusal, restored, version
from tests.runtime.operate.edits.sites import site_of
from tests.waiting import until

ACCOUNTS = range(8)


@pytest.fixture(autouse=True)
def quiet(monkeypatch, caplog):
    caplog.set_level("CRITICAL", "bloomish")
    monkeypatch.setattr(cashbook, "TROUBLES", {"post"})
    monkeypatch.setattr(cashbook, "KEYS", {})


def test_each_table_of_the_protocol_is_kept_or_known_to_begin_anew():
    anew = """
        parts changes feed_origin change_span migration_closing migration_outcome senders
        skipped_span setbacks last_edit floors rights recalled closings emptied debts debt_numbers
        locks queue parked copy_time staged_bucket update_count validated_digest able_group
        lock_holder old_lock journal_entry journal_span journal_horizon
    """.split()
    base = {f"serving.{name}" for name in base_tables(replica_with(FEATURES))}
    kept = (*repartitioning.COPIED_TABLES, repartitioning.DOUBTS)
    assert base <= {*kept, *(f"serving.{name}" for name in anew)}


def test_answers_of_all_groups_expire_in_the_order_of_their_agreed_times():
    def group(*answers):
        rows = [(id_, id_.upper(), True, False, number) for id_, number, _ in answers]
        batches = [(True, False, number, time, 9) for _, number, time in answers]
        return {repartitioning.ANSWERS: rows, repartitioning.BATCHES: batches}

    first, second = group(("a", 4, 10.0), ("c", 5, 30.0)), group(("a", 0, 110.0), ("b", 4, 120.0))
    united = repartitioning._merge_answers([(first, 0.0), (second, 100.0)])
    assert sorted(united[repartitioning.ANSWERS]) == [
        (id_, id_.upper(), True, False, number) for number, id_ in enumerate("abc")
    ]
    assert [row[2:4] for row in united[repartitioning.BATCHES]] == [(0, 10.0), (1, 20.0), (2, 30.0)]
    assert (True, False, 0, 3) in united[repartitioning.SPANS]


def pay_all(site, turn):
    node = site.nodes[min(site.nodes)]
    answers = (
        node.ask("pay", one, (one + 3) % 8, f"{turn}", one, idempotency_key=f"{turn}", timeout=60)
        for one in ACCOUNTS
    )
    return [(one.id, one.rows) for one in answers]


def everywhere(site, table):
    return sorted(row for name in site.nodes for row in site.rows(table, name))


def backed_up(site):
    assert site.run("backup", site.folder / "backup")[0] == 0
    return site.folder / "backup"


@pytest.mark.slow
def test_rows_answers_and_due_work_go_with_their_keys(tmp_path):
    tables, answers = ("payments", "balance", "letters", "motto"), {}
    with site_of(tmp_path, version(tmp_path), "book-0") as site:
        answers[0] = pay_all(site, 0)
        site.nodes["book-0"].ask("say", "unsplit")
        for account in ACCOUNTS:
            site.nodes["book-0"].ask("write", account, "hello")
        until(lambda: len(site.rows("serving.failure_count")) == len(ACCOUNTS))
        rows, backup = [everywhere(site, one) for one in tables], backed_up(site)
    for groups in (2, 3, 0, 1):
        with restored(tmp_path, backup, groups=groups) as site:
            assert [everywhere(site, one) for one in tables] == rows
            for number, name in enumerate(names_of(groups)):
                own = {one for one in ACCOUNTS if shard_of(one, groups or 1) == number}
                failures = site.rows("serving.failure_count", name)
                assert {row[0] for row in site.rows("payments", name)} == own
                assert {row[2][0] for row in failures} == own
                assert bool(site.rows("motto", name)) == (number == 0)
            assert {turn: pay_all(site, turn) for turn in answers} == answers
            assert [everywhere(site, one) for one in tables] == rows
            answers[len(answers)] = pay_all(site, len(answers))
            rows, backup = [everywhere(site, one) for one in tables], backed_up(site)
    cashbook.TROUBLES.clear()
    with restored(tmp_path, backup, groups=2) as site:
        until(lambda: not everywhere(site, "letters"))
        assert cashbook.KEYS == {account: {key} for account, _, key in everywhere(site, "posted")}


@pytest.mark.slow
def test_a_migration_runs_on_the_way_and_answers_expire_afterwards(tmp_path):
    with site_of(tmp_path, version(tmp_path, groups=2), *names_of(2)) as site:
        pay_all(site, 0)
        backup = backed_up(site)
        site.stop("book0-0")
    assert "has one log" in refusal(tmp_path, tmp_path / "book0-0/book0-0.sqlite", groups=3)
    assert "remember(ids=16)" in refusal(tmp_path, backup, groups=3, head="remember(ids=8)")
    changes = {"scale": 100, "more": cashbook.TO_CENTS, "head": "remember(hours=0.0001)"}
    with restored(tmp_path, backup, groups=3, **changes) as site:
        assert everywhere(site, "payments") == [(one, "0", 100 * one) for one in ACCOUNTS]
        until(lambda: not everywhere(site, "serving.answers"))
        backup = backed_up(site)
    assert "ran before the migration" in refusal(tmp_path, backup, groups=2)


JOBS = """
from bloomish import *
job, depot = variables("job depot")
class Jobs(Service):
    partition(by="depot", groups=2, anywhere=True, place="prefix")
    jobs = table(job=Key(str), depot=str)
    begin = operation(depot=str)
    jobs(job, depot) <+ begin(depot) & begin.id(job)
cluster = Cluster(site=Jobs)
"""


@pytest.mark.slow
def test_a_key_that_two_merged_groups_have_is_named(tmp_path):
    (tmp_path / "two.py").write_text(JOBS)
    (merged := tmp_path / "merged").mkdir()
    (merged / "one.py").write_text(
        JOBS.replace('2, anywhere=True, place="prefix"', "1, anywhere=True")
    )
    with (
        site_of(tmp_path, tmp_path / "two.py", "site0-0", "site1-0") as site,
        site_of(merged, merged / "one.py", "site0-0", begins=False) as new,
    ):
        job = site.nodes["site1-0"].ask("begin", "1/b", timeout=60).id
        assert site.load(jobs=f"job,depot\n{job},0/a\n")[0] == 0
        status, said = new.run("restore", backed_up(site), "--data", merged / "data")
        assert status == 2 and f'two groups have a row with the key of jobs("{job}"' in said
        status, said = site.run("exec", "DELETE FROM jobs", "--node", "site0", "--yes")
        assert status == 0, said
        assert new.run("restore", backed_up(site), "--data", merged / "data")[0] == 0
