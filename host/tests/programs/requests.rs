//! What the evidence says about faults: whether they met a request, and whether they had an effect.

use crate::{MILLI, NODE_0, calm, crash_in_write, sleep};
use seedfast_host::prelude::*;
use seedfast_sim::trace::NoTrace;
use seedfast_sim::{Fault, Loss, Outcome, RunRequest, Timed};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};

/// Runs a cluster with this fault at each of these times in milliseconds.
fn outcome(cluster: &Cluster, fault: &Fault, times: &[u64]) -> Outcome {
    let mut plan = cluster.plan(1);
    plan.schedule.faults.extend(times.iter().map(|at| Timed { at: at * MILLI, fault: fault.clone() }));
    plan.schedule.faults.sort_by_key(|timed| timed.at);
    let outcome =
        cluster.executor().unwrap().execute(RunRequest::whole(1, &plan), &mut NoTrace).unwrap().outcome;
    assert!(outcome.broken.is_none());
    outcome
}

/// Replies to each byte after a second.
fn slow_server() {
    let (mut client, _) = TcpListener::bind("0.0.0.0:1").unwrap().accept().unwrap();
    while client.read_exact(&mut [0]).is_ok() {
        sleep(1_000);
        client.write_all(b"!").unwrap();
    }
}

/// Has a request in flight in its second and its sixth second.
fn client() {
    sleep(1_000);
    let mut server = TcpStream::connect("db:1").unwrap();
    for pause in [3_000, 0] {
        server.write_all(b"?").unwrap();
        server.read_exact(&mut [0]).unwrap();
        sleep(pause);
    }
}

#[test]
fn only_a_fault_during_a_request_has_met_one() {
    let printing = || {
        sleep(2_000);
        println!("[history] a write 1");
        sleep(2_000);
        println!("[history] a ok");
        sleep(3_000);
    };
    let server = || calm().programs("db", 1, slow_server);
    for (cluster, in_flight) in [
        (server().clients("user", 1, client), 2),
        (server().test("user", client), 2),
        (server().clients("user", 1, printing), 1),
    ] {
        let pause = Fault::Pause { target: NODE_0, lasts: MILLI, sampled: false };
        let evidence = outcome(&cluster, &pause, &[1_600, 3_500, 4_600, 5_600]).evidence;
        let counts = evidence.subjects()["faults"].counts();
        assert_eq!((counts["met a client at work"], counts["met a request in flight"]), (4, in_flight));
    }
}

#[test]
fn a_crash_within_a_write_counts_as_an_effect() {
    let writer = || {
        loop {
            std::fs::write("log", "entry").unwrap();
            sleep(500);
        }
    };
    for (loss, effect) in [(Loss::Process, "crash"), (Loss::Power, "power-loss")] {
        let fault = crash_in_write(loss, 1, false);
        let effects = outcome(&calm().programs("db", 1, writer), &fault, &[1_000]).effects;
        assert_eq!(effects.get(effect), Some(&1), "{effects:?}");
    }
}
