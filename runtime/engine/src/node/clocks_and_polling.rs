//! The clocks, and the wait for sockets.

use std::os::fd::RawFd;

/// Return what `time.monotonic` returns in Python.
pub fn monotonic() -> f64 {
    seconds(libc::CLOCK_MONOTONIC)
}

/// Return what `uptime` returns in `bloomish/operating_system.py`.
pub fn uptime() -> f64 {
    seconds(libc::CLOCK_BOOTTIME)
}

fn seconds(clock: libc::clockid_t) -> f64 {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the call only writes to `time`.
    unsafe { libc::clock_gettime(clock, &mut time) };
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}

/// Wait on the epoll instance of Python's event loop. This consumes no event, so the event loop
/// still sees the sockets that the engine leaves unread.
///
/// Return the sockets that can be read, and whether the event loop has any other work.
pub fn wait(poller: RawFd, seconds: f64) -> (Vec<RawFd>, bool) {
    let mut events = [libc::epoll_event { events: 0, u64: 0 }; 256];
    let timeout = (seconds.max(0.0) * 1e3).ceil() as i32;
    // SAFETY: the kernel writes at most `events.len()` events.
    let count = unsafe { libc::epoll_wait(poller, events.as_mut_ptr(), 256, timeout) };
    let events = &events[..usize::try_from(count).unwrap_or(0)];
    let readable = events.iter().filter(|one| one.events == libc::EPOLLIN as u32);
    // Python sets only the first four bytes of the data, to the file descriptor.
    let file = |data: u64| RawFd::from_ne_bytes(*data.to_ne_bytes().first_chunk().expect("8 > 4"));
    let sockets: Vec<RawFd> = readable.map(|one| file(one.u64)).collect();
    let has_other_work = count < 0 || sockets.len() < events.len();
    (sockets, has_other_work)
}
