//! One contract for both worlds: whatever a protocol meets on real processes, it meets in some default seed.

#[path = "../program/surveyor.rs"]
mod surveyor;

use crate::processes::{Site, wait_for};
use seedfast_node::launcher::{PATIENCE, signal};
use seedfast_protocol::Client;
use seedfast_protocol::prelude::*;
use seedfast_sim::World;
use seedfast_sim::trace::NoTrace;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use surveyor::SurveyRequest::{Facts, FactsAfter, Fill};
use surveyor::Surveyor;

fn client(site: &Site, node: u16) -> Client<Surveyor> {
    Client::new("tally", &format!("{node}=127.0.0.1:{}", site.port + node)).unwrap().with_timeout(PATIENCE)
}

/// Waits until a node has met a fact, and returns all of its facts.
fn facts_with(site: &Site, node: u16, fact: &str) -> BTreeSet<String> {
    wait_for(fact, || {
        client(site, node).call(&Facts).ok().filter(|facts| facts.iter().any(|met| met.starts_with(fact)))
    })
}

fn real_facts() -> BTreeSet<String> {
    let site = Site::new();
    let receiver = site.serve_build("surveyor", 1, "");
    let sender = site.serve_build("surveyor", 0, "--record recordings");
    facts_with(&site, 1, "message of 9 bytes, own false");
    assert!(client(&site, 0).call(&Fill(0)).unwrap().contains("room for several messages true"));
    let mut facts = facts_with(&site, 1, "message of 1048576 bytes");
    facts.extend(facts_with(&site, 0, "writable"));
    facts.extend(facts_with(&site, 0, "closed"));
    assert!(!sender.output().contains("dropped"), "{}", sender.output());
    client(&site, 0).call(&Fill(3)).unwrap();
    sender.prints("the queue towards node 1 is full");
    // A kill would lose the last 100 ms of the recording, which may be all of it.
    signal(&sender.process, "TERM").unwrap();
    sender.ends(0, "");
    drop(receiver);
    site.start_build("surveyor", "replay recordings").ends(0, "SAME");
    let _restarted = site.serve_build("surveyor", 1, "");
    facts.extend(facts_with(&site, 1, "incarnation 2"));
    facts
}

#[test]
fn seeds_show_a_protocol_all_that_real_processes_do() {
    let unmet = Arc::new(Mutex::new(real_facts()));
    let survey = |request| {
        let unmet = unmet.clone();
        let workload = ClientWorkload::unchecked(move |_| Clone::clone(&request)).operations(2);
        Protocol::new("survey", 2, |_| Surveyor::default()).clients(1, workload).invariant(
            "facts",
            move |nodes: &[&Surveyor]| {
                unmet.lock().unwrap().retain(|fact| !nodes.iter().any(|node| node.facts.contains(fact)));
                true
            },
        )
    };
    for seed in 0..1000 {
        // Large messages are slow, so only the first seeds send them.
        let scenario = survey(if seed < 4 { Fill(0) } else { Facts });
        let plan = scenario.plan(seed);
        let outcome =
            World::new().run(seed, &plan.schedule, &mut *scenario.scene(&plan, seed).unwrap(), &mut NoTrace);
        assert!(outcome.broken.is_none(), "seed {seed}: {:?}", outcome.broken);
        if unmet.lock().unwrap().is_empty() {
            return;
        }
    }
    panic!("no seed shows {unmet:?}");
}

#[test]
fn a_response_after_the_timeout_of_its_attempt_completes_the_call() {
    let site = Site::new();
    let _node = site.serve_build("surveyor", 0, "");
    let mut client = client(&site, 0).with_attempt_timeout(Duration::from_millis(200).into());
    assert!(client.call(&FactsAfter(700)).is_ok());
}
