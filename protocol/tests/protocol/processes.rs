//! Runs the program in `tests/program` as real processes on loopback.

#[path = "../program/tally.rs"]
mod tally;

pub(crate) use tally::{Request, Response, Tally};

use seedfast_node::launcher::{ChildProcess, PATIENCE, POLL_INTERVAL, PortPool, poll};
use seedfast_protocol::Client;
use std::fs::{self, File};
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use tempfile::TempDir;

/// From this port on, an outgoing connection could take the port of a node while it is down.
const FIRST_EPHEMERAL_PORT: u16 = 32_768;

/// A working directory, and ports for three nodes.
pub(crate) struct Site {
    directory: TempDir,
    /// The peer port of node 0, as for `local`.
    pub(crate) port: u16,
    /// The value of `--cluster`.
    pub(crate) cluster: String,
    /// They keep other tests from these ports while a node is down.
    _reservations: [TcpListener; 2],
}

/// A process whose output and errors go to one file.
pub(crate) struct Running {
    pub(crate) process: ChildProcess,
    output: PathBuf,
}

impl Site {
    pub(crate) fn new() -> Self {
        let bind = |port| TcpListener::bind(("127.0.0.1", port)).ok();
        let (port, _reservations) = wait_for("free ports", || {
            let peers = PortPool::TESTS.listener().ok()?;
            let port = peers.local_addr().ok()?.port() + 1;
            let clients = bind(port + 999).filter(|_| port + 1002 < FIRST_EPHEMERAL_PORT)?;
            (port + 1000..port + 1003).all(|port| bind(port).is_some()).then_some((port, [peers, clients]))
        });
        let cluster = [0, 1, 2].map(|node| format!("{node}=127.0.0.1:{}", port + node)).join(",");
        Site { directory: TempDir::new().unwrap(), port, cluster, _reservations }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Returns the program with the words of `line`, in which `CLUSTER` stands for the nodes.
    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_protocol-test-node"));
        command.args(line.replace("CLUSTER", &self.cluster).split_whitespace());
        command.current_dir(&self.directory).env("TMPDIR", self.path("")).env_remove("RUST_BACKTRACE");
        command
    }

    pub(crate) fn spawn(&self, command: &mut Command) -> Running {
        let (_, output) = tempfile::NamedTempFile::new_in(&self.directory).unwrap().keep().unwrap();
        let file = || File::options().append(true).open(&output).unwrap();
        let child = command.stdin(Stdio::piped()).stdout(file()).stderr(file()).spawn().unwrap();
        Running { process: child.into(), output }
    }

    pub(crate) fn start(&self, line: &str) -> Running {
        self.spawn(&mut self.command(line))
    }

    /// Starts another of the builds in `tests/program/node.rs`.
    pub(crate) fn start_build(&self, build: &str, line: &str) -> Running {
        self.spawn(self.command(line).env("PROTOCOL_BUILD", build))
    }

    /// Runs a command that must end with this code and print `part`. Returns all that it printed.
    #[track_caller]
    pub(crate) fn expect(&self, line: &str, code: i32, part: &str) -> String {
        self.start(line).ends(code, part)
    }

    /// Formats a founder that forms without the others, because most tests run only some nodes.
    pub(crate) fn format(&self, node: u8) {
        let absent = format!("{},{}", (node + 1) % 3, (node + 2) % 3);
        self.format_with(node, &format!("--absent {absent}"));
    }

    pub(crate) fn format_with(&self, node: u8, flags: &str) {
        self.expect(&format!("format --id {node} --cluster CLUSTER --size 1MiB {flags}"), 0, "of cluster");
    }

    /// Starts a node, which is formatted first if it has no directory, and waits until it listens.
    #[track_caller]
    pub(crate) fn serve(&self, node: u8, flags: &str) -> Running {
        self.serve_build("", node, flags)
    }

    #[track_caller]
    pub(crate) fn serve_build(&self, build: &str, node: u8, flags: &str) -> Running {
        if !self.path(&format!("tally-data/node-{node}")).exists() {
            self.format(node);
        }
        let running = self.start_build(build, &format!("serve --with-parent --id {node} {flags}"));
        running.prints("listening");
        running
    }

    /// Returns a client of node 0.
    pub(crate) fn client(&self) -> Client<Tally> {
        Client::new("tally", &format!("0=127.0.0.1:{}", self.port)).unwrap().with_timeout(PATIENCE)
    }
}

impl Running {
    pub(crate) fn output(&self) -> String {
        fs::read_to_string(&self.output).unwrap()
    }

    /// Waits for `part`, and returns the rest of its line.
    #[track_caller]
    pub(crate) fn prints(&self, part: &str) -> String {
        let rest = || Some(self.output().split_once(part)?.1.split_once('\n')?.0.to_owned());
        let Some(rest) = poll(PATIENCE, POLL_INTERVAL, rest) else {
            panic!("no {part:?} in\n{}", self.output())
        };
        rest
    }

    #[track_caller]
    pub(crate) fn ends(mut self, code: i32, part: &str) -> String {
        let status = self.process.wait_for(PATIENCE);
        let output = self.output();
        assert!(
            status.and_then(|status| status.code()) == Some(code) && output.contains(part),
            "{status:?}\n{output}"
        );
        output
    }
}

#[track_caller]
pub(crate) fn wait_for<T>(what: &str, attempt: impl FnMut() -> Option<T>) -> T {
    poll(PATIENCE, POLL_INTERVAL, attempt).expect(what)
}
