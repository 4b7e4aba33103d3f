//! Limits: how much memory a client can use on the server, and how a connection ends.

use crate::harness::{Bench, array, service};
use proptest::prelude::*;
use seedfast_core::runtime::{Stream, clients};
use seedfast_core::{Duration, Instant};
use seedfast_kv::resp;
use seedfast_kv::server::{Counter, Limits};

/// Limits that are small enough for a test to reach.
fn tight() -> Limits {
    let requests = resp::Limits { argument: 1000, arguments: 50, line: 200, request: 4000 };
    Limits { requests, waiting: 16, output: 500, transaction: 2000, read: 256 }
}

#[test]
fn the_number_of_requests_in_flight_is_limited_and_reading_stops() {
    let mut bench = Bench::new(Limits::DEFAULT, 3);
    bench.send(&["INCR n"; 100]);
    bench.turn();
    assert_eq!(bench.asked.len(), 3);
    bench.turn();
    assert_eq!(bench.asked.len(), 3, "no response has been received");
    bench.settle();
    let expected: String = (1..=100).map(|n| format!(r":{n}\r\n")).collect();
    assert_eq!(bench.received(), expected);
}

#[test]
fn bytes_that_the_server_has_received_and_not_read_are_counted() {
    let mut bench = Bench::new(Limits::DEFAULT, 1);
    bench.wire.push(&array(["SET", "a", &"v".repeat(100_000)].into_iter()).repeat(100));
    bench.turn();
    let (held, unread) = (bench.clients.held(), bench.wire.unread());
    assert!(unread > 9_000_000 && held > unread, "{unread} bytes were not read, and {held} are counted");
}

#[test]
fn the_server_stops_reading_from_a_client_that_does_not_read() {
    let mut bench = Bench::new(tight(), 4);
    bench.wire.0.borrow_mut().window = 0;
    let value = "v".repeat(100);
    bench.send(&[&format!("SET a {value}")]);
    bench.send(&["GET a"; 1000]);
    bench.settle();
    let asked = bench.seen.get();
    assert!((5..30).contains(&asked), "{asked} requests were made for a client that does not read");
    let mut received = String::new();
    for _ in 0..2000 {
        bench.wire.take(100);
        bench.settle();
        received += &bench.received();
    }
    let expected = r"+OK\r\n".to_owned() + &format!(r"$100\r\n{value}\r\n").repeat(1000);
    assert_eq!(received, expected);
    assert!(!bench.over);
}

#[test]
fn large_values_are_not_read_ahead_for_a_client_that_does_not_read() {
    let mut bench = Bench::new(Limits::DEFAULT, 1024);
    let value = "v".repeat(200_000);
    bench.ask(&format!("SET big {value}"));
    bench.wire.0.borrow_mut().window = 0;
    bench.send(&["GET big"; 300]);
    bench.settle();
    assert_eq!(
        bench.seen.get(),
        2,
        "the SET, and one GET: a second value would be more than a connection may hold"
    );
    let mut received = 0;
    while received < 300 {
        bench.wire.take(50_000);
        bench.settle();
        received += bench.received().matches("$200000").count();
        assert!(bench.clients.held() < 600_000, "{} bytes are held", bench.clients.held());
    }
    assert!(!bench.over);
}

#[test]
fn a_read_waits_for_a_preceding_write_because_its_reply_size_is_unknown() {
    let mut bench = Bench::new(Limits::DEFAULT, 1024);
    bench.wire.0.borrow_mut().window = 0;
    bench.send(&[&format!("SET big {}", "v".repeat(200_000))]);
    bench.send(&["GET big"; 300]);
    bench.settle();
    assert_eq!(bench.seen.get(), 2);
    assert!(bench.clients.held() < 600_000, "{} bytes are held", bench.clients.held());
    bench.wire.take(usize::MAX);
    bench.settle();
    assert_eq!(bench.received().matches("$200000").count(), 300);
}

#[test]
fn a_reply_above_the_limit_is_sent_although_replies_behind_it_are_complete() {
    let mut bench = Bench::new(Limits::DEFAULT, 1024);
    bench.ask(&format!("SET big {}", "v".repeat(200_000)));
    let received = bench.pipeline(&["MGET big big", "PING"]);
    assert!(received.len() > 400_000 && received.ends_with(r"+PONG\r\n"), "{} bytes", received.len());
}

#[test]
fn a_client_that_exceeds_the_shared_memory_limit_is_disconnected() {
    let limits = clients::Limits { total: 4000, ..clients::Limits::SHIPPED };
    for (reads, fits) in [(3, true), (5, false)] {
        let mut bench = Bench::within(service(tight()), std::rc::Rc::default(), limits);
        bench.wire.0.borrow_mut().window = 0;
        bench.send(&[&format!("SET a {}", "v".repeat(900))]);
        bench.settle();
        bench.send(&vec!["GET a"; reads]);
        bench.settle();
        assert_eq!(bench.over, !fits, "{reads} values of 900 bytes for a client that does not read");
        assert_eq!(bench.wire.0.borrow().aborted, !fits, "unsent replies are discarded");
        assert_eq!(bench.service.count(Counter::Evicted), u64::from(!fits));
        assert_eq!(bench.service.connected(), usize::from(fits));
        assert_eq!(bench.clients.held() > 0, fits);
        assert_eq!(bench.clients.in_flight(), 0);
    }
}

#[test]
fn a_request_that_stays_incomplete_is_refused_with_an_error() {
    let at = |seconds| Instant::from_nanos(0) + Duration::from_secs(seconds);
    let mut bench = Bench::new(Limits::DEFAULT, 4);
    bench.ask("SET a 1");
    bench.wire.push(b"*2\r\n$3\r\nGET\r\n$1");
    bench.settle();
    bench.clients.expire(at(0));
    bench.wire.push(b"\r");
    bench.settle();
    bench.clients.expire(at(59));
    bench.settle();
    assert!(!bench.over);
    bench.clients.expire(at(60));
    bench.settle();
    assert!(bench.over && bench.wire.0.borrow().closed);
    assert_eq!(
        bench.received(),
        r"-ERR the request was not complete within 60 s; the connection ends here\r\n"
    );
    assert_eq!(bench.service.count(Counter::HalfSent), 1);
    // An idle client may stay connected without a limit.
    let mut bench = Bench::new(Limits::DEFAULT, 4);
    bench.ask("SET a 1");
    (0..9).for_each(|minute| bench.clients.expire(at(60 * minute)));
    assert_eq!(bench.ask("GET a"), r"$1\r\n1\r\n");
}

#[test]
fn a_request_that_the_server_has_not_read_does_not_time_out() {
    let at = |seconds| Instant::from_nanos(0) + Duration::from_secs(seconds);
    // The client reads its replies late.
    for requests in [2, 20] {
        let mut bench = Bench::new(Limits::DEFAULT, 4);
        bench.ask(&format!("SET big {}", "v".repeat(300_000)));
        bench.wire.0.borrow_mut().window = 0;
        let pipeline = array(["GET", "big"].into_iter()).repeat(requests);
        let (start, end) = pipeline.split_at(pipeline.len() - 5);
        bench.wire.push(start);
        bench.settle();
        bench.wire.push(end);
        (0..3).for_each(|minute| bench.clients.expire(at(60 * minute)));
        bench.settle();
        assert!(!bench.over, "{requests} requests");
        bench.wire.take(usize::MAX);
        bench.settle();
        assert_eq!(bench.received().matches("$300000").count(), requests);
    }
    // The replicas respond late.
    let mut bench = Bench::new(Limits::DEFAULT, 4);
    let pipeline = array(["INCR", "n"].into_iter()).repeat(20);
    let (start, end) = pipeline.split_at(pipeline.len() - 5);
    bench.wire.push(start);
    bench.turn();
    bench.wire.push(end);
    (0..3).for_each(|minute| bench.clients.expire(at(60 * minute)));
    bench.settle();
    assert!(bench.received().ends_with(r":20\r\n"));
}

#[test]
fn repeated_names_of_commands_do_not_make_a_huge_reply() {
    let mut bench = Bench::new(Limits::DEFAULT, 4);
    let names: Vec<_> = resp::table::COMMANDS.iter().map(|spec| spec.name).collect();
    for subcommand in ["DOCS", "INFO"] {
        let each_once = format!("COMMAND {subcommand} {} {}", names.join(" "), "nosuch ".repeat(300));
        assert!(bench.ask(&each_once).starts_with('*'), "{subcommand}");
        let repeated = format!("COMMAND {subcommand}{}", " set".repeat(100_000));
        assert_eq!(
            bench.ask(&repeated),
            r"-ERR the request names more commands than there are; name each command once\r\n"
        );
    }
}

#[test]
fn a_list_of_clients_contains_each_wanted_one_once() {
    let service = service(Limits::DEFAULT);
    let mut benches = [(); 3].map(|()| Bench::with(service.clone(), std::rc::Rc::default(), 4));
    benches.iter_mut().for_each(Bench::turn);
    let list = benches[0].ask(&format!("CLIENT LIST ID 3 1 {}", "0 ".repeat(100_000).trim_end()));
    assert_eq!([1, 2, 3].map(|id| list.matches(&format!("id={id} ")).count()), [1, 0, 1], "{list}");
    assert_eq!(benches[0].ask("CLIENT LIST").matches("id=").count(), 3);
}

#[test]
fn local_replies_are_bounded_too() {
    let mut bench = Bench::new(tight(), 4);
    bench.wire.0.borrow_mut().window = 0;
    for _ in 0..10_000 {
        bench.wire.push(b"PING\r\n");
    }
    bench.settle();
    assert!(bench.service.count(Counter::Commands) < 200, "{}", bench.service.count(Counter::Commands));
    bench.wire.take(usize::MAX);
    bench.settle();
    assert_eq!(bench.received(), r"+PONG\r\n".repeat(10_000));
}

#[test]
fn a_client_that_closes_its_half_still_gets_its_replies() {
    let mut bench = Bench::new(Limits::DEFAULT, 2);
    bench.send(&["INCR n"; 10]);
    bench.wire.push(b"*2\r\n$4\r\nINCR\r\n$1");
    bench.wire.finish();
    bench.settle();
    assert!(bench.received().ends_with(r":10\r\n"));
    assert!(bench.over && bench.wire.0.borrow().closed);
}

#[test]
fn a_broken_stream_ends_the_task_and_notifies_the_process() {
    let mut bench = Bench::new(Limits::DEFAULT, 4);
    bench.send(&["INCR n"]);
    bench.turn();
    bench.wire.cut();
    bench.turn();
    assert!(bench.over && bench.gone);
}

#[test]
fn no_command_after_quit_or_a_protocol_error_takes_effect() {
    for end in ["QUIT\r\n", "*1\r\n$x\r\n"] {
        let mut bench = Bench::new(Limits::DEFAULT, 4);
        bench.send(&["INCR n"]);
        bench.wire.push(end.as_bytes());
        bench.send(&["INCR n"]);
        bench.settle();
        assert_eq!(bench.seen.get(), 1, "{end:?}");
        let received = bench.received();
        assert!(received.starts_with(r":1\r\n") && received.ends_with(r"\r\n"), "{received}");
        // Further bytes are discarded, up to a limit.
        assert!(bench.wire.0.borrow().closed && !bench.over);
        bench.wire.push(&vec![b'x'; 2 << 20]);
        bench.settle();
        assert!(bench.over);
        assert_eq!(bench.received(), "");
    }
}

#[test]
fn a_closed_connection_is_removed_from_the_list() {
    let mut bench = Bench::new(Limits::DEFAULT, 4);
    bench.ask("CLIENT SETNAME bob");
    assert_eq!(bench.service.connected(), 1);
    bench.wire.finish();
    bench.settle();
    assert!(bench.over);
    let service = bench.service.clone();
    drop(bench);
    assert_eq!(service.connected(), 0);
}

#[test]
fn a_node_that_stops_sends_all_pending_replies_first() {
    let mut bench = Bench::new(Limits::DEFAULT, 2);
    bench.send(&["INCR n"; 5]);
    bench.turn();
    bench.service.stop();
    assert!(bench.service.ready().is_err());
    bench.send(&["INCR n"]);
    bench.settle();
    assert_eq!(
        bench.received(),
        (1..=5).map(|n| format!(r":{n}\r\n")).collect::<String>(),
        "new requests are not accepted"
    );
    assert!(bench.over && bench.wire.0.borrow().closed);
    assert_eq!(bench.service.connected(), 0);

    // An idle client does not delay the end, nor does one that has received the reply to `QUIT` and stays connected.
    for goodbye in ["", "QUIT\r\n"] {
        let mut bench = Bench::new(Limits::DEFAULT, 2);
        bench.wire.push(goodbye.as_bytes());
        bench.settle();
        assert!(!bench.over);
        bench.service.stop();
        bench.turn();
        assert!(bench.over, "{goodbye:?}");
    }
}

/// Generates bytes that often resemble RESP.
fn noise() -> impl Strategy<Value = Vec<u8>> {
    let piece = prop_oneof![
        proptest::collection::vec(any::<u8>(), 0..8),
        prop::sample::select(vec![
            "*1\r\n",
            "*2\r\n",
            "*3\r\n",
            "*-1\r\n",
            "*0\r\n",
            "*1048576\r\n",
            "$0\r\n\r\n",
            "$1\r\na\r\n",
            "$3\r\nSET\r\n",
            "$3\r\nGET\r\n",
            "$4\r\nMGET\r\n",
            "$5\r\nHELLO\r\n",
            "$1\r\n3\r\n",
            "$-1\r\n",
            "$9\r\n",
            "$4194304\r\n",
            "\r\n",
            "\n",
            "PING\r\n",
            "SET a b\r\n",
            "\"",
            "'",
            "\\x4",
            " ",
            "{a}",
            "COMMAND DOCS\r\n",
            "CLIENT LIST\r\n",
            "INFO\r\n",
            "CLUSTER SLOTS\r\n",
            "SEEDFAST STATUS\r\n",
            "CONFIG GET *\r\n",
            "QUIT\r\n",
            "RESET\r\n",
            "MULTI\r\n",
            "EXEC\r\n",
            "DISCARD\r\n",
            "WATCH a\r\n",
            "%2\r\n",
            "~1\r\n",
            "_\r\n",
            "(1\r\n",
            "=5\r\ntxt:a\r\n",
        ])
        .prop_map(|text| text.as_bytes().to_vec()),
    ];
    proptest::collection::vec(piece, 0..60).prop_map(|pieces| pieces.concat())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(512))]

    #[test]
    fn any_input_gets_valid_replies_that_do_not_depend_on_how_it_is_split(
        bytes in noise(),
        chunk in 1..40usize,
    ) {
        let replies_in_chunks = |chunk: usize| {
            let mut bench = Bench::new(tight(), 64);
            bench.wire.0.borrow_mut().chunk = chunk;
            bench.wire.push(&bytes);
            bench.wire.finish();
            bench.settle();
            assert!(bench.over, "the client has closed its half");
            std::mem::take(&mut bench.wire.0.borrow_mut().sent)
        };
        let whole = replies_in_chunks(usize::MAX);
        // Only the values of counters may depend on how the bytes are split.
        let strip = |sent: &[u8]| {
            let text = sent.escape_ascii().to_string();
            let lines = text.split(r"\n").filter(|line| !line.starts_with("total_") && !line.contains(": "));
            lines.map(|line| if line.starts_with(['$', '=']) { "$" } else { line }).collect::<String>()
        };
        prop_assert_eq!(strip(&replies_in_chunks(chunk)), strip(&whole));
        // An independent decoder finds only valid replies.
        decode(&whole)?;
    }
}

/// Returns the number of replies in `bytes` according to an independent decoder. The version may change between them.
fn decode(mut bytes: &[u8]) -> Result<usize, TestCaseError> {
    use redis_protocol::{resp2, resp3};
    let mut count = 0;
    while !bytes.is_empty() {
        let third = resp3::decode::complete::decode(bytes).ok().flatten().map(|(_, taken)| taken);
        let second = || resp2::decode::decode(bytes).ok().flatten().map(|(_, taken)| taken);
        let Some(taken) = third.or_else(second) else {
            return Err(TestCaseError::fail(format!("not a reply: {}", bytes.escape_ascii())));
        };
        bytes = &bytes[taken..];
        count += 1;
    }
    Ok(count)
}

#[test]
fn an_independent_decoder_reads_every_reply_in_both_versions() {
    for hello in ["HELLO 2", "HELLO 3"] {
        let mut bench = Bench::new(Limits::DEFAULT, 64);
        let commands = [
            hello,
            "COMMAND",
            "COMMAND DOCS",
            "COMMAND LIST",
            "COMMAND INFO get nope",
            "COMMAND DOCS nope",
            "CLUSTER SLOTS",
            "CLUSTER SHARDS",
            "CLUSTER NODES",
            "CLUSTER INFO",
            "CLUSTER HELP",
            "CLIENT LIST",
            "CLIENT GETNAME",
            "CONFIG GET *",
            "INFO",
            "SEEDFAST STATUS",
            "SEEDFAST HELP",
            "SET a 1",
            "GET a",
            "GET b",
            "MGET a b",
            "RPUSH l 1 2",
            "LRANGE l 0 -1",
            "INCR l",
            "INCR a",
            "NONSENSE",
            "PING",
            "SETNX a 2",
            "TYPE a",
            "WATCH a",
            "MULTI",
            "GET a",
            "PING",
            "SETNX n 2",
            "TYPE l",
            "LRANGE l 0 -1",
            "INCR l",
            "EXEC",
            "RESET",
        ];
        bench.send(&commands);
        bench.settle();
        let sent = bench.wire.0.borrow().sent.clone();
        assert_eq!(decode(&sent).expect("replies"), commands.len());
    }
}

proptest! {
    #[test]
    fn requests_of_an_independent_encoder_are_read_correctly(
        words in proptest::collection::vec(proptest::collection::vec(any::<u8>(), 0..20), 1..10),
    ) {
        use redis_protocol::resp2::types::{OwnedFrame, Resp2Frame};
        let frame = OwnedFrame::Array(words.iter().cloned().map(OwnedFrame::BulkString).collect());
        let mut bytes = vec![0; frame.encode_len(false)];
        redis_protocol::resp2::encode::encode(&mut bytes, &frame, false).expect("it encodes");
        let mut parser = resp::Parser::default();
        let (args, taken) = parser.next(&bytes).expect("a request");
        let args = args.expect("a whole one");
        prop_assert_eq!(taken, bytes.len());
        prop_assert!(args.from(0).eq(words.iter().map(Vec::as_slice)));
    }

    #[test]
    fn an_independent_hash_assigns_keys_to_the_same_slots(key in "[a{}b]{0,12}|.{0,20}") {
        prop_assert_eq!(resp::slot_of(key.as_bytes()), redis_protocol::redis_keyslot(key.as_bytes()));
    }
}
