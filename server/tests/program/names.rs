//! Replicas with names that resolve late, and with addresses or devices that are not there yet.

use crate::common::{Cluster, assert_contains, encoded, ended, program, signal, until};
use seedfast_core::NodeId;
use seedfast_runtime_real::{check_rdma, has_rdma_library};
use seedfast_server::client::Client;
use seedfast_server::launcher::{ChildProcess, PATIENCE};
use seedfast_testkit::names::{ABSENT_ADDRESS, TestResolver};
use seedfast_testkit::skip::leave_out;
use std::fs;
use std::process::Command;

/// Starts the only replica, and returns once its log has `cause`.
#[track_caller]
fn serve_until(cluster: &Cluster, mut program: Command, flags: &[&str], cause: &str) -> ChildProcess {
    let log = cluster.directory.file("waiting.log", b"");
    program.args(["serve", "--data", &cluster.nodes[0].data]).args(flags);
    let replica = ChildProcess::spawn(&mut program, log.as_ref()).unwrap();
    until(cause, || fs::read_to_string(&log).ok().filter(|text| text.contains(cause)));
    replica
}

#[test]
fn each_listener_waits_for_its_name() {
    let cluster = Cluster::formatted(1);
    let resolver = TestResolver::new(&cluster.directory.0.join("names"));
    for (number, flag) in ["--listen", "--listen-peers", "--native", "--metrics"].into_iter().enumerate() {
        let (mut program, name) = (program(), format!("host{number}.test"));
        program.env("LD_PRELOAD", resolver.library());
        let cause = format!("cannot resolve {name}");
        let _replica = serve_until(&cluster, program, &[flag, &format!("{name}:0")], &cause);
        resolver.set(&name, "127.0.0.1", 0);
        let log = || fs::read_to_string(cluster.directory.path("waiting.log")).unwrap();
        until("its start", || log().contains("the replica starts").then_some(()));
    }
}

#[test]
fn a_replica_that_waits_for_its_address_ends_on_request() {
    let cluster = Cluster::formatted(1);
    let address = format!("{ABSENT_ADDRESS}:7000");
    let cause = format!("the local address {address} does not exist");
    let mut replica = serve_until(&cluster, program(), &["--listen", &address], &cause);
    signal(&replica, "TERM");
    assert_eq!(ended(&mut replica), Some(0));
}

#[test]
fn a_replica_that_requires_rdma_waits_for_a_device() {
    if !has_rdma_library() || check_rdma().is_ok() {
        return leave_out("this machine lacks the library of RDMA, or has a device");
    }
    let cluster = Cluster::formatted(1);
    let mut replica = serve_until(&cluster, program(), &["--rdma", "require"], "no RDMA device");
    signal(&replica, "TERM");
    assert_eq!(ended(&mut replica), Some(0));
}

#[test]
fn a_native_client_outlasts_slow_lookups() {
    const PORT: &str = "SEEDFAST_TEST_NATIVE_PORT";
    if let Ok(port) = std::env::var(PORT) {
        let mut client = Client::new(vec![(NodeId(1), format!("slow.test:{port}"))]);
        client.command(&encoded(&seedfast_kv::Command::Get { key: b"key" }), PATIENCE).unwrap();
        return;
    }
    let cluster = Cluster::start(1);
    let resolver = TestResolver::new(&cluster.directory.0.join("names"));
    resolver.set("slow.test", "127.0.0.1", 2);
    // Only a new process can have another resolver, so this test runs itself.
    let mut itself = Command::new(std::env::current_exe().unwrap());
    itself.args(["--exact", "names::a_native_client_outlasts_slow_lookups"]);
    let output =
        itself.env("LD_PRELOAD", resolver.library()).env(PORT, cluster.nodes[0].native.to_string()).output();
    assert_contains(&String::from_utf8_lossy(&output.unwrap().stdout), &["ok. 1 passed"]);
}
