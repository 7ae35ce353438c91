//! Syncs files in a thread that needs no interpreter lock: see `runtime/store/background_sync.py`.

use crate::store::journal::borrowed;
use pyo3::prelude::*;
use std::io::{Read, Write};
use std::os::fd::{FromRawFd, RawFd};
use std::os::unix::net::UnixStream;
use std::time::Instant;

/// Start the thread. It owns the socket, and ends when the other side shuts that down.
#[pyfunction]
pub fn start_syncing(socket: RawFd) -> PyResult<()> {
    // SAFETY: the caller has detached the socket, so nobody else closes it.
    let mut socket = unsafe { UnixStream::from_raw_fd(socket) };
    std::thread::Builder::new().name("sync".into()).spawn(move || {
        let mut number = [0; 4];
        while socket.read_exact(&mut number).is_ok() {
            let file = borrowed(i32::from_ne_bytes(number));
            let began = Instant::now();
            let fault = file.sync_data().err().map(|one| one.raw_os_error().unwrap_or(libc::EIO));
            let seconds = began.elapsed().as_secs_f32();
            let answer = [fault.unwrap_or(0).to_ne_bytes(), seconds.to_ne_bytes()];
            if socket.write_all(answer.as_flattened()).is_err() {
                return;
            }
        }
    })?;
    Ok(())
}
