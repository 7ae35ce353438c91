"""The TypeScript client in Node, against a real API.  `drive.ts` has the scenes."""

import lzma
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from bloomish.cli.main import run
from tests.runtime.web.api.served import served
from tests.runtime.web.api.typescript import client_of, tsc

HERE = Path(__file__).parent
VAULT = """
import time
from datetime import date, datetime, timedelta
from decimal import Decimal
from enum import Enum
from typing import Any, Literal, NamedTuple

from bloomish import *

box, id_, n = variables("box id_ n")

class Size(Enum):
    SMALL = "small"
    LARGE = "large"

class Place(NamedTuple):
    street: str
    floor: int | None

COLUMNS = dict(
    n=int, price=Decimal, day=date, at=datetime, span=timedelta, raw=bytes, weight=float, size=Size,
    level=Literal[1, 2], note=str | None, place=Place, lines=MapUnion(str, Max(str)),
    pair=(int, float), anything=Any,
)
ALL = variables(" ".join(f"v{place}" for place in range(len(COLUMNS))))

class Vault(Service):
    boxes = table(id=Key(str), box=str, n=int)
    too_much = invariant(n=int).public()
    put = operation(box=str, n=int)
    inside = query(box=str).returns(n=int, id=str).first(3, by="n")
    share = query(n=int).returns(part=int)
    echo = query(**COLUMNS).returns(**COLUMNS)

    too_much(n) <= boxes(n=n) & (n > 1000)
    put.refuse("negative", status=403) <= put(_, n) & (n < -1000)
    put.refuse("negative") <= put(_, n) & (n < 0)
    boxes(id_, box, n) <+ put(box, n) & put.id(id_)
    inside.refuse("unlucky") <= inside(box) & boxes(_, box, 13)
    inside.answer(n, id_) <= inside(box) & boxes(id_, box, n)
    share.answer(12 // n) <= share(n)
    echo.answer(*ALL) <= echo(*ALL)

cluster = Cluster(vault=Vault * 1)
"""
AUTH = """
from collections import defaultdict
from bloomish.runtime.web.api import authorization

authorization.RECHECK, uses = 0.5, defaultdict(lambda: iter(range(20)))

async def caller(request):
    user, _, expires = request.headers.get("Authorization", "").partition(" ")
    return None if expires and next(uses[expires], None) is None else user or None
"""


@pytest.fixture(scope="module")
def vault(tmp_path_factory):
    folder = tmp_path_factory.mktemp("vault")
    (folder / "typed_vault.py").write_text(VAULT)
    (folder / "auth.py").write_text(AUTH)
    (folder / "vault.ts").write_text(client_of(folder / "typed_vault.py"))
    (folder / "package.json").write_text('{"type": "module"}')
    (old := folder / "old").mkdir()
    (old / "vault.ts").write_bytes(lzma.decompress((HERE / "vault-0.7.0.ts.xz").read_bytes()))
    (old / "drive.ts").write_text(
        re.sub(r'box: (["`])', r"box: \1old ", (HERE / "drive.ts").read_text()).replace(
            "until soon", "until later"
        )
    )
    for name in ("drive.ts", "drive_options.ts"):
        shutil.copy(HERE / name, folder)
    assert tsc(folder, "drive.ts", "drive_options.ts", "old/drive.ts") == ""
    with served(folder / "typed_vault.py", f"--api-caller={folder}/auth.py:caller") as api:
        yield folder, api.url


@pytest.mark.slow
@pytest.mark.parametrize("scene", ["values", "errors", "retries", "sessions", "pages", "watches"])
@pytest.mark.parametrize("script", ["drive.js", "old/drive.js"])
def test_a_scene_with_this_client_and_with_that_of_an_earlier_release(vault, script, scene):
    drive(vault, script, scene)


@pytest.mark.slow
def test_aborts_repeated_refusals_smaller_pages_and_reordered_events(vault):
    drive(vault, "drive_options.js")


def drive(vault, script, *arguments):
    folder, url = vault
    command = ["node", script, url, *arguments]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=100)
    assert (done.stdout, done.stderr) == ("passed\n", "")


@pytest.mark.parametrize(
    ("words", "status", "said"),
    [
        ("bloomish.programs.services.shop", 0, "export class Shop {"),
        ("bloomish.programs.services.shop --blocking", 2, "--blocking is for Python"),
        ("bloomish.programs.maelstrom.lin_kv", 2, "is no service"),
    ],
)
def test_the_command(capsys, words, status, said):
    assert run(["client", *words.split(), "--language", "typescript"]) == status
    assert said in "".join(capsys.readouterr())
