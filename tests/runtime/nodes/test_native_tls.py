"""The engine's TLS lets in those whom the `ssl` module lets in, and nobody else."""

import asyncio
import ssl
import time
from contextlib import suppress
from itertools import product

import pytest

from bloomish.runtime.network.context import Limits
from bloomish.runtime.network.framing import Kind, framed, hello
from bloomish.runtime.network.native_tls import OFFER, NativeContext
from bloomish.runtime.network.reachability import accepts
from bloomish.runtime.network.tls import Credentials
from tests.runtime.nodes.authorities import write_certificates
from tests.runtime.nodes.support import Peer, async_test, until
from tests.runtime.nodes.test_bounds import running
from tests.runtime.nodes.test_links import closed_in_silence, note, pair, rows_of

pytest.importorskip("bloomish._engine")
VALID, INVALID = ("usual", "long", "odd"), ("expired", "foreign", "for mail", "signed by a node")


async def rows_flow(kinds, tmp_path, caplog):
    write_certificates(tmp_path, dict(zip(("sender-0", "receiver-0"), kinds, strict=True)))
    sender, receiver = await pair(tmp_path, backoff_first=0.01)
    outbound = sender.transport.outbound_to("receiver-0")
    for number, size in enumerate((1, 3_000_000, 1)):
        outbound.send(note(number, "x" * size))
    await until(rows_of(receiver, 3))
    for connection in (outbound._connection, *receiver.transport.inbound.connections):
        tls = connection.transport.get_extra_info("ssl_object")
        assert isinstance(tls, ssl.SSLObject) == ("odd" in kinds)
    await closed_in_silence(sender, receiver, caplog)


test_rows_flow_with_any_valid_certificates = pytest.mark.parametrize(
    "kinds", [*product(VALID, repeat=2)], ids="-".join
)(async_test(rows_flow))


@pytest.mark.slow
def test_rows_flow_on_another_event_loop(tmp_path, caplog):
    import uvloop  # the runs with other versions of Python lack it

    async_test(rows_flow, uvloop.run)(("usual", "usual"), tmp_path, caplog)


async def is_welcome(place, context):
    """Return whether a node lets in a client that makes the offer, whatever its certificate."""
    context.verify_mode = ssl.CERT_NONE
    context.set_alpn_protocols([OFFER])
    client = Peer(*await asyncio.open_connection(*place, ssl=context))
    client.write(framed(hello("", "", "", 0)))
    try:
        return (await client.receive())[0] == Kind.WELCOME
    except (OSError, asyncio.IncompleteReadError):
        return False
    finally:
        client.close()


@pytest.mark.parametrize("kind", ["usual", "none", *INVALID])
@async_test
async def test_an_offer_lets_in_no_client_without_a_valid_certificate(kind, tmp_path, caplog):
    write_certificates(tmp_path, {"receiver-0": "usual", "client": kind})
    context = Credentials.of(tmp_path, "client").client()
    if kind == "none":
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
    async with running(Limits(), tmp_path) as (receiver, place):
        assert await accepts(*place, 10)  # who only looks at the port is not refused
        assert await is_welcome(place, context) == (kind == "usual")
        assert receiver.counters.connections_refused == (kind != "usual")
    assert "[SSL" not in caplog.text, "the engine has not taken the connection"


@pytest.mark.parametrize("kind", ["usual", *INVALID])
def test_the_engine_dials_no_node_without_a_valid_certificate(kind, tmp_path):
    write_certificates(tmp_path, {"sender-0": "usual", "receiver-0": kind})
    own, sent, received = Credentials.of(tmp_path, "sender-0"), ssl.MemoryBIO(), ssl.MemoryBIO()
    client = NativeContext.beside(own.client(), own).wrap_bio(received, sent)
    server = Credentials.of(tmp_path, "receiver-0").server().wrap_bio(sent, received, True)
    for side in (client, server):
        with suppress(ssl.SSLWantReadError):
            side.do_handshake()
    if kind == "usual":
        client.do_handshake()
        assert client.getpeercert() == {"subjectAltName": (("DNS", "receiver-0"),)}
    else:
        with pytest.raises(ssl.SSLError, match="invalid peer certificate"):
            client.do_handshake()


def test_the_engine_trusts_no_root_that_has_expired(tmp_path, monkeypatch):
    write_certificates(tmp_path, {"node-0": "usual"}, root_seconds=600)
    own, later = Credentials.of(tmp_path, "node-0"), time.time() + 601
    earlier = NativeContext.beside(own.server(), own)
    assert earlier.serves(OFFER.encode())
    monkeypatch.setattr(time, "time", lambda: later)
    assert not earlier.serves(OFFER.encode())
    assert NativeContext.beside(own.server(), own) is None
