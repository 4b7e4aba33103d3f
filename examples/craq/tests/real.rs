//! The program `craq`: three managers and three members as real processes on loopback.

use std::collections::BTreeMap;
use std::fs::File;
use std::net::TcpListener;
use std::process::{Child, Command};
use tempfile::TempDir;

const MEMBERS: [u8; 3] = [3, 4, 5];

/// A directory with `craq.toml`, and the nodes that run in it.
struct Cluster {
    directory: TempDir,
    nodes: BTreeMap<u8, Child>,
}

impl Cluster {
    /// Copies the example's file, with free ports.
    fn new() -> Self {
        let ports = [7100, 7101, 7102, 7103, 7104, 7105, 7203, 7204, 7205];
        let mut file = include_str!("../craq.toml").to_owned();
        for (port, free) in ports.map(|port| (port, TcpListener::bind("127.0.0.1:0").unwrap())) {
            file = file.replace(&format!("127.0.0.1:{port}"), &free.local_addr().unwrap().to_string());
        }
        let directory = TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        std::fs::write(directory.path().join("craq.toml"), file).unwrap();
        Cluster { directory, nodes: BTreeMap::new() }
    }

    fn command(&self, words: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_craq"));
        command.current_dir(&self.directory).args(words.split(' '));
        command
    }

    /// Runs a command, and returns its output or its error.
    fn craq(&self, words: &str) -> Result<String, String> {
        let output = self.command(words).output().unwrap();
        let text = |bytes| String::from_utf8_lossy(bytes).trim().to_owned();
        if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
    }

    #[track_caller]
    fn assert_refused(&self, words: &str, reason: &str) {
        let error = self.craq(words).unwrap_err();
        assert!(error.contains(reason), "{error}");
    }

    /// A write may end in doubt on a busy machine. With one client, repeating it is harmless.
    fn put(&self, key: &str, value: &str) {
        assert!((0..5).any(|_| self.craq(&format!("put {key} {value}")).is_ok()));
    }

    #[track_caller]
    fn assert_everywhere(&self, key: &str, value: &str) {
        for member in MEMBERS {
            assert_eq!(self.craq(&format!("get {key} --from {member}")).as_deref(), Ok(value));
        }
    }

    fn start(&mut self, node: u8) {
        self.nodes.insert(node, self.command(&format!("serve {node}")).spawn().unwrap());
    }

    #[expect(clippy::disallowed_methods, reason = "these processes run in real time")]
    fn kill(&mut self, nodes: &[u8]) {
        for mut process in nodes.iter().filter_map(|node| self.nodes.remove(node)) {
            process.kill().and_then(|()| process.wait()).unwrap();
        }
        // The kernel releases the disk and the ports of an io_uring a moment after its process.
        for node in nodes {
            let role = if MEMBERS.contains(node) { "member" } else { "manager" };
            File::open(self.directory.path().join(format!("{role}-{node}.disk"))).unwrap().lock().unwrap();
        }
        std::thread::sleep(std::time::Duration::from_millis(500));
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for process in self.nodes.values_mut() {
            let _ = process.kill().and_then(|()| process.wait());
        }
    }
}

#[test]
fn writes_survive_killed_nodes() {
    seedfast_testkit::needs_io_uring!();
    let mut cluster = Cluster::new();
    for node in 0..6 {
        cluster.craq(&format!("format {node} --size 4")).unwrap();
        cluster.start(node);
    }
    cluster.put("colour", "red");
    cluster.assert_everywhere("colour", "red");
    cluster.assert_refused("get shape", "has no value");
    cluster.assert_refused(&format!("put k {}", "v".repeat(4096)), "4096 bytes");

    // The chain continues without its head and one manager, and the former head catches up.
    cluster.kill(&[0, 3]);
    cluster.put("colour", "green");
    assert!(cluster.craq("status").unwrap().contains("n3 Offline"));
    cluster.start(3);
    cluster.assert_everywhere("colour", "green");

    cluster.kill(&[1, 2, 3, 4, 5]);
    (0..6).for_each(|node| cluster.start(node));
    cluster.assert_everywhere("colour", "green");

    cluster.kill(&[3]);
    let path = cluster.directory.path().join("craq.toml");
    std::fs::write(&path, std::fs::read_to_string(&path).unwrap().replace("demo", "other")).unwrap();
    cluster.assert_refused("serve 3", "belongs to another cluster");
}

#[test]
fn mistakes_are_explained() {
    let cluster = Cluster::new();
    cluster.assert_refused("serve 3", "run `craq format 3`");
    cluster.assert_refused("format 6", "there is no node 6");
    cluster.assert_refused("get key --from 0", "names no member");
    cluster.assert_refused("status --cluster missing.toml", "missing.toml: ");
    cluster.craq("format 0 --size 4").unwrap();
    cluster.assert_refused("format 0", "exists already");
}
