//! Measures how long writes wait while a cluster with a large state is backed up. Three nodes run on this machine.
//!
//! `cargo run --release -p example-raft --no-default-features --example backups -- DIR [MEGABYTES]`
//!
//! `DIR` must not exist, and needs 35 times the size of the state, which is 100 MB by default. Every other backup is taken
//! during a checkpoint, which is also measured alone.
#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "these processes run in real time")]

use raft::Raft;
use raft::StoreRequest::{Get, Put, Snapshot};
use raft::StoreResponse::{self, Value, Written};
use seedfast::prelude::{BufferMut, ExitCode, NodeId};
use seedfast::{Client, decode, encode};
use seedfast_node::launcher::{ChildProcess, PATIENCE, PortPool, loopback, run_to_success};
use std::error::Error;
use std::io::{BufReader, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

const BACKUPS: usize = 20;
const WRITERS: u64 = 16;
/// Keys and values from this one on take ten bytes each in a checkpoint.
const LARGE: u64 = 1 << 63;
const PAIR_BYTES: u64 = 20;
/// Number of requests in flight while the store is filled.
const PIPELINE: usize = 500;
const GREETING_BYTES: usize = 19;
/// Set for the children, which run the program of the example.
const AS_RAFT: &str = "AS_RAFT";

type Measured<T> = Result<T, Box<dyn Error>>;

/// A cluster on loopback. Its processes are killed on drop.
struct MeasuredCluster {
    list: String,
    client_ports: Vec<u16>,
    _nodes: Vec<ChildProcess>,
}

fn raft(directory: &Path, line: &str) -> Command {
    let mut command = Command::new(env::current_exe().expect("the program exists"));
    command.env(AS_RAFT, "1").current_dir(directory).args(line.split(' '));
    command
}

impl MeasuredCluster {
    /// `create` is the command that creates each data directory.
    fn start(directory: &Path, name: &str, create: &str) -> Measured<Self> {
        let ports = PortPool::TOOLS.free_ports(6)?;
        let list =
            [0, 1, 2].map(|node| format!("{node}={}/{}", loopback(ports[node]), ports[node + 3])).join(",");
        for node in 0..3 {
            run_to_success(&mut raft(
                directory,
                &format!("{create} --id {node} --cluster {list} --data {name}-{node}"),
            ))?;
        }
        let serve = |node| {
            let log = directory.join(format!("{name}-{node}.log"));
            ChildProcess::spawn(&mut raft(directory, &format!("serve --data {name}-{node}")), &log)
        };
        let nodes = (0..3).map(serve).collect::<Result<_, _>>()?;
        Ok(MeasuredCluster { list, client_ports: ports[3..].to_vec(), _nodes: nodes })
    }

    fn client(&self) -> Client<Raft> {
        Client::new("raft", &self.list).expect("the list is valid").with_timeout(PATIENCE)
    }

    /// Writes this many keys. A `Client` has one request in flight, which would take too long.
    fn fill(&self, keys: u64) -> Measured<()> {
        let mut client = self.client();
        let mut missing: Vec<u64> = (LARGE..LARGE + keys).rev().collect();
        while !missing.is_empty() {
            client.call(&Get(0))?;
            let mut stream = TcpStream::connect(loopback(self.client_ports[usize::from(client.node().0)]))?;
            stream.set_nodelay(true)?;
            stream.read_exact(&mut [0; GREETING_BYTES])?;
            let mut refused = Vec::new();
            while refused.is_empty() && !missing.is_empty() {
                refused = put_all(&stream, &missing.split_off(missing.len().saturating_sub(PIPELINE)))?;
            }
            missing.extend(refused);
        }
        Ok(())
    }

    fn begin_checkpoints(&self) {
        for node in 0..3 {
            let mut client = self.client().with_only_node(NodeId(node));
            thread::spawn(move || client.call(&Snapshot));
        }
    }
}

/// Sends a write for each key, framed as `docs/protocols/wire.md` describes. Returns those that did not succeed.
fn put_all(mut stream: &TcpStream, keys: &[u64]) -> Measured<Vec<u64>> {
    let mut frames = Vec::new();
    for key in keys.iter().rev() {
        let request = encode(&Put(*key, *key), BufferMut::new());
        frames.extend(
            [&(request.len() as u32 + 16).to_le_bytes()[..], &[0; 8], &key.to_le_bytes(), &request].concat(),
        );
    }
    stream.write_all(&frames)?;
    let mut responses = BufReader::new(stream);
    let mut refused = Vec::new();
    for _ in keys {
        let mut length = [0; 4];
        responses.read_exact(&mut length)?;
        let mut frame = vec![0; u32::from_le_bytes(length) as usize];
        responses.read_exact(&mut frame)?;
        let (key, response): (u64, StoreResponse) = decode(&frame).map_err(|_| "a response is malformed")?;
        refused.extend((response != Written).then_some(key));
    }
    Ok(refused)
}

/// Runs `work` while all writers write. Returns its duration, and that of the longest write.
fn under_load(
    cluster: &MeasuredCluster,
    work: impl FnOnce() -> Measured<()>,
) -> Measured<(Duration, Duration)> {
    let is_done = &AtomicBool::new(false);
    let write = |key, mut client: Client<Raft>| {
        let mut longest = Duration::ZERO;
        while !is_done.load(Ordering::Relaxed) {
            let began = Instant::now();
            while client.call(&Put(key, 1)) != Ok(Written) && !is_done.load(Ordering::Relaxed) {}
            longest = longest.max(began.elapsed());
        }
        longest
    };
    // A new client first surveys the cluster, which is no wait for a backup.
    let mut clients: Vec<_> = (0..WRITERS).map(|_| cluster.client()).collect();
    clients.iter_mut().try_for_each(|client| client.call(&Get(0)).map(drop))?;
    thread::scope(|scope| {
        let writers: Vec<_> =
            (0..).zip(clients).map(|(key, client)| scope.spawn(move || write(key, client))).collect();
        let began = Instant::now();
        let result = work();
        let duration = began.elapsed();
        is_done.store(true, Ordering::Relaxed);
        let longest = writers.into_iter().map(|writer| writer.join().expect("it does not panic")).max();
        result.map(|()| (duration, longest.unwrap_or_default()))
    })
}

fn measure(directory: &Path, megabytes: u64) -> Measured<()> {
    fs::create_dir(directory)?;
    let keys = megabytes * 1_000_000 / PAIR_BYTES;
    let cluster =
        MeasuredCluster::start(directory, "node", &format!("format --size {}MiB", 4 * megabytes + 64))?;
    cluster.fill(keys)?;
    let mut longest_of_all = Duration::ZERO;
    for number in 0..BACKUPS {
        let has_checkpoint = number % 2 == 1;
        let disturb = || has_checkpoint.then(|| cluster.begin_checkpoints());
        let _ = fs::remove_dir_all(directory.join("backup"));
        let (duration, longest) = under_load(&cluster, || {
            disturb();
            Ok(run_to_success(&mut raft(
                directory,
                &format!("backup --cluster {} --to backup", cluster.list),
            ))?)
        })?;
        let (_, alone) = under_load(&cluster, || {
            disturb();
            thread::sleep(duration);
            Ok(())
        })?;
        let during = if has_checkpoint { " during a checkpoint" } else { "" };
        println!(
            "backup {number}{during}: {duration:.1?}; longest write {longest:.1?}, and {alone:.1?} without a backup"
        );
        longest_of_all = longest_of_all.max(longest);
    }
    drop(cluster);
    let restored =
        MeasuredCluster::start(directory, "restored", "restore --from backup --found drill --separate")?;
    let last = LARGE + keys - 1;
    assert_eq!(restored.client().call(&Get(last))?, Value(Some(last)), "the last backup lacks a key");
    println!(
        "{megabytes} MB of state, {WRITERS} writers: the longest write during a backup took {longest_of_all:.1?}"
    );
    drop(restored);
    Ok(fs::remove_dir_all(directory)?)
}

fn main() -> ExitCode {
    if env::var_os(AS_RAFT).is_some() {
        return raft::protocol().main();
    }
    let megabytes = env::args().nth(2).map_or(Some(100), |text| text.parse().ok().filter(|size| *size > 0));
    let measured = match env::args().nth(1).zip(megabytes) {
        Some((directory, megabytes)) => measure(Path::new(&directory), megabytes),
        None => Err("name a new directory, and optionally the size of the state in megabytes".into()),
    };
    measured.map_or_else(
        |why| {
            eprintln!("{why}");
            ExitCode::FAILURE
        },
        |()| ExitCode::SUCCESS,
    )
}
