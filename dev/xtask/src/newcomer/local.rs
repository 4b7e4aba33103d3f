//! Checks that `seedfast-kv local` serves clients and stops on request.

use crate::{TaskError, TaskResult, cannot, failed, shell};
use seedfast_kv::resp::answer::RespValue;
use seedfast_torture::RespConnection;
use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// The client port of the first replica, unless `--port` is given.
const DEFAULT_PORT: u16 = 6379;
const REPLICAS: u16 = 3;
/// Distance from the ports for clients up to those for peers.
const PEERS_ABOVE: u16 = 10_000;
/// Maximum time for an election, and for the cluster to stop.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The process of `local`, which is killed on drop. Its replicas end with it.
struct LocalProcess(Child);

impl Drop for LocalProcess {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Runs `command`, which ends in `local`, sends PING, SET and GET to the cluster, and stops it with SIGTERM.
pub(super) fn check(command: &mut Command) -> TaskResult {
    // A developer's machine may well run Redis, which must not receive these requests.
    let Some(port) = std::iter::once(DEFAULT_PORT).chain((16_000..17_000).step_by(10)).find(are_free) else {
        return cannot("no ports are free for a local cluster");
    };
    if port != DEFAULT_PORT {
        command.args(["--port", &port.to_string()]);
    }
    let line = shell::line(command);
    eprintln!("$ {line}");
    let started = command.stdout(Stdio::piped()).spawn();
    let mut process = LocalProcess(
        started.map_err(|error| TaskError::Cannot(format!("`{line}` cannot be started: {error}")))?,
    );
    let mut printed =
        BufReader::new(process.0.stdout.take().expect("it is a pipe")).lines().map_while(Result::ok);
    let Some(advice) = printed.find_map(|line| line.strip_prefix("connect with: ").map(str::to_owned)) else {
        return failed(format!("`{line}` ended before it printed how to connect"));
    };
    if !advice.ends_with(&format!(" {port}")) {
        return failed(format!("`{line}` should serve port {port}, but recommends `{advice}`"));
    }
    request(port, "PING", &RespValue::Line("PONG".into()))?;
    request(port, "SET greeting hello", &RespValue::Line("OK".into()))?;
    request(port, "GET greeting", &RespValue::Bytes(b"hello".into()))?;
    shell::text(shell::command("sh").args(["-c", &format!("kill -TERM {}", process.0.id())]))?;
    match poll(|| process.0.try_wait().ok().flatten()) {
        Some(status) if status.success() => {
            println!("the cluster served PING, SET and GET, and ended on SIGTERM")
        }
        Some(status) => return failed(format!("`{line}` ended with {status} on SIGTERM")),
        None => return failed(format!("`{line}` still runs {TIMEOUT:?} after SIGTERM")),
    }
    Ok(())
}

/// Whether no process listens on any port of a cluster whose first one is `first`.
fn are_free(first: &u16) -> bool {
    let mut ports = (*first..first + REPLICAS).flat_map(|port| [port, port + PEERS_ABOVE]);
    ports.all(|port| TcpListener::bind(("127.0.0.1", port)).is_ok())
}

/// Sends a request to the replicas in turn until one accepts it, and compares the reply. Followers reply with errors.
fn request(first: u16, request: &str, expected: &RespValue) -> TaskResult {
    let words: Vec<&[u8]> = request.split(' ').map(str::as_bytes).collect();
    let (mut ports, mut last) = ((first..first + REPLICAS).cycle(), None);
    poll(|| {
        let deadline = Instant::now() + Duration::from_secs(5);
        let reply =
            RespConnection::open(ports.next()?, deadline).and_then(|mut to| to.words(&words, deadline));
        matches!(last.insert(reply), Ok(reply) if !matches!(reply, RespValue::Error(_))).then_some(())
    });
    match last {
        Some(Ok(reply)) if reply == *expected => Ok(()),
        last => {
            failed(format!("the reply to `{request}` should be {expected:?}, but the last one was {last:?}"))
        }
    }
}

/// Repeats an attempt until it has a result, for at most [`TIMEOUT`].
fn poll<T>(mut attempt: impl FnMut() -> Option<T>) -> Option<T> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let result = attempt();
        if result.is_some() || Instant::now() >= deadline {
            return result;
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}
