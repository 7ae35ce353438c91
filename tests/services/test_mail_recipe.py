"""The recipe for a mail, as its page shows it, against a mail server of this test."""

import email
import queue
import re
import socketserver
import threading

import pytest

from bloomish import Refused
from tests.pages import ROOT
from tests.runtime.operate.edits.sites import site_of
from tests.waiting import until


class Smtp(socketserver.StreamRequestHandler):
    """Turns the first mail away after it has read it, and accepts all later ones."""

    def handle(self):
        self.wfile.write(b"220 hello\r\n")
        for line in self.rfile:
            reply = b"221 bye" if line.upper().startswith(b"QUIT") else b"250 ok"
            if line.upper().startswith(b"DATA"):
                self.wfile.write(b"354 go on\r\n")
                text = b"".join(iter(self.rfile.readline, b".\r\n"))
                reply = b"250 ok" if self.server.has_refused else b"451 later"
                self.server.has_refused = True
                self.server.mails.put(email.message_from_bytes(text))
            self.wfile.write(reply + b"\r\n")


@pytest.mark.slow
def test_a_mail_follows_its_call_and_is_retried_with_the_same_id(tmp_path, monkeypatch):
    page = (ROOT / "docs" / "how-to" / "recipes.md").read_text()
    (file := tmp_path / "letters.py").write_text(
        re.search("(?s)python letters.py(.*?)```", page)[1]
    )
    monkeypatch.setattr("socket.getfqdn", lambda: "shop.example")  # or smtplib asks a name server
    with socketserver.TCPServer(("127.0.0.1", 0), Smtp) as server:
        server.mails, server.has_refused = queue.Queue(), False
        monkeypatch.setenv("SMTP", "{}:{}".format(*server.server_address))
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        try:
            with site_of(tmp_path, file, "letters-0") as site:
                site.nodes["letters-0"].ask("subscribe", "ada@home.example", timeout=60)
                first, second = server.mails.get(timeout=60), server.mails.get(timeout=60)
                until(lambda: not site.rows("outbox"))
                with pytest.raises(Refused):
                    site.nodes["letters-0"].ask("subscribe", "ada@home.example", timeout=60)
        finally:
            server.shutdown()
    assert (first["To"], first["Subject"]) == ("ada@home.example", "Welcome")
    assert first["Message-ID"] == second["Message-ID"] and server.mails.empty()
