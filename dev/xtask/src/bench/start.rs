//! Measures how long a restart takes, on three replicas with 50 MB and with 500 MB of values of 1,000 bytes.
//!
//! - `start.ready_ms.N`: from the start of a follower's process until `/readyz` answers 200; `start.state_ms.N`: until
//!   it also reports all keys; `start.cpu_ms.N`, `start.read_mib.N`: its processor time and the bytes that it has read
//!   from the disk by then
//! - `start.other_...`: the same for `--other-binary`, which starts from the same directory in turns with this build;
//!   `start.ready_ratio.N` and its relatives: this build over the other
//! - `start.pause_ms.N`: the longest time without an acknowledged write while the replicas are restarted one after the
//!   other, each as soon as the last one is ready; `start.pause_ratio`: with 500 MB over with 50 MB

use super::clusters::{BenchProcesses, cpu_us, start};
use super::figures::Figures;
use crate::{TaskResult, cannot, failed, shell};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// The name for `--only`, and the prefix of the names of these figures.
pub(super) const FIGURES: &str = "start";
/// The amounts of data, in megabytes.
const SIZES: [u32; 2] = [50, 500];
/// The smallest journal that holds the larger amount.
const JOURNAL: &str = "2304MiB";
/// The first port: those for clients, for peers and for monitoring are ten apart.
const PORTS: u16 = 27200;
const NODES: [u16; 3] = [1, 2, 3];
/// Number of keys that one command loads, and number of clients that send such commands.
const BATCH: u32 = 200;
const LOADERS: u32 = 10;
/// Maximum time to wait for anything.
const TIMEOUT: Duration = Duration::from_secs(120);
/// The figures of one start with their units, in the order in which [`RestartedCluster::restart`] returns them.
const COSTS: [(&str, &str); 4] = [("ready", "ms"), ("state", "ms"), ("cpu", "ms"), ("read", "mib")];

/// Measures `runs` restarts of each kind.
pub(super) fn measure(runs: u64, other: Option<&str>, figures: &mut Figures) -> TaskResult {
    let other = match other.map(|path| (path, std::fs::canonicalize(path))) {
        Some((path, Err(why))) => return cannot(format!("--other-binary {path}: {why}")),
        other => other.and_then(|(_, found)| found.ok()),
    };
    let build =
        ["build", "--release", "--quiet", "--locked", "-p", "seedfast-server", "--bin", "seedfast-kv"];
    shell::run(shell::cargo().args(build))?;
    let (own, place) = (shell::target().join("release/seedfast-kv"), shell::target().join("bench-start"));
    let _ = std::fs::remove_dir_all(&place);
    let measured = measure_in(&place, runs, &own, other.as_deref(), figures);
    let _ = std::fs::remove_dir_all(&place);
    let [small, large] = SIZES.map(|size| format!("{FIGURES}.pause_ms.{size}"));
    figures.ratio(&format!("{FIGURES}.pause_ratio"), &large, &small);
    measured
}

fn measure_in(
    place: &Path,
    runs: u64,
    own: &Path,
    other: Option<&Path>,
    figures: &mut Figures,
) -> TaskResult {
    // The other build is taken to be the older one, which might refuse a directory that this one has formatted.
    let mut replicas = RestartedCluster::format(other.unwrap_or(own), place)?;
    NODES.into_iter().try_for_each(|node| replicas.serve(node, own))?;
    let mut keys = 0;
    for size in SIZES {
        eprintln!("{FIGURES}: loading {size} MB");
        load(keys, size * 1000)?;
        keys = size * 1000;
        // A snapshot that is still being written would compete with the first starts for the disk.
        for node in NODES {
            wait("a snapshot", || {
                Client::at(node).ask(b"SEEDFAST SNAPSHOT\r\n").filter(|reply| !reply.starts_with('-'))
            })?;
        }
        let follower = Client::at(1).write(PROBE)? % 3 + 1;
        for round in 1..=runs {
            eprintln!("{FIGURES}: restart with {size} MB {round}/{runs}");
            for (prefix, program) in other.map(|other| ("other_", other)).into_iter().chain([("", own)]) {
                for ((what, unit), value) in COSTS.iter().zip(replicas.restart(follower, program, keys)?) {
                    figures.add(&format!("{FIGURES}.{prefix}{what}_{unit}.{size}"), value);
                }
            }
        }
        for (what, unit) in COSTS {
            let name = |prefix: &str, unit: &str| format!("{FIGURES}.{prefix}{what}_{unit}.{size}");
            figures.ratio(&name("", "ratio"), &name("", unit), &name("other_", unit));
        }
        for round in 1..=runs {
            eprintln!("{FIGURES}: rolling restart with {size} MB {round}/{runs}");
            figures.add(&format!("{FIGURES}.pause_ms.{size}"), replicas.roll(own)?);
        }
    }
    Ok(())
}

/// The write that shows whether the cluster serves.
const PROBE: &[u8] = b"SET probe 1\r\n";

/// Sets the keys with the numbers from `first` to `end`.
fn load(first: u32, end: u32) -> TaskResult {
    let load_share = |loader: u32| {
        let (mut client, value) = (Client::at(1), "v".repeat(1000));
        (first + loader * BATCH..end).step_by((LOADERS * BATCH) as usize).try_for_each(|from| {
            let pair = |key| format!("$11\r\nkey:{key:07}\r\n$1000\r\n{value}\r\n");
            let pairs: String = (from..from + BATCH).map(pair).collect();
            client.write(format!("*{}\r\n$4\r\nMSET\r\n{pairs}", 2 * BATCH + 1).as_bytes()).map(drop)
        })
    };
    std::thread::scope(|scope| {
        let loaders: Vec<_> = (0..LOADERS).map(|loader| scope.spawn(move || load_share(loader))).collect();
        loaders.into_iter().try_for_each(|loader| loader.join().expect("a loader does not panic"))
    })
}

/// Three replicas, each of which is killed when its entry is dropped.
struct RestartedCluster {
    place: PathBuf,
    running: [BenchProcesses; 3],
}

impl RestartedCluster {
    fn format(program: &Path, place: &Path) -> TaskResult<Self> {
        let cluster = NODES.map(|node| format!("{node}=127.0.0.1:{}/{}", PORTS + 10 + node, PORTS + node));
        for node in NODES {
            let mut format = shell::command(program);
            format.args(["format", "--id", &node.to_string(), "--cluster", &cluster.join(",")]);
            shell::text(format.args(["--size", JOURNAL, "--data"]).arg(place.join(node.to_string())))?;
        }
        Ok(RestartedCluster { place: place.into(), running: Default::default() })
    }

    fn serve(&mut self, node: u16, program: &Path) -> TaskResult {
        let (mut serve, data) = (shell::command(program), self.place.join(node.to_string()));
        serve.args(["serve", "--metrics", &format!("127.0.0.1:{}", PORTS + 20 + node), "--data"]).arg(&data);
        self.running[usize::from(node) - 1].0.push(start(&mut serve, &data.with_extension("log"))?);
        Ok(())
    }

    /// Sends SIGTERM to a replica, and waits for its end.
    fn terminate(&mut self, node: u16) -> TaskResult {
        let mut process = std::mem::take(&mut self.running[usize::from(node) - 1]);
        process.0.iter_mut().try_for_each(|child| {
            shell::text(shell::command("kill").arg(child.id().to_string()))?;
            wait("the end of a replica", || child.try_wait().ok().flatten()).map(drop)
        })
    }

    /// Restarts a replica, and returns the [`COSTS`] until it is ready and has `keys` keys.
    fn restart(&mut self, node: u16, program: &Path, keys: u32) -> TaskResult<[f64; 4]> {
        self.terminate(node)?;
        let began = Instant::now();
        self.serve(node, program)?;
        wait("readiness", || get(node, "/readyz"))?;
        let ready = millis(began.elapsed());
        let has_keys = |metrics: &String| number(metrics, "seedfast_keys ") >= Some(keys.into());
        wait("the state", || get(node, "/metrics").filter(has_keys))?;
        let (state, process) = (millis(began.elapsed()), self.running[usize::from(node) - 1].0[0].id());
        let read = number(&shell::read(Path::new(&format!("/proc/{process}/io")))?, "read_bytes: ");
        Ok([ready, state, cpu_us(process) / 1000.0, read.unwrap_or_default() / f64::from(1 << 20)])
    }

    /// Restarts all replicas by the runbook while a client writes, and returns its longest pause in milliseconds.
    fn roll(&mut self, program: &Path) -> TaskResult<f64> {
        let is_done = AtomicBool::new(false);
        let write = || {
            let (mut client, mut longest, mut last) = (Client::at(1), Duration::ZERO, Instant::now());
            while !is_done.load(Ordering::Relaxed) {
                client.write(PROBE)?;
                longest = longest.max(std::mem::replace(&mut last, Instant::now()).elapsed());
                std::thread::sleep(Duration::from_millis(2));
            }
            Ok(millis(longest))
        };
        // The leader comes second, so that it hands over right after another replica has become ready.
        let leader = Client::at(1).write(PROBE)?;
        let order = [leader % 3 + 1, leader, (leader + 1) % 3 + 1];
        std::thread::scope(|scope| {
            let writer = scope.spawn(write);
            let rolled = order.into_iter().try_for_each(|node| self.restart(node, program, 0).map(drop));
            is_done.store(true, Ordering::Relaxed);
            rolled.and(writer.join().expect("the writer does not panic"))
        })
    }
}

/// A client for commands whose reply is one line.
struct Client {
    node: u16,
    stream: Option<BufReader<TcpStream>>,
}

impl Client {
    fn at(node: u16) -> Self {
        Client { node, stream: None }
    }

    fn ask(&mut self, command: &[u8]) -> Option<String> {
        let mut stream = self.stream.take().or_else(|| connect(PORTS + self.node).map(BufReader::new))?;
        stream.get_mut().write_all(command).ok()?;
        let mut reply = String::new();
        stream.read_line(&mut reply).ok().filter(|count| *count > 0)?;
        self.stream = Some(stream);
        Some(reply)
    }

    /// Sends a write to one replica after the other until one acknowledges it, and returns that replica.
    fn write(&mut self, command: &[u8]) -> TaskResult<u16> {
        wait("a leader", || {
            NODES.iter().find_map(|_| {
                if self.ask(command).is_some_and(|reply| reply.starts_with("+OK")) {
                    return Some(self.node);
                }
                *self = Client::at(self.node % 3 + 1);
                None
            })
        })
    }
}

fn connect(port: u16) -> Option<TcpStream> {
    let stream = TcpStream::connect(("127.0.0.1", port)).ok()?;
    stream.set_read_timeout(Some(TIMEOUT)).ok().map(|()| stream)
}

/// Returns the response of a replica to an HTTP request, if its status is 200.
fn get(node: u16, path: &str) -> Option<String> {
    let (mut stream, mut response) = (connect(PORTS + 20 + node)?, String::new());
    stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).ok()?;
    stream.read_to_string(&mut response).ok()?;
    response.starts_with("HTTP/1.1 200").then_some(response)
}

/// Returns the number in the line of `text` that begins with `prefix`.
fn number(text: &str, prefix: &str) -> Option<f64> {
    text.lines().find_map(|line| line.strip_prefix(prefix)?.parse().ok())
}

fn wait<T>(what: &str, mut ask: impl FnMut() -> Option<T>) -> TaskResult<T> {
    let began = Instant::now();
    while began.elapsed() < TIMEOUT {
        if let Some(answer) = ask() {
            return Ok(answer);
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    failed(format!("{FIGURES}: timeout while waiting for {what}"))
}

fn millis(time: Duration) -> f64 {
    (time.as_secs_f64() * 1000.0).round()
}
