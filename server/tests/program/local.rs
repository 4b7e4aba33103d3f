//! `local`: a cluster of child processes that can be killed one by one, and which removes its data at the end.

use crate::common::{Temporary, ask, ended, signal, until, wait_until};
use seedfast_server::launcher::ChildProcess;
use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;

/// A running `local`, its output so far, and the port of its first replica.
struct Local {
    child: ChildProcess,
    output: Arc<Mutex<String>>,
    port: u16,
}

/// Returns the first of three ports that were free a moment ago, as were the ports 10000 above them. The kernel does
/// not assign any of them to outgoing connections, and clusters of other tests do not use them.
fn port() -> u16 {
    static TAKEN: AtomicU16 = AtomicU16::new(0);
    let free = |port: u16| TcpListener::bind(("127.0.0.1", port)).is_ok();
    let begin = 10_000 + (std::process::id() % 60) as u16 * 30 + TAKEN.fetch_add(10, Ordering::Relaxed);
    let ports = (begin..11_990).chain(10_000..begin).step_by(10);
    let all = |port: &u16| (0..3).all(|above| free(port + above) && free(port + above + 10_000));
    ports.into_iter().find(all).expect("free ports")
}

impl Local {
    fn start(port: u16, more: &[&str], temporary: &Path) -> Local {
        // The tests may run under `nohup`, and the program would then ignore SIGHUP, too.
        let mut child = Command::new("env")
            .args(["--default-signal=HUP", env!("CARGO_BIN_EXE_seedfast-kv")])
            .args(["local", "--size", "16MiB", "--log", "warn", "--port", &port.to_string()])
            .args(more)
            .env("TMPDIR", temporary)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("the program starts");
        let output = Arc::new(Mutex::new(String::new()));
        let (into, out) = (output.clone(), child.stdout.take().expect("it is piped"));
        thread::spawn(move || {
            for line in BufReader::new(out).lines().map_while(Result::ok) {
                let mut output = into.lock().expect("no thread panicked");
                output.push_str(&line);
                output.push('\n');
            }
        });
        Local { child: child.into(), output, port }
    }

    #[track_caller]
    fn wait_for_output(&self, what: &str) -> String {
        until(what, || Some(self.output.lock().ok()?.clone()).filter(|output| output.contains(what)))
    }

    fn answers(&self, words: &[&str], reply: &str) {
        until(reply, || (0..3).find(|above| ask(self.port + above, words).is_ok_and(|found| found == reply)));
    }

    /// Returns the process ID of replica `number` from the output.
    fn process(&self, number: u8) -> String {
        let output = self.wait_for_output(&format!("replica {number}: "));
        let line = output
            .lines()
            .find(|line| line.starts_with(&format!("replica {number}: ")))
            .expect("the line has a process ID");
        let (_, rest) = line.split_once("(process ").expect("the line has a process ID");
        rest.split(',').next().expect("a number").into()
    }
}

fn kill(process: &str) {
    assert!(Command::new("kill").args(["-KILL", process]).status().expect("`kill` is there").success());
}

fn runs(process: &str) -> bool {
    Path::new("/proc").join(process).join("exe").exists()
}

#[test]
fn a_local_cluster_serves_reports_ended_replicas_and_removes_its_data() {
    let temporary = Temporary::new();
    let mut local = Local::start(port(), &[], &temporary.0);
    let output = local.wait_for_output("Ctrl-C");
    assert!(output.contains(&format!("redis-cli -c -p {}", local.port)), "{output}");
    local.answers(&["SET", "key", "value"], "OK");
    kill(&local.process(2));
    local.wait_for_output("replica 2 ended");
    local.answers(&["GET", "key"], "value");
    signal(&local.child, "INT");
    assert_eq!(ended(&mut local.child), Some(0));
    assert!(crate::common::contents(&temporary.0).is_empty(), "the data directory was removed");
    assert!(!runs(&local.process(1)) && !runs(&local.process(3)), "the replicas have ended");
}

#[test]
fn a_local_cluster_removes_its_data_when_its_terminal_closes() {
    let temporary = Temporary::new();
    let mut local = Local::start(port(), &[], &temporary.0);
    local.wait_for_output("Ctrl-C");
    // Both the shell and the kernel may send the signal.
    signal(&local.child, "HUP");
    signal(&local.child, "HUP");
    assert_eq!(ended(&mut local.child), Some(0));
    assert!(crate::common::contents(&temporary.0).is_empty(), "the data directory was removed");
}

#[test]
fn replicas_end_with_their_parent_process_and_requested_data_is_kept() {
    let temporary = Temporary::new();
    let data = temporary.path("data");
    let mut local = Local::start(port(), &["--data", &data], &temporary.0);
    local.answers(&["SET", "key", "value"], "OK");
    let processes: Vec<String> = (1..=3).map(|number| local.process(number)).collect();
    local.child.crash().expect("it is a child process");
    wait_until("the end of the replicas", || processes.iter().all(|process| !runs(process)));
    let again = Local::start(port(), &["--data", &data], &temporary.0);
    again.answers(&["GET", "key"], "value");
}

#[test]
fn a_local_cluster_without_free_ports_reports_each_replica_and_exits_with_3() {
    let temporary = Temporary::new();
    let port = port();
    let taken: Vec<TcpListener> =
        (0..3).map(|above| TcpListener::bind(("127.0.0.1", port + above)).expect("it was free")).collect();
    let mut local = Local::start(port, &[], &temporary.0);
    assert_eq!(ended(&mut local.child), Some(3));
    drop(taken);
    let output = local.wait_for_output("replica 3 ended");
    for number in 1..=3 {
        assert!(output.contains(&format!("replica {number} ended (exit status: 3)")), "{output}");
    }
    let last = output.lines().last().expect("there is output");
    assert!(last.ends_with("(exit status: 3)"), "no replica continues: {output}");
}
