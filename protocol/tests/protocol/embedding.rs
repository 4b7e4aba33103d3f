//! Nodes within the process of an application.

use crate::beacon::{Order, beacon};
use crate::monitoring::{client, get};
use crate::processes::{Site, wait_for};
use seedfast_protocol::prelude::*;
use seedfast_protocol::{FormatOptions, NodeError, ServeOptions};

fn formatted(site: &Site, node: u8, cluster: &str) -> ServeOptions {
    let data = site.path(&format!("node-{node}"));
    beacon().format_node(&FormatOptions::new(NodeId(node), &data).cluster(cluster).size(1 << 20)).unwrap();
    ServeOptions::new(data)
}

#[test]
fn several_nodes_run_in_one_process_and_end_on_their_own() {
    let site = Site::new();
    let options =
        [0, 1, 2].map(|node| formatted(&site, node, &site.cluster).metrics("127.0.0.1:0").set("orders", 7));
    let [first, second, third] = options.each_ref().map(|options| beacon().start_node(options).unwrap());
    wait_for("peers", || first.status().ok().filter(|status| status.ready && status.connected.len() == 2));
    assert_eq!(first.addresses().clients, Some(format!("127.0.0.1:{}", site.port + 1000)));
    assert!(second.metrics().unwrap().to_string().contains("\nbeacon_orders_total 7\n"));

    client(&site).call(&Order::Halt).unwrap_err();
    let halt = first.wait().unwrap_err();
    assert!(matches!(&halt, NodeError::Halted(why) if why.ends_with("halted: as requested")), "{halt}");
    assert_eq!(first.status().unwrap_err(), halt);
    assert_eq!(second.stop(), Ok(()));
    assert_eq!(second.status().unwrap_err(), NodeError::Stopped);
    assert_eq!(get(&third.addresses().metrics.unwrap(), "/livez"), "200 live\n");
    drop(third);
    for options in &options {
        assert_eq!(
            beacon().start_node(options).unwrap().status().unwrap().metrics["seedfast_incarnation"],
            2.0
        );
    }
}

#[test]
fn a_spare_joins_and_is_ready_once_it_is_a_member() {
    let site = Site::new();
    let [first, second] = [0, 1].map(|node| format!("127.0.0.1:{}", site.port + node));
    let _founder = beacon().start_node(&formatted(&site, 0, &format!("0={first}"))).unwrap();
    let options = FormatOptions::new(NodeId(1), site.path("spare")).join(&first, &second).size(1 << 20);
    beacon().format_node(&options).unwrap();
    let spare = beacon().start_node(&ServeOptions::new(site.path("spare"))).unwrap();
    wait_for("its recovery", || spare.status().ok()?.reason.filter(|why| why == "this node is not a member"));
    site.start_build("beacon", &format!("call --cluster 1={second} --id 1 --timeout 60s Members(1,[0,1])"))
        .ends(0, "()");
    wait_for("the decision", || {
        spare.status().ok().filter(|status| status.ready && status.members_version == 1)
    });
    site.start_build("beacon", &format!("status --cluster 0={first} --timeout 60s"))
        .ends(0, "2 of 2 members are ready");
}

#[test]
#[cfg(feature = "tokio")]
fn a_task_of_tokio_waits_for_the_end_without_blocking_its_thread() {
    let site = Site::new();
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
        let node = beacon().start_node(&formatted(&site, 0, &format!("0=127.0.0.1:{}", site.port))).unwrap();
        let ended = tokio::spawn(async move { node.ended().await });
        client(&site).into_tokio().call(&Order::Halt).await.unwrap_err();
        assert!(matches!(ended.await.unwrap(), Err(NodeError::Halted(_))));
    });
}

#[test]
fn wrong_options_and_a_panic_at_the_start_are_errors() {
    let site = Site::new();
    let options = formatted(&site, 0, &format!("0=127.0.0.1:{}", site.port));
    for (flag, part) in [
        ("--help", "unexpected argument '--help'"),
        ("--metrics=9100", "write host:port"),
        ("--tls-cert=own", "--tls-key"),
        ("--set=order=1", "its settings are orders"),
        ("--log=debug", "the whole process"),
        ("--data=missing", "missing does not exist"),
    ] {
        let error = beacon().start_node(&options.clone().flags([flag])).unwrap_err();
        assert!(
            matches!(&error, NodeError::Refused(why) if why.contains(part) && !why.contains('\n')),
            "{error}"
        );
    }
    let error = beacon().format_node(&FormatOptions::new(NodeId(0), site.path("node-0"))).unwrap_err();
    assert!(error.to_string().contains("already a data directory"), "{error}");
    let tally = Protocol::new("tally", 1, crate::processes::Tally::new);
    assert!(matches!(tally.start_node(&options), Err(NodeError::Panicked(why)) if why.contains("`factor`")));

    let node = beacon().start_node(&options).unwrap();
    wait_for("its recovery", || node.status().ok().filter(|status| status.ready));
    drop(node);
    let error = tally.setting("factor", 1, 1..=1).start_node(&options).unwrap_err();
    assert!(matches!(&error, NodeError::Refused(why) if why.contains("other types")), "{error}");
}

#[test]
fn a_full_recording_restarts_the_node_within_the_process() {
    let site = Site::new();
    let options = formatted(&site, 0, &format!("0=127.0.0.1:{}", site.port)).record(site.path("recordings"));
    let options = options.metrics("127.0.0.1:0").flags(["--record-limit=2MiB", "--record-restart=1"]);
    let node = beacon().start_node(&options).unwrap();
    wait_for("its recovery", || node.status().ok().filter(|status| status.ready));
    let (addresses, mut client) = (node.addresses(), client(&site));
    wait_for("a restart", || {
        let _ = client.call(&Order::Ignore("x".repeat(100_000)));
        node.status().ok().filter(|status| status.metrics["seedfast_incarnation"] > 1.0)
    });
    assert_eq!(node.addresses(), addresses);
    assert_eq!(node.stop(), Ok(()));
}

#[test]
#[cfg(target_os = "linux")]
fn a_node_leaves_the_process_of_its_application_as_it_was() {
    let site = Site::new();
    site.format(0);
    for runtime in ["unset SEEDFAST_RUNTIME", "export SEEDFAST_RUNTIME=portable"] {
        let mut shell = std::process::Command::new("sh");
        shell.args(["-c", &format!("ulimit -Sn 500; {runtime}; exec \"$0\" --own-flag {}", site.cluster)]);
        shell.arg(env!("CARGO_BIN_EXE_protocol-test-node")).env("PROTOCOL_BUILD", "application");
        site.spawn(shell.current_dir(site.path("")))
            .ends(0, "own hook: panicked at protocol/tests/program/beacon.rs");
    }
}

#[test]
fn main_keeps_a_subscriber_that_exists() {
    let site = Site::new();
    site.format(0);
    let mut node = site.start_build("subscribed", "serve --id 0 --with-parent");
    client(&site).call(&Order::Ignore(String::new())).unwrap();
    drop(node.process.stdin.take());
    assert_eq!(node.ends(0, ""), "");
}
