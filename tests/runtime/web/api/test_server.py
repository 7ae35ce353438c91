"""The options of `bloomish run --api`.  Only loopback is ever listened on."""

import re
import socket
import ssl
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from types import SimpleNamespace
from urllib.parse import urlsplit

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from bloomish.cli.main import run
from bloomish.runtime.node.status import web_certificates
from bloomish.runtime.web.api.listener import open_web_listener
from tests.runtime.web.api.served import served
from tests.waiting import until

NOTES = """
from bloomish import Cluster, Service, operation, query, table, variables

(text,) = variables("text")

class Notes(Service):
    notes = table(text=str)
    note = operation(text=str)
    read = query().returns(text=str)
    notes(text) <+ note(text)
    read.answer(text) <= read() & notes(text)

cluster = Cluster(mine=Notes, yours=Notes)

def authorize(request):
    return request.headers.get("Authorization") == "Bearer sesame"
"""


def write_certificate(folder):
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC)
    name = x509.Name.from_rfc4514_string("CN=notes")
    day, pem = timedelta(days=1), serialization.Encoding.PEM
    certificate = (
        x509.CertificateBuilder(name, name, key.public_key(), 1, now - day, now + day)
        .add_extension(
            x509.SubjectAlternativeName([x509.IPAddress(ip_address("127.0.0.1"))]), False
        )
        .sign(key, hashes.SHA256())
    )
    (folder / "cert.pem").write_bytes(certificate.public_bytes(pem))
    form = serialization.PrivateFormat.PKCS8
    (folder / "key.pem").write_bytes(key.private_bytes(pem, form, serialization.NoEncryption()))


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("notes")
    (folder / "api_notes.py").write_text(NOTES)
    write_certificate(folder)
    return folder


TLS = "--api-cert cert.pem --api-cert-key key.pem"
CHECK = "--api-authorize api_notes.py:authorize"


@pytest.mark.slow(quick=8)
@pytest.mark.parametrize(
    ("options", "said"),
    [
        ("api_notes.py --api", "would listen on 127.0.0.1 8000"),
        ("--api api_notes.py:Notes", "would listen on 127.0.0.1 8000"),
        ("--api 81 api_notes.py", "would listen on 127.0.0.1 81"),
        ("api_notes.py --api [::1]:81", "would listen on ::1 81"),
        ("api_notes.py --api=localhost:81", "would listen on localhost 81"),
        ("api_notes.py --api 0.0.0.0:81", "needs TLS and a check"),
        ("api_notes.py --api [::]:81", "needs TLS and a check"),
        ("api_notes.py --api []:81", "would listen on 127.0.0.1 81"),
        ("api_notes.py --api shop.example:81", "needs TLS and a check"),
        ("api_notes.py --api 192.0.2.1:81 --insecure", "needs TLS and a check"),
        (f"api_notes.py --api 192.0.2.1:81 {TLS}", "needs TLS and a check"),
        (f"api_notes.py --api 192.0.2.1:81 {CHECK}", "needs TLS and a check"),
        (f"api_notes.py --api 192.0.2.1:81 {TLS} {CHECK}", "would listen on 192.0.2.1 81"),
        ("api_notes.py --api 65536", "not PORT or HOST:PORT"),
        ("api_notes.py --api --api-cert cert.pem", "add `--api-cert-key FILE`"),
        ("api_notes.py --api --api-cert-key key.pem", "add `--api-cert FILE`"),
        ("api_notes.py --api --api-authorize api_notes.py:missing", "no such function"),
        ("api_notes.py --api --api-authorize authorize", "no such function"),
        (f"api_notes.py {CHECK}", "need --api"),
        ("bloomish.programs.kvs --api", "would listen on 127.0.0.1 8000"),
    ],
)
def test_where_it_listens_and_what_it_refuses(folder, monkeypatch, capsys, options, said):
    def open_listener(host, port):
        raise OSError(f"would listen on {host} {port}")

    monkeypatch.setattr("bloomish.runtime.web.api.listener.open_listener", open_listener)
    monkeypatch.chdir(folder)
    assert run(["run", *options.split()]) == 2
    assert said in capsys.readouterr().err


@pytest.mark.slow
def test_a_port_that_is_taken(capsys):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        assert run(["run", "bloomish.programs.services.shop", "--api", str(port)]) == 2
    assert "`--api 0` a free one" in capsys.readouterr().err


@pytest.mark.slow
def test_two_services_behind_tls_and_a_check(folder):
    file, certificate = folder / "api_notes.py", str(folder / "cert.pem")
    tls = ("--api-cert", certificate, "--api-cert-key", folder / "key.pem")
    with served(file, *tls, "--api-authorize", f"{file}:authorize") as api:
        assert api.url.startswith("https://")
        api.verify = certificate
        for path in ("/", "/-/state", "/mine/", "/mine/-/tables", "/yours/read"):
            assert api.get(path).status_code == 403
        api.headers.update({"Authorization": "Bearer sesame", "X-Forwarded-For": "192.0.2.7"})
        assert api.post("/mine/note", json={"text": "milk"}).ok
        assert api.get("/mine/read").json() == {"rows": [{"text": "milk"}]}
        assert api.get("/yours/read").json() == {"rows": []}
        assert api.get("/yours/").status_code == 403
        api.log_in()
        assert 'src="/yours/-/page.js"' in api.get("/yours/").text
        assert api.get("/yours/-/rows?node=mine-0&table=notes").status_code == 422
        assert "milk" in api.get("/-/rows?node=mine-0&table=notes").text
        watching = api.get("/mine/read/watch", stream=True)
    assert watching.text.count("milk") == 1  # Ctrl-C has ended the stream in order


@pytest.mark.slow
def test_a_renewed_certificate_needs_no_restart(folder, tmp_path):
    certificate, key = tmp_path / "cert.pem", tmp_path / "key.pem"
    write_certificate(tmp_path)
    with served(folder / "api_notes.py", "--api-cert", certificate, "--api-cert-key", key) as api:
        place = ("127.0.0.1", urlsplit(api.url).port)
        first = certificate.read_text()
        assert ssl.get_server_certificate(place) == first
        write_certificate(tmp_path)
        second = certificate.read_text()
        assert ssl.get_server_certificate(place) == second != first
        certificate.write_text(first)  # the key does not fit, as in the middle of a renewal
        assert ssl.get_server_certificate(place) == second
    assert "the old one stays" in api.said
    assert "cert.pem: a certificate expires in 1 days\n  help: renew this file" in api.said


@pytest.mark.slow
def test_status_warns_once_of_the_certificate_of_a_web_server(folder, tmp_path, capsys):
    certificate, file = folder / "cert.pem", tmp_path / "cluster.toml"
    tls = ["--api-cert", certificate, "--api-cert-key", folder / "key.pem"]

    def warnings():
        status = run(["status", "--cluster", str(file)])
        return status == 0 and re.findall("warning: .*cert.pem.*\n.*", capsys.readouterr().out)

    with served(folder / "api_notes.py", *tls, "--cluster", file):
        (warning,) = until(warnings)
    assert f"{certificate} on {socket.gethostname()}: a certificate expires in 1 days" in warning
    assert "help: renew this file" in warning


def test_a_node_forgets_a_certificate_that_its_web_server_no_longer_reports(monkeypatch):
    clock = SimpleNamespace(monotonic=lambda: now)
    monkeypatch.setattr(web_certificates, "time", clock)
    monkeypatch.setattr(web_certificates, "send_reply", lambda *_: None)
    notices, now = web_certificates.WebCertificates(), 0
    notices.take(None, 1, "old.pem", 3.0)
    now = 2 * web_certificates.REPEAT
    notices.take(None, 2, "other.pem", 9.0)
    assert notices.status() == {"old.pem": 3.0, "other.pem": 9.0}
    now = 3 * web_certificates.REPEAT
    assert notices.status() == {"other.pem": 9.0}


def test_a_response_does_not_wait_for_an_acknowledgement():
    with (
        open_web_listener("127.0.0.1", 0) as listener,
        socket.create_connection(listener.getsockname()),
    ):
        with listener.accept()[0] as accepted:
            assert accepted.getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY)
