//! Connections that send several commands at once on their own keys, and can therefore predict every reply.
//!
//! The scenario's clients share keys, so a checker has to search for an order that explains their replies, and they
//! give up connections that do not respond. These connections detect a wrong, missing or late reply at once. They use
//! large values and long lists, commands after errors, transactions with and without watched keys, requests that are
//! split anywhere, and clients that read slowly.
//!
//! A node may refuse any command because it is not the leader, is overloaded, or lost leadership. From then on the
//! replies of the connection are not judged, and the script continues on a new connection with new keys.

use super::server::resp_address;
use super::unruly::next_reply;
use crate::workload::Workload;
use seedfast_core::runtime::race::{Either, race};
use seedfast_core::runtime::{Runtime, Stream};
use seedfast_core::{Duration, Instant, NodeId};
use seedfast_kv::resp::answer::RespValue;
use seedfast_kv::resp::ask;
use std::rc::Rc;

/// The maximum number of commands that are sent at once.
const MOST: usize = 16;
/// The maximum length of a value in most commands.
pub(super) const SHORT: usize = 40;
/// The maximum length of the few long values, and the maximum number of elements that one command appends to a list: in
/// a run without faults, and in other runs, whose journals may be small.
const LARGE: Sizes = Sizes { long: 12_000, elements: 120 };
const SMALL: Sizes = Sizes { long: 300, elements: 10 };
/// In a run without faults, the maximum time between one reply and the next, and between the end of a batch and its
/// first reply. It is shorter than the heartbeat interval, so that a request or a reply that waits for the next timer
/// is detected.
const PROMPT: Duration = Duration::from_millis(45);
/// In other runs, the time after which the client gives up a connection that does not respond.
pub(super) const PATIENCE: Duration = Duration::from_secs(3);
/// The maximum number of parts in which a batch is sent.
const PARTS: usize = 6;

/// The maximum length of a long value, and the maximum number of elements that one command appends to a list.
#[derive(Clone, Copy)]
pub(super) struct Sizes {
    pub(super) long: usize,
    elements: usize,
}

impl Sizes {
    pub(super) const fn of(is_calm: bool) -> Self {
        if is_calm { LARGE } else { SMALL }
    }
}

/// Whether a run with this number of scripts has no faults, so that every reply has to arrive in time. Plans with
/// faults have one script at most.
pub const fn is_calm(scripts: u64) -> bool {
    scripts > 1
}

/// The time within which a reply follows the one before it, or its request, if the run has no faults.
pub(super) fn late(workload: &Workload) -> Option<Duration> {
    is_calm(workload.scripts).then_some(PROMPT)
}

/// The maximum number of bytes that the keys of one script and one pipeline have in the store, with those of earlier
/// connections that could not be removed yet.
pub const fn stored(scripts: u64) -> u64 {
    let Sizes { long, elements } = Sizes::of(is_calm(scripts));
    2 * (5 * long + LISTS * elements * (SHORT + 4)) as u64
}

/// A list that is longer than this many times the maximum that one command appends is removed.
const LISTS: usize = 8;

/// The expected reply.
#[derive(Clone, Debug, PartialEq, Eq)]
enum ExpectedReply {
    Reply(RespValue),
    /// An error that begins with this word.
    Error(&'static str),
    /// Any number.
    Number,
    /// The reply to `EXEC`.
    Transaction(Vec<ExpectedReply>),
}

fn ok() -> ExpectedReply {
    ExpectedReply::Reply(RespValue::Line("OK".into()))
}

fn queued() -> ExpectedReply {
    ExpectedReply::Reply(RespValue::Line("QUEUED".into()))
}

fn integer(number: usize) -> ExpectedReply {
    ExpectedReply::Reply(RespValue::Integer(number as i64))
}

fn bytes(value: Option<&Vec<u8>>) -> ExpectedReply {
    ExpectedReply::Reply(value.map_or(RespValue::Null, |value| RespValue::Bytes(value.clone())))
}

impl ExpectedReply {
    /// Whether `reply` is the expected one.
    fn is(&self, reply: &RespValue) -> bool {
        match (self, reply) {
            (ExpectedReply::Reply(expected), reply) => expected == reply,
            (ExpectedReply::Error(word), RespValue::Error(text)) => text.starts_with(word),
            (ExpectedReply::Number, RespValue::Integer(_)) => true,
            (ExpectedReply::Transaction(parts), RespValue::Row(replies)) => {
                parts.len() == replies.len() && parts.iter().zip(replies).all(|(part, reply)| part.is(reply))
            }
            _ => false,
        }
    }
}

/// The commands of one batch with their expected replies, and the state of the connection's keys after them.
struct Script<'a, R> {
    runtime: &'a R,
    prefix: String,
    sizes: Sizes,
    /// The percentage of commands that list keys.
    scan_percent: u64,
    text: Option<Vec<u8>>,
    list: Vec<Rc<[u8]>>,
    out: Vec<u8>,
    expected: Vec<ExpectedReply>,
}

impl<R: Runtime> Script<'_, R> {
    fn command(&mut self, words: &[&[u8]], expected: ExpectedReply) {
        ask::words(words, &mut self.out);
        self.expected.push(expected);
    }

    fn value(&self) -> Vec<u8> {
        let longest = if self.runtime.choose(25) == 0 { self.sizes.long } else { SHORT };
        let length = self.runtime.choose(longest);
        vec![b'a' + self.runtime.choose(26) as u8; length]
    }

    fn read(&mut self) {
        let text = format!("{}text", self.prefix);
        self.command(&[b"GET", text.as_bytes()], bytes(self.text.as_ref()));
    }

    /// Appends a command that is not a transaction, and returns its reply if it is executed. The caller adds the reply
    /// that is expected at once.
    fn simple(&mut self) -> ExpectedReply {
        let (text, list) = (format!("{}text", self.prefix), format!("{}list", self.prefix));
        let (text, list) = (text.as_bytes(), list.as_bytes());
        if self.scan_percent > 0 && (self.runtime.choose(100) as u64) < self.scan_percent {
            return self.find_text(text);
        }
        let value = self.value();
        let Sizes { long, elements } = self.sizes;
        let is_large = self.text.as_ref().is_some_and(|text| text.len() > 2 * long)
            || self.list.len() > LISTS * elements;
        let kind = if is_large { usize::MAX } else { self.runtime.choose(10) };
        let (words, reply): (Vec<&[u8]>, ExpectedReply) = match kind {
            0..=2 => {
                self.text = Some(value.clone());
                (vec![b"SET", text, &value], ok())
            }
            3..=5 => (vec![b"GET", text], bytes(self.text.as_ref())),
            6 => {
                let whole = self.text.get_or_insert_default();
                whole.extend_from_slice(&value);
                let length = whole.len();
                (vec![b"APPEND", text, &value], integer(length))
            }
            7 => {
                let count = 1 + self.runtime.choose(elements);
                let element = &value[..value.len().min(SHORT)];
                self.list.extend(std::iter::repeat_n(Rc::from(element), count));
                let words =
                    [b"RPUSH".as_slice(), list].into_iter().chain(std::iter::repeat_n(element, count));
                (words.collect(), integer(self.list.len()))
            }
            8 => {
                let items = self.list.iter().map(|element| RespValue::Bytes(element.to_vec())).collect();
                (vec![b"LRANGE", list, b"0", b"-1"], ExpectedReply::Reply(RespValue::Row(items)))
            }
            _ => {
                let were_there = usize::from(self.text.take().is_some()) + usize::from(!self.list.is_empty());
                self.list.clear();
                (vec![b"DEL", text, list], integer(were_there))
            }
        };
        ask::words(&words, &mut self.out);
        reply
    }

    /// Appends a `KEYS` or a `SCAN` of the whole store whose pattern matches only the key `text`, and returns its reply.
    fn find_text(&mut self, text: &[u8]) -> ExpectedReply {
        let pattern = format!("{}t*", self.prefix).into_bytes();
        let keys = RespValue::Row(self.text.iter().map(|_| RespValue::Bytes(text.to_vec())).collect());
        if self.runtime.choose(2) == 0 {
            ask::words(&[b"KEYS", &pattern], &mut self.out);
            return ExpectedReply::Reply(keys);
        }
        ask::words(&[b"SCAN", b"0", b"MATCH", &pattern, b"COUNT", b"65536"], &mut self.out);
        ExpectedReply::Reply(RespValue::Row(vec![RespValue::Bytes(b"0".to_vec()), keys]))
    }

    /// Appends a command to the open transaction, and returns its part of the reply to `EXEC`.
    fn queue(&mut self) -> ExpectedReply {
        self.expected.push(queued());
        self.simple()
    }

    /// Appends a transaction: one that succeeds, one that contains an error, one whose watched key changes, or one that
    /// is discarded.
    fn transaction(&mut self) {
        let key = format!("{}text", self.prefix);
        let kind = self.runtime.choose(5);
        if kind >= 3 {
            // An absent key can appear changed when another one is removed (docs/operating/commands.md).
            if self.text.is_none() {
                self.text = Some(Vec::new());
                self.command(&[b"SET", key.as_bytes(), b""], ok());
            }
            self.command(&[b"WATCH", key.as_bytes()], ok());
        } else if self.runtime.choose(2) == 0 {
            // However a watch ends, it must not affect the next transaction or the next watch of its key.
            self.command(&[b"WATCH", key.as_bytes()], ok());
            if kind == 2 {
                self.command(&[b"UNWATCH"], ok());
            }
        }
        if kind == 4 {
            let value = self.value();
            self.text = Some(value.clone());
            self.command(&[b"SET", key.as_bytes(), &value], ok());
        }
        let before = (self.text.clone(), self.list.clone());
        self.command(&[b"MULTI"], ok());
        let count = self.runtime.choose(4);
        let mut parts: Vec<ExpectedReply> = (0..count).map(|_| self.queue()).collect();
        if kind == 1 {
            self.command(&[b"GET"], ExpectedReply::Error("ERR"));
            parts.push(self.queue());
        }
        // A transaction without commands needs no replica, and no key can have changed.
        let end = match kind {
            0 => {
                self.command(&[b"DISCARD"], ok());
                (self.text, self.list) = before;
                return;
            }
            1 => ExpectedReply::Error("EXECABORT"),
            4 => ExpectedReply::Reply(RespValue::Null),
            _ => ExpectedReply::Transaction(parts),
        };
        if matches!(kind, 1 | 4) {
            (self.text, self.list) = before;
        }
        self.command(&[b"EXEC"], end);
    }
}

/// The reason why a connection ended.
pub(super) enum ScriptEnd {
    /// It was closed, or a command was refused.
    Lost,
    /// A reply was wrong.
    Wrong(String),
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
    run_with_scans(runtime, number, nodes, until, late, 0).await
}

/// Does the same as [`run`], with this percentage of commands that list keys.
pub(super) async fn run_with_scans<R: Runtime>(
    runtime: R,
    number: u64,
    nodes: u8,
    until: Instant,
    late: Option<Duration>,
    scan_percent: u64,
) -> Result<(), String> {
    let mut node = NodeId(0);
    let sizes = Sizes::of(late.is_some());
    // The keys of the last connection, which the next one removes.
    let mut former = None;
    for connection in 0_u64.. {
        let now = runtime.now().monotonic;
        if now >= until {
            break;
        }
        let prefix = format!("script-{number}-{connection}-");
        let mut script = Script {
            runtime: &runtime,
            prefix: prefix.clone(),
            sizes,
            scan_percent,
            text: None,
            list: Vec::new(),
            out: Vec::new(),
            expected: Vec::new(),
        };
        if let Some(former) = former.replace(prefix) {
            let (text, list) = (format!("{former}text"), format!("{former}list"));
            script.command(&[b"DEL", text.as_bytes(), list.as_bytes()], ExpectedReply::Number);
        }
        match exchange(&runtime, node, script, until, late).await {
            Ok(()) => {}
            Err(ScriptEnd::Lost) => node = NodeId((node.0 + 1) % nodes),
            Err(ScriptEnd::Wrong(what)) => return Err(format!("{node}: {what}")),
        }
        runtime.sleep(runtime.now().monotonic + Duration::from_millis(1 + runtime.choose(20) as u64)).await;
    }
    Ok(())
}

/// Sends several scripts on one connection.
async fn exchange<R: Runtime>(
    runtime: &R,
    node: NodeId,
    mut script: Script<'_, R>,
    until: Instant,
    late: Option<Duration>,
) -> Result<(), ScriptEnd> {
    let mut stream = runtime.connect(&resp_address(node)).await.map_err(|_| ScriptEnd::Lost)?;
    let mut received = Vec::new();
    for _ in 0..1 + runtime.choose(20) {
        if runtime.now().monotonic >= until {
            break;
        }
        // Reads that are sent alone are not put into the log. The writes behind them must not take effect first.
        let reads = runtime.choose(2) * runtime.choose(4);
        if reads > 0 {
            (0..reads).for_each(|_| script.read());
            stream.write(&mut script.out);
            pause(runtime).await;
        }
        for _ in 0..1 + runtime.choose(MOST) {
            if runtime.choose(8) == 0 {
                script.transaction();
            } else {
                let reply = script.simple();
                script.expected.push(reply);
            }
        }
        let (mut out, expected) = (std::mem::take(&mut script.out), std::mem::take(&mut script.expected));
        let is_slow = runtime.choose(3) == 0;
        write(runtime, &mut stream, &mut out).await;
        let (sent, expected_replies) = (runtime.now().monotonic, expected.len());
        for (number, expected) in expected.iter().enumerate() {
            if is_slow && runtime.choose(4) == 0 {
                let pause = Duration::from_micros(runtime.choose(5_000) as u64);
                runtime.sleep(runtime.now().monotonic + pause).await;
            }
            let wait = late.unwrap_or(PATIENCE);
            let next = next_reply(&mut stream, &mut received);
            let reply = match race(runtime, next, runtime.sleep(runtime.now().monotonic + wait)).await {
                Either::First(reply) => reply.map_err(ScriptEnd::Wrong)?.ok_or(ScriptEnd::Lost)?,
                Either::Second(()) if late.is_some() => {
                    return Err(ScriptEnd::Wrong(format!(
                        "reply {number} of {expected_replies} had not arrived {wait} after the one before it and {} \
                         after its request, in a run without faults",
                        runtime.now().monotonic.since(sent)
                    )));
                }
                Either::Second(()) => return Err(ScriptEnd::Lost),
            };
            if expected.is(&reply) {
                continue;
            }
            // Plans with faults also draw low limits of the store and of batches.
            if late.is_none() && is_limit(&reply) {
                return Err(ScriptEnd::Lost);
            }
            if let RespValue::Error(text) = &reply {
                let word = text.split(' ').next().unwrap_or_default();
                if word == "MOVED" && text.ends_with(&resp_address(node)) {
                    return Err(ScriptEnd::Wrong(format!("the node redirects to itself: {text}")));
                }
                if word == "BUSY" && late.is_some() {
                    return Err(ScriptEnd::Wrong(format!(
                        "the node refuses a command without any fault: {text}"
                    )));
                }
                if ["MOVED", "CLUSTERDOWN", "BUSY", "UNKNOWN"].contains(&word) {
                    return Err(ScriptEnd::Lost);
                }
            }
            return Err(ScriptEnd::Wrong(format!(
                "reply {number} is {reply:?}, but {expected:?} is correct"
            )));
        }
    }
    Ok(())
}

/// Sends a batch, half of the time in several parts: a command then arrives while those before it are carried out.
pub(super) async fn write<R: Runtime>(runtime: &R, stream: &mut R::Stream, bytes: &mut Vec<u8>) {
    for _ in 0..runtime.choose(2) * runtime.choose(PARTS) {
        let mut rest = bytes.split_off(runtime.choose(bytes.len().max(1)));
        stream.write(bytes);
        pause(runtime).await;
        std::mem::swap(bytes, &mut rest);
    }
    stream.write(bytes);
}

/// Waits for a time of any magnitude up to some milliseconds: the commands sent before take as long as a message, a
/// write to a disk or a timer.
async fn pause(runtime: &impl Runtime) {
    let pause = Duration::from_micros(runtime.choose(1 << runtime.choose(14)) as u64);
    runtime.sleep(runtime.now().monotonic + pause).await;
}

/// Whether these are the digits of a cursor other than 0. The values of a script are letters.
fn is_cursor(bytes: &[u8]) -> bool {
    seedfast_kv::integer::parse(bytes).is_some_and(|cursor| cursor > 0)
}

/// Whether a command, or one in a transaction, was refused because of its size or because the store is full.
fn is_limit(reply: &RespValue) -> bool {
    match reply {
        RespValue::Error(text) => {
            // A transaction that is refused as a whole quotes the error of its command.
            let text = text.trim_start_matches("EXECABORT Transaction discarded because of: ");
            text.contains("larger than") || text.contains("exceeds its limit") || text.starts_with("OOM")
        }
        RespValue::Row(replies) => match &replies[..] {
            // A page of `SCAN` ends early at the limit of the reply.
            [RespValue::Bytes(cursor), RespValue::Row(keys)] if keys.is_empty() && is_cursor(cursor) => true,
            replies => replies.iter().any(is_limit),
        },
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_discarded_transaction_has_met_a_limit_only_if_its_cause_is_one() {
        let is_excused =
            |cause| is_limit(&RespValue::Error(format!("EXECABORT Transaction discarded because of{cause}")));
        assert_eq!(
            [": OOM the store is full", ": ERR syntax error", " previous errors."].map(is_excused),
            [true, false, false]
        );
    }
}
