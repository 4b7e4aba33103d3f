//! `show --otlp` for what `serve --record` has written.

use crate::connections::{framed, send};
use crate::processes::{Request, Site, wait_for};
use seedfast_boundary::SessionId;
use seedfast_runtime::frame::put_request;
use seedfast_testkit::otlp::read_traces;
use std::fs;

#[test]
fn responses_out_of_order_twice_or_never_are_paired_and_data_stays_out() {
    let site = Site::new();
    let node = site.serve(0, "--record all");
    site.client().call(&Request::Add { amount: 4242 }).unwrap();
    let text = Request::Length("Confidential".into());
    let mut bytes = framed(&[Request::Hold, Request::Hold, Request::Twice, text, Request::Release]);
    put_request(&mut bytes, SessionId::NONE, 6, b"no request");
    let _stream = send(site.port + 1000, &bytes);
    wait_for("the recorded responses", || {
        let output = site.command("replay -v all").output().unwrap();
        // The response to the last request has 17 bytes.
        String::from_utf8_lossy(&output.stdout).contains(", 17 bytes").then_some(())
    });
    site.client().call(&Request::Panic).unwrap_err();
    node.ends(3, "as requested");

    let exchanges = |flags: &str| {
        site.expect(&format!("show {flags} all --otlp traces.jsonl"), 0, "no response  2 traces");
        let traces = read_traces(site.path("traces.jsonl"));
        let roots =
            traces.iter().map(|trace| &trace.root).filter(|root| root.get("response") != Some("NotPrimary"));
        let mut lines: Vec<_> = roots
            .map(|root| format!("{} {}", root.get("request").unwrap(), root.get("response").unwrap_or("-")))
            .collect();
        lines.sort();
        (lines.join(", "), fs::read_to_string(site.path("traces.jsonl")).unwrap())
    };
    let (lines, text) = exchanges("");
    assert_eq!(
        lines,
        "Add Number, Hold -, Hold Done, Length Number, Panic -, Release Number, Twice Done, request response"
    );
    assert!(
        !text.contains("Confidential") && !text.contains("the sum") && !text.contains("\"log\""),
        "{text}"
    );
    let (lines, text) = exchanges("--values");
    assert!(lines.starts_with(
        "Add { amount: 4242 } Number(4242), Hold -, Hold Done, Length(\"Confidential\") Number(12)"
    ));
    assert!(text.contains("the sum is 4242"), "{text}");

    site.expect("show all --values", 2, "--otlp");
    site.expect("show all --otlp other.jsonl --from 1s", 2, "cannot be used with");
    site.expect("show --otlp all/n0-000001.rec all", 2, "is a recording");
}
