"""The commands of the guide for sites, on a head office and five sites in network namespaces."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.pages import ROOT, run_page

APART = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
"""With these words, a command reaches no other network, and all its processes end with it."""


@pytest.mark.hosted
@pytest.mark.skipif(os.geteuid() or not shutil.which("ip"), reason="it needs root and iproute2")
def test_a_site_sells_while_it_is_cut_off_and_comes_back_from_its_backup(tmp_path):
    command = [*APART, sys.executable, "-m", __name__, tmp_path]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=500)
    logs = [f"{log.name}:\n{log.read_text()}" for log in sorted(tmp_path.glob("*.log"))]
    assert done.returncode == 0, "\n".join([done.stderr, *logs])
    assert (tmp_path / "backups" / "shop3").is_dir()


if __name__ == "__main__":
    # `ip` keeps the names of its namespaces there, and those of the guide must stay private.
    Path("/run/netns").mkdir(exist_ok=True)
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", "/run/netns"], check=True)
    run_page(ROOT / "docs" / "how-to" / "sites.md", Path(sys.argv[1]), as_root=True)
