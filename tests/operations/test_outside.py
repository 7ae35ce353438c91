"""What bloomish assumes of the machine and of other tools."""

import json
import pwd
from pathlib import Path

import pytest

from bloomish.analysis.load_with_coordination import load_target
from bloomish.cli.main import run
from bloomish.runtime.store.errors import StoreError
from bloomish.targets.target_spec import TargetSpec
from tests.runtime.node.clients.test_requests import stored
from tests.runtime.store.test_disk_space import Blobs

HERE = Path(__file__).parent


@pytest.mark.slow
def test_a_node_loads_its_program_without_a_home_folder(tmp_path, monkeypatch) -> None:
    """Under systemd's `DynamicUser`, neither the environment nor the list of users has one."""

    def unknown(user: int) -> None:
        raise KeyError(user)

    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("HOME", raising=False)
    monkeypatch.delenv("XDG_CACHE_HOME", raising=False)
    monkeypatch.setattr(pwd, "getpwuid", unknown)
    assert load_target(TargetSpec(f"{HERE}/numbered.py", coordinate=True)).cluster is not None
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("reader", ["store.read_marker", "journal.read_journal"])
def test_a_file_without_permission_is_not_called_damaged(reader, tmp_path, monkeypatch) -> None:
    def refuse(path: Path, *_: object) -> None:
        raise PermissionError(13, "Permission denied", str(path))

    monkeypatch.setattr(f"bloomish.runtime.store.{reader}", refuse)
    with pytest.raises(StoreError, match="no permission") as refused:
        stored(Blobs, tmp_path)
    assert "damaged" not in str(refused.value)


def test_sarif_has_no_alerts_in_the_modules_of_bloomish(tmp_path, capsys) -> None:
    (tmp_path / "shop.py").write_text(
        "from bloomish import Program, use\n"
        "from bloomish.programs.log.ordering import Outbox\n"
        "class Shop(Program):\n"
        "    order = use(Outbox)\n"
    )
    run(["check", str(tmp_path / "shop.py"), "--format", "sarif"])
    (result,) = json.loads(capsys.readouterr().out)["runs"][0]["results"]
    assert result["ruleId"] == "unfilled-roster"
    assert result["locations"][0]["physicalLocation"]["artifactLocation"]["uri"].endswith("shop.py")
