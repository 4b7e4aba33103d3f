//! Measures how long a restart takes, on three replicas with 50 MB and with 500 MB of values of 1,000 bytes.
//!
//! - `start.ready_ms.N`: from the start of a follower's process until `/readyz` answers 200; `start.state_ms.N`: until
//!   it also reports all keys; `start.cpu_ms.N`, `start.read_mib.N`: its processor time and the bytes that it has read
//!   from the disk by then
//! - `start.other_...`: the same for `--other-binary`, which starts from the same directory in turns with this build;
//!   `start.ready_ratio.N` and its relatives: this build over the other
//! - `start.pause_ms.N`: the longest time without an acknowledged write while the replicas are restarted one after the
//!   other, each as soon as the last one is ready; `start.pause_ratio`: with 500 MB over with 50 MB

use super::clusters::{cpu_us, failure};
use super::figures::Figures;
use crate::{TaskResult, cannot, dist, failed, shell};
use seedfast_kv::resp::answer::RespValue;
use seedfast_server::launcher::{LoopbackCluster, PortPool, RoamingClient, http_get, loopback, poll};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// The name for `--only`, and the prefix of the names of these figures.
pub(super) const FIGURES: &str = "start";
/// The amounts of data, in megabytes.
const SIZES: [u32; 2] = [50, 500];
/// The smallest journal that holds the larger amount.
const JOURNAL: &str = "2304MiB";
const NODES: [usize; 3] = [0, 1, 2];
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
    let (own, place) = (dist::server()?, shell::target().join("bench-start"));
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
        replicas.load(keys, size * 1000)?;
        keys = size * 1000;
        // A snapshot that is still being written would compete with the first starts for the disk.
        for node in NODES {
            let request = || replicas.0.request(node, &["SEEDFAST", "SNAPSHOT"]).ok();
            wait("a snapshot", || request().filter(|reply| !matches!(reply, RespValue::Error(_))))?;
        }
        let follower = (write(&mut replicas.client(), PROBE)? + 1) % 3;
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
const PROBE: &[&[u8]] = &[b"SET", b"probe", b"1"];

/// Three replicas, which are killed on drop.
struct RestartedCluster(LoopbackCluster);

impl RestartedCluster {
    fn format(program: &Path, place: &Path) -> TaskResult<Self> {
        let mut cluster = LoopbackCluster::new(program, place, PortPool::TOOLS, 1..=3).map_err(failure)?;
        cluster.format_all(JOURNAL, &[]).map_err(failure)?;
        cluster.list.clear();
        Ok(RestartedCluster(cluster))
    }

    fn serve(&mut self, node: usize, program: &Path) -> TaskResult {
        self.0.program = program.into();
        self.0.serve(node, &["--metrics", &loopback(self.0.nodes[node].metrics)]).map_err(failure)
    }

    fn client(&self) -> RoamingClient {
        let mut client = RoamingClient::new(self.0.nodes.iter().map(|node| node.clients).collect(), TIMEOUT);
        // Its pauses are part of the measured ones.
        client.pause = Duration::from_millis(1);
        client
    }

    /// Sets the keys with the numbers from `first` to `end`.
    fn load(&self, first: u32, end: u32) -> TaskResult {
        let load_share = |loader: u32| {
            let (mut client, value) = (self.client(), [b'v'; 1000]);
            (first + loader * BATCH..end).step_by((LOADERS * BATCH) as usize).try_for_each(|from| {
                let keys: Vec<String> = (from..from + BATCH).map(|key| format!("key:{key:07}")).collect();
                let pairs = keys.iter().flat_map(|key| [key.as_bytes(), &value]);
                write(&mut client, &Vec::from_iter([&b"MSET"[..]].into_iter().chain(pairs))).map(drop)
            })
        };
        std::thread::scope(|scope| {
            let loaders: Vec<_> =
                (0..LOADERS).map(|loader| scope.spawn(move || load_share(loader))).collect();
            loaders.into_iter().try_for_each(|loader| loader.join().expect("a loader does not panic"))
        })
    }

    /// Restarts a replica, and returns the [`COSTS`] until it is ready and has `keys` keys.
    fn restart(&mut self, node: usize, program: &Path, keys: u32) -> TaskResult<[f64; 4]> {
        self.0.terminate(node, TIMEOUT).map_err(failure)?;
        let began = Instant::now();
        self.serve(node, program)?;
        let get = |path| {
            let (status, body) = http_get(self.0.nodes[node].metrics, path).ok()?;
            status.starts_with("HTTP/1.1 200").then_some(body)
        };
        wait("readiness", || get("/readyz"))?;
        let ready = millis(began.elapsed());
        let has_keys = |metrics: &String| number(metrics, "seedfast_keys ") >= Some(keys.into());
        wait("the state", || get("/metrics").filter(has_keys))?;
        let (state, process) =
            (millis(began.elapsed()), self.0.nodes[node].child.as_ref().expect("it runs").id());
        let read = number(&shell::read(Path::new(&format!("/proc/{process}/io")))?, "read_bytes: ");
        Ok([ready, state, cpu_us(process) / 1000.0, read.unwrap_or_default() / f64::from(1 << 20)])
    }

    /// Restarts all replicas by the runbook while a client writes, and returns its longest pause in milliseconds.
    fn roll(&mut self, program: &Path) -> TaskResult<f64> {
        let (is_done, mut client) = (AtomicBool::new(false), self.client());
        let probe = || {
            let (mut longest, mut last) = (Duration::ZERO, Instant::now());
            while !is_done.load(Ordering::Relaxed) {
                write(&mut client, PROBE)?;
                longest = longest.max(std::mem::replace(&mut last, Instant::now()).elapsed());
                std::thread::sleep(Duration::from_millis(2));
            }
            Ok(millis(longest))
        };
        // The leader comes second, so that it hands over right after another replica has become ready.
        let leader = write(&mut self.client(), PROBE)?;
        let order = [(leader + 1) % 3, leader, (leader + 2) % 3];
        std::thread::scope(|scope| {
            let writer = scope.spawn(probe);
            let rolled = order.into_iter().try_for_each(|node| self.restart(node, program, 0).map(drop));
            is_done.store(true, Ordering::Relaxed);
            rolled.and(writer.join().expect("the writer does not panic"))
        })
    }
}

/// Repeats a write until a replica acknowledges it, and returns that replica.
fn write(client: &mut RoamingClient, words: &[&[u8]]) -> TaskResult<usize> {
    let mut is_acknowledged = || matches!(client.ask(words), Ok(RespValue::Line(_)));
    wait("a leader", || NODES.iter().find(|_| is_acknowledged()))?;
    Ok(client.at)
}

/// Returns the number in the line of `text` that begins with `prefix`.
fn number(text: &str, prefix: &str) -> Option<f64> {
    text.lines().find_map(|line| line.strip_prefix(prefix)?.parse().ok())
}

fn wait<T>(what: &str, ask: impl FnMut() -> Option<T>) -> TaskResult<T> {
    poll(TIMEOUT, Duration::from_millis(5), ask)
        .map_or_else(|| failed(format!("{FIGURES}: timeout while waiting for {what}")), Ok)
}

fn millis(time: Duration) -> f64 {
    (time.as_secs_f64() * 1000.0).round()
}
