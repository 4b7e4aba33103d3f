//! Runs a replica on loopback, and collects the names of its `INFO`, status, metrics and log, and of the offline tools.

use super::json;
use super::names::NameCollector;
use crate::{TaskError, TaskResult, cannot, failed, shell};
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

/// How long the replica may take for each step on a busy machine.
const PATIENCE: Duration = Duration::from_secs(60);

/// A replica's process, which is killed when this is dropped.
struct RunningReplica(Child);

impl Drop for RunningReplica {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

fn unavailable(error: io::Error) -> TaskError {
    TaskError::Cannot(format!("a replica cannot be run on loopback: {error}"))
}

/// Sends a request, and returns everything that is received until the replica closes the connection.
fn exchange(port: u16, request: &str) -> io::Result<String> {
    let (mut stream, mut reply) = (TcpStream::connect(("127.0.0.1", port))?, String::new());
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.write_all(request.as_bytes())?;
    stream.read_to_string(&mut reply).map(|_| reply)
}

fn resp(port: u16, command: &str) -> io::Result<String> {
    let words: Vec<String> =
        command.split(' ').map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
    exchange(port, &format!("*{}\r\n{}*1\r\n$4\r\nQUIT\r\n", words.len(), words.concat()))
}

/// Returns what stands before the colon in each line.
fn keys(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter_map(|line| Some(line.split_once(':')?.0))
}

pub(super) fn collect(collector: &mut NameCollector<'_>) -> TaskResult {
    let listeners = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0"));
    let ports = listeners.iter().flatten().filter_map(|listener| Some(listener.local_addr().ok()?.port()));
    let [peers, clients, metrics] = ports.collect::<Vec<_>>()[..] else {
        return cannot("a replica cannot be run: loopback has no free ports");
    };
    let member = format!("--id 1 --cluster 1=127.0.0.1:{peers}/{clients} --data data");
    shell::text(&mut collector.command(&format!("seedfast-kv format {member} --size 16MiB")))?;
    let log = collector.directory.join("log");
    let mut serve = collector
        .command(&format!("seedfast-kv serve {member} --metrics 127.0.0.1:{metrics} --log-format json"));
    serve.stdout(Stdio::null()).stderr(std::fs::File::create(&log).map_err(unavailable)?);
    drop(listeners);
    let mut replica = RunningReplica(serve.spawn().map_err(unavailable)?);
    let mut until = |what: &str, holds: &dyn Fn() -> bool| {
        let deadline = Instant::now() + PATIENCE;
        while !holds() {
            if Instant::now() > deadline || !matches!(replica.0.try_wait(), Ok(None)) {
                return failed(format!("the replica did not {what}:\n{}", shell::read(&log)?));
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        Ok(())
    };
    let is_accepted = |command| resp(clients, command).is_ok_and(|reply| reply.starts_with(['+', '$']));
    let is_logged = |field| shell::read(&log).is_ok_and(|log| log.contains(field));
    until("accept a write", &|| is_accepted("SET before 1"))?;
    // Changes of status are logged when they are sampled, so each has to be awaited.
    until("log that it leads", &|| is_logged("\"ballot\":"))?;
    until("take a snapshot", &|| is_accepted("SEEDFAST SNAPSHOT"))?;
    until("log its snapshot", &|| is_logged("\"slot\":"))?;
    until("accept a write", &|| is_accepted("SET after 1"))?;

    for command in ["INFO", "CLUSTER INFO", "SEEDFAST STATUS"] {
        let reply = resp(clients, command).map_err(unavailable)?;
        collector.names.extend(keys(&reply).map(|key| format!("reply {command}: {key}")));
    }
    let page = exchange(metrics, "GET /metrics HTTP/1.0\r\n\r\n").map_err(unavailable)?;
    let types = page.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    collector.names.extend(types.map(|metric| format!("metric {metric}")));
    if collector.names.contains("command seedfast-kv status") {
        collector.json_of(&format!("seedfast-kv status --server 127.0.0.1:{clients}"))?;
    }
    drop(replica);
    for line in shell::read(&log)?.lines().filter(|line| line.starts_with('{') && line.ends_with('}')) {
        // Warnings depend on the machine.
        let message = json(line, "a line of the log")?;
        if message["level"] == "INFO" {
            collector.fields("log", &message);
        }
    }
    collector.json_of("seedfast-kv inspect data --records --json")?;
    collector.json_of("seedfast-kv verify data --json").map(drop)
}
