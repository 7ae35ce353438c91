"""The engine's TLS lets in those whom the `ssl` module lets in, and nobody else."""

import asyncio
import ssl
import time
from contextlib import suppress
from functools import partial
from itertools import product

import pytest
from cryptography import x509
from hypothesis import example, given, settings
from hypothesis import strategies as st

from bloomish.runtime.network.connection_context import ConnectionLimits
from bloomish.runtime.network.framing import MessageKind, add_length_prefix, hello_message
from bloomish.runtime.network.native_tls import OFFER, NativeContext, load_tls_contexts
from bloomish.runtime.network.reachability import accepts_connections
from bloomish.runtime.network.tls import Credentials
from tests.runtime.network.test_bounds import running
from tests.runtime.network.test_links import closed_in_silence, note, pair, rows_of
from tests.runtime.node.authorities import (
    AUTHORITY,
    key_usage,
    signed,
    write_certificates,
    write_chains,
)
from tests.runtime.node.support import Peer, async_test
from tests.waiting import until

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
    client.write(add_length_prefix(hello_message("", "", "", 0)))
    try:
        return (await client.receive())[0] == MessageKind.WELCOME
    except OSError, asyncio.IncompleteReadError:
        return False
    finally:
        client.close()


@pytest.mark.parametrize("kind", ["usual", "none", *INVALID])
@async_test
async def test_an_offer_lets_in_no_client_without_a_valid_certificate(kind, tmp_path, caplog):
    write_certificates(tmp_path, {"receiver-0": "usual", "client": kind})
    context = Credentials.from_folder(tmp_path, "client").client()
    if kind == "none":
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
    async with running(ConnectionLimits(), tmp_path) as (receiver, place):
        assert await accepts_connections(*place, 10)  # who only looks at the port is not refused
        assert await is_welcome(place, context) == (kind == "usual")
        assert receiver.counters.connections_refused == (kind != "usual")
    assert "[SSL" not in caplog.text, "the engine has not taken the connection"


@partial(async_test, patience=2_000)
async def test_a_late_first_byte_gives_a_stranger_no_more_time(tmp_path):
    write_certificates(tmp_path, {"receiver-0": "usual"})
    loop = asyncio.get_running_loop()

    async def let_pass(seconds):
        await asyncio.sleep(0.05)
        loop.time = lambda time=loop.time: time() + seconds

    async with running(ConnectionLimits(handshake=1_000), tmp_path) as (receiver, place):
        stranger = Peer(*await asyncio.open_connection(*place))
        await let_pass(800)
        stranger.write(b"\x16")
        await let_pass(300)
        await asyncio.wait_for(stranger.closed(), 20)
        stranger.close()
        assert receiver.counters.connections_refused == 1


@pytest.mark.parametrize("kind", ["usual", *INVALID])
def test_the_engine_dials_no_node_without_a_valid_certificate(kind, tmp_path):
    write_certificates(tmp_path, {"sender-0": "usual", "receiver-0": kind})
    own, sent, received = (
        Credentials.from_folder(tmp_path, "sender-0"),
        ssl.MemoryBIO(),
        ssl.MemoryBIO(),
    )
    client = NativeContext.create_if_supported(own.client(), own).wrap_bio(received, sent)
    server = Credentials.from_folder(tmp_path, "receiver-0").server().wrap_bio(sent, received, True)
    for side in (client, server):
        with suppress(ssl.SSLWantReadError):
            side.do_handshake()
    if kind == "usual":
        client.do_handshake()
        assert client.getpeercert() == {"subjectAltName": (("DNS", "receiver-0"),)}
    else:
        with pytest.raises(ssl.SSLError, match="invalid peer certificate"):
            client.do_handshake()


def accepts_the_other(context, other, server_side):
    """Return whether a handshake ends well for one side.  The other side accepts anybody."""
    other.check_hostname, other.verify_mode = False, ssl.CERT_NONE
    sent, received = ssl.MemoryBIO(), ssl.MemoryBIO()
    own = context.wrap_bio(received, sent, server_side)
    for side in (other.wrap_bio(sent, received, not server_side), own) * 3:
        try:
            side.do_handshake()
        except ssl.SSLWantReadError:
            continue
        except ssl.SSLError:
            return False
        if side is own:
            return True
    raise AssertionError("the handshake has not ended")


def extensions(*kinds):
    """Draw at most one extension of each kind."""
    drawn = st.tuples(*(st.sampled_from(kind) for kind in kinds))
    return drawn.map(lambda found: [one for one in found if one is not None])


CLIENT, SERVER = x509.ExtendedKeyUsageOID.CLIENT_AUTH, x509.ExtendedKeyUsageOID.SERVER_AUTH
PURPOSES = [None] * 6 + [*map(x509.ExtendedKeyUsage, ([CLIENT], [SERVER], [CLIENT, SERVER]))]
USES = ("digital_signature", "key_encipherment", "key_agreement", "content_commitment")
LAST = x509.BasicConstraints(ca=True, path_length=0)
SIGNERS = extensions(
    [AUTHORITY, LAST, x509.BasicConstraints(ca=True, path_length=1)],
    [None, None, key_usage("key_cert_sign"), key_usage("digital_signature")],
    PURPOSES,
)


@pytest.mark.slow
@settings(max_examples=100, derandomize=True)
@example([[LAST], [AUTHORITY]], [], False)  # a node with an "odd" certificate has signed another
@given(
    st.lists(SIGNERS, min_size=1, max_size=3),
    extensions([None, *map(key_usage, USES)], PURPOSES),
    st.booleans(),
)
def test_both_libraries_accept_the_same_chains(tmp_path_factory, signers, uses, sends_more):
    folder, chain = tmp_path_factory.mktemp("chain"), []
    for number, one in enumerate([*signers, uses]):
        chain.insert(0, signed(f"level-{number}", chain[0] if chain else None, one))
    root, plain = chain.pop(), signed("plain", None, [AUTHORITY])
    chain += [root, signed("unused", plain, [AUTHORITY])] * sends_more
    write_chains(folder, {"ca": [root, plain], "own": [signed("own", plain)], "other": chain})
    own, other = (Credentials.from_folder(folder, name) for name in ("own", "other"))
    native = NativeContext.create_if_supported(own.server(), own)
    for usual, peer, serves in (
        (own.server, other.client, True),
        (own.client, other.server, False),
    ):
        expected = accepts_the_other(usual(), peer(), serves)
        assert accepts_the_other(native, peer(), serves) == expected


def test_the_engine_dials_a_node_that_does_not_know_it(tmp_path):
    """A node of 0.5.0 listens with these settings."""
    write_certificates(tmp_path, {"new": "usual", "old": "usual"})
    new = load_tls_contexts(Credentials.from_folder(tmp_path, "new")).client_context(native=True)
    assert isinstance(new, NativeContext)
    assert accepts_the_other(Credentials.from_folder(tmp_path, "old").server(), new, True)


def test_the_engine_trusts_no_root_that_has_expired(tmp_path, monkeypatch):
    write_certificates(tmp_path, {"node-0": "usual"}, root_seconds=600)
    own, later = Credentials.from_folder(tmp_path, "node-0"), time.time() + 601
    contexts = load_tls_contexts(own)
    native = contexts.server_context(OFFER.encode())
    assert isinstance(native, NativeContext) and contexts.client_context(native=True) is native
    monkeypatch.setattr(time, "time", lambda: later)
    assert native not in (
        contexts.server_context(OFFER.encode()),
        contexts.client_context(native=True),
    )
    assert NativeContext.create_if_supported(own.server(), own) is None


def test_settings_are_made_once_for_each_version_of_the_files(tmp_path):
    write_certificates(tmp_path, {"node-0": "usual"})
    own = Credentials.from_folder(tmp_path, "node-0")
    first = load_tls_contexts(own)
    assert load_tls_contexts(Credentials.from_folder(tmp_path, "node-0")) is first
    write_certificates(tmp_path, {"node-0": "usual"})
    assert load_tls_contexts(own) is not first
