//! Misbehaving connections as servers encounter them: they send many requests at once, do not read for a while, send
//! incomplete requests, or are abandoned without a close. They change nothing in the store. The server has to answer
//! their requests in order, or close the connection.

use super::limits::is_timeout;
use super::server::resp_address;
use seedfast_core::runtime::{Runtime, Stream, read};
use seedfast_core::{Duration, Instant, NodeId};
use seedfast_kv::resp::answer::{RespValue, take};
use seedfast_kv::resp::ask;

/// The maximum number of requests that a connection sends before it reads.
const MOST: usize = 40;
/// The maximum length of an argument, in bytes.
const LONGEST: usize = 4 << 10;
/// The maximum length on one of four connections. The replies may take more memory than all clients of a node may hold,
/// which then closes the connection.
const LARGE: usize = 16 << 10;
/// The maximum time for which a connection does not read.
const STALLS: Duration = Duration::from_secs(2);

/// Opens such connections, one after another, until `until`.
///
/// # Errors
/// Describes in one sentence the reply that does not match its request.
pub async fn run<R: Runtime>(runtime: R, nodes: u8, until: Instant) -> Result<(), String> {
    // Streams that are never closed: the node has to tolerate them.
    let mut left = Vec::new();
    loop {
        pause(&runtime, Duration::from_millis(800)).await;
        if runtime.now().monotonic >= until {
            return Ok(());
        }
        let node = NodeId(runtime.choose(nodes.into()) as u8);
        let Ok(mut stream) = runtime.connect(&resp_address(node)).await else { continue };
        let (mut bytes, count) = (Vec::new(), 1 + runtime.choose(MOST));
        let length = runtime.choose(if runtime.choose(4) == 0 { LARGE } else { LONGEST });
        for number in 0..count {
            match number % 4 {
                // `ECHO` is answered by the node itself, `GET` by the group.
                0..=2 => ask::words(&[b"ECHO", &word(number, length)], &mut bytes),
                _ => ask::words(&[b"GET", b"never-written"], &mut bytes),
            }
        }
        let manner = runtime.choose(4);
        if manner == 0 {
            // An incomplete request gets no reply, and the requests before it do.
            bytes.truncate(runtime.choose(bytes.len()));
        }
        stream.write(&mut bytes);
        pause(&runtime, STALLS).await;
        match manner {
            0 => left.push(stream),
            // The replies arrive after the connection was closed.
            1 => drop(stream),
            _ => replies(&mut stream, count, length).await.map_err(|what| format!("{node}: {what}"))?,
        }
    }
}

/// Opens connections whose incomplete requests together exceed `total`, the number of bytes that all clients of a node
/// may hold. The node has to close some of them (I18).
pub async fn crowd<R: Runtime>(runtime: R, nodes: u8, total: usize) {
    pause(&runtime, Duration::from_secs(1)).await;
    let address = resp_address(NodeId(runtime.choose(nodes.into()) as u8));
    let mut streams = Vec::new();
    for number in 0..total / LARGE + 2 {
        let Ok(mut stream) = runtime.connect(&address).await else { return };
        let mut bytes = Vec::new();
        ask::words(&[b"ECHO", &word(number, LARGE)], &mut bytes);
        bytes.truncate(LARGE);
        stream.write(&mut bytes);
        streams.push(stream);
    }
    pause(&runtime, Duration::from_millis(500)).await;
}

async fn pause(runtime: &impl Runtime, most: Duration) {
    let nanos = runtime.choose(most.as_nanos() as usize) as u64;
    runtime.sleep(runtime.now().monotonic + Duration::from_nanos(nanos)).await;
}

fn word(number: usize, length: usize) -> Vec<u8> {
    let mut word = number.to_string().into_bytes();
    word.resize(word.len() + length, b'.');
    word
}

/// Reads one reply, or `None` if the stream ends first. `received` keeps the bytes that follow it.
pub(super) async fn next_reply(
    stream: &mut impl Stream,
    received: &mut Vec<u8>,
) -> Result<Option<RespValue>, String> {
    loop {
        if let Some(reply) = take(received).map_err(|_| "the node sent bytes that are not a valid reply")? {
            return Ok((!is_timeout(&reply)).then_some(reply));
        }
        if !read(stream, received, 4 << 10).await.is_ok_and(|count| count > 0) {
            return Ok(None);
        }
    }
}

/// Reads and checks the replies to all requests, or up to the end of the stream.
async fn replies(stream: &mut impl Stream, count: usize, length: usize) -> Result<(), String> {
    let mut received = Vec::new();
    for number in 0..count {
        let Some(reply) = next_reply(stream, &mut received).await? else { return Ok(()) };
        let is_right = match (&reply, number % 4) {
            (RespValue::Bytes(bytes), 0..=2) => *bytes == word(number, length),
            // The store has no such key; or the node does not lead, is overloaded or reports an unknown outcome.
            (RespValue::Null | RespValue::Error(_), 3) => true,
            _ => false,
        };
        if !is_right {
            return Err(format!("the reply to request {number} of {count} on one connection was {reply:?}"));
        }
    }
    Ok(())
}
