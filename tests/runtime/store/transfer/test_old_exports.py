"""What a release has exported can be imported and restored, whole, and takes more writes."""

import asyncio
import io
import json

import pytest

from bloomish.cli.main import run
from tests.archives import unpack
from tests.releases.record import HERE, RELEASES
from tests.releases.scenarios import SCENARIOS
from tests.releases.test_data import cluster_file, open_and_write, unpacked
from tests.runtime.store.transfer.record_exports import EXPORTS

ONE_LOG = {"seats", "names", "key_values", "shared_state", "kiosk", "timed_state"}
"""The scenarios in which one role keeps logs, so that `restore` takes them."""
QUICK = {("0.1.0-format3", "key_values"), ("0.1.0-format3", "tables")}


def cases(names):
    return [
        pytest.param(
            release.name,
            name,
            marks=pytest.mark.slow if (release.name, name) in QUICK else pytest.mark.campaign,
        )
        for release in RELEASES
        for name in sorted(names)
        if SCENARIOS[name].since <= release.name and (EXPORTS / f"{release.name}.tar.xz").exists()
    ]


def stores_and_exports(release, name, tmp_path):
    folder = unpacked(HERE / release, f"{name}-stopped", tmp_path)
    unpack(EXPORTS / f"{release}.tar.xz", tmp_path, folder.name)
    return folder, json.loads((folder / "writes.json").read_text())


@pytest.mark.parametrize(("release", "name"), cases(SCENARIOS))
def test_an_export_is_imported(release, name, tmp_path, monkeypatch):
    folder, writes = stores_and_exports(release, name, tmp_path)
    file = cluster_file(SCENARIOS[name], folder)
    for export in folder.glob("*.jsonl"):
        monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(export.read_bytes())))
        store = export.with_suffix(".sqlite")
        assert run(["data", "import", str(store), "--cluster", str(file), "--allow-empty"]) == 0
    asyncio.run(open_and_write(SCENARIOS[name], folder, **writes))


@pytest.mark.parametrize(("release", "name"), cases(ONE_LOG))
def test_an_export_is_restored(release, name, tmp_path):
    folder, writes = stores_and_exports(release, name, tmp_path)
    scenario, new = SCENARIOS[name], tmp_path / "new"
    export = folder / f"{scenario.nodes[0].partition('-')[0]}-0.jsonl"
    file = cluster_file(scenario, folder)
    assert run(["restore", str(export), "--cluster", str(file), "--data", str(new)]) == 0
    asyncio.run(open_and_write(scenario, new, **writes))


@pytest.mark.slow
@pytest.mark.parametrize("state", ["stopped", "killed"])
def test_reading_a_store_leaves_it_to_its_release(state, tmp_path, monkeypatch, capsys):
    folder = unpacked(HERE / "0.9.0", f"seats-{state}", tmp_path)
    cluster = ["--cluster", str(cluster_file(SCENARIOS["seats"], folder))]
    store = str(max(folder.glob("*.sqlite"), key=lambda path: path.stat().st_size))

    def files():
        """Return the content of the folder.  SQLite adds an index and an empty log for a reader."""
        paths = (path for path in folder.iterdir() if path.suffix != ".sqlite-shm")
        return {path.name: content for path in paths if (content := path.read_bytes())}

    def imports(text, *options):
        monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(text.encode())))
        return run(["data", "import", store, *cluster, *options])

    before = files()
    assert run(["data", "export", store]) == 0
    export = capsys.readouterr().out
    assert imports(export, "--dry-run", "--format=json") == 0
    assert json.loads(capsys.readouterr().out)["dry_run"]
    assert imports("") == 2
    assert run(["query", "--store", store]) == run(["admin", "lost-calls", "--store", store]) == 0
    assert files() == before
