//! The operations that a client sends to the store, and the interpretation of the store's replies.

use crate::history::{Function, Key, OperationEnd, ReadValue};
use crate::paxos_scene::store_limits;
use crate::workload::Workload;
use seedfast_core::random::Random;
use seedfast_kv::integer::{Decimal, parse};
use seedfast_kv::{Command, Error, Limits, Reply};
use std::collections::BTreeMap;

/// Whether an operation is read-only, and how it is then executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadMode {
    /// The operation may change the store.
    NotARead,
    /// A read that is answered once a quorum has confirmed the leader.
    Confirmed,
    /// A read that goes through the log.
    InLog,
}

/// One operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlannedOperation {
    /// The key.
    pub key: Key,
    /// The function.
    pub function: Function,
    /// Whether and how it is a read.
    pub read_mode: ReadMode,
}

fn text(value: u64) -> Decimal {
    Decimal::new(value as i64)
}

/// The byte that pads an appended element after its number.
const FILLER: u8 = b'.';

fn number(bytes: &[u8]) -> Option<u64> {
    let digits = bytes.split(|byte| *byte == FILLER).next().unwrap_or_default();
    parse(digits).and_then(|number| u64::try_from(number).ok())
}

impl PlannedOperation {
    /// Creates a read of `key`, through the log or confirmed by a quorum.
    pub fn read(key: Key, in_log: bool) -> Self {
        let read_mode = if in_log { ReadMode::InLog } else { ReadMode::Confirmed };
        PlannedOperation { key, function: Function::Read, read_mode }
    }

    fn command(key: Key, function: Function) -> Self {
        PlannedOperation { key, function, read_mode: ReadMode::NotARead }
    }

    /// Encodes the command for the store. An appended number is followed by `padding` bytes.
    pub fn encode(&self, padding: u64, out: &mut Vec<u8>) {
        let key = self.key.to_string();
        let key = key.as_bytes();
        match (self.function, self.key) {
            (Function::Read, Key::List(_)) => Command::ListRange { key, start: 0, stop: -1 }.encode(out),
            (Function::Read, Key::Register(_)) => Command::Get { key }.encode(out),
            (Function::Write { value }, _) => Command::set(key, text(value).as_bytes()).encode(out),
            (Function::Cas { old, new }, _) => {
                Command::compare_and_set(key, text(old).as_bytes(), text(new).as_bytes()).encode(out);
            }
            (Function::Delete, _) => Command::Delete { keys: [key].as_slice().into() }.encode(out),
            // Commands of this kind are not encoded here, but by the code that draws them.
            (Function::Command { .. }, _) | (Function::Read, Key::Store) => {}
            (Function::Append { value }, _) => {
                let text = text(value);
                let digits = text.as_bytes();
                let mut element = vec![FILLER; digits.len() + padding as usize];
                element[..digits.len()].copy_from_slice(digits);
                let elements = [element.as_slice()];
                Command::PushRight { key, elements: elements.as_slice().into() }.encode(out);
            }
        }
    }

    /// Whether the store may refuse the operation in a run of `workload`, because of a limit that applies to it.
    pub(super) fn may_exceed_limit(&self, workload: &Workload) -> bool {
        let limits = store_limits(workload);
        // An element has a number and a length besides its padding.
        let element = workload.padding as usize + 32;
        let list = (workload.commands as usize + 1) * element;
        // Any other client may have filled a small store. RESP reports the quota as a full store too.
        let may_be_full = limits.total < Limits::DEFAULT.total || list > limits.total || workload.has_quota();
        self.key.to_string().len() > limits.key
            || match self.function {
                Function::Read => list > limits.reply,
                Function::Delete => false,
                Function::Append { .. } => may_be_full || element > limits.value || list > limits.list,
                _ => may_be_full || element > limits.value,
            }
    }

    /// Interprets the store's reply as the result of the operation.
    ///
    /// # Errors
    /// The reason why the reply is invalid, in one sentence.
    pub fn end(&self, payload: &[u8]) -> Result<OperationEnd, String> {
        let invalid =
            |reply: &str| Err(format!("the reply to {:?} of {} was {reply}", self.function, self.key));
        let Ok(reply) = Reply::decode(payload) else {
            return invalid("no reply of the store");
        };
        let end = match (self.function, self.key, &reply) {
            // A refused command changes nothing.
            (_, _, Reply::Error(Error::TooLarge | Error::Full)) => Some(OperationEnd::Fail),
            (Function::Read, Key::List(_), Reply::List(items)) => {
                let elements: Option<Vec<u64>> = items.iter().map(|item| item.and_then(number)).collect();
                elements.map(|elements| OperationEnd::Read(ReadValue::List(elements)))
            }
            (Function::Read, Key::Register(_), Reply::Nil) => {
                Some(OperationEnd::Read(ReadValue::Register(None)))
            }
            (Function::Read, Key::Register(_), Reply::Bytes(bytes)) => {
                number(bytes).map(|value| OperationEnd::Read(ReadValue::Register(Some(value))))
            }
            (Function::Write { .. }, _, Reply::Ok) => Some(OperationEnd::Written),
            (Function::Cas { .. }, _, Reply::Ok) => Some(OperationEnd::Swapped),
            (Function::Cas { .. }, _, Reply::NotSwapped) => Some(OperationEnd::NotSwapped),
            (Function::Delete, _, Reply::Integer(count @ 0..=1)) => {
                Some(OperationEnd::Deleted { existed: *count == 1 })
            }
            (Function::Append { .. }, _, Reply::Integer(length @ 1..)) => {
                Some(OperationEnd::Appended { length: *length as u64 })
            }
            _ => None,
        };
        end.map_or_else(|| invalid(&format!("{reply:?}")), Ok)
    }
}

/// Draws one client's operations.
pub struct Verbs {
    /// Whether the command of the probe was refused for the quota, so that it sends a removal.
    pub(super) is_over_quota: bool,
    client: u64,
    workload: Workload,
    values: u64,
    /// The last value that this client observed in each register. It is the expected value of a compare-and-set.
    seen: BTreeMap<Key, u64>,
}

impl Verbs {
    /// Creates the operations of `client`.
    pub fn new(client: u64, workload: Workload) -> Self {
        Verbs { is_over_quota: false, client, workload, values: 0, seen: BTreeMap::new() }
    }

    /// Returns a value that no other operation in the run writes.
    pub fn fresh(&mut self) -> u64 {
        self.values += 1;
        self.client * 1_000_000 + self.values
    }

    /// Draws the next operation.
    pub fn draw(&mut self, random: &mut Random) -> PlannedOperation {
        let in_log = random.below(100) < self.workload.in_log_percent;
        if random.below(100) < self.workload.registers_of_hundred() {
            let key = Key::Register(random.below(self.workload.registers) as u16);
            let known = self.seen.get(&key).copied();
            return match (random.below(10), known) {
                (0..=3, _) => PlannedOperation::read(key, in_log),
                (4..=6, Some(old)) => {
                    PlannedOperation::command(key, Function::Cas { old, new: self.fresh() })
                }
                (7, _) => PlannedOperation::command(key, Function::Delete),
                _ => PlannedOperation::command(key, Function::Write { value: self.fresh() }),
            };
        }
        if random.below(100) < self.workload.read_percent {
            PlannedOperation::read(Key::List(random.below(self.workload.lists) as u16), in_log)
        } else {
            self.append(random)
        }
    }

    /// Draws an append to one of the lists.
    pub fn append(&mut self, random: &mut Random) -> PlannedOperation {
        let key = Key::List(random.below(self.workload.lists) as u16);
        PlannedOperation::command(key, Function::Append { value: self.fresh() })
    }

    /// Creates the command that liveness is judged by. It uses its own list, after those of the workload.
    pub fn probe(&mut self) -> PlannedOperation {
        if self.is_over_quota {
            return PlannedOperation::command(
                Key::Register(self.workload.registers as u16),
                Function::Delete,
            );
        }
        let value = self.fresh();
        PlannedOperation::command(Key::List(self.workload.lists as u16), Function::Append { value })
    }

    /// Records the result of an operation.
    pub fn record(&mut self, operation: &PlannedOperation, end: &OperationEnd) {
        let value = match (end, operation.function) {
            (OperationEnd::Read(ReadValue::Register(Some(value))), _) => *value,
            (OperationEnd::Written, Function::Write { value }) => value,
            (OperationEnd::Swapped, Function::Cas { new, .. }) => new,
            _ => return,
        };
        self.seen.insert(operation.key, value);
    }
}

/// Returns every key of a workload, including the probe's list.
pub fn keys(workload: &Workload) -> impl Iterator<Item = Key> {
    let lists = (0..=workload.lists).map(|number| Key::List(number as u16));
    lists.chain((0..workload.registers).map(|number| Key::Register(number as u16)))
}
