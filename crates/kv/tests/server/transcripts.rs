//! Transcripts of connections: recorded from Redis, recorded from its tools, and written for the replies that differ.
//!
//! `>` sends words as an array (quotes as in a typed line), `>>` bytes as written, `~` words whose reply is not
//! compared; `<` is the expected reply; `!` means that the server has closed the connection; `=` sets the leader (0: no
//! known leader); `---` opens a new connection. Keys are kept.

use crate::harness::{Bench, GROUP, array, service};
use seedfast_core::NodeId;
use seedfast_core::client::Status;
use seedfast_core::machine::ChunkedMachine;
use seedfast_kv::Store;
use seedfast_kv::server::Limits;
use std::cell::RefCell;
use std::rc::Rc;

/// Returns the bytes of `text`, which is written like a Rust byte string.
fn unescape(text: &str) -> Vec<u8> {
    let (mut bytes, mut letters) = (Vec::new(), text.bytes());
    while let Some(letter) = letters.next() {
        bytes.push(match letter {
            b'\\' => match letters.next().expect("a backslash is followed by a character") {
                b'n' => b'\n',
                b'r' => b'\r',
                b't' => b'\t',
                b'x' => {
                    let digits = [letters.next(), letters.next()].map(|digit| digit.expect("two digits"));
                    let digits = std::str::from_utf8(&digits).expect("digits are ASCII");
                    u8::from_str_radix(digits, 16).expect("two hexadecimal digits")
                }
                other => other,
            },
            letter => letter,
        });
    }
    bytes
}

/// Splits a line into words. Words with blanks are in double quotes.
fn words(line: &str) -> Vec<&str> {
    let (mut words, mut rest) = (Vec::new(), line.trim_start());
    while !rest.is_empty() {
        let (word, after) = match rest.strip_prefix('"') {
            Some(quoted) => quoted.split_once('"').expect("a quote is closed"),
            None => rest.split_once(' ').unwrap_or((rest, "")),
        };
        words.push(word);
        rest = after.trim_start();
    }
    words
}

fn play(text: &str, chunk: usize) {
    let (service, store) = (service(Limits::DEFAULT), Rc::new(RefCell::new(Store::new())));
    store.borrow_mut().set_version(4);
    let connect = || {
        let bench = Bench::with(service.clone(), Rc::clone(&store), 64);
        bench.wire.0.borrow_mut().chunk = chunk;
        bench
    };
    let (mut bench, mut compared) = (connect(), 0);
    for (number, line) in text.lines().enumerate() {
        let (mark, rest) = line.split_once(' ').unwrap_or((line, ""));
        match mark {
            "#" | "" => {}
            "---" => bench = connect(),
            "=" => {
                let leader = rest.parse().expect("a node's number");
                let leader = (leader != 0).then_some(NodeId(leader));
                service.set_leader(GROUP, leader);
                let leads = leader == Some(service.settings().node);
                bench.fate = (if leads { Status::Done } else { Status::NotLeader }, leader);
            }
            ">" => bench.wire.push(&array(words(rest).into_iter())),
            ">>" => bench.wire.push(&unescape(rest)),
            "~" => {
                bench.wire.push(&array(words(rest).into_iter()));
                bench.settle();
                bench.received();
            }
            "<" => {
                bench.settle();
                compared += 1;
                assert_eq!(bench.received(), rest, "line {}, {chunk} bytes at a time", number + 1);
            }
            "!" => {
                bench.wire.finish();
                bench.settle();
                assert_eq!(bench.received(), "", "line {}", number + 1);
                assert!(
                    bench.over && bench.wire.0.borrow().closed,
                    "line {}: the connection is open",
                    number + 1
                );
            }
            _ => panic!("line {}: {line}", number + 1),
        }
    }
    assert!(compared > 10, "the transcript has too few expected replies");
}

fn play_in_pieces(text: &str) {
    for chunk in [usize::MAX, 1, 2, 3, 7, 64] {
        play(text, chunk);
    }
}

#[test]
fn replies_equal_those_of_redis_byte_for_byte() {
    play_in_pieces(include_str!("../transcripts/redis-7.0.15.txt"));
    play_in_pieces(include_str!("../transcripts/redis-8.8.0.txt"));
}

#[test]
fn commands_of_the_redis_tools_get_their_replies() {
    play_in_pieces(include_str!("../transcripts/tools.txt"));
}

#[test]
fn replies_that_differ_from_redis_are_as_documented() {
    play_in_pieces(include_str!("../transcripts/ours.txt"));
}
