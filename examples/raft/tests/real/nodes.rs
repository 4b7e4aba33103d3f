//! The nodes of a user's protocol as real processes on loopback.

use seedfast_node::launcher::{
    ChildProcess, PATIENCE, POLL_INTERVAL, PortPool, poll, run_to_success, signal,
};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Returns an address as in `--cluster`.
pub(crate) fn free_address() -> String {
    let ports = PortPool::TESTS.free_ports(2).expect("ports are free");
    format!("127.0.0.1:{}/{}", ports[0], ports[1])
}

/// A cluster whose data, logs and recordings are in one directory. Its processes are killed on drop.
pub(crate) struct RealNodes {
    program: PathBuf,
    directory: PathBuf,
    /// The value of `--cluster`.
    pub(crate) cluster: String,
    pub(crate) addresses: BTreeMap<u8, String>,
    running: BTreeMap<u8, ChildProcess>,
}

impl RealNodes {
    /// Formats `count` nodes with devices of 16 MiB, and starts them.
    pub(crate) fn new(program: &str, directory: &Path, count: u8) -> Self {
        Self::with_sizes(program, directory, &vec!["16MiB"; count.into()])
    }

    /// Formats a node for each value of `--size`, and starts them.
    pub(crate) fn with_sizes(program: &str, directory: &Path, sizes: &[&str]) -> Self {
        let mut nodes = Self::unformatted(program, directory, sizes.len() as u8);
        for (node, size) in sizes.iter().enumerate() {
            let format = format!("format --id {node} --size {size} --cluster {}", nodes.cluster);
            run_to_success(&mut nodes.command(&format)).expect("the node is formatted");
        }
        (0..sizes.len() as u8).for_each(|node| nodes.start(node));
        nodes
    }

    /// Starts the nodes whose data directories a release has written for `protocol`.
    pub(crate) fn stored(program: &str, directory: &Path, release: &str, protocol: &str) -> Self {
        seedfast_testkit::fixtures::extract(&format!("{release}/examples.tar.gz"), directory);
        let count = std::fs::read_dir(directory.join(protocol)).expect("the archive has it").count() as u8;
        let mut nodes = Self::unformatted(program, directory, count);
        (0..count).for_each(|node| nodes.start_with(node, &["--data", &format!("{protocol}/{node}")]));
        nodes
    }

    /// Only chooses the addresses.
    pub(crate) fn unformatted(program: &str, directory: &Path, count: u8) -> Self {
        let mut nodes = RealNodes {
            program: program.into(),
            directory: directory.into(),
            cluster: String::new(),
            addresses: (0..count).map(|node| (node, free_address())).collect(),
            running: BTreeMap::new(),
        };
        nodes.cluster = nodes.list(&(0..count).collect::<Vec<_>>());
        nodes
    }

    /// Returns a value of `--cluster` with these nodes.
    pub(crate) fn list(&self, nodes: &[u8]) -> String {
        nodes.iter().map(|node| format!("{node}={}", self.addresses[node])).collect::<Vec<_>>().join(",")
    }

    /// Formats a spare with a device of 1 MiB, and starts it.
    pub(crate) fn join(&mut self, node: u8, address: String) {
        let running = self.list(&self.running.keys().copied().collect::<Vec<_>>());
        let format =
            format!("format --id {node} --size 1MiB --address {address} --join {running} --timeout 60s");
        run_to_success(&mut self.command(&format)).expect("the spare is formatted");
        self.addresses.insert(node, address);
        self.start(node);
    }

    /// Returns the program with the words of `line`.
    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = Command::new(&self.program);
        command.current_dir(&self.directory).args(line.split(' '));
        command
    }

    fn log(&self, node: u8) -> PathBuf {
        self.directory.join(format!("{node}.log"))
    }

    /// Starts a node, which records into `recordings`.
    pub(crate) fn start(&mut self, node: u8) {
        self.start_with(node, &[]);
    }

    pub(crate) fn start_with(&mut self, node: u8, flags: &[&str]) {
        let mut serve =
            self.command(&format!("serve --id {node} --cluster {} --record recordings", self.cluster));
        serve.args(flags);
        self.running.insert(node, ChildProcess::spawn(&mut serve, &self.log(node)).expect("the node starts"));
    }

    /// Waits until the log of a node contains `part`.
    #[track_caller]
    pub(crate) fn prints(&self, node: u8, part: &str) {
        let found = poll(PATIENCE, POLL_INTERVAL, || self.output(node).find(part));
        assert!(found.is_some(), "no {part:?} in\n{}", self.output(node));
    }

    pub(crate) fn output(&self, node: u8) -> String {
        std::fs::read_to_string(self.log(node)).unwrap_or_default()
    }

    /// Waits until a node has exited with 2, and checks that its log contains `part`.
    #[track_caller]
    pub(crate) fn refuses(&mut self, node: u8, part: &str) {
        let status = self.running.remove(&node).and_then(|mut process| process.wait_for(PATIENCE));
        assert_eq!(status.and_then(|status| status.code()), Some(2), "{}", self.output(node));
        self.prints(node, part);
    }

    /// Sends a signal to a node.
    pub(crate) fn signal(&self, node: u8, name: &str) {
        signal(&self.running[&node], name).expect("the node runs");
    }

    /// Sends SIGKILL to these nodes at once. None of them may have ended by itself.
    pub(crate) fn kill(&mut self, nodes: &[u8]) {
        for node in nodes {
            self.running.get_mut(node).expect("the node runs").kill().expect("the node is a child");
        }
        for node in nodes {
            let status = self.running.remove(node).and_then(|mut process| process.wait().ok());
            let log = self.output(*node);
            assert_eq!(status.and_then(|status| status.code()), None, "node {node} has ended:\n{log}");
        }
    }

    /// Checks that every recording replays, and returns the report. A kill may leave one empty or unfinished.
    pub(crate) fn replay(&self) -> String {
        let replay = self.command("replay recordings").output().expect("the program starts");
        let report = String::from_utf8_lossy(&[replay.stdout, replay.stderr].concat()).into_owned();
        let count = |verdict| report.lines().filter(|line| line.starts_with(verdict)).count();
        let files = std::fs::read_dir(self.directory.join("recordings")).expect("nodes have run").count();
        assert!(replay.status.success() && count("EMPTY") < files, "{report}");
        assert_eq!(count("SAME") + count("UNFINISHED") + count("EMPTY"), files, "{report}");
        report
    }

    /// Returns the resident memory of the largest node, in KiB.
    pub(crate) fn resident_kib(&self) -> u64 {
        self.running.values().filter_map(ChildProcess::resident_kib).max().unwrap_or_default()
    }
}
