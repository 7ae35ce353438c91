"""Each incremental strategy of dbt gets the verdict, and the advice, that fits it."""

import os
import shutil
import subprocess
from collections import Counter
from pathlib import Path

import duckdb
import pytest

from tests.analysis.sql.projects import judged, worst, write
from tests.analysis.sql.strategies import ELSEWHERE, ON_DUCKDB, project

MODELS = ON_DUCKDB | ELSEWHERE


@pytest.fixture(scope="module")
def verdicts(tmp_path_factory):
    return judged(write(tmp_path_factory.mktemp("shop"), project(MODELS)))


@pytest.mark.parametrize("name", MODELS)
def test_verdict(name, verdicts) -> None:
    assert worst(verdicts[name]) == MODELS[name][0]


def test_only_append_is_advised_to_add_what_is_missing(verdicts) -> None:
    advised = {name for name, one in verdicts.items() for x in one.reasons if "NOT IN" in x.fix}
    assert advised == {"newer"}
    assert verdicts["newer"].reasons[0].fix.endswith("id NOT IN (SELECT id FROM {{ this }})")
    assert "all rows of each day" in verdicts["overwrite_newer"].reasons[0].fix


@pytest.mark.campaign
@pytest.mark.timeout(900)
def test_verdicts_are_what_dbt_does(tmp_path: Path) -> None:
    """Run dbt twice with late rows in between, and compare each table with one that is built anew.

    The variable DBT names a `dbt` with dbt-duckdb, which needs an environment of its own.
    """
    dbt = shutil.which(os.environ.get("DBT", "dbt"))
    assert dbt, "install dbt-duckdb into a virtual environment, and set DBT to its bin/dbt"
    verdicts = judged(write(tmp_path, project(ON_DUCKDB)))

    def run(arriving: str, *options: str) -> dict[str, Counter]:
        with duckdb.connect(tmp_path / "shop.duckdb") as database:
            database.execute(arriving)
        done = subprocess.run([dbt, "run", *options], cwd=tmp_path, capture_output=True, text=True)
        assert done.returncode == 0, done.stdout
        with duckdb.connect(tmp_path / "shop.duckdb") as database:
            return {name: Counter(database.sql(f"from {name}").fetchall()) for name in ON_DUCKDB}

    first = run("""
        create table events (id int, day int, n int); create table paid (id int);
        insert into events values (1, 1, 5), (2, 2, 5), (3, 3, 5)""")
    second = run("insert into events values (4, 1, 9), (5, 4, 1); insert into paid values (2)")
    anew = run("select 1", "--full-refresh")
    seen = {
        name: "needs coordination" if second[name] != anew[name]
        else "retracting" if first[name] - second[name]
        else "append-only"
        for name in ON_DUCKDB
    }  # fmt: skip
    assert {name: one.verdict for name, one in verdicts.items()} == seen
