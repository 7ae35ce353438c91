"""A version covers all code that its functions can run, and its stored modules run that code."""

import sys
from types import SimpleNamespace

import pytest

from bloomish.cli.main import run
from bloomish.runtime.node.replica.code_digests import code_digest
from bloomish.runtime.node.replica.stored_function_source import store_code
from bloomish.runtime.node.replica.stored_modules import StoredModules
from bloomish.runtime.node.replica.untraced_code import modules_digest, untraced_modules
from bloomish.targets.module_loading import run_file
from tests.runtime.operate.edits.sites import site_of
from tests.services.test_history import runs_its_newest
from tests.waiting import until

APP = """
from bloomish import *
{}
@function
def fee(n: int) -> int:
    {}

key, n = variables("key n")
class Fees(Service):
    fees = table(key=Key(str), n=int)
    charge = operation(key=str, n=int, ordered=True)
    fees(key, fee(n)) <+- charge(key, n)
cluster = Cluster(replica=Fees * 3)
"""
DAY = "def day(n):\n    return n + 19\n"
REGISTRY = "TARIFFS = {}\ndef tariff(rule):\n    TARIFFS[rule.__name__] = rule\n    return rule\n"
LOOKUP = 'return TARIFFS["day"](n)'
UNTRACED = {
    "decorator": (f"{REGISTRY}@tariff\n{DAY}", LOOKUP, {}),
    "plug-in": (
        "from registry import TARIFFS\nimport rates.plug",
        LOOKUP,
        {"registry.py": REGISTRY, "rates/plug.py": f"from registry import tariff\n@tariff\n{DAY}"},
    ),
    "alias": (f'TARIFFS = {{}}\nalias = TARIFFS\n{DAY}alias["day"] = day', LOOKUP, {}),
    "set-up": (
        f"TARIFFS = {{}}\n{DAY}def fill():\n    TARIFFS.update(day=day)\nfill()",
        LOOKUP,
        {},
    ),
    "accessor": (
        f'TARIFFS = {{}}\ndef tariffs():\n    return TARIFFS\n{DAY}tariffs()["day"] = day',
        'return tariffs()["day"](n)',
        {},
    ),
    "subclass": (
        "class Rate:\n    pass\nclass Day(Rate):\n    extra = 19",
        "return n + Rate.__subclasses__()[0].extra",
        {},
    ),
    "class attribute": (
        "class Rate:\n    known = []\n"
        "    def __init_subclass__(cls):\n        cls.known.append(cls)\n"
        "class Day(Rate):\n    extra = 19",
        "return n + Rate.known[0].extra",
        {},
    ),
    "patch": (f"class Rate:\n    pass\n{DAY}Rate.day = day", "return Rate.day(n)", {}),
    "dispatch": (
        "from functools import singledispatch\n@singledispatch\ndef price(n):\n    return 0\n"
        f"@price.register(int)\n{DAY}",
        "return price(n)",
        {},
    ),
    "getattr": ("import rates", 'return getattr(rates, "day")(n)', {"rates.py": DAY}),
    "globals": (DAY, 'return globals()["day"](n)', {}),
    "inner import": ("", "from rates.plug import day; return day(n)", {"rates/plug.py": DAY}),
}
TRACED = {
    "helper": (DAY, "return day(n)", {}),
    "dict": (f'{DAY}TARIFFS = {{"day": day}}', LOOKUP, {}),
    "module": ("import rates", "return rates.day(n)", {"rates.py": DAY}),
    "cache": (f"from functools import cache\n@cache\n{DAY}", "return day(n)", {}),
    "enum": ("import enum\nclass Rate(enum.IntEnum):\n    DAY = 19", "return n + Rate.DAY", {}),
    "library": ("", "import math; return math.floor(n + 19)", {}),
}
LETTERS = {
    "named file": (
        "from pathlib import Path\n"
        'EXTRA = int((Path(__file__).parent / "data" / "day.txt").read_text())',
        "return n + EXTRA",
        {"data/day.txt": "19"},
    ),
    "other file": (
        "from pathlib import Path\nHERE = Path(__file__).parent\n"
        'TEXT = next(HERE.glob("*.bin")).read_text()',
        'return n + 19 * len((HERE / "letter.bin").read_text())',
        {"letter.bin": "x"},
    ),
}


def write(folder, case, old="", new=""):
    head, body, files = case
    for name, text in {"app.py": APP.format(head, body), **files}.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text.replace(old, new))
    return folder / "app.py"


@pytest.fixture
def load(monkeypatch):
    """Return a function that loads a file as a new process would."""
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    path = [*sys.path]

    def forget():
        monkeypatch.setattr(sys, "path", [*path])
        for name in ("app", "registry", "rates", "rates.plug"):
            sys.modules.pop(name, None)

    def loaded(file):
        forget()
        return run_file(file)

    forget()
    yield loaded
    forget()


@pytest.mark.parametrize("name", [*UNTRACED, *TRACED])
def test_an_edit_is_noticed_and_whole_modules_count_only_if_they_must(tmp_path, load, name):
    def digest(old="", new=""):
        folder = tmp_path / str(len([*tmp_path.iterdir()]))
        fee = load(write(folder, (UNTRACED | TRACED)[name], old, new)).fee.__wrapped__
        found = code_digest(fee), modules_digest(untraced_modules(fee, ["app"]))
        assert fee(1) in (20, 22)
        assert found == (code_digest(fee), modules_digest(untraced_modules(fee, ["app"])))
        return found

    first = digest()
    assert first != digest("19", "21")
    assert first == digest("* 3)", "* 5)  # more replicas")
    assert (first == digest("class Fees", "UNUSED = 1\nclass Fees")) == (name in TRACED)


@pytest.mark.parametrize("name", [*UNTRACED, *LETTERS])
def test_stored_modules_run_the_old_code(tmp_path, load, name):
    case, store = (UNTRACED | LETTERS)[name], tmp_path / "node.sqlite"
    fee = load(write(tmp_path / "old", case)).fee.__wrapped__
    program = SimpleNamespace(functions=[SimpleNamespace(path="app:fee", digest="a")], lattices=[])
    store_code(store, "1", program, untraced_modules(fee, ["app"]), ["1"])
    (tmp_path / "old").rename(tmp_path / "new")
    installed = load(write(tmp_path / "new", case, "19", "21"))
    with StoredModules(store, "1").in_use():
        stored = __import__("app").fee
    assert [stored(1), installed.fee(1), stored(1)] == [20, 22, 20]
    assert sys.modules["app"] is installed


@pytest.mark.slow
@pytest.mark.parametrize("has_stored_code", [True, False])
def test_a_replica_runs_the_old_helper_until_the_switch(tmp_path, load, has_stored_code):
    names = ("replica-0", "replica-1", "replica-2")
    file = write(tmp_path / "project", UNTRACED["decorator"])
    with site_of(tmp_path, file, *names) as site:
        site.nodes[names[0]].ask("charge", "first", 1, timeout=60)
        # Without the stored code, an edit of other code must not keep a replica from starting.
        edit = ("19", "21") if has_stored_code else ("class Fees", "UNUSED = 1\nclass Fees")
        write(file.parent, UNTRACED["decorator"], *edit)
        for archive in () if has_stored_code else tmp_path.glob("*/*.zip"):
            archive.unlink()
        for name in names:
            site.stop(name)
            site.start(name)
            if name != names[-1]:
                site.nodes[name].ask("charge", name, 1, timeout=60)
                assert {n for _, n in site.rows("fees", name)} == {20}
                assert not runs_its_newest(site.nodes[name])
        until(lambda: all(map(runs_its_newest, site.nodes.values())))
        site.nodes[names[0]].ask("charge", "last", 1, timeout=60)
        assert dict(site.rows("fees"))["last"] == 20 + 2 * has_stored_code


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new", "packages"),
    [
        ("old", "new", ()),
        ("old", "new", ("new",)),
        (".", "new", ()),
        ("old", "new", ("old", "new")),
    ],
)
def test_check_compares_the_modules_of_both_folders(tmp_path, load, capsys, old, new, packages):
    for folder, extra in ((old, "19"), (new, "21")):
        write(tmp_path / folder, UNTRACED["plug-in"], "19", extra)
        if folder in packages:
            (tmp_path / folder / "rates" / "__init__.py").touch()
    assert run(["check", f"{tmp_path}/{new}/app.py", "--against", f"{tmp_path}/{old}/app.py"]) == 0
    assert "functions with other code:\n  fee\n" in capsys.readouterr().out
