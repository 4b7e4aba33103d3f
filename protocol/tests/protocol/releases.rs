//! The data directories that the template of `seedfast new` has written with an earlier release (`dev/fixtures/`).

use crate::processes::{Site, wait_for};
use seedfast_testkit::fixtures;

#[test]
fn the_template_serves_the_cluster_that_it_stored_with_release_0_1_6() {
    let site = Site::new();
    fixtures::extract("0.1.6/examples.tar.gz", &site.path(""));
    let serve = |node| format!("serve --with-parent --data template/{node} --cluster CLUSTER");
    let nodes = [0, 1, 2].map(|node| site.start_build("template", &serve(node)));
    nodes.iter().for_each(|node| _ = node.prints("listening"));
    for (request, expected) in [
        ("Get(1)", "Value(Some(5))"),
        ("Get(2)", "Value(Some(7))"),
        ("Put(1,6)", "Written"),
        ("Get(1)", "Value(Some(6))"),
    ] {
        let mut call = site.command(&format!("call --cluster CLUSTER {request}"));
        call.env("PROTOCOL_BUILD", "template");
        let response = wait_for("a response from a majority", || {
            let response = String::from_utf8(call.output().ok()?.stdout).ok()?;
            (!["", "NoMajority"].contains(&response.trim())).then_some(response)
        });
        assert_eq!(response.trim(), expected);
    }
}
