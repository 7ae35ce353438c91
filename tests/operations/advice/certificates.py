"""Certificates that are missing, or that expire."""

from dataclasses import replace
from pathlib import Path

from bloomish.runtime.network import certificates
from tests.operations.advice.kinds import LOGS
from tests.operations.advice.scenario import scenario
from tests.operations.advice.site import FILE


def with_tls(kind):
    return replace(kind, settings=f'{kind.settings}\n[tls]\nfolder = "my keys"')


@scenario(*LOGS, begins=False)
def certificates_that_are_missing_and_then_expire(site):
    everywhere = f"0.0.0.0:{site.ports[site.first]}"
    words = ["node", site.first, "--cluster", FILE, "--data", "state", "--listen", everywhere]
    said, _ = site.spawn(*words).communicate(timeout=60)
    with site.monkeypatch.context() as patch:
        patch.setattr(certificates, "YEARS", 10 / 365)
        site.follow("create some with `bloomish certificates", said, DIR="my keys")
    site.install(with_tls(site.kind))
    for file in Path("my keys").glob(f"{site.first}.*"):
        file.unlink()
    site.follow("`bloomish certificates ... ` creates them", site.refusal(site.first))
    site.begin()
    site.follow("`bloomish certificates DIR --cluster ... --renew", DIR="my keys")
    assert "expires" not in site.wait_for_health()
