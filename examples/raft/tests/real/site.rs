//! Three real nodes, and what an operator does to their directories.

use crate::nodes::{RealNodes, free_address};
use crate::{PATIENCE, RAFT, connect, repeat_until};
use raft::Raft;
use raft::StoreRequest::{AddNode, Get, Put, RemoveNode};
use raft::StoreResponse::{Done, Value, Written};
use seedfast::prelude::NodeId;
use seedfast::{CallError, Client};
use seedfast_node::launcher::{POLL_INTERVAL, poll, run_to_success};
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

pub(crate) const ALL: [u8; 3] = [0, 1, 2];
pub(crate) const REVERTED: &str = "node 1 takes no part, because its directory has gone back in time";

/// Three nodes, all of which are ready and have seen each other.
pub(crate) struct Site {
    pub(crate) directory: TempDir,
    pub(crate) nodes: RealNodes,
}

impl Site {
    pub(crate) fn new() -> Self {
        let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let nodes = RealNodes::with_sizes(RAFT, directory.path(), &["1MiB"; 3]);
        let site = Site { directory, nodes };
        site.await_connected();
        site
    }

    /// Returns a site that has only the addresses of three founders.
    pub(crate) fn unformatted() -> Self {
        let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let nodes = RealNodes::unformatted(RAFT, directory.path(), 3);
        Site { directory, nodes }
    }

    /// Gives founders new directories. `flags` is empty, or begins with a space.
    pub(crate) fn format(&self, nodes: &[u8], flags: &str) {
        for node in nodes {
            self.shell(&format!("rm -rf raft-data/node-{node}"));
            let format = format!("format --id {node} --size 1MiB --cluster {}{flags}", self.nodes.cluster);
            self.expect(&format, 0, "of cluster");
        }
    }

    /// Returns a site without running nodes, whose directories are restored from the folder `backup` of this one. It has
    /// new addresses except for the nodes in `reused`.
    pub(crate) fn restore(&self, flags: &str, reused: &[u8]) -> Site {
        let Site { directory, mut nodes } = Site::unformatted();
        nodes.addresses.extend(reused.iter().map(|node| (*node, self.nodes.addresses[node].clone())));
        nodes.cluster = nodes.list(&ALL);
        for node in ALL {
            let backup = self.directory.path().join(format!("backup/node-{node}"));
            let mut restore = nodes.command(&format!("restore {flags} --cluster {} --from", nodes.cluster));
            run_to_success(restore.arg(backup)).unwrap();
        }
        Site { directory, nodes }
    }

    pub(crate) fn shell(&self, line: &str) {
        run_to_success(Command::new("sh").args(["-ec", line]).current_dir(&self.directory)).unwrap();
    }

    pub(crate) fn start(&mut self, nodes: &[u8]) {
        nodes.iter().for_each(|node| self.nodes.start(*node));
    }

    pub(crate) fn status(&self) -> String {
        let output =
            self.nodes.command(&format!("status --cluster {}", self.nodes.cluster)).output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    }

    #[track_caller]
    pub(crate) fn await_status(&self, holds: impl Fn(&str) -> bool) {
        assert!(
            poll(PATIENCE, POLL_INTERVAL, || holds(&self.status()).then_some(())).is_some(),
            "{}",
            self.status()
        );
    }

    #[track_caller]
    pub(crate) fn await_connected(&self) {
        self.await_status(|status| {
            status.contains("3 of 3 members are ready") && !status.contains("not connected")
        });
    }

    /// Waits until `witness` has stored that it has seen the present start of `node`.
    pub(crate) fn await_seen(&self, witness: u8, node: u8) {
        let history = |node| {
            std::fs::read_to_string(self.directory.path().join(format!("raft-data/node-{node}/history")))
        };
        let own = history(node).unwrap();
        let start =
            own.split('\0').next().unwrap().lines().rfind(|line| line.starts_with("start: ")).unwrap();
        let has_seen = || history(witness).ok()?.find(start.trim_start_matches("start:"));
        poll(PATIENCE, POLL_INTERVAL, has_seen).expect("a stored mark");
    }

    pub(crate) fn put(&self, key: u64, value: u64) {
        repeat_until(&mut connect(&self.nodes), Put(key, value), Written);
    }

    /// Waits until the history of a node has this text.
    #[track_caller]
    pub(crate) fn await_stored(&self, node: u8, part: &str) {
        let path = self.directory.path().join(format!("raft-data/node-{node}/history"));
        poll(PATIENCE, POLL_INTERVAL, || std::fs::read_to_string(&path).ok()?.find(part)).expect(part);
    }

    #[track_caller]
    pub(crate) fn await_reason(&self, part: &str) {
        self.await_status(|status| {
            status.lines().any(|line| line.contains("not ready: ") && line.contains(part))
        });
    }

    /// Gives stopped nodes their directories in the folder `from`, and moves the present ones to the folder `to`.
    pub(crate) fn swap(&self, nodes: &[u8], from: &str, to: &str) {
        for node in nodes {
            self.shell(&format!(
                "mkdir -p {to}; mv raft-data/node-{node} {to}; cp -a {from}/node-{node} raft-data"
            ));
        }
    }

    /// Replaces a stopped member by node 3, as the guide does.
    pub(crate) fn replace(&mut self, node: u8) {
        let mut client = connect(&self.nodes);
        repeat_until(&mut client, RemoveNode(NodeId(node)), Done);
        self.nodes.join(3, free_address());
        repeat_until(&mut client, AddNode(NodeId(3)), Done);
    }

    /// Checks that writes survive the failure of one of the three running members. Only the last of them has the writes
    /// afterwards, so that should be the one which a remedy has changed.
    #[track_caller]
    pub(crate) fn assert_writes_survive(&mut self, [absent, failing, remedied]: [u8; 3]) {
        let keys = 1000..1010;
        self.await_status(|status| status.contains("3 of 3 members are ready"));
        self.nodes.kill(&[absent]);
        let mut client = connect(&self.nodes);
        keys.clone().for_each(|key| repeat_until(&mut client, Put(key, key), Written));
        self.nodes.kill(&[failing]);
        self.start(&[absent]);
        for key in keys {
            assert_eq!(client.call(&Get(key)), Ok(Value(Some(key))), "node {remedied} has lost a write");
        }
    }

    #[track_caller]
    pub(crate) fn assert_value(&self, key: u64, value: Option<u64>) {
        assert_eq!(connect(&self.nodes).call(&Get(key)), Ok(Value(value)));
    }

    /// Takes a cold backup, and leaves the nodes stopped.
    pub(crate) fn back_up(&mut self) {
        self.nodes.kill(&ALL);
        self.shell("cp -a raft-data backup");
    }

    #[track_caller]
    pub(crate) fn expect(&self, line: &str, code: i32, part: &str) {
        let output = self.nodes.command(line).output().unwrap();
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(output.status.code() == Some(code) && text.contains(part), "{text}");
    }
}

/// Checks that a read gets no response, until the error has this cause. Returns the client.
#[track_caller]
pub(crate) fn assert_refused(client: Client<Raft>, cause: &str) -> Client<Raft> {
    let mut client = client.with_timeout(Duration::from_secs(1));
    let has_cause = || match client.call(&Get(1)) {
        Ok(response) => panic!("it was served: {response:?}"),
        Err(CallError::NotExecuted(why) | CallError::InDoubt(why)) => why.find(cause),
        Err(other) => panic!("{other}"),
    };
    poll(PATIENCE, POLL_INTERVAL, has_cause).expect(cause);
    client.with_timeout(PATIENCE)
}
