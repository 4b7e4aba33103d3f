//! Faults at one request, and the latency between regions.

use super::*;
use seedfast_sim::{ProgramFault, RequestDeviation, RequestFault, RequestPlace};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Instant;

/// The first connection that a node opens.
const STREAM: u64 = 0x1_8001;

/// Replies to two pipelined requests of one byte with one write, and closes the connection.
fn server() {
    for mut stream in TcpListener::bind("0.0.0.0:7").unwrap().incoming().flatten() {
        let mut requests = String::new();
        let result = (&stream).take(2).read_to_string(&mut requests);
        println!("got {requests}");
        if result.is_ok() && stream.write_all(requests.to_uppercase().as_bytes()).is_ok() {
            println!("replied");
        }
    }
}

fn call(host: &str) {
    sleep(10);
    let start = Instant::now();
    let mut stream = TcpStream::connect((host, 7)).unwrap();
    stream.write_all(b"ab").unwrap();
    let mut replies = String::new();
    let error = stream.read_to_string(&mut replies).err().map(|error| error.kind());
    let seconds = start.elapsed().as_secs();
    sleep(10);
    println!("read [{replies}] {error:?} after {seconds} s");
}

/// Returns the lines of a run with a fault at the second request, and whether that was injected.
fn with_fault(cluster: &Cluster, fault: RequestFault, stream: u64) -> (String, bool) {
    let mut plan = cluster.plan(1);
    let caller = plan.schedule.nodes - 1;
    let place = RequestPlace { caller, server: 0, stream, request: 1, reply: 1 };
    let deviation = RequestDeviation { fault, place, label: Default::default() };
    plan.schedule.faults.push(ProgramFault::Request(deviation).timed(0, caller));
    let output = cluster.executor().unwrap().execute(RunRequest::whole(1, &plan), &mut seedfast_sim::NoTrace);
    (execute(cluster, 1, &plan).printed().join("; "), output.unwrap().outcome.activity.injected.is_some())
}

#[test]
fn a_fault_cuts_its_stream_at_the_exact_byte() {
    let patient = || calm().settle(Duration::from_secs(2_000));
    let remote = patient().programs("db", 1, server).clients("app", 1, || call("db"));
    let local = patient().test("app", || {
        std::thread::spawn(server);
        call("127.0.0.1");
    });
    let usual = "got ab; replied; read [AB] None after 0 s";
    for cluster in [&remote, &local] {
        for (fault, lines) in [
            (RequestFault::LostRequest, "got a; read [] Some(ConnectionReset) after 0 s"),
            (RequestFault::LostReply, "got ab; replied; read [A] Some(ConnectionReset) after 0 s"),
            // That is longer than any timeout of TCP.
            (RequestFault::HeldReply(1_000_000 * MILLI), "got ab; replied; read [AB] None after 1000 s"),
        ] {
            assert_eq!(with_fault(cluster, fault, STREAM), (lines.to_owned(), true));
            assert_eq!(with_fault(cluster, fault, STREAM + 1), (usual.to_owned(), false));
        }
    }
    assert_eq!(with_fault(&remote, RequestFault::ServerKilled, STREAM).0, "got ab; read [A] None after 0 s");
    assert_eq!(
        with_fault(&remote, RequestFault::CallerKilled, STREAM).0,
        format!("got ab; replied; {usual}")
    );
}

#[test]
fn a_kill_within_a_node_takes_both_ends() {
    let cluster = calm().programs("app", 1, || {
        std::thread::spawn(server);
        call("127.0.0.1");
    });
    for fault in [RequestFault::ServerKilled, RequestFault::CallerKilled] {
        assert_eq!(
            with_fault(&cluster, fault, STREAM).0,
            "got ab; got ab; replied; read [AB] None after 0 s"
        );
    }
}

#[test]
fn regions_are_apart_in_the_boot_under_faults_and_after_the_heal() {
    fn probe() {
        loop {
            sleep(200);
            for host in ["db-0", "db-1"] {
                let start = Instant::now();
                drop(TcpStream::connect((host, 7)));
                println!("{host} {}", start.elapsed().as_millis());
            }
        }
    }
    let cluster = Cluster::new()
        .faults([FaultFamily::Messages])
        .warm_up(Duration::from_secs(1))
        .boot_once()
        .programs("db", 2, || sleep(100_000))
        .programs("app", 1, probe)
        .region("eu", ["app", "db-0"])
        .region("us", ["db-1"])
        .latency("us", "eu", Duration::from_millis(40));
    for seed in 0..5 {
        let ran = run(&cluster, seed);
        let least =
            |host| ran.lines.iter().filter_map(|line| line.strip_prefix(host)?.parse::<u64>().ok()).min();
        assert_eq!([least("db-0 "), least("db-1 ")], [Some(0), Some(80)]);
    }
    let unknown = cluster.latency("eu", "asia", Duration::ZERO);
    let result =
        unknown.executor().unwrap().execute(RunRequest::whole(0, &unknown.plan(0)), &mut Memory::default());
    assert!(result.unwrap_err().contains("`asia`, which is no region"));
}
