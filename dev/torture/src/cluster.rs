//! Real processes of a server, their data and the links between them, and the faults that can be injected into
//! them.

mod membership;

use super::disk::{DiskFaultGuard, FileSystem, make_sparse};
use super::link::{Proxy, ProxyRule};
use super::settings::TortureSettings;
use crate::{TortureError, TortureResult, cannot, failed, shell};
use std::fs::{self, OpenOptions};
use std::net::TcpListener;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::{Duration, Instant};

/// Timeout for everything that must happen. What takes longer counts as a failure.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum number of attempts to start a replica while a resource of its previous process is still in use.
const STARTS: u32 = 5;
/// SIGKILL, which a process cannot handle.
const KILLED: i32 = 9;

/// The addresses at which clients reach a replica.
#[derive(Clone, Debug)]
pub(crate) struct ReplicaPorts {
    /// The replica's number.
    pub(crate) id: u8,
    /// The port for clients of RESP.
    pub(crate) resp: u16,
    /// The port for native clients.
    pub(crate) native: u16,
}

struct ReplicaProcess {
    replica: ReplicaPorts,
    peers: u16,
    data: PathBuf,
    /// The list of replicas as this one gets it: it reaches the others through its own links. It is empty if
    /// the replica takes the list from its data directory.
    list: String,
    child: Option<Child>,
    /// The build that runs next, and the one after it.
    builds: [PathBuf; 2],
    stopped: bool,
    starts: u32,
    /// The replica's own file system, if one could be mounted.
    disk: Option<FileSystem>,
    frozen: Option<DiskFaultGuard>,
}

/// Number of injected faults of each type.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FaultCounts {
    /// Processes killed with `kill -9`.
    pub(crate) kills: u64,
    /// Processes stopped with SIGSTOP.
    pub(crate) stops: u64,
    /// Directed links cut.
    pub(crate) cuts: u64,
    /// Directed links stalled.
    pub(crate) stalls: u64,
    /// Disks made to hang or slowed down.
    pub(crate) frozen: u64,
    /// Disks filled.
    pub(crate) fills: u64,
    /// Replicas that ended by themselves because their disk was full.
    pub(crate) ended_full: u64,
}

/// The configuration of the replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ClusterSetup {
    /// Size of each journal in bytes.
    pub(crate) journal: u64,
    /// Whether each replica gets a small file system of its own, if this process has permission to mount.
    pub(crate) disks: bool,
    /// Whether the first replica's journal is mapped.
    pub(crate) mapped: bool,
    /// Whether streams between replicas pass through proxies, and replicas record their inputs. Both are off for
    /// measurements.
    pub(crate) observed: bool,
}

/// The cluster. Its processes end when it is dropped.
pub(crate) struct TortureCluster {
    /// Whether replicas record their inputs.
    pub(crate) recorded: bool,
    leases: bool,
    groups: u64,
    binary: PathBuf,
    out: PathBuf,
    nodes: Vec<ReplicaProcess>,
    /// `links[from][to]`; `None` from a replica to itself.
    links: Vec<Vec<Option<Proxy>>>,
    full: bool,
    pub(crate) counts: FaultCounts,
}

/// Binds an unused port of the loopback interface. The port is below the range from which the kernel chooses ports for
/// outgoing connections, because one of those could take it while the replica is down.
fn listener() -> TortureResult<TcpListener> {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    for _ in 0..10_000 {
        let number = std::process::id().wrapping_mul(97).wrapping_add(NEXT.fetch_add(1, Ordering::Relaxed));
        if let Ok(listener) = TcpListener::bind(("127.0.0.1", 11_000 + (number % 10_000) as u16)) {
            return Ok(listener);
        }
    }
    cannot("no port of the loopback interface is free")
}

fn io(what: &Path) -> impl Fn(std::io::Error) -> TortureError + '_ {
    move |why| TortureError::Cannot(format!("{}: {why}", what.display()))
}

impl TortureCluster {
    /// Formats the replicas without starting them.
    pub(crate) fn format(
        settings: &TortureSettings,
        binary: &Path,
        setup: ClusterSetup,
    ) -> TortureResult<TortureCluster> {
        let count = settings.nodes;
        let data = settings.out.join("data");
        if data.exists() {
            return cannot(format!("{} exists already: give another --out, or remove it", data.display()));
        }
        fs::create_dir_all(&data).map_err(io(&data))?;
        let mut disks = Vec::new();
        for number in (1..=count).filter(|_| setup.disks) {
            match FileSystem::mount(&data, &format!("disk-{number}"), setup.journal) {
                Ok(disk) => disks.push(disk),
                Err(why) => {
                    eprintln!("faults of disks are skipped, because no file system can be mounted: {why}");
                    break;
                }
            }
        }
        let mut disks = disks.into_iter();
        // All ports stay bound until all have been found, so that none is chosen twice.
        let held: Vec<TcpListener> = (0..count * 3).map(|_| listener()).collect::<TortureResult<_>>()?;
        let port = |listener: &TcpListener| listener.local_addr().map(|address| address.port());
        let ports: Vec<u16> = held.iter().map(port).collect::<Result<_, _>>().map_err(io(&data))?;
        let open = |from: usize, to: usize| -> TortureResult<Option<Proxy>> {
            match from == to || !setup.observed {
                true => Ok(None),
                false => Proxy::open(listener()?, ports[to * 3]).map(Some).map_err(io(&data)),
            }
        };
        let links: Vec<Vec<Option<Proxy>>> = (0..count)
            .map(|from| (0..count).map(|to| open(from, to)).collect())
            .collect::<TortureResult<_>>()?;
        let mut node = |from: usize| {
            let disk = disks.next();
            let entry = |to: usize| {
                let peers = links[from][to].as_ref().map_or(ports[to * 3], Proxy::port);
                format!("{}=127.0.0.1:{peers}/{}", to + 1, ports[to * 3 + 1])
            };
            let list: Vec<String> = (0..count).map(entry).collect();
            let name = format!("replica-{}", from + 1);
            let mut builds = [binary, settings.other_binary.as_deref().unwrap_or(binary)].map(PathBuf::from);
            builds.rotate_left(from % 2);
            ReplicaProcess {
                builds,
                replica: ReplicaPorts {
                    id: from as u8 + 1,
                    resp: ports[from * 3 + 1],
                    native: ports[from * 3 + 2],
                },
                peers: ports[from * 3],
                data: disk.as_ref().map_or(&*data, FileSystem::path).join(name),
                list: list.join(","),
                child: None,
                stopped: false,
                starts: 0,
                disk,
                frozen: None,
            }
        };
        let nodes = (0..count).map(&mut node).collect();
        let cluster = TortureCluster {
            recorded: setup.observed,
            leases: settings.leases,
            groups: settings.groups,
            binary: binary.into(),
            out: settings.out.clone(),
            nodes,
            links,
            full: false,
            counts: FaultCounts::default(),
        };
        drop(held);
        for node in &cluster.nodes {
            let (id, size) = (node.replica.id.to_string(), format!("{}KiB", setup.journal >> 10));
            let mut format = cluster.program();
            format
                .args(["format", "--id", &id, "--cluster", &node.list])
                .args(["--name", "torture", "--size", &size]);
            format.args(settings.other_binary.iter().flat_map(|_| ["--compatible", "1"]));
            if node.replica.id == 1 && setup.mapped {
                format.arg("--nvm");
            }
            shell::text(format.arg("--data").arg(&node.data)).or_else(|why| cannot(why.to_string()))?;
        }
        if cluster.small_disk().is_some() {
            let journal = cluster.journal(count - 1);
            make_sparse(&journal).map_err(io(&journal))?;
        }
        Ok(cluster)
    }

    fn program(&self) -> Command {
        let mut command = Command::new(&self.binary);
        command.stdin(Stdio::null());
        command
    }

    /// Returns the number of replicas.
    pub(crate) fn len(&self) -> usize {
        self.nodes.len()
    }

    /// Returns the addresses of the replicas.
    pub(crate) fn replicas(&self) -> Vec<ReplicaPorts> {
        self.nodes.iter().map(|node| node.replica.clone()).collect()
    }

    /// Returns the path of a replica's journal.
    pub(crate) fn journal(&self, index: usize) -> PathBuf {
        self.nodes[index].data.join("journal")
    }

    /// The kind of the last replica's file system, which can be filled; `None` if it has no file system of its own.
    pub(crate) fn small_disk(&self) -> Option<&'static str> {
        self.last_disk().map(FileSystem::kind)
    }

    fn last_disk(&self) -> Option<&FileSystem> {
        self.nodes.last().and_then(|node| node.disk.as_ref())
    }

    /// Whether every replica has a disk that can be made to hang.
    pub(crate) fn disks_hang(&self) -> bool {
        self.nodes.iter().all(|node| node.disk.as_ref().is_some_and(FileSystem::hangs))
    }

    /// Makes the disk of a replica hang until all faults are healed, or with a `pause` slows it down.
    pub(crate) fn freeze(&mut self, index: usize, pause: Option<Duration>) -> TortureResult {
        let node = &mut self.nodes[index];
        if let Some(disk) = &node.disk {
            node.frozen = Some(disk.freeze(pause).map_err(io(disk.path()))?);
            self.counts.frozen += 1;
        }
        Ok(())
    }

    /// The largest resident memory of any replica in MiB, and that replica's index.
    pub(crate) fn memory(&self) -> (u64, usize) {
        let of = |(index, node): (usize, &ReplicaProcess)| {
            let status = fs::read_to_string(format!("/proc/{}/status", node.child.as_ref()?.id())).ok()?;
            let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
            Some((line.trim().split(' ').next()?.parse::<u64>().ok()? >> 10, index))
        };
        self.nodes.iter().enumerate().filter_map(of).max().unwrap_or_default()
    }

    fn log(&self, index: usize) -> PathBuf {
        self.out.join(format!("replica-{}.log", self.nodes[index].replica.id))
    }

    /// Starts a replica that is not running.
    pub(crate) fn start(&mut self, index: usize) -> TortureResult {
        if self.nodes[index].child.is_some() {
            return Ok(());
        }
        let path = self.log(index);
        let log = OpenOptions::new().create(true).append(true).open(&path).map_err(io(&path))?;
        let node = &mut self.nodes[index];
        let mut serve = Command::new(&node.builds[0]);
        node.builds.reverse();
        let (id, native) = (node.replica.id.to_string(), format!("127.0.0.1:{}", node.replica.native));
        let peers = format!("127.0.0.1:{}", node.peers);
        serve.args(["serve", "--id", &id]);
        // The ports that further groups would use belong to other replicas.
        if self.groups == 1 {
            serve.args(["--native", &native]);
        }
        if !node.list.is_empty() {
            serve.args(["--cluster", &node.list]);
        }
        if self.leases {
            serve.args(["--clock-drift", "10000"]);
        }
        serve.args(["--listen-peers", &peers, "--with-parent"]).arg("--data").arg(&node.data);
        if self.recorded {
            serve.args(["--record-limit", "256MiB", "--record"]).arg(self.out.join("recordings"));
        }
        // The replica ends when its standard input is closed, which happens when this process ends.
        serve.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(log);
        node.child = Some(serve.spawn().map_err(io(&self.binary))?);
        node.starts += 1;
        Ok(())
    }

    /// Sends `kill -9`. A replica that is not running is left as it is; if it ended by itself before, the reason is
    /// checked.
    pub(crate) fn kill(&mut self, index: usize) -> TortureResult {
        let node = &mut self.nodes[index];
        node.stopped = false;
        // A process that waits for a frozen file system cannot be killed: thaw it first.
        node.frozen = None;
        let starts = std::mem::take(&mut node.starts);
        let Some(mut child) = node.child.take() else { return Ok(()) };
        // This fails only if the process has already ended.
        let _ = child.kill();
        let status = child.wait().map_err(io(&self.binary))?;
        if status.signal() == Some(KILLED) {
            self.counts.kills += 1;
            return Ok(());
        }
        self.judge(index, status, starts).map(drop)
    }

    /// Sends SIGSTOP, which a process cannot handle.
    pub(crate) fn stop(&mut self, index: usize) -> TortureResult {
        if self.signal(index, "STOP")? {
            self.nodes[index].stopped = true;
            self.counts.stops += 1;
        }
        Ok(())
    }

    /// Sends a signal by its name. Returns whether there was a process.
    fn signal(&self, index: usize, name: &str) -> TortureResult<bool> {
        let Some(child) = &self.nodes[index].child else { return Ok(false) };
        shell::text(Command::new("kill").args([&format!("-{name}"), &child.id().to_string()]))?;
        Ok(true)
    }

    /// Sets the rule of one link.
    pub(crate) fn rule(&mut self, from: usize, to: usize, rule: ProxyRule) {
        let Some(link) = self.links[from][to].as_ref() else { return };
        link.set(rule);
        self.counts.cuts += u64::from(rule == ProxyRule::Cut);
        self.counts.stalls += u64::from(rule == ProxyRule::Stall);
    }

    /// Breaks every stream between replicas.
    pub(crate) fn sever_all(&self) {
        self.links.iter().flatten().flatten().for_each(Proxy::sever);
    }

    /// Fills the small disk.
    pub(crate) fn fill(&mut self) -> TortureResult {
        if let Some(disk) = self.last_disk() {
            disk.fill().map_err(io(disk.path()))?;
            self.full = true;
            self.counts.fills += 1;
        }
        Ok(())
    }

    /// Heals all faults: links pass, disks have free space, stopped processes continue, and all replicas run.
    pub(crate) fn heal(&mut self) -> TortureResult {
        for link in self.links.iter().flatten().flatten() {
            link.set(ProxyRule::Pass);
        }
        for index in 0..self.len() {
            if self.nodes[index].stopped {
                self.signal(index, "CONT")?;
                self.nodes[index].stopped = false;
            }
        }
        self.nodes.iter_mut().for_each(|node| node.frozen = None);
        self.ended()?;
        if let Some(disk) = self.last_disk() {
            disk.empty().map_err(io(disk.path()))?;
            self.full = false;
        }
        (0..self.len()).try_for_each(|index| self.start(index))
    }

    /// Checks whether a replica ended by itself.
    pub(crate) fn ended(&mut self) -> TortureResult {
        for index in 0..self.len() {
            let node = &mut self.nodes[index];
            let Some(child) = &mut node.child else { continue };
            let Ok(Some(status)) = child.try_wait() else { continue };
            node.child = None;
            let starts = node.starts;
            if self.judge(index, status, starts)? {
                self.start(index)?;
            }
        }
        Ok(())
    }

    /// Checks the reason for which a replica ended by itself. Returns whether to start it again. The only valid reasons
    /// are a full disk, if the replica exits with an error and not with a panic, and a resource that its previous
    /// process still uses; in the second case it is started again.
    fn judge(&mut self, index: usize, status: ExitStatus, starts: u32) -> TortureResult<bool> {
        if self.full && index + 1 == self.len() && matches!(status.code(), Some(2 | 3)) {
            self.counts.ended_full += 1;
            return Ok(false);
        }
        let log = fs::read_to_string(self.log(index)).unwrap_or_default();
        let last = exit_reason(&log);
        if status.code() == Some(2) && last.contains("in use") && starts < STARTS {
            return Ok(true);
        }
        failed(format!("replica {} exited unexpectedly with {status}: {last}", index + 1))
    }

    /// Sends SIGTERM to all replicas, which must end in time and successfully, and has each journal verified.
    pub(crate) fn end(&mut self) -> TortureResult {
        for index in 0..self.len() {
            self.signal(index, "TERM")?;
        }
        let until = Instant::now() + TIMEOUT;
        for index in 0..self.len() {
            let Some(mut child) = self.nodes[index].child.take() else { continue };
            let status = loop {
                match child.try_wait() {
                    Ok(Some(status)) => break status,
                    Ok(None) if Instant::now() < until => thread::sleep(Duration::from_millis(20)),
                    _ => {
                        self.nodes[index].child = Some(child);
                        return failed(format!("replica {} did not exit in time after SIGTERM", index + 1));
                    }
                }
            };
            if !status.success() {
                return failed(format!("replica {} exited with {status} after SIGTERM", index + 1));
            }
        }
        for (index, node) in self.nodes.iter().enumerate() {
            let verified = shell::output(self.program().arg("verify").arg(&node.data))?;
            if !verified.status.success() {
                let output = String::from_utf8_lossy(&verified.stdout);
                return failed(format!("the journal of replica {} is invalid: {}", index + 1, output.trim()));
            }
        }
        Ok(())
    }
}

/// Returns the reason for which a replica ended: the line after its last panic, or otherwise its last line.
fn exit_reason(log: &str) -> String {
    let lines: Vec<&str> = log.lines().collect();
    let panic = lines.iter().rposition(|line| line.contains("panicked at"));
    let words = panic.and_then(|at| lines.get(at + 1)).or(lines.last());
    words.map_or("it logged nothing", |line| line.trim()).to_owned()
}

impl Drop for TortureCluster {
    fn drop(&mut self) {
        for index in 0..self.len() {
            // Callers that need the result have called `kill` before.
            let _ = self.kill(index);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::exit_reason;

    #[test]
    fn the_exit_reason_is_the_last_panic_or_the_last_line() {
        assert_eq!(exit_reason(""), "it logged nothing");
        assert_eq!(exit_reason("one\ntwo\n"), "two");
        let log = "one\nthread 'main' panicked at core/src/x.rs:1:2:\nI1: it broke\nnote: some details\n";
        assert_eq!(exit_reason(log), "I1: it broke");
    }
}
