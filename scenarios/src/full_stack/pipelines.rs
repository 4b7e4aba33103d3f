//! Connections of the native protocol that send many requests at once on a key of their own, and can therefore predict
//! every reply.
//!
//! The client library has one request in progress at a time, and the scenario's clients give up connections that do
//! not respond. These connections detect a wrong, missing or late reply at once. Their replies are larger than what the
//! network accepts at a time, and some of them read slowly, so that a node has to send some replies in several parts.

use super::scripts::{self, ScriptEnd, Sizes};
use super::server::address;
use seedfast_core::client::{Request, Response, Status, Verb};
use seedfast_core::runtime::race::{Either, race};
use seedfast_core::runtime::{Runtime, read};
use seedfast_core::{Duration, Instant, NodeId, SessionId};
use seedfast_kv::native::frame::{put_request, take_answer};
use seedfast_kv::{Command, Reply};
use std::collections::BTreeMap;

/// The maximum number of requests that are sent at once.
const MOST: usize = 24;

/// The requests of one connection.
struct Pipeline {
    key: String,
    value: Vec<u8>,
    sequence: u64,
    out: Vec<u8>,
    /// The replies that have not arrived, by the sequence numbers of their requests; `None` is any reply.
    expected: BTreeMap<u64, Option<Vec<u8>>>,
}

impl Pipeline {
    fn ask<'a>(&mut self, verb: Verb, command: &Command<'_>, reply: impl Into<Option<Reply<'a>>>) {
        let (mut payload, mut request) = (Vec::new(), Vec::new());
        command.encode(&mut payload);
        Request { verb, acknowledged_below: 0, payload: &payload }.encode(&mut request);
        self.sequence += 1;
        put_request(&mut self.out, SessionId::NONE, self.sequence, &request);
        let expected = reply.into().map(|reply| {
            let mut bytes = Vec::new();
            reply.encode(&mut bytes);
            bytes
        });
        self.expected.insert(self.sequence, expected);
    }

    /// Adds a write, or a read that goes through the log and returns what the writes before it have left.
    fn ask_in_log(&mut self, runtime: &impl Runtime, sizes: Sizes) {
        let key = self.key.clone();
        let key = key.as_bytes();
        if runtime.choose(3) == 0 {
            let value = std::mem::take(&mut self.value);
            self.ask(Verb::QueryInLog, &Command::Get { key }, Reply::Bytes(&value));
            self.value = value;
            return;
        }
        let longest = if runtime.choose(4) == 0 { sizes.long } else { scripts::SHORT };
        let value = vec![b'a' + runtime.choose(26) as u8; runtime.choose(longest)];
        self.ask(Verb::Once, &Command::set(key, &value), Reply::Ok);
        self.value = value;
    }

    /// Takes a reply from the received bytes. Returns whether there was any.
    fn take(&mut self, received: &mut Vec<u8>, is_calm: bool) -> Result<bool, ScriptEnd> {
        let wrong = |what: String| Err(ScriptEnd::Wrong(what));
        let Ok(answer) = take_answer(received) else {
            return wrong("the stream contains bytes that are not a response".into());
        };
        let Some(answer) = answer else { return Ok(false) };
        let Ok(response) = Response::decode(&answer) else { return wrong("a response is malformed".into()) };
        let number = response.sequence;
        let Some(expected) = self.expected.remove(&number) else {
            return wrong(format!("received an unexpected response to request {number}"));
        };
        match response.status {
            Status::Done if expected.as_deref().is_none_or(|expected| expected == response.payload) => {
                Ok(true)
            }
            // Plans with faults also draw low limits of the store and of batches.
            Status::Done if !is_calm && matches!(Reply::decode(response.payload), Ok(Reply::Error(_))) => {
                Err(ScriptEnd::Lost)
            }
            Status::Malformed if !is_calm => Err(ScriptEnd::Lost),
            Status::Done => wrong(format!(
                "the response to request {number} was {:?}, but {:?} is correct",
                Reply::decode(response.payload),
                expected.as_deref().map(Reply::decode)
            )),
            Status::Overloaded if is_calm => {
                wrong(format!("request {number} was refused as overload, in a run without faults"))
            }
            Status::NotLeader | Status::Overloaded | Status::InDoubt => Err(ScriptEnd::Lost),
            other => wrong(format!("request {number} was refused: {other:?}")),
        }
    }
}

/// Opens such connections, one after the other, until `until`. A reply has to follow the one before it within `late`,
/// if the run has a bound.
///
/// # Errors
/// Describes in one sentence what is wrong with a reply.
pub async fn run<R: Runtime>(
    runtime: R,
    number: u64,
    nodes: u8,
    until: Instant,
    late: Option<Duration>,
) -> Result<(), String> {
    let (mut node, mut keys, mut former) = (NodeId(0), 0, None);
    while runtime.now().monotonic < until {
        let key = format!("pipeline-{number}-{keys}");
        match exchange(&runtime, node, key.clone(), former.take(), until, late).await {
            Ok(()) => {}
            Err(ScriptEnd::Lost) => {
                // A write of the last connection may still take effect, so the next one has another key.
                (keys, former) = (keys + 1, Some(key));
                node = NodeId((node.0 + 1) % nodes);
            }
            Err(ScriptEnd::Wrong(what)) => return Err(format!("{node}: {what}")),
        }
        runtime.sleep(runtime.now().monotonic + Duration::from_millis(1 + runtime.choose(150) as u64)).await;
    }
    Ok(())
}

async fn exchange<R: Runtime>(
    runtime: &R,
    node: NodeId,
    key: String,
    former: Option<String>,
    until: Instant,
    late: Option<Duration>,
) -> Result<(), ScriptEnd> {
    let mut stream = runtime.connect(&address(node)).await.map_err(|_| ScriptEnd::Lost)?;
    let (mut received, sizes) = (Vec::new(), Sizes::of(late.is_some()));
    let mut line =
        Pipeline { key, value: Vec::new(), sequence: 0, out: Vec::new(), expected: BTreeMap::new() };
    if let Some(former) = former {
        line.ask(Verb::Once, &Command::Delete { keys: [former.as_bytes()].as_slice().into() }, None);
    }
    line.ask(Verb::Once, &Command::set(line.key.clone().as_bytes(), b""), Reply::Ok);
    for _ in 0..1 + runtime.choose(8) {
        if runtime.now().monotonic >= until {
            break;
        }
        let reads = runtime.choose(2) == 0 && line.expected.is_empty();
        for _ in 0..1 + runtime.choose(MOST) {
            if reads {
                let (key, value) = (line.key.clone(), line.value.clone());
                line.ask(Verb::Query, &Command::Get { key: key.as_bytes() }, Reply::Bytes(&value));
            } else {
                line.ask_in_log(runtime, sizes);
            }
        }
        let is_slow = runtime.choose(3) == 0;
        scripts::write(runtime, &mut stream, &mut line.out).await;
        while !line.expected.is_empty() {
            if is_slow && runtime.choose(4) == 0 {
                let pause = Duration::from_micros(runtime.choose(5_000) as u64);
                runtime.sleep(runtime.now().monotonic + pause).await;
            }
            let now = runtime.now().monotonic;
            let next = async {
                while !line.take(&mut received, late.is_some())? {
                    if !read(&mut stream, &mut received, 4 << 10).await.is_ok_and(|count| count > 0) {
                        return Err(ScriptEnd::Lost);
                    }
                }
                Ok(())
            };
            match race(runtime, next, runtime.sleep(now + late.unwrap_or(scripts::PATIENCE))).await {
                Either::First(taken) => taken?,
                Either::Second(()) if late.is_none() => return Err(ScriptEnd::Lost),
                Either::Second(()) => {
                    return Err(ScriptEnd::Wrong(format!(
                        "no reply arrived for {}, although {} are expected, in a run without faults",
                        runtime.now().monotonic.since(now),
                        line.expected.len()
                    )));
                }
            }
        }
    }
    Ok(())
}
