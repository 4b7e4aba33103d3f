//! Fuzzes every decoder that a stranger reaches: no input may cause a panic, a large allocation or a forged effect.
//!
//! Inputs are mutations of valid ones. Those that are still accepted join the corpus, so that mutations accumulate.
//! `SEEDFAST_FUZZ_INPUTS`, read when the test is built, sets the number for all targets together.

use crate::harness::{Bench, Memory, array, service};
use seedfast_core::buffer::Pool;
use seedfast_core::checksum::xxh3_64;
use seedfast_core::client::{Request, Verb};
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::wire::{self, Address, Message};
use seedfast_core::random::Random;
use seedfast_core::transport::{Decoder, Hello, Journals, Seal};
use seedfast_core::{Buffer, ClusterId, GroupId, Kind, NodeId, Outbox, SessionId, WallTime};
use seedfast_kv::native::frame::{find_request, put_request};
use seedfast_kv::server::{Limits, http};
use seedfast_kv::{Command, Store};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::task::{Context, Waker};

const CLUSTER: ClusterId = ClusterId(0xc1);
/// What a decoder of short inputs may allocate, in bytes.
const LITTLE: u64 = 16 << 10;
/// The maximum length of an input, and the maximum number of accepted mutations that are kept.
const LONGEST: usize = 1_000;
const LEARNED: usize = 256;

/// Numbers at which lengths, counts and offsets go wrong.
const EDGES: [u64; 9] = [0, 1, 63, 255, 1 << 16, 1 << 20, u32::MAX as u64, i64::MAX as u64, u64::MAX];

fn mutate(input: &mut Vec<u8>, other: &[u8], random: &mut Random) {
    let mut below = |end: usize| random.below(end as u64) as usize;
    let at = below(input.len() + 1);
    let end = input.len().min(at + below(9));
    let edge = EDGES[below(EDGES.len())].wrapping_add(below(3) as u64).wrapping_sub(1);
    match below(8) {
        0 => input[at..end].iter_mut().take(1).for_each(|byte| *byte ^= 1 << below(8)),
        1 => input[at..end].fill_with(|| below(256) as u8),
        2 => input[at..end].iter_mut().zip(edge.to_le_bytes()).for_each(|(byte, new)| *byte = new),
        3 => drop(input.splice(at..end, (edge as i64).to_string().into_bytes())),
        4 => drop(input.drain(at..end)),
        5 => input.truncate(at),
        6 => input.extend_from_slice(other),
        _ => drop(input.splice(at..at, other[below(other.len() + 1)..].iter().copied().take(below(40)))),
    }
    input.truncate(LONGEST);
}

/// Passes `percent` of all inputs to `target`, which returns whether it accepted one.
fn fuzz(percent: u64, most_bytes: u64, mut corpus: Vec<Vec<u8>>, mut target: impl FnMut(&[u8]) -> bool) {
    let all =
        option_env!("SEEDFAST_FUZZ_INPUTS").map_or(200_000, |text| text.parse().expect("it is a number"));
    let (inputs, given, mut accepted) = (all / 100 * percent, corpus.len(), 0);
    let (mut random, mut input) = (Random::from_seed(percent), Vec::new());
    for _ in 0..inputs {
        let mut pick = || &corpus[random.below(corpus.len() as u64) as usize];
        let (first, other) = (pick(), pick());
        input.clone_from(first);
        (0..=random.below(3)).for_each(|_| mutate(&mut input, other, &mut random));
        let mut result = Ok(false);
        let allocated =
            allocation_counter::measure(|| result = catch_unwind(AssertUnwindSafe(|| target(&input))));
        let is_accepted = result.unwrap_or_else(|_| panic!("the input was {}", input.escape_ascii()));
        assert!(
            allocated.bytes_max <= most_bytes,
            "{} bytes for {}",
            allocated.bytes_max,
            input.escape_ascii()
        );
        accepted += u64::from(is_accepted);
        match corpus.len() < given + LEARNED {
            _ if !is_accepted => {}
            true => corpus.push(input.clone()),
            false => corpus[given + random.below(LEARNED as u64) as usize].clone_from(&input),
        }
    }
    println!("{inputs} inputs, {accepted} accepted");
    assert!(accepted > inputs / 100, "almost no input gets past the first check");
}

/// Returns every request of the transcripts, as a line and as an array.
fn resp_requests() -> Vec<Vec<u8>> {
    let texts = [include_str!("../transcripts/ours.txt"), include_str!("../transcripts/redis-7.0.15.txt")];
    let lines = texts.into_iter().flat_map(str::lines).filter_map(|line| line.strip_prefix("> "));
    lines.flat_map(|line| [format!("{line}\r\n").into_bytes(), array(line.split(' '))]).collect()
}

fn run_connection(bench: &mut Bench, input: &[u8]) {
    bench.wire.0.borrow_mut().chunk = 1 + input.len() % 7 * 20;
    bench.wire.push(input);
    bench.wire.finish();
    bench.settle();
    assert!(bench.over, "the connection outlasts its stream");
}

#[test]
fn resp_connections() {
    // A short command can create a value of the maximum length, and a few others can read it.
    fuzz(5, 32 << 20, resp_requests(), |input| {
        let mut bench = Bench::new(Limits::DEFAULT, 8);
        run_connection(&mut bench, input);
        assert!(bench.store.borrow().audit());
        bench.seen.get() > 0
    });
}

#[test]
fn resp_connections_without_the_password() {
    let mut corpus = resp_requests();
    let attempts = ["AUTH guess", "AUTH default guess", "HELLO 3 AUTH default guess", "RESET", "MULTI"];
    let attempts =
        attempts.map(|words| [array(words.split(' ')), array(["SET", "a", "b"].into_iter())].concat());
    corpus.extend(attempts.into_iter().cycle().take(corpus.len()));
    fuzz(3, 16 * LITTLE, corpus, |input| {
        let service = service(Limits::DEFAULT);
        service.require_password(|_| false);
        let mut bench = Bench::with(service, Default::default(), 8);
        run_connection(&mut bench, input);
        assert_eq!(bench.seen.get(), 0, "a request reached the replicas");
        !bench.wire.0.borrow().sent.starts_with(b"-ERR Protocol")
    });
}

#[test]
fn http_requests() {
    let service = service(Limits::DEFAULT);
    let request = |path| format!("GET /{path} HTTP/1.1\r\nHost: a\r\n\r\n").into_bytes();
    fuzz(7, 4 * LITTLE, ["livez", "readyz?a=b", "metrics"].map(request).into(), |input| {
        let wire = Memory::new();
        wire.push(input);
        wire.finish();
        let polled =
            pin!(http::serve(service.clone(), wire.clone())).poll(&mut Context::from_waker(Waker::noop()));
        assert!(polled.is_ready(), "the connection outlasts its stream");
        wire.0.borrow().sent.starts_with(b"HTTP/1.1 200")
    });
}

/// The checksum of a native request is no secret, so the commands in valid requests are fuzzed too.
#[test]
fn native_commands() {
    let mut corpus = Vec::new();
    for request in resp_requests() {
        let mut bench = Bench::new(Limits::DEFAULT, 8);
        bench.wire.push(&request);
        bench.turn();
        corpus.extend(bench.asked.iter().map(|asked| asked.payload.clone()));
    }
    fuzz(20, 32 << 20, corpus, |input| {
        let (mut store, mut reply) = (Store::new(), Vec::new());
        store.set_version(4);
        let empty = store.digest();
        store.query(input, &mut reply);
        store.apply(WallTime(0), input, &mut reply);
        let is_command = Command::decode(input).is_ok();
        assert!(store.audit() && (is_command || store.digest() == empty));
        is_command
    });
}

#[test]
fn native_frames() {
    let request = Request { verb: Verb::Command, acknowledged_below: 3, payload: b"a command" };
    let (mut bytes, mut frame, mut pool) = (Vec::new(), Vec::new(), Pool::new(4));
    request.encode(&mut bytes);
    put_request(&mut frame, SessionId(1), 2, &bytes);
    fuzz(19, LITTLE, vec![frame], |input| {
        let Ok(Some((found, length))) = find_request(input, &mut pool) else { return false };
        assert!(length <= input.len());
        Request::decode(&found.bytes).inspect(|decoded| assert_eq!(*decoded, request)).is_ok()
    });
}

#[test]
fn streams_of_peers() {
    let (seal, limit) = (Seal::new(CLUSTER, NodeId(1)), 1 << 10);
    let (hello, frames) = (Hello::new(CLUSTER, NodeId(1), NodeId(2), limit), [&b"first"[..], b"", &[7; 90]]);
    let (mut greeting, mut stream, mut pool) = (Vec::new(), Vec::new(), Pool::new(4));
    hello.encode(&mut greeting);
    frames.iter().for_each(|frame| seal.encode(Kind(3), GroupId(4), frame, &mut stream));
    fuzz(22, LITTLE, vec![greeting, stream], |input| {
        assert!(
            Hello::decode(input).ok().is_none_or(|decoded| decoded == hello)
                && Journals::decode(input).is_err()
        );
        let (mut decoder, mut delivered) = (Decoder::new(seal, limit), false);
        for chunk in input.chunks(1 + input.len() % 5 * 30) {
            let _ = decoder.push(chunk, &mut pool, |kind, group, frame| {
                assert!((kind, group) == (Kind(3), GroupId(4)) && frames.contains(&&frame[..]));
                delivered = true;
            });
        }
        delivered
    });
}

/// An input is the kind and the body of a message. It gets a valid header, as a peer without TLS could give it.
#[test]
fn messages_of_peers() {
    let address = Address { cluster: CLUSTER, group: GroupId(0), epoch: 0 };
    let decode = |input: &[u8]| {
        let (kind, body) = input.split_first()?;
        let header = [&[0; 8][..], &[wire::VERSION, *kind, 1, 0], &[0; 4], &CLUSTER.0.to_le_bytes(), &[0; 4]];
        let mut frame = [&header.concat()[..], body].concat();
        let checksum = xxh3_64(&frame[8..]);
        frame[..8].copy_from_slice(&checksum.to_le_bytes());
        Message::decode(&address, NodeId(1), Kind(*kind), &Buffer::from(frame)).ok()
    };
    // For every kind, the bodies of zeros that are valid with one byte set, which may count the entries.
    let body = |kind: u8, length: usize, set: usize| {
        [kind].into_iter().chain((0..length).map(|at| u8::from(at == set))).collect::<Vec<u8>>()
    };
    let shapes = (0..100).flat_map(|length| (0..=length).map(move |set| (length, set)));
    let bodies = shapes.flat_map(|(length, set)| (0..32).map(move |kind| body(kind, length, set)));
    let corpus: Vec<Vec<u8>> = bodies.filter(|input| decode(input).is_some()).collect();
    assert!(corpus.iter().map(|input| input[0]).collect::<std::collections::BTreeSet<_>>().len() >= 12);
    let mut out = Outbox::new(false);
    fuzz(24, LITTLE, corpus, |input| {
        let Some(message) = decode(input) else { return false };
        let again = message.encode(&address, NodeId(1), &mut out);
        assert_eq!(Message::decode(&address, NodeId(1), message.kind(), &again), Ok(message));
        true
    });
}
