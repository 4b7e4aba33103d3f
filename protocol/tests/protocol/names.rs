//! Nodes, clients and tools with names that resolve late or slowly, and addresses that are not there yet.

use crate::processes::{Running, Site, wait_for};
use seedfast_node::launcher::signal;
use seedfast_testkit::names::{ABSENT_ADDRESS, TestResolver};

const LOOPBACK: &str = "127.0.0.1";
const NAMES: [&str; 3] = ["a.test", "b.test", "c.test"];

struct NamedSite {
    site: Site,
    resolver: TestResolver,
}

impl NamedSite {
    fn new() -> Self {
        let mut site = Site::new();
        site.cluster = [0, 1, 2]
            .map(|node| format!("{node}={}:{}", NAMES[usize::from(node)], site.port + node))
            .join(",");
        NamedSite { resolver: TestResolver::new(&site.path("names")), site }
    }

    fn start(&self, build: &str, line: &str) -> Running {
        let mut command = self.site.command(line);
        self.site.spawn(command.env("PROTOCOL_BUILD", build).env("LD_PRELOAD", self.resolver.library()))
    }

    fn serve_all(&self) -> [Running; 3] {
        NAMES.iter().for_each(|name| self.resolver.set(name, LOOPBACK, 0));
        (0..3).for_each(|node| self.site.format_with(node, ""));
        let nodes = [0, 1, 2].map(|node| self.start("beacon", &format!("serve --id {node}")));
        nodes.iter().for_each(|node| _ = node.prints(": ready"));
        nodes
    }
}

#[test]
fn each_listener_waits_for_its_name_and_for_its_address() {
    let named = NamedSite::new();
    named.site.format(0);
    let node = named.start("beacon", "serve --id 0 --listen clients.test:0 --metrics metrics.test:0");
    let waits = |whom: &str| node.prints(&format!("cannot listen for {whom} at"));
    assert!(waits("clients").contains("cannot resolve clients.test"));
    named.resolver.set("metrics.test", ABSENT_ADDRESS, 0);
    named.resolver.set("clients.test", LOOPBACK, 0);
    assert!(waits("monitoring clients").contains("the local address metrics.test:0 does not exist"));
    named.resolver.set("metrics.test", LOOPBACK, 0);
    assert!(waits("the other replicas").contains("cannot resolve a.test"));
    named.resolver.set("a.test", LOOPBACK, 0);
    node.prints(": ready");
}

#[test]
fn a_waiting_node_ends_on_request() {
    let named = NamedSite::new();
    named.site.format(0);
    let mut node = named.start("beacon", "serve --id 0 --with-parent");
    node.prints("cannot listen");
    drop(node.process.stdin.take());
    node.ends(0, "");
    let node = named.start("beacon", "serve --id 0");
    node.prints("cannot listen");
    signal(&node.process, "TERM").unwrap();
    node.ends(0, "");
}

#[test]
fn an_embedded_node_waits_for_its_address() {
    let named = NamedSite::new();
    named.site.format(0);
    named.resolver.set("a.test", LOOPBACK, 0);
    let application = named.start("embedder", "--metrics late.test:0");
    wait_for("a failed lookup", || named.resolver.has_failed("late.test").then_some(()));
    named.resolver.set("late.test", LOOPBACK, 0);
    application.ends(0, "Ok(NodeAddresses");
}

#[test]
fn lookups_that_outlast_an_attempt_stop_no_client_and_no_tool() {
    let named = NamedSite::new();
    let _nodes = named.serve_all();
    NAMES.iter().for_each(|name| named.resolver.set(name, LOOPBACK, 4));
    let join = format!("--join a.test:{} --address {LOOPBACK}:1 --timeout 60s", named.site.port);
    let mut programs = vec![
        (named.start("beacon", "call Ignore(\"\") --cluster CLUSTER --timeout 60s"), ""),
        (named.start("beacon", &format!("format --id 3 --size 1MiB {join}")), "of cluster"),
    ];
    if cfg!(feature = "tokio") {
        programs.push((named.start("tokio-caller", "CLUSTER"), "Ok(())"));
    }
    let status = named.start("beacon", "status --cluster CLUSTER --id 0 --json");
    programs.into_iter().for_each(|(program, part)| _ = program.ends(0, part));
    assert_eq!(status.prints("\"reachable\": "), "true,");
}

#[test]
fn a_lookup_that_hangs_holds_no_call_beyond_its_timeout_or_from_another_node() {
    let named = NamedSite::new();
    let _nodes = named.serve_all();
    named.resolver.set("a.test", LOOPBACK, 3600);
    named.start("beacon", "call Ignore(\"\") --cluster CLUSTER --timeout 60s").ends(0, "");
    if cfg!(feature = "tokio") {
        named.start("tokio-caller", "CLUSTER").ends(0, "Ok(())");
    }
    let only_first = format!("--cluster 0=a.test:{} --timeout 300ms", named.site.port);
    named
        .start("beacon", &format!("call Halt {only_first}"))
        .ends(1, "the lookup of its name has not finished");
    named.start("beacon", &format!("status {only_first}")).prints("the lookup of its name has not finished");
}
