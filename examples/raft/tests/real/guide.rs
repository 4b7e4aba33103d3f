//! Follows `docs/protocols/operating.md`. A machine is a directory and two ports, and this test is its systemd.

use crate::nodes::free_address;
use crate::{PATIENCE, RAFT};
use seedfast_node::launcher::{ChildProcess, poll, signal};
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

const PAGE: &str = include_str!("../../../../docs/protocols/operating.md");
const HOSTS: [&str; 4] = ["a", "b", "c", "d"];
const SIGTERM: i32 = 15;
const RETRY_DELAY: Duration = Duration::from_millis(100);

struct GuideMachine<'a> {
    host: &'a str,
    directory: PathBuf,
    addresses: &'a [String],
    exports: String,
    service: Option<ChildProcess>,
}

impl<'a> GuideMachine<'a> {
    fn new(host: &'a str, root: &Path, addresses: &'a [String]) -> Self {
        let directory = root.join(host);
        fs::create_dir(&directory).unwrap();
        fs::write(directory.join("secret"), "the-secret-of-the-peers").unwrap();
        fs::write(directory.join("passwords"), "the-password-of-the-clients").unwrap();
        fs::write(directory.join("admins"), "the-password-of-the-operator").unwrap();
        GuideMachine { host, directory, addresses, exports: String::new(), service: None }
    }

    fn shell(&self, line: &str) -> Command {
        let mut script = format!("{}\n{line}", self.exports).replace("raft ", "\"$0\" ");
        for (host, address) in HOSTS.iter().zip(self.addresses) {
            script = script.replace(&format!("{host}:7300"), address);
        }
        let mut shell = Command::new("sh");
        shell.args(["-uc", &script, RAFT]).current_dir(&self.directory);
        shell.env("HOSTNAME", self.host).env("BACKUP", "../backup");
        shell
    }

    fn log(&self) -> String {
        fs::read_to_string(self.directory.join("log")).unwrap_or_default()
    }

    fn run(&mut self, line: &str, shown: &str) -> Result<(), String> {
        match line.split(' ').collect::<Vec<_>>()[..] {
            ["export", ..] => self.exports = line.to_owned(),
            ["systemctl", "start", "raft"] => {
                let logged = self.log().len();
                let unit = PAGE.lines().find_map(|line| line.strip_prefix("ExecStart=")).unwrap();
                let mut serve = self.shell(&format!("exec {}", unit.replace("%H", self.host)));
                self.service = Some(ChildProcess::spawn(&mut serve, &self.directory.join("log")).unwrap());
                let is_listening = || self.log()[logged..].contains("listening").then_some(());
                poll(PATIENCE, RETRY_DELAY, is_listening).ok_or("it does not listen")?;
            }
            ["systemctl", "stop", "raft"] => {
                let mut service = self.service.take().ok_or("the service does not run")?;
                signal(&service, "TERM").unwrap();
                let status = service.wait_for(PATIENCE).ok_or("it does not end")?;
                // A node has no handler before its first turn. Like systemd, this counts that as a clean stop.
                if !status.success() && status.signal() != Some(SIGTERM) {
                    return Err(format!("it ended with {status}"));
                }
            }
            // An operator repeats these during an election.
            ["raft", "call" | "status" | "backup", ..] => self.expect(line, shown, PATIENCE)?,
            ["raft" | "cp" | "ls" | "mv" | "rm" | "sync", ..] => self.expect(line, shown, Duration::ZERO)?,
            _ => return Err("this test has no rule for the command".into()),
        }
        Ok(())
    }

    /// Repeats a command until it succeeds, with the output that the page shows, if any.
    fn expect(&self, line: &str, shown: &str, patience: Duration) -> Result<(), String> {
        let began = Instant::now();
        loop {
            let output = self.shell(line).output().unwrap();
            let is_as_shown = shown.is_empty() || output.stdout.trim_ascii() == shown.as_bytes();
            if output.status.success() && is_as_shown {
                return Ok(());
            }
            // A read must be right the first time.
            if began.elapsed() >= patience || output.stdout.starts_with(b"Value") {
                return Err(format!("expected `{shown}`, and got {output:?}"));
            }
            std::thread::sleep(RETRY_DELAY);
        }
    }
}

#[test]
fn every_command_of_the_guide_has_the_result_that_it_shows() {
    let root = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    fs::create_dir(root.path().join("backup")).unwrap();
    let addresses = HOSTS.map(|_| free_address());
    let mut machines =
        BTreeMap::from(HOSTS.map(|host| (host, GuideMachine::new(host, root.path(), &addresses))));
    let blocks = PAGE.split("```").filter_map(|block| block.strip_prefix("console\n"));
    let mut lines = blocks.flat_map(str::lines).peekable();
    while let Some(line) = lines.next() {
        let (hosts, command) = line.split_once("$ ").expect("a command shows at most one line");
        let shown = lines.next_if(|line| !line.contains("$ ")).unwrap_or_default();
        for host in hosts.split(',') {
            if let Err(why) = machines.get_mut(host).unwrap().run(command, shown) {
                let logs: Vec<_> = machines.values().map(GuideMachine::log).collect();
                panic!("{host}$ {command}\n{why}\n\n{}", logs.join("\n"));
            }
        }
    }
    assert_eq!(machines.values().filter(|machine| machine.service.is_some()).count(), 3);
}
