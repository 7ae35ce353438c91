"""What strangers and peers send to a node by hand, and how it answers."""

import asyncio
import shutil
import ssl
from pathlib import Path

import pytest

from bloomish.runtime.evaluate.evaluator import FRAME_MAXIMUM
from bloomish.runtime.network.certificates import add_certificates
from bloomish.runtime.network.connection_context import ConnectionLimits
from bloomish.runtime.network.framing import (
    LENGTH,
    MessageKind,
    add_length_prefix,
    hello_message,
    pack,
)
from bloomish.runtime.network.inbound_connections import ACK_BYTES, ACK_FRAMES
from bloomish.runtime.network.node_directory import Directory
from tests.runtime.network.test_bounds import running
from tests.runtime.network.test_links import listen, node, note, rows_of
from tests.runtime.node.support import Peer, async_test
from tests.runtime.node.weather import Receiver, Sender
from tests.waiting import until

GOOD: dict[str, object] = {
    "protocol": 1,
    "cluster": "c",
    "from": "sender-0",
    "to": "receiver-0",
    "incarnation": 7,
}


def changed_hello(**change: object) -> bytes:
    return add_length_prefix(pack([MessageKind.HELLO, GOOD | change]))


WRONG = {
    b"GET / HTTP/1.1\r\nHost: example.org\r\n\r\n": "at most 65,536 are accepted",
    LENGTH.pack((1 << 16) + 1): "a frame of 65,537 bytes",
    add_length_prefix(b"\xc1\xc1\xc1"): "not MessagePack",
    add_length_prefix(b""): "not MessagePack",
    add_length_prefix(b"\x01"): "not an array",
    add_length_prefix(pack([MessageKind.PING])): "expected a HELLO message",
    add_length_prefix(pack([MessageKind.START, GOOD])): "expected a HELLO message",
    add_length_prefix(pack([MessageKind.HELLO, 1])): "expected a HELLO message",
    add_length_prefix(pack([MessageKind.HELLO, {}])): "invalid message",
    changed_hello(protocol=99): "protocol version 99, this node version 1",
    changed_hello(cluster="elsewhere"): "another cluster ('elsewhere')",
    changed_hello(**{"cluster": "elsewhere", "from": ""}): "another cluster ('elsewhere')",
    changed_hello(**{"from": "mallory-0"}): "no node 'mallory-0'",
    changed_hello(to="sender-0"): "it wants to reach 'sender-0', but this is receiver-0",
}
"""What nobody may begin with, and why it is refused."""


@async_test
async def test_who_does_not_identify_himself_is_refused_and_told_why(
    caplog: pytest.LogCaptureFixture,
) -> None:
    async with running(ConnectionLimits()) as (receiver, place):
        for data, why in WRONG.items():
            peer = Peer(*await asyncio.open_connection(*place))
            peer.write(data)
            kind, reason = await peer.receive()
            assert kind == MessageKind.REFUSED and why in reason
            await peer.closed()
            peer.close()
        counters = receiver.counters
        assert (counters.connections_refused, counters.frames_refused) == (len(WRONG), 9)
        assert not receiver.transport.inbound.connections
    assert "refused the connection from 127.0.0.1:" in caplog.text


@async_test
async def test_who_does_not_speak_tls_is_refused(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    add_certificates(tmp_path, ["receiver-0"])
    async with running(ConnectionLimits(handshake=0.2), tls=tmp_path) as (receiver, place):
        for said in (changed_hello(), b""):
            stranger = Peer(*await asyncio.open_connection(*place))
            stranger.write(said)
            await stranger.closed()
            stranger.close()
        assert receiver.counters.connections_refused == 2
    assert "refused the connection from ('127.0.0.1'" in caplog.text


@pytest.mark.parametrize("authority", ["none", "another"])
@async_test
async def test_a_client_needs_a_certificate_of_the_cluster(authority: str, tmp_path: Path) -> None:
    add_certificates(tmp_path / "own", ["receiver-0"])
    add_certificates(tmp_path / "another", ["client"])
    trusting = ssl.create_default_context()
    trusting.check_hostname, trusting.verify_mode = False, ssl.CERT_NONE
    if authority == "another":
        trusting.load_cert_chain(
            *(tmp_path / authority / f"client.{end}" for end in ("pem", "key"))
        )
    async with running(ConnectionLimits(), tls=tmp_path / "own") as (receiver, place):
        stranger = Peer(*await asyncio.open_connection(*place, ssl=trusting))
        stranger.write(add_length_prefix(hello_message("", "", "", 0)))
        with pytest.raises((OSError, asyncio.IncompleteReadError)):
            await stranger.receive()
        stranger.close()
        assert receiver.counters.connections_refused == 1


@pytest.mark.parametrize("impostor", ["sender-0", "receiver-0"])
@async_test
async def test_nodes_talk_only_to_those_who_prove_their_names(
    impostor: str, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    own, stolen = tmp_path / "own", tmp_path / "stolen"
    add_certificates(own, ["sender-0", "receiver-0", "other"])
    shutil.copytree(own, stolen)
    for kind in ("pem", "key"):
        (stolen / f"other.{kind}").replace(stolen / f"{impostor}.{kind}")
    directory, limits = Directory("c"), ConnectionLimits(backoff_first=0.01)
    sender, receiver = (
        node(program, name, directory, limits, stolen if name == impostor else own)
        for program, name in ((Sender, "sender-0"), (Receiver, "receiver-0"))
    )
    for each in (sender, receiver):
        directory.nodes[each.address] = await listen(each)
        each.begin()
    sender.transport.outbound_to("receiver-0").send(note(1))

    refused = "it refuses the connection: it claims to be sender-0, but "
    why = f"{refused * (impostor == 'sender-0')}its certificate is for other, not for {impostor}"

    async def noticed() -> bool:
        return f"cannot reach receiver-0, retrying: {why}" in caplog.text

    await until(noticed)
    assert receiver.counters.rows_in == 0
    await sender.close()
    await receiver.close()


@async_test
async def test_rows_that_do_not_fit_are_refused_and_lies_end_the_connection(
    caplog: pytest.LogCaptureFixture,
) -> None:
    async with running(ConnectionLimits()) as (receiver, _place):
        here = receiver.transport.context
        peer = await Peer.as_node(here, "sender-0", "receiver-0")
        for row in (["receiver-0", "sender-0", "no number", "x"], ["receiver-0", "sender-0", 1]):
            peer.rows("sender-0", note=[row])
        peer.rows("sender-0", unknown=[["receiver-0", 1]])
        peer.rows("sender-0", note=[["receiver-0", "sender-0", 7, "right"]])
        # The same in a longer encoding: the name has a length of two bytes.
        name = b"\xda\x00\x08sender-0"
        peer.write(add_length_prefix(note(8).replace(pack("sender-0"), name, 1)))
        await until(rows_of(receiver, 2))
        assert receiver.evaluator.contents("kept") == [(7, "right"), (8, "x")]
        assert receiver.counters.rows_refused == 3
        lies = {
            add_length_prefix(
                pack([MessageKind.ROWS, "sender-1", {}])
            ): "rows in the name of 'sender-1'",
            add_length_prefix(pack([MessageKind.ACK, 1])): "a peer cannot send a message of kind 6",
            add_length_prefix(
                pack([MessageKind.ROWS, "sender-0"])
            ): "a peer cannot send a message of kind 1",
            add_length_prefix(b"\xc1\x00"): "not MessagePack",
            LENGTH.pack(FRAME_MAXIMUM + 1): "are accepted",
        }
        for lie, why in lies.items():
            peer.write(lie)
            kind, reason = await peer.receive()
            assert kind == MessageKind.REFUSED and why in reason
            await peer.closed()
            peer.close()
            peer = await Peer.as_node(here, "sender-0", "receiver-0")
        peer.close()
        assert (receiver.counters.frames_refused, receiver.counters.connections_refused) == (5, 0)
    assert "refused 1 row from sender-0 for Post.note" in caplog.text


@async_test
async def test_rows_do_not_wait_for_the_rest_of_the_next_frame() -> None:
    async with running(ConnectionLimits()) as (receiver, _place):
        peer = await Peer.as_node(receiver.transport.context, "sender-0", "receiver-0")
        peer.write(add_length_prefix(note(1)) + add_length_prefix(note(2))[:-1])
        await until(rows_of(receiver, 1))
        assert receiver.evaluator.contents("kept") == [(1, "x")]
        peer.close()


@async_test
async def test_a_peer_is_told_which_frames_have_arrived() -> None:
    async with running(ConnectionLimits()) as (receiver, _place):
        here = receiver.transport.context
        peer = await Peer.as_node(here, "sender-0", "receiver-0")
        for number in range(ACK_FRAMES):
            peer.write(add_length_prefix(note(number)))
        assert await peer.receive() == (MessageKind.ACK, ACK_FRAMES)
        peer.write(add_length_prefix(note(1000, "x" * ACK_BYTES)))
        assert await peer.receive() == (MessageKind.ACK, ACK_FRAMES + 1)
        peer.write(add_length_prefix(note(1001)))
        peer.send(MessageKind.PING)
        assert await peer.receive() == (MessageKind.ACK, ACK_FRAMES + 2)

        async def again(incarnation: int, position: int, first: int) -> Peer:
            """Connect once more, and send one frame with this number."""
            peer = await Peer.to(here, "receiver-0")
            peer.hello(here, "sender-0", "receiver-0", incarnation)
            assert (await peer.receive())[1]["position"] == position
            peer.send(MessageKind.START, first)
            peer.write(add_length_prefix(note(2000)))
            peer.send(MessageKind.PING)
            assert await peer.receive() == (MessageKind.ACK, first)
            return peer

        same = await again(99, ACK_FRAMES + 2, ACK_FRAMES + 6)
        await peer.closed()  # the peer has given up its old connection
        restarted = await again(100, 0, 9)
        assert receiver.counters.frames_missed == 3
        first = await again(101, 0, 1)
        second = await again(101, 1, 4)
        assert receiver.counters.frames_missed == 3 + 2
        await first.closed()
        third = await again(101, 4, 5)
        await second.closed()
        for each in (peer, same, restarted, first, second, third):
            each.close()
