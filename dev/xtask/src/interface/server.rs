//! Runs a replica on loopback, and collects the names of its `INFO`, status, metrics and log, and of the offline tools.

use super::json;
use super::names::NameCollector;
use crate::{TaskError, TaskResult, failed};
use seedfast_kv::resp::answer::RespValue;
use seedfast_server::launcher::{LoopbackCluster, PortPool, http_get, loopback};
use std::io;

fn unavailable(error: io::Error) -> TaskError {
    TaskError::Cannot(format!("a replica cannot be run on loopback: {error}"))
}

/// Returns the text of the reply to a command, unless that is an error.
fn reply(cluster: &LoopbackCluster, command: &str) -> io::Result<String> {
    match cluster.request(0, &Vec::from_iter(command.split(' ')))? {
        RespValue::Line(text) => Ok(text),
        RespValue::Bytes(text) => Ok(String::from_utf8_lossy(&text).into_owned()),
        other => Err(io::Error::other(format!("the reply to {command} is {other:?}"))),
    }
}

/// Returns what stands before the colon in each line.
fn keys(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter_map(|line| Some(line.split_once(':')?.0))
}

pub(super) fn collect(collector: &mut NameCollector<'_>) -> TaskResult {
    let program = collector.binaries.join("seedfast-kv");
    let mut cluster =
        LoopbackCluster::new(&program, &collector.directory, PortPool::TOOLS, [1]).map_err(unavailable)?;
    cluster.nodes[0].data = "data".into();
    let (clients, metrics) = (cluster.nodes[0].clients, cluster.nodes[0].metrics);
    cluster.format(0, "16MiB", &[]).map_err(unavailable)?;
    cluster.serve(0, &["--metrics", &loopback(metrics), "--log-format", "json"]).map_err(unavailable)?;
    let mut replica = cluster.nodes[0].child.take().expect("it was started");
    let mut until = |what: &str, holds: &dyn Fn() -> bool| {
        let has_held = || if holds() { Some(true) } else { replica.try_wait().ok()?.map(|_| false) };
        match cluster.wait(what, has_held) {
            Ok(true) => Ok(()),
            _ => failed(format!("the replica did not {what}:\n{}", cluster.log(0))),
        }
    };
    let is_accepted = |command| reply(&cluster, command).is_ok();
    let is_logged = |field| cluster.log(0).contains(field);
    until("accept a write", &|| is_accepted("SET before 1"))?;
    // Changes of status are logged when they are sampled, so each has to be awaited.
    until("log that it leads", &|| is_logged("\"ballot\":"))?;
    until("take a snapshot", &|| is_accepted("SEEDFAST SNAPSHOT"))?;
    until("log its snapshot", &|| is_logged("\"slot\":"))?;
    until("accept a write", &|| is_accepted("SET after 1"))?;

    for command in ["INFO", "CLUSTER INFO", "SEEDFAST STATUS"] {
        // An older build may lack the command. If this one does, its names are reported as missing.
        let reply = reply(&cluster, command).unwrap_or_default();
        collector.names.extend(keys(&reply).map(|key| format!("reply {command}: {key}")));
    }
    let (_, page) = http_get(metrics, "/metrics").map_err(unavailable)?;
    let types = page.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    collector.names.extend(types.map(|metric| format!("metric {metric}")));
    if collector.names.contains("command seedfast-kv status") {
        collector.json_of(&format!("seedfast-kv status --server 127.0.0.1:{clients}"))?;
    }
    drop(replica);
    for line in cluster.log(0).lines().filter(|line| line.starts_with('{') && line.ends_with('}')) {
        // Warnings depend on the machine.
        let message = json(line, "a line of the log")?;
        if message["level"] == "INFO" {
            collector.fields("log", &message);
        }
    }
    collector.json_of("seedfast-kv inspect data --records --json")?;
    collector.json_of("seedfast-kv verify data --json").map(drop)
}
