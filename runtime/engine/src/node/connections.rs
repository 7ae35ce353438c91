//! Reads and writes the connections that Python has lent: see `runtime/node/step/connection_handoff.py`.

use crate::execution::gil::Gil;
use crate::node::frames::crc32;
use crate::node::tls::TlsSession;
use crate::values::word::Mixer;
use hashbrown::HashMap;
use pyo3::prelude::*;
use pyo3::types::PyBytes;
use std::os::fd::RawFd;

/// The most bytes that one read takes. Python reads frames that are longer.
pub const READ: usize = 1 << 18;

/// Who encrypts a connection: the engine, or Python's `ConnectionHandoff`, or nobody.
#[derive(FromPyObject)]
enum Tls {
    Engine(TlsSession),
    Lender(bool),
}

/// One connection, and what has happened on it.
#[derive(Default)]
pub struct Connection {
    tls: Option<Tls>,
    /// On a connection from a peer: the peer's name, and the prefix of its frames of rows.
    pub peer: Option<(String, Vec<u8>)>,
    /// On a connection from a client: the prefix of the names of its questions.
    pub session: Option<String>,
    pub reads_batches: bool,
    /// On a connection to a peer: whether its acknowledgements may wait in `unread` until the run
    /// ends.
    pub defers_acks: bool,
    /// On a connection from a client: how many questions one read may take.
    pub quota: usize,
    /// On a connection from or to a peer: whether each frame ends with a checksum.
    pub has_checksums: bool,
    pub is_used: bool,
    /// How many frames of rows a peer has sent, or how many questions a client has sent.
    pub frames_in: usize,
    pub bytes_in: usize,
    pub bytes_out: usize,
    /// The number of the last question or insert.
    pub last_request: Option<i64>,
    /// How many answers the client has confirmed.
    pub confirmed: i64,
    gathered: Vec<u8>,
    pub sent: Vec<Vec<u8>>,
    /// Bytes that the kernel has not accepted yet, and bytes that were read but not handled yet.
    pub unwritten: Vec<u8>,
    pub unread: Vec<u8>,
}

/// The connections of one run of the native loop. An exception in the handoff stops the node.
pub struct Connections<'a> {
    gil: &'a Gil<'a>,
    lender: &'a Py<PyAny>,
    /// The connections by socket; `None` if Python does not lend the connection.
    pub sockets: HashMap<RawFd, Option<Connection>, Mixer>,
    pub peers: Vec<(String, Option<RawFd>)>,
    gathering: Vec<RawFd>,
    /// Whether some connection needs Python now.
    pub need_python: bool,
    pub error: Option<String>,
}

impl<'a> Connections<'a> {
    pub fn new(gil: &'a Gil<'a>, lender: &'a Py<PyAny>) -> Connections<'a> {
        let (sockets, peers, gathering) = Default::default();
        Connections { gil, lender, sockets, peers, gathering, need_python: false, error: None }
    }

    /// Call the handoff. The result must hold no Python object.
    pub fn call_python<T>(
        &mut self,
        call: impl FnOnce(&Bound<'_, PyAny>) -> PyResult<T>,
    ) -> Option<T> {
        let result = self.gil.with(|py| call(self.lender.bind(py)).map_err(|one| one.to_string()));
        self.need_python |= result.is_err();
        result.map_err(|error| self.error = Some(error)).ok()
    }

    /// Return the connection of a socket, if Python lends it.
    pub fn get(&mut self, socket: RawFd) -> Option<&mut Connection> {
        if !self.sockets.contains_key(&socket) {
            let lent = self.call_python(|lender| lender.call_method1("lend", (socket,))?.extract());
            let link = lent.flatten().map(
                |(tls, peer, session, reads_batches, defers_acks, quota, has_checksums)| {
                    Connection {
                        tls,
                        peer,
                        session,
                        reads_batches,
                        defers_acks,
                        quota,
                        has_checksums,
                        ..Connection::default()
                    }
                },
            );
            self.sockets.insert(socket, link);
        }
        self.sockets.get_mut(&socket)?.as_mut()
    }

    /// Return the socket to a peer, if Python lends it.
    pub fn socket_to(&mut self, peer: &str) -> Option<RawFd> {
        if let Some((_, socket)) = self.peers.iter().find(|(name, _)| name == peer) {
            return *socket;
        }
        let socket =
            self.call_python(|lender| lender.call_method1("socket_to", (peer,))?.extract());
        let socket = socket.flatten().filter(|&socket| self.get(socket).is_some());
        self.peers.push((peer.to_string(), socket));
        socket
    }

    /// Read what has arrived from a peer or a client. If that fails, Python will find out why.
    pub fn read(&mut self, socket: RawFd, room: &mut [u8]) -> Option<&mut Connection> {
        let link = self.get(socket)?;
        if link.peer.is_none() && link.session.is_none() && !link.defers_acks {
            return None;
        }
        // SAFETY: the kernel writes at most `room.len()` bytes.
        let size = unsafe { libc::recv(socket, room.as_mut_ptr().cast(), room.len(), 0) };
        let bytes = &room[..usize::try_from(size).ok().filter(|&size| size > 0)?];
        link.is_used = true;
        if let Some(Tls::Engine(tls)) = &link.tls {
            if !matches!(tls.decrypt_into(bytes, &mut link.unread), Ok(false)) {
                self.call_python(|lender| lender.call_method1("end", (socket,)).map(drop));
                self.need_python = true;
            }
        } else if let Some(Tls::Lender(true)) = link.tls {
            let (plain, has_ended): (Vec<u8>, bool) = self.call_python(|lender| {
                lender
                    .call_method1("decrypt", (socket, PyBytes::new(lender.py(), bytes)))?
                    .extract()
            })?;
            self.need_python |= has_ended;
            self.get(socket)?.unread.extend(plain);
        } else {
            link.unread.extend_from_slice(bytes);
        }
        self.get(socket)
    }

    /// Add a frame to those that `flush` writes to a lent connection.
    pub fn queue_frame(&mut self, socket: RawFd, body: &[u8]) -> &mut Connection {
        let link = self.sockets.get_mut(&socket).and_then(Option::as_mut).expect("it is lent");
        if link.gathered.is_empty() {
            self.gathering.push(socket);
        }
        let size = body.len() + if link.has_checksums { 4 } else { 0 };
        link.gathered.extend((size as u32).to_be_bytes());
        link.gathered.extend_from_slice(body);
        if link.has_checksums {
            link.gathered.extend(crc32(body).to_be_bytes());
        }
        (link.is_used, link.bytes_out) = (true, link.bytes_out + 4 + size);
        link
    }

    /// Like `gather`, for a frame that Python must keep until the other side confirms it.
    pub fn queue_retained_frame(&mut self, socket: RawFd, body: Vec<u8>) {
        self.queue_frame(socket, &body).sent.push(body);
    }

    pub fn flush(&mut self) {
        for socket in std::mem::take(&mut self.gathering) {
            self.write(socket);
        }
    }

    fn write(&mut self, socket: RawFd) -> Option<()> {
        let link = self.get(socket)?;
        let mut bytes = std::mem::take(&mut link.gathered);
        if let Some(Tls::Engine(tls)) = &link.tls {
            bytes = tls.encrypt(&bytes);
        } else if let Some(Tls::Lender(true)) = link.tls {
            bytes = self.call_python(|lender| {
                let plain = PyBytes::new(lender.py(), &bytes);
                lender.call_method1("encrypt", (socket, plain))?.extract()
            })?;
        }
        let unwritten = &mut self.get(socket)?.unwritten;
        let written = if unwritten.is_empty() { send(socket, &bytes) } else { 0 };
        unwritten.extend_from_slice(&bytes[written..]);
        self.need_python |= written < bytes.len() || bytes.is_empty();
        bytes.clear();
        self.get(socket)?.gathered = bytes; // reuse the buffer, which is still in the cache
        Some(())
    }
}

/// Write to a socket, and return how many bytes it took. After an error, return 0: Python then
/// tries again, and reports the error.
fn send(socket: RawFd, bytes: &[u8]) -> usize {
    // SAFETY: the kernel reads at most `bytes.len()` bytes.
    let size =
        unsafe { libc::send(socket, bytes.as_ptr().cast(), bytes.len(), libc::MSG_NOSIGNAL) };
    usize::try_from(size).unwrap_or(0)
}
