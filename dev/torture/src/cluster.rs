//! Real processes of a server, their data and the links between them, and the faults that can be injected into
//! them.

mod membership;

use super::disk::{DiskFaultGuard, MountedDisk, make_sparse};
use super::link::{Proxy, ProxyRule};
use super::settings::TortureSettings;
use crate::{TortureError, TortureResult, cannot, failed, shell};
use seedfast_server::launcher::{ChildProcess, LoopbackReplica, PATIENCE, PortPool, loopback, signal};
use std::fs;
use std::net::TcpListener;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

/// Timeout for everything that must happen. What takes longer counts as a failure.
pub(crate) const TIMEOUT: Duration = PATIENCE;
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
    replica: LoopbackReplica,
    /// The list of replicas as this one gets it: it reaches the others through its own links. It is empty if
    /// the replica takes the list from its data directory.
    list: String,
    /// The build that runs next, and the one after it.
    builds: [PathBuf; 2],
    stopped: bool,
    starts: u32,
    /// Number of starts in the whole run.
    incarnations: usize,
    /// The replica's own file system, if one could be mounted.
    disk: Option<MountedDisk>,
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
    /// Whether half of the starts of a replica insist on the portable runtime.
    mixes_runtimes: bool,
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

/// Converts an error of the launcher, which names its subject.
fn launch(why: std::io::Error) -> TortureError {
    TortureError::Cannot(why.to_string())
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
            match MountedDisk::mount(&data, &format!("disk-{number}"), setup.journal) {
                Ok(disk) => disks.push(disk),
                Err(why) => {
                    eprintln!("faults of disks are skipped, because no file system can be mounted: {why}");
                    break;
                }
            }
        }
        // All ports stay bound until all have been found, so that none is chosen twice.
        let listener = || PortPool::TOOLS.listener().map_err(launch);
        let held: Vec<TcpListener> =
            (0..count * LoopbackReplica::PORTS).map(|_| listener()).collect::<TortureResult<_>>()?;
        let port = |listener: &TcpListener| listener.local_addr().map(|address| address.port());
        let ports: Vec<u16> = held.iter().map(port).collect::<Result<_, _>>().map_err(io(&data))?;
        let replica = |(index, ports): (usize, &[u16])| {
            let parent = disks.get(index).map_or(&*data, MountedDisk::path);
            LoopbackReplica::new(index as u8 + 1, ports, &parent.join(format!("replica-{}", index + 1)))
        };
        let replicas: Vec<_> = ports.chunks(LoopbackReplica::PORTS).enumerate().map(replica).collect();
        let open = |from: usize, to: usize| -> TortureResult<Option<Proxy>> {
            match from == to || !setup.observed {
                true => Ok(None),
                false => Proxy::open(listener()?, replicas[to].peers).map(Some).map_err(io(&data)),
            }
        };
        let links: Vec<Vec<Option<Proxy>>> = (0..count)
            .map(|from| (0..count).map(|to| open(from, to)).collect())
            .collect::<TortureResult<_>>()?;
        let entry = |(to, link): (&LoopbackReplica, &Option<Proxy>)| {
            to.entry_through(link.as_ref().map_or(to.peers, Proxy::port))
        };
        let lists: Vec<Vec<String>> =
            links.iter().map(|links| replicas.iter().zip(links).map(entry).collect()).collect();
        let mut disks = disks.into_iter();
        let node = |(index, replica): (usize, LoopbackReplica)| {
            let mut builds = [binary, settings.other_binary.as_deref().unwrap_or(binary)].map(PathBuf::from);
            builds.rotate_left(index % 2);
            let (list, disk) = (lists[index].join(","), disks.next());
            ReplicaProcess {
                replica,
                list,
                builds,
                stopped: false,
                starts: 0,
                incarnations: 0,
                disk,
                frozen: None,
            }
        };
        let nodes = replicas.into_iter().enumerate().map(node).collect();
        let cluster = TortureCluster {
            recorded: setup.observed,
            mixes_runtimes: setup.observed && std::env::var_os("SEEDFAST_RUNTIME").is_none(),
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
        for ReplicaProcess { replica, list, .. } in &cluster.nodes {
            let (size, mut flags) = (format!("{}KiB", setup.journal >> 10), vec!["--name", "torture"]);
            flags.extend(settings.other_binary.iter().flat_map(|_| ["--compatible", "1"]));
            flags.extend((replica.id == 1 && setup.mapped).then_some("--nvm"));
            replica.format(cluster.program(), list, &size, &flags).map_err(launch)?;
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
        let ports = |of: &LoopbackReplica| ReplicaPorts { id: of.id, resp: of.clients, native: of.native };
        self.nodes.iter().map(|node| ports(&node.replica)).collect()
    }

    /// Returns the path of a replica's journal.
    pub(crate) fn journal(&self, index: usize) -> PathBuf {
        Path::new(&self.nodes[index].replica.data).join("journal")
    }

    /// The kind of the last replica's file system, which can be filled; `None` if it has no file system of its own.
    pub(crate) fn small_disk(&self) -> Option<&'static str> {
        self.last_disk().map(MountedDisk::kind)
    }

    fn last_disk(&self) -> Option<&MountedDisk> {
        self.nodes.last().and_then(|node| node.disk.as_ref())
    }

    /// Whether every replica has a disk that can be made to hang.
    pub(crate) fn disks_hang(&self) -> bool {
        self.nodes.iter().all(|node| node.disk.as_ref().is_some_and(MountedDisk::hangs))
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
            Some((node.replica.child.as_ref()?.resident_kib()? >> 10, index))
        };
        self.nodes.iter().enumerate().filter_map(of).max().unwrap_or_default()
    }

    fn log(&self, index: usize) -> PathBuf {
        self.out.join(format!("replica-{}.log", self.nodes[index].replica.id))
    }

    /// Starts a replica that is not running.
    pub(crate) fn start(&mut self, index: usize) -> TortureResult {
        if self.nodes[index].replica.child.is_some() {
            return Ok(());
        }
        let (log, node) = (self.log(index), &mut self.nodes[index]);
        let mut serve = node.replica.serve_command(Command::new(&node.builds[0]), &node.list);
        node.builds.reverse();
        // Older builds ignore the variable, and would refuse a flag. It changes half as often as the build, so
        // that each build gets both runtimes.
        if self.mixes_runtimes && (index + node.incarnations.div_ceil(2)) % 2 == 1 {
            serve.env("SEEDFAST_RUNTIME", "portable");
        }
        // The ports that further groups would use belong to other replicas.
        if self.groups == 1 {
            serve.args(["--native", &loopback(node.replica.native)]);
        }
        if self.leases {
            serve.args(["--clock-drift", "10000"]);
        }
        serve.args(["--listen-peers", &loopback(node.replica.peers), "--with-parent"]);
        if self.recorded {
            serve.args(["--record-limit", "256MiB", "--record"]).arg(self.out.join("recordings"));
        }
        // The replica ends when its standard input is closed, which happens when this process ends.
        node.replica.child = Some(ChildProcess::spawn(serve.stdin(Stdio::piped()), &log).map_err(launch)?);
        node.starts += 1;
        node.incarnations += 1;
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
        let Some(mut child) = node.replica.child.take() else { return Ok(()) };
        let status = child.crash().map_err(io(&self.binary))?;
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
        let Some(child) = &self.nodes[index].replica.child else { return Ok(false) };
        signal(child, name).map(|()| true).or_else(|why| failed(why.to_string()))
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
            let Some(child) = &mut node.replica.child else { continue };
            let Ok(Some(status)) = child.try_wait() else { continue };
            node.replica.child = None;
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
        if matches!(status.code(), Some(2 | 3)) && last.contains("in use") && starts < STARTS {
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
        for (index, node) in self.nodes.iter_mut().enumerate() {
            let Some(mut child) = node.replica.child.take() else { continue };
            let Some(status) = child.wait_for(until.saturating_duration_since(Instant::now())) else {
                node.replica.child = Some(child);
                return failed(format!("replica {} did not exit in time after SIGTERM", index + 1));
            };
            if !status.success() {
                return failed(format!("replica {} exited with {status} after SIGTERM", index + 1));
            }
        }
        for (index, node) in self.nodes.iter().enumerate() {
            let verified = shell::output(self.program().arg("verify").arg(&node.replica.data))?;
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
