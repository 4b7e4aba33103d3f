//! Clusters of three processes on this machine, of this server and of etcd. The processes end when their owner is
//! dropped.

use super::service::Programs;
use crate::{TaskError, TaskResult, failed, shell};
use seedfast_server::launcher::{
    ChildProcess, LoopbackCluster, PATIENCE, POLL_INTERVAL, PortPool, loopback, poll,
};
use serde_json::Value;
use std::io;
use std::path::Path;
use std::process::Command;

/// The first port of etcd: those for clients and for peers are ten apart.
const PORTS: u16 = 27120;
const NODES: u16 = 3;
/// Size of each journal.
const SIZE: &str = "1GiB";

/// Converts an error of the launcher, which names its subject.
pub(super) fn failure(why: io::Error) -> TaskError {
    TaskError::Failed(why.to_string())
}

/// Three replicas of this server.
pub(super) struct Kv(LoopbackCluster);

/// The commands that a cluster has executed, and the resources that it has used.
#[derive(Clone, Copy)]
pub(super) struct Spent {
    pub(super) commands: f64,
    pub(super) enters: f64,
    pub(super) cpu_us: f64,
}

impl Spent {
    pub(super) fn since(&self, before: &Spent) -> Spent {
        Spent {
            commands: self.commands - before.commands,
            enters: self.enters - before.enters,
            cpu_us: self.cpu_us - before.cpu_us,
        }
    }
}

impl Kv {
    /// Creates the data directories in `place`.
    pub(super) fn format(programs: &Programs, place: &Path) -> TaskResult<Self> {
        let cluster =
            LoopbackCluster::new(&programs.server, place, PortPool::TOOLS, 1..=3).map_err(failure)?;
        cluster.format_all(SIZE, &[]).map(|()| Kv(cluster)).map_err(failure)
    }

    /// Starts the replicas with these additional options, and waits for a leader.
    pub(super) fn start(&mut self, options: &[&str]) -> TaskResult {
        (0..NODES.into()).try_for_each(|index| self.0.serve(index, options)).map_err(failure)?;
        self.leader().map(drop)
    }

    /// Stops the replicas.
    pub(super) fn stop(&mut self) {
        self.0.nodes.iter_mut().for_each(|node| node.child = None);
    }

    /// Returns the address of the leader.
    pub(super) fn leader(&self) -> TaskResult<String> {
        let leader = || (0..NODES.into()).find(|index| self.0.info(*index).contains("role:master"));
        self.0.wait("a leader", leader).map(|index| loopback(self.0.nodes[index].clients)).map_err(failure)
    }

    /// Returns a number in the `INFO` of the replica at `address`.
    fn counter(&self, address: &str, name: &str) -> Option<f64> {
        let info = self.0.info(self.0.nodes.iter().position(|node| loopback(node.clients) == address)?);
        info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')?.trim().parse().ok())
    }

    fn processes(&self) -> impl Iterator<Item = &ChildProcess> {
        self.0.nodes.iter().filter_map(|node| node.child.as_ref())
    }

    /// Returns the totals so far, from the replicas' statistics and the kernel's accounting.
    pub(super) fn spent(&self) -> TaskResult<Spent> {
        let addresses = self.0.nodes.iter().map(|node| loopback(node.clients));
        Ok(Spent {
            commands: self.counter(&self.leader()?, "total_commands_processed").unwrap_or(0.0),
            enters: addresses.filter_map(|address| self.counter(&address, "ring_enters")).sum(),
            cpu_us: self.processes().map(|child| cpu_us(child.id())).sum(),
        })
    }

    /// Returns the resident memory of the largest replica.
    pub(super) fn memory_mib(&self) -> f64 {
        self.processes().filter_map(ChildProcess::resident_kib).max().unwrap_or(0) as f64 / 1024.0
    }
}

/// Returns the processor time of a process so far, including threads that have ended.
fn cpu_us(process: u32) -> f64 {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
    let fields: Vec<&str> = stat.rsplit(')').next().unwrap_or_default().split_whitespace().collect();
    let ticks = |index: usize| fields.get(index).and_then(|field| field.parse::<f64>().ok()).unwrap_or(0.0);
    // The fields are in hundredths of a second (proc(5), `utime` and `stime`).
    (ticks(11) + ticks(12)) * 10_000.0
}

/// Three members of etcd.
pub(super) struct Etcd {
    _running: Vec<ChildProcess>,
}

impl Etcd {
    /// Starts the members; `None` if etcd or its client is not installed.
    pub(super) fn start(place: &Path) -> TaskResult<Option<Self>> {
        if ["etcd", "etcdctl"].iter().any(|program| Command::new(program).arg("--help").output().is_err()) {
            return Ok(None);
        }
        let peer = |node: u16| format!("http://127.0.0.1:{}", PORTS + 10 + node);
        let members: Vec<String> = (1..=NODES).map(|node| format!("n{node}={}", peer(node))).collect();
        let mut running = Vec::new();
        for node in 1..=NODES {
            let (name, client) = (format!("n{node}"), format!("http://{}", endpoint(node)));
            let mut etcd = shell::command("etcd");
            etcd.args(["--name", &name, "--data-dir"]).arg(place.join(format!("etcd-{node}")));
            etcd.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
            etcd.args(["--listen-peer-urls", &peer(node), "--initial-advertise-peer-urls", &peer(node)]);
            etcd.args(["--initial-cluster", &members.join(","), "--initial-cluster-state", "new"]);
            etcd.args(["--quota-backend-bytes", "8589934592", "--log-level", "error"]);
            running.push(
                ChildProcess::spawn(&mut etcd, &place.join(format!("etcd-{node}.log"))).map_err(failure)?,
            );
        }
        let etcd = Etcd { _running: running };
        etcd.leader()?;
        Ok(Some(etcd))
    }

    /// Returns the address at which the leader serves clients.
    pub(super) fn leader(&self) -> TaskResult<String> {
        let found = poll(PATIENCE, POLL_INTERVAL, || {
            let endpoints: Vec<String> = (1..=NODES).map(endpoint).collect();
            let mut ask = Command::new("etcdctl");
            ask.env("ETCDCTL_API", "3").args(["--endpoints", &endpoints.join(",")]);
            let output = ask.args(["endpoint", "status", "--write-out", "json"]).output().ok()?;
            let status: Value = serde_json::from_slice(&output.stdout).ok()?;
            let leads =
                |member: &&Value| member["Status"]["leader"] == member["Status"]["header"]["member_id"];
            let leader = status.as_array()?.iter().find(leads)?;
            leader["Endpoint"].as_str().map(str::to_owned)
        });
        found.map_or_else(|| failed(format!("etcd has elected no leader in {PATIENCE:?}")), Ok)
    }
}

fn endpoint(node: u16) -> String {
    format!("127.0.0.1:{}", PORTS + node)
}
