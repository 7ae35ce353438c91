"""The programs of a test are gone after that test."""

import sys
import weakref
from functools import cache

from bloomish.targets.module_loading import run_file
from tests.isolation import empty_caches, forgetting_programs


def test_programs_and_their_neighbours_go_and_libraries_stay(tmp_path):
    (tmp_path / "its_prices.py").write_text("TEA = 3")
    (tmp_path / "its_shop.py").write_text("import its_prices, tabnanny")
    path = [*sys.path]
    with forgetting_programs():
        run_file(tmp_path / "its_shop.py")
        assert {"its_shop", "its_prices"} <= sys.modules.keys() and sys.path != path
    assert not {"its_shop", "its_prices"} & sys.modules.keys() and sys.path == path
    assert "tabnanny" in sys.modules


def test_the_program_of_a_shared_fixture_comes_back(tmp_path):
    (tmp_path / "its_shop.py").touch()
    shared = run_file(tmp_path / "its_shop.py")
    with forgetting_programs():
        assert run_file(tmp_path / "its_shop.py") is sys.modules["its_shop"] is not shared
    assert sys.modules["its_shop"] is shared and str(tmp_path) in sys.path


@cache
def shared_plan():
    return {"a plan"}


def test_what_a_test_has_cached_can_go():
    plan = weakref.ref(shared_plan())
    assert plan() is shared_plan()
    empty_caches()
    assert plan() is None
