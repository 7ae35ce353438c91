//! A key-value store on OmniPaxos, in memory: the peer of `python -m benchmarks consensus`.
//!
//!     store replica NUMBER PORT PORT PORT    replica 1 prints a line when it leads
//!     store client PORT SESSIONS SECONDS     prints how many puts per second were answered
//!
//! As with our client node, all sessions share one connection, and each waits for its answer. What
//! is for one receiver leaves in one frame. Unlike ours, a repeated command would count twice.

use omnipaxos::messages::Message;
use omnipaxos::storage::{Entry, NoSnapshot};
use omnipaxos::util::LogEntry;
use omnipaxos::{ClusterConfig, ServerConfig};
use omnipaxos_storage::memory_storage::MemoryStorage;
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::io::{BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc::{Sender, channel};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

const TICK: Duration = Duration::from_millis(20);
const KEYS: u64 = 1000;

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Put {
    session: u32,
    number: u64,
    key: [u8; 8],
    value: [u8; 8],
}

impl Entry for Put {
    type Snapshot = NoSnapshot;
}

#[derive(Serialize, Deserialize)]
enum Frame {
    Paxos(Vec<Message<Put>>),
    Puts(Vec<Put>),
    Answers(Vec<(u32, u64)>),
}

fn send(mut to: &TcpStream, frame: &Frame) {
    let body = bincode::serialize(frame).unwrap();
    // A client may have gone.
    let _ = to.write_all(&[&(body.len() as u32).to_be_bytes()[..], &body].concat());
}

fn receive(from: &mut impl Read) -> Option<Frame> {
    let mut length = [0; 4];
    from.read_exact(&mut length).ok()?;
    let mut body = vec![0; u32::from_be_bytes(length) as usize];
    from.read_exact(&mut body).ok()?;
    bincode::deserialize(&body).ok()
}

fn connect(port: u16) -> TcpStream {
    loop {
        if let Ok(stream) = TcpStream::connect(("127.0.0.1", port)) {
            stream.set_nodelay(true).unwrap();
            return stream;
        }
        sleep(TICK);
    }
}

/// Pass on all frames that arrive, each with its connection.
fn listen(listener: TcpListener, arrived: Sender<(Frame, &'static TcpStream)>) {
    for stream in listener.incoming() {
        let (stream, arrived): (&TcpStream, _) =
            (Box::leak(stream.unwrap().into()), arrived.clone());
        stream.set_nodelay(true).unwrap();
        spawn(move || {
            let mut from = BufReader::with_capacity(1 << 16, stream);
            while let Some(frame) = receive(&mut from) {
                arrived.send((frame, stream)).unwrap();
            }
        });
    }
}

fn replica(me: u64, ports: &[u16]) {
    let listener = TcpListener::bind(("127.0.0.1", ports[me as usize - 1])).unwrap();
    let (arrived, frames) = channel();
    spawn(|| listen(listener, arrived));
    let nodes: Vec<u64> = (1..=ports.len() as u64).collect();
    let others = nodes.iter().filter(|&&node| node != me);
    let peers: Vec<_> = others.map(|&node| (node, connect(ports[node as usize - 1]))).collect();
    let server = ServerConfig {
        pid: me,
        leader_priority: (me == 1).into(),
        // A short stall must cause no election: it may lose puts, which no client repeats.
        election_tick_timeout: 75,
        ..Default::default()
    };
    let cluster = ClusterConfig { configuration_id: 1, nodes, flexible_quorum: None };
    let mut log = cluster.build_for_server(server, MemoryStorage::<Put>::default()).unwrap();
    let (mut values, mut applied, mut client) = (HashMap::new(), 0, None);
    let (mut ticked, mut has_led, mut leaving) = (Instant::now(), false, Vec::new());
    loop {
        for (frame, from) in frames.recv_timeout(TICK).into_iter().chain(frames.try_iter()) {
            match frame {
                Frame::Paxos(all) => all.into_iter().for_each(|one| log.handle_incoming(one)),
                Frame::Puts(all) => {
                    client = Some(from);
                    all.into_iter().for_each(|put| log.append(put).unwrap());
                }
                Frame::Answers(_) => {}
            }
        }
        if ticked.elapsed() >= TICK {
            ticked = Instant::now();
            log.tick();
            if !has_led && log.get_current_leader() == Some((me, true)) {
                has_led = true;
                println!("leads");
            }
        }
        log.take_outgoing_messages(&mut leaving);
        for (peer, stream) in &peers {
            let theirs;
            (theirs, leaving) = leaving.into_iter().partition(|one| one.get_receiver() == *peer);
            if !theirs.is_empty() {
                send(stream, &Frame::Paxos(theirs));
            }
        }
        let mut answers = Vec::new();
        for entry in log.read_decided_suffix(applied).unwrap_or_default() {
            applied += 1;
            if let LogEntry::Decided(put) = entry {
                values.insert(put.key, put.value);
                answers.push((put.session, put.number));
            }
        }
        if let Some(client) = client.filter(|_| !answers.is_empty()) {
            send(client, &Frame::Answers(answers));
        }
    }
}

fn client(port: u16, sessions: u32, seconds: f64) {
    let stream = connect(port);
    let mut from = BufReader::with_capacity(1 << 16, &stream);
    let next = |(session, last): (u32, u64)| {
        let word = ((last + 1 + 7 * u64::from(session)) % KEYS).to_be_bytes();
        Put { session, number: last + 1, key: word, value: word }
    };
    let (began, mut answered, mut waiting) = (Instant::now(), 0, sessions as usize);
    send(&stream, &Frame::Puts((0..sessions).map(|session| next((session, 0))).collect()));
    while waiting > 0 {
        let Some(Frame::Answers(answers)) = receive(&mut from) else {
            panic!("the replica is gone");
        };
        answered += answers.len();
        match began.elapsed().as_secs_f64() < seconds {
            true => send(&stream, &Frame::Puts(answers.into_iter().map(next).collect())),
            false => waiting -= answers.len(),
        }
    }
    println!("{}", answered as f64 / began.elapsed().as_secs_f64());
}

fn main() {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let number = |place: usize| words[place].parse::<f64>().unwrap();
    match words[0].as_str() {
        "replica" => replica(number(1) as u64, &[2, 3, 4].map(|place| number(place) as u16)),
        _ => client(number(1) as u16, number(2) as u32, number(3)),
    }
}
