"""An installation has the same content as the clone, under one name, and runs without the clone."""

import os
import re
import runpy
import shutil
import subprocess
import sys
import sysconfig
import tarfile
import zipfile
from pathlib import Path

import pytest

from bloomish import __version__
from tests.archives import unpack
from tests.test_references import files

ROOT = Path(__file__).parent.parent
HOMES = {"bloomish": "bloomish", "analysis": "bloomish.analysis",
         "runtime": "bloomish.runtime", "programs": "bloomish.programs"}  # fmt: skip


def folders_with_modules() -> set[str]:
    found = set()
    for top, package in HOMES.items():
        for module in (ROOT / top).rglob("*.py"):
            inner = module.parent.relative_to(ROOT / top).parts
            through_link = top == "bloomish" and inner and inner[0] in HOMES
            # The book belongs to the data of `bloomish.programs`: one folder per system.
            if not through_link and "target" not in inner and "book" not in inner[:1]:
                found.add(".".join((package, *inner)))
    return found


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:`RustExtension.py_limited_api` is deprecated")
def test_every_folder_with_modules_is_packaged(monkeypatch: pytest.MonkeyPatch) -> None:
    given = {}
    monkeypatch.chdir(ROOT)
    monkeypatch.setattr("setuptools.setup", given.update)
    runpy.run_path("setup.py")
    assert sorted(given["packages"]) == sorted(folders_with_modules())


BY_NAME = re.compile(
    r"""(?:\b(?:pip3?|pipx|uv|uv pip|uv tool|poetry|pdm|conda|mamba) +(?:install|add|download|run)
    |\buvx)(?:(?:[ ]|\\\n)+[^\s`&;|#]+)*?(?:[ ]|\\\n)+["']?bloomish(?:\[[\w,]*\])?
    (?![\w/\[-]|\.\w|[ ]*@)""".replace("\n    ", "")
)
"""A command that installs whatever a package index has under our name."""


@pytest.mark.parametrize(
    ("arguments", "by_name"),
    [
        ("bloomish", True),
        ("--upgrade fastapi 'bloomish[ray]'", True),
        ("--find-links /tmp \\\n  bloomish==0.1.0", True),
        ("./bloomish", False),
        ("bloomish-0.2.0-py3-none-any.whl", False),
        ("'bloomish[ray] @ git+https://example.org/bloomish'", False),
        (". && bloomish demo", False),
    ],
)
def test_which_commands_install_by_name(arguments: str, by_name: bool) -> None:
    assert bool(BY_NAME.search(f"pip install {arguments}")) == by_name


@pytest.mark.slow
def test_nothing_installs_bloomish_from_a_package_index() -> None:
    """It is in none, so the package would be a stranger's."""
    texts = (".py", ".md", ".sh", ".toml", ".yml", ".yaml", ".mjs", ".html", "Dockerfile")
    paths = [*files(*texts), ROOT / "Makefile", ROOT / ".ci" / "run"]
    found = [f"{path}: {one[0]}" for path in paths for one in BY_NAME.finditer(path.read_text())]
    assert not found


def test_the_changelog_begins_with_this_release() -> None:
    assert re.findall(r"^## (\S+)", (ROOT / "CHANGELOG.md").read_text(), re.M)[0] == __version__


def run(*command: str | Path, cwd: Path, **env: str) -> str:
    # With PYTHONPATH, an installation might import the clone instead of itself.
    inherited = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
    done = subprocess.run(
        [str(part) for part in command],
        cwd=cwd,
        env={**inherited, **env},
        capture_output=True,
        text=True,
        stdin=subprocess.DEVNULL,
    )
    assert done.returncode == 0, f"{command}\n{done.stdout}\n{done.stderr}"
    return done.stdout


@pytest.mark.slow
@pytest.mark.timeout(600)
def test_sdist_to_wheel_to_an_installation_outside_the_clone(tmp_path: Path) -> None:
    """Build and install as a release does.

    Cargo gets what it has built for the clone.  It takes that only if the archive has every source.
    """
    compiled = tmp_path / "target"
    if (ROOT / "runtime/engine/target/release").exists():
        shutil.copytree(ROOT / "runtime/engine/target/release", compiled / "release")
    dist = tmp_path / "dist"
    build = ("-m", "build", "--no-isolation", "--outdir", str(dist))
    run(sys.executable, *build, "--sdist", str(ROOT), cwd=tmp_path)
    (sdist,) = dist.glob("*.tar.gz")
    with tarfile.open(sdist) as archive:
        names = archive.getnames()
        assert any(name.endswith("runtime/engine/Cargo.toml") for name in names)
        assert not any("/target/" in name for name in names)
    unpack(sdist, tmp_path / "source")
    (source,) = (tmp_path / "source").iterdir()
    run(sys.executable, *build, "--wheel", source, cwd=tmp_path, CARGO_TARGET_DIR=str(compiled))
    (wheel,) = dist.glob("*.whl")
    assert "-cp314-abi3-" in wheel.name
    with zipfile.ZipFile(wheel) as archive:
        names = archive.namelist()
    tops = {name.split("/")[0] for name in names}
    assert {top for top in tops if not top.endswith(".dist-info")} == {"bloomish"}
    assert not [name for name in names if name.endswith((".rs", "Cargo.toml"))]
    for module in (ROOT / "programs").rglob("*.py"):
        assert f"bloomish/{module.relative_to(ROOT)}" in names

    home = tmp_path / "home"
    run(sys.executable, "-m", "venv", "--without-pip", home, cwd=tmp_path)
    python = home / "bin" / "python"
    pip = (sys.executable, "-m", "pip", "--python", python)
    run(*pip, "install", "--quiet", "--no-deps", "--no-compile", wheel, cwd=tmp_path)
    # The dependencies come from this environment. A path in a .pth file is only added: Python does
    # not read .pth files in that folder, such as the one of this clone's own editable installation.
    site = Path(run(python, "-c", "import sysconfig; print(sysconfig.get_path('purelib'))",
                    cwd=tmp_path).strip())  # fmt: skip
    (site / "dependencies.pth").write_text(sysconfig.get_path("purelib") + "\n")
    where = run(python, "-c", "import bloomish; print(bloomish.__file__)", cwd=tmp_path)
    assert where.startswith(str(home))
    version = run(home / "bin" / "bloomish", "--version", cwd=tmp_path)
    assert version == run(python, "-m", "bloomish", "--version", cwd=tmp_path)
    built_here = subprocess.run([sys.executable, "-c", "import bloomish._engine"]).returncode == 0
    if built_here and shutil.which("cargo"):
        run(python, "-c", "import bloomish._engine", cwd=tmp_path)
    run(home / "bin" / "bloomish", "book", "synchronous_replication", cwd=tmp_path)
    report = run(home / "bin" / "bloomish", "demo", "--actions", "200", cwd=tmp_path)
    for text in ("DestructiveCart", "LatticeCart", "needs coordination", "consensus at replica"):
        assert text in report
    assert report.count("replicas agree on all") >= 2
