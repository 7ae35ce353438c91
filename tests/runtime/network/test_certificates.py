"""`bloomish certificates`.  The tests of connections use what it makes."""

import contextlib
import ssl
import time
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from bloomish.cli.main import run
from bloomish.ir.errors import BloomishError
from bloomish.runtime.network.certificates import YEARS, add_certificates
from bloomish.runtime.network.tls import Credentials, CredentialsMissing, certificate_name_error


def test_running_it_again_adds_a_node_and_changes_nothing_else(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    folder, cluster = tmp_path / "new" / "certificates", tmp_path / "cluster.toml"
    command = ["certificates", str(folder), "--cluster", str(cluster)]
    lines = ['program = "state.py"', "[nodes]", 'replica-0 = "db1:7000"']
    cluster.write_text("\n".join(lines))
    assert run(command) == 0
    before = {path: path.read_bytes() for path in folder.iterdir()}
    assert {path.name for path in before} == {
        f"{name}.{kind}" for name in ("ca", "replica-0", "client") for kind in ("pem", "key")
    }
    cluster.write_text("\n".join([*lines, 'replica-1 = "db2:7000"']))
    capsys.readouterr()
    assert run(command) == 0
    assert "created replica-1, valid" in capsys.readouterr().out
    assert before.items() <= {path: path.read_bytes() for path in folder.iterdir()}.items()
    assert {path.stat().st_mode & 0o777 for path in folder.glob("*.key")} == {0o600}


def test_strict_checks_accept_them(tmp_path: Path) -> None:
    """Python 3.13 and browsers check more of a certificate than nodes do."""
    add_certificates(tmp_path, ["replica-0", "client"])
    server = Credentials.from_folder(tmp_path, "replica-0").server()
    client = ssl.create_default_context(cafile=str(tmp_path / "ca.pem"))
    client.load_cert_chain(tmp_path / "client.pem", tmp_path / "client.key")
    client.verify_flags |= ssl.VERIFY_X509_STRICT
    server.verify_flags |= ssl.VERIFY_X509_STRICT
    sent, received = ssl.MemoryBIO(), ssl.MemoryBIO()
    sides = [
        client.wrap_bio(received, sent, server_hostname="replica-0"),
        server.wrap_bio(sent, received, server_side=True),
    ]
    while sides:
        for side in list(sides):
            with contextlib.suppress(ssl.SSLWantReadError):
                side.do_handshake()
                sides.remove(side)


def test_what_has_been_lost_is_named(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    command = ["certificates", str(tmp_path)]
    assert run([*command, "a"]) == 0
    authority = (tmp_path / "ca.pem").read_bytes()
    assert add_certificates(tmp_path, ["c"]) == ["c"]
    assert (tmp_path / "ca.pem").read_bytes() == authority
    (tmp_path / "ca.key").unlink()
    assert run([*command, "a"]) == 0
    assert run([*command, "a", "b"]) == 2
    assert "ca.key is missing: the other certificates" in capsys.readouterr().err
    (tmp_path / "a.pem").unlink()
    assert run([*command, "a"]) == 2
    (tmp_path / "c.key").unlink()
    assert run([*command, "c"]) == 2
    told = capsys.readouterr().err
    for there, gone in (("a.key", "a.pem"), ("c.pem", "c.key")):
        assert f"{tmp_path}/{there} exists, and {tmp_path}/{gone} does not" in told


def test_certificates_never_get_a_second_authority(tmp_path: Path) -> None:
    """Nodes with certificates of different authorities would refuse each other."""
    add_certificates(tmp_path, ["a"])
    for kind in ("pem", "key"):
        (tmp_path / f"ca.{kind}").unlink()
    with pytest.raises(BloomishError, match="ca.key is missing"):
        add_certificates(tmp_path, ["a", "b"])
    with pytest.raises(CredentialsMissing, match="ca.pem is missing"):
        Credentials.from_folder(tmp_path, "a")


def test_the_authority_of_another_tool_signs_nothing(tmp_path: Path) -> None:
    add_certificates(tmp_path, ["a"])
    key = Ed25519PrivateKey.generate()
    text = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    (tmp_path / "ca.key").write_bytes(text)
    with pytest.raises(BloomishError, match="an authority that another tool has made"):
        add_certificates(tmp_path, ["b"])


@pytest.mark.parametrize("certificate", [None, {}, {"subjectAltName": [("email", "a-0")]}])
def test_only_a_dns_name_proves_an_address(certificate: dict[str, object] | None) -> None:
    assert (
        certificate_name_error(certificate, "a-0") == "its certificate is for nobody, not for a-0"
    )


def test_expired_files_are_not_complete(tmp_path, capsys, monkeypatch) -> None:
    command, now = ["certificates", str(tmp_path), "replica-0"], time.time()
    assert run(command) == 0
    monkeypatch.setattr(time, "time", lambda: now + (365 * YEARS - 3) * 86_400)
    assert run(command) == 0 and "expires in 3 days" in capsys.readouterr().out
    monkeypatch.setattr(time, "time", lambda: now + (365 * YEARS + 1) * 86_400)
    assert run(command) == 2
    said = capsys.readouterr()
    assert "has expired" in said.err and "--renew" in said.err and "complete" not in said.out
