//! The texts of `INFO`, `SEEDFAST STATUS` and `/metrics`.

use super::service::{COUNTERS, RespService};
use alloc::string::String;
use core::fmt::Write;
use seedfast_core::MetricWriter;

/// The Redis version that this server reports, because clients choose features by it.
pub(super) const REDIS_VERSION: &str = "7.0.0";

type AppendLines = fn(&RespService, &mut String);

/// Returns the text of `INFO` with the sections in `wanted`, or with all sections if it is empty.
pub fn info<'a>(service: &RespService, wanted: impl ExactSizeIterator<Item = &'a [u8]> + Clone) -> String {
    let mut text = String::new();
    let all = |word: &[u8]| {
        ["all", "default", "everything"].into_iter().any(|name| word.eq_ignore_ascii_case(name.as_bytes()))
    };
    let is_wanted = |name: &str| {
        wanted.len() == 0
            || wanted.clone().any(|word| all(word) || word.eq_ignore_ascii_case(name.as_bytes()))
    };
    let sections: [(&str, AppendLines); 5] = [
        ("Server", server),
        ("Clients", clients),
        ("Stats", stats),
        ("Replication", replication),
        ("Cluster", |_, text| line(text, "cluster_enabled", 1)),
    ];
    for (name, append) in sections {
        if is_wanted(name) {
            head(&mut text, name);
            append(service, &mut text);
        }
    }
    service.each_section(|name, append| {
        if is_wanted(name) {
            head(&mut text, name);
            append(&mut text);
        }
    });
    text
}

fn head(text: &mut String, name: &str) {
    if !text.is_empty() {
        text.push_str("\r\n");
    }
    let _ = write!(text, "# {name}\r\n");
}

fn line(text: &mut String, name: &str, value: impl core::fmt::Display) {
    // Writing into a string cannot fail.
    let _ = write!(text, "{name}:{value}\r\n");
}

fn server(service: &RespService, text: &mut String) {
    let settings = service.settings();
    line(text, "redis_version", REDIS_VERSION);
    line(text, "redis_mode", "cluster");
    line(text, "seedfast_version", settings.version);
    line(text, "seedfast_node", settings.node.0);
    line(text, "arch_bits", usize::BITS);
    if let Some(me) = service.member(settings.node) {
        line(text, "tcp_port", me.port);
    }
    let uptime = service.uptime();
    line(text, "uptime_in_seconds", uptime);
    line(text, "uptime_in_days", uptime / 86_400);
}

fn clients(service: &RespService, text: &mut String) {
    line(text, "connected_clients", service.connected());
}

fn stats(service: &RespService, text: &mut String) {
    for (counter, name, _) in COUNTERS {
        let _ = write!(text, "total_{name}:{}\r\n", service.count(*counter));
    }
}

fn replication(service: &RespService, text: &mut String) {
    let others = service.members().len().saturating_sub(1);
    if service.leads() {
        line(text, "role", "master");
        line(text, "connected_slaves", others);
        return;
    }
    line(text, "role", "slave");
    match service.leader(service.settings().groups.first).and_then(|leader| service.member(leader)) {
        Some(leader) => {
            line(text, "master_host", &leader.host);
            line(text, "master_port", leader.port);
            line(text, "master_link_status", "up");
        }
        None => line(text, "master_link_status", "down"),
    }
    line(text, "connected_slaves", 0);
}

/// Returns the text of `SEEDFAST STATUS`, human-readable `word: value` lines.
pub fn status(service: &RespService) -> String {
    let settings = service.settings();
    let mut text = String::new();
    let role = match (service.leads(), service.leader(settings.groups.first)) {
        (true, _) => "leader",
        (false, Some(_)) => "follower",
        (false, None) => "no leader known",
    };
    let _ = writeln!(text, "node: {}", settings.node.0);
    let _ = writeln!(text, "cluster: {:032x}", settings.cluster.0);
    let _ = writeln!(text, "role: {role}");
    for member in service.members().iter() {
        let leads = if settings.groups.iter().any(|group| service.leader(group.id) == Some(member.node)) {
            ", leads"
        } else {
            ""
        };
        let _ = writeln!(text, "member {}: {}:{}{leads}", member.node.0, member.host, member.port);
    }
    let _ = match service.ready() {
        Ok(()) => writeln!(text, "ready: yes"),
        Err(why) => writeln!(text, "ready: no, {why}"),
    };
    let _ = writeln!(text, "uptime: {} s", service.uptime());
    let _ = writeln!(text, "clients: {}", service.connected());
    for (counter, name, _) in COUNTERS {
        let _ = writeln!(text, "{}: {}", name.replace('_', " "), service.count(*counter));
    }
    service.each_status(&mut text);
    text
}

/// Returns the store's part of `/metrics`, in Prometheus's format.
pub fn metrics(service: &RespService) -> String {
    let mut text = String::new();
    for (counter, name, help) in COUNTERS {
        let name = ["seedfast_", name, "_total"].concat();
        MetricWriter::begin(&mut text, &name, "counter", help).sample(&[], service.count(*counter));
    }
    MetricWriter::begin(
        &mut text,
        "seedfast_leads",
        "gauge",
        "Whether this node considers itself the leader.",
    )
    .sample(&[], u8::from(service.leads()));
    service.each_metric(&mut text);
    text
}
