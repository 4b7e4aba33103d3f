//! The replicas of a cluster on loopback: their addresses, data directories, processes and logs.

use super::{ChildProcess, PATIENCE, POLL_INTERVAL, PortPool, loopback, poll};
use crate::access::{Access, RespConnection};
use seedfast_kv::resp::answer::RespValue;
use seedfast_node::launcher::{run_to_success, signal};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;
use std::{fs, io};

/// A replica, which may or may not run.
#[derive(Debug)]
#[non_exhaustive]
pub struct LoopbackReplica {
    /// Its id in the cluster.
    pub id: u8,
    /// The port for other replicas.
    pub peers: u16,
    /// The port for clients of RESP.
    pub clients: u16,
    /// A port for `--native`.
    pub native: u16,
    /// A port for `--metrics`.
    pub metrics: u16,
    /// The data directory.
    pub data: String,
    /// The process, if it was started.
    pub child: Option<ChildProcess>,
}

impl LoopbackReplica {
    /// Number of ports that a replica needs.
    pub const PORTS: usize = 4;

    /// Describes a replica that does not run. Its `ports` are in the order of the fields.
    pub fn new(id: u8, ports: &[u16], data: &Path) -> Self {
        let (peers, clients, native, metrics) = (ports[0], ports[1], ports[2], ports[3]);
        LoopbackReplica { id, peers, clients, native, metrics, data: data.display().to_string(), child: None }
    }

    /// Returns its entry in `--cluster`.
    pub fn entry(&self) -> String {
        self.entry_through(self.peers)
    }

    /// Returns its entry in the `--cluster` of a replica that reaches it at the port `proxy`.
    pub fn entry_through(&self, proxy: u16) -> String {
        format!("{}={}/{}", self.id, loopback(proxy), self.clients)
    }

    /// Formats the data directory for a member of `list`, with a journal of `size`.
    pub fn format(&self, program: Command, list: &str, size: &str, flags: &[&str]) -> io::Result<()> {
        run_to_success(self.format_command(program, list, size).args(flags))
    }

    /// Adds the arguments that format the data directory.
    pub fn format_command(&self, mut program: Command, list: &str, size: &str) -> Command {
        program.args(["format", "--id", &self.id.to_string(), "--cluster", list]);
        program.args(["--data", &self.data, "--size", size]);
        program
    }

    /// Adds the arguments that start this replica. With an empty `list`, it takes the members from its data directory.
    pub fn serve_command(&self, mut program: Command, list: &str) -> Command {
        program.args(["serve", "--data", &self.data]);
        if !list.is_empty() {
            program.args(["--id", &self.id.to_string(), "--cluster", list]);
        }
        program
    }
}

/// Replicas that share a program and a list of members. Their processes are killed on drop.
#[non_exhaustive]
pub struct LoopbackCluster {
    /// The build that is run next.
    pub program: PathBuf,
    /// The value of `--cluster`. If it is empty, replicas take theirs from their data directories.
    pub list: String,
    /// The replicas, which the methods name by their index.
    pub nodes: Vec<LoopbackReplica>,
    /// The TLS settings with which [`LoopbackCluster::connect`] reaches them.
    pub access: Access,
    /// The working directory of the processes, which holds their logs.
    directory: PathBuf,
}

impl LoopbackCluster {
    /// Chooses the ports of replicas with these ids, whose data directories are in `directory`.
    pub fn new(
        program: &Path,
        directory: &Path,
        pool: PortPool,
        ids: impl IntoIterator<Item = u8>,
    ) -> io::Result<Self> {
        fs::create_dir_all(directory)
            .map_err(|why| io::Error::other(format!("{}: {why}", directory.display())))?;
        let node = |id: u8| {
            let ports = pool.free_ports(LoopbackReplica::PORTS)?;
            Ok(LoopbackReplica::new(id, &ports, &directory.join(id.to_string())))
        };
        let nodes: Vec<_> = ids.into_iter().map(node).collect::<io::Result<_>>()?;
        let list = nodes.iter().map(LoopbackReplica::entry).collect::<Vec<_>>().join(",");
        let (program, directory) = (program.into(), directory.into());
        Ok(LoopbackCluster { program, list, nodes, access: Access::default(), directory })
    }

    fn command(&self) -> Command {
        let mut command = Command::new(&self.program);
        command.current_dir(&self.directory).stdin(Stdio::null());
        command
    }

    /// Formats a replica with a journal of `size`.
    pub fn format(&self, index: usize, size: &str, flags: &[&str]) -> io::Result<()> {
        self.nodes[index].format(self.command(), &self.list, size, flags)
    }

    /// Formats all replicas alike.
    pub fn format_all(&self, size: &str, flags: &[&str]) -> io::Result<()> {
        (0..self.nodes.len()).try_for_each(|index| self.format(index, size, flags))
    }

    /// Starts a replica, with an empty log.
    pub fn serve(&mut self, index: usize, flags: &[&str]) -> io::Result<()> {
        let (mut serve, log) =
            (self.nodes[index].serve_command(self.command(), &self.list), self.log_file(index));
        let _ = fs::remove_file(&log);
        self.nodes[index].child = Some(ChildProcess::spawn(serve.args(flags), &log)?);
        Ok(())
    }

    /// Sends SIGTERM to a replica, and waits for its end.
    pub fn terminate(&mut self, index: usize, timeout: Duration) -> io::Result<ExitStatus> {
        let node = &mut self.nodes[index];
        let error = |what| io::Error::other(format!("replica {} {what}", node.id));
        let mut child = node.child.take().ok_or_else(|| error("does not run"))?;
        signal(&child, "TERM")?;
        child.wait_for(timeout).ok_or_else(|| error("did not exit in time after SIGTERM"))
    }

    fn log_file(&self, index: usize) -> PathBuf {
        self.directory.join(format!("{}.log", self.nodes[index].id))
    }

    /// Returns the log of a replica since its last start.
    pub fn log(&self, index: usize) -> String {
        fs::read_to_string(self.log_file(index)).unwrap_or_default()
    }

    /// Repeats `attempt` until it returns a value. After [`PATIENCE`], the error has the last line of each log.
    pub fn wait<T>(&self, what: &str, attempt: impl FnMut() -> Option<T>) -> io::Result<T> {
        poll(PATIENCE, POLL_INTERVAL, attempt).ok_or_else(|| {
            let last = |index: usize| {
                Some(format!("\nreplica {}: {}", self.nodes[index].id, self.log(index).lines().last()?))
            };
            let logs: String = (0..self.nodes.len()).filter_map(last).collect();
            io::Error::other(format!("timeout while waiting for {what}{logs}"))
        })
    }

    /// Opens a client's connection to a replica.
    pub fn connect(&self, index: usize) -> io::Result<RespConnection> {
        self.access.connect(&loopback(self.nodes[index].clients), PATIENCE).map(RespConnection::new)
    }

    /// Sends one command to a replica on a new connection, and returns the reply.
    pub fn request(&self, index: usize, words: &[&str]) -> io::Result<RespValue> {
        let mut connection = self.connect(index)?;
        connection.send(words)?;
        connection.receive()
    }

    /// Returns the reply of a replica to `INFO`, or nothing if it cannot be reached.
    pub fn info(&self, index: usize) -> String {
        match self.request(index, &["INFO", "all"]) {
            Ok(RespValue::Bytes(text)) => String::from_utf8_lossy(&text).into_owned(),
            _ => String::new(),
        }
    }

    /// Waits until a replica executes commands, and returns its index.
    pub fn leader(&self) -> io::Result<usize> {
        let serves = |index: &usize| {
            self.nodes[*index].child.is_some()
                && matches!(self.request(*index, &["EXISTS", "nothing"]), Ok(RespValue::Integer(0)))
        };
        self.wait("a leader", || (0..self.nodes.len()).find(serves))
    }
}
