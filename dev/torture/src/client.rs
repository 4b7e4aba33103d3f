//! A client: a thread that sends one request at a time, in its protocol, and records requests and responses in the
//! ledger.

use super::cluster::ReplicaPorts;
use super::ledger::SharedHistory;
use super::native::Native;
use super::resp::Resp;
use seedfast_core::random::Random;
use seedfast_kv::{Command, Reply, reply};
use seedfast_scenarios::client::operations::{PlannedOperation, ReadMode};
use seedfast_scenarios::history::{Function, Key, OperationEnd, ReadValue};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

/// Number of operations per register of a generation, after which all clients switch to new keys. So lists stay short
/// enough to be read often, and registers have few enough operations in doubt for the checker's search.
const GENERATION: u64 = 200;
const LISTS: u64 = 3;
/// Clients that share a register. The checker's search tries concurrent operations in every order, so they must be few.
const SHARE: u64 = 6;
/// Maximum pause between two operations.
pub(crate) const THINK_MICROS: u64 = 8_000;
/// Minimum and maximum timeout of an operation.
const PATIENCE_MILLIS: (u64, u64) = (400, 6_000);

/// State that all clients share.
pub(crate) struct ClientContext {
    /// The history of all operations.
    pub(crate) ledger: SharedHistory,
    /// The replicas.
    pub(crate) replicas: Vec<ReplicaPorts>,
    /// Set when clients must finish.
    pub(crate) stop: AtomicBool,
    /// Set by a client when all keys have been used.
    pub(crate) spent: AtomicBool,
    begun: AtomicU64,
}

impl ClientContext {
    /// Creates the state for clients of these replicas.
    pub(crate) fn new(replicas: Vec<ReplicaPorts>) -> Arc<Self> {
        let (stop, spent, begun) = (AtomicBool::new(false), AtomicBool::new(false), AtomicU64::new(0));
        Arc::new(ClientContext { ledger: SharedHistory::new(), replicas, stop, spent, begun })
    }
}

/// Binary logarithm of the longest value in bytes: two of these fit into one command.
const LONGEST: u32 = 17;

/// The bytes of a value: its number, followed by padding. The length is derived from the number, so that a
/// compare-and-set can reproduce the whole value. One value in eight is long, up to 128 KiB.
fn value_bytes(value: u64) -> Vec<u8> {
    let mut draw = Random::from_seed(value);
    let mut bytes = value.to_string().into_bytes();
    if draw.below(8) == 0 {
        let most = 1 << (5 + draw.below(u64::from(LONGEST) - 4));
        bytes.resize(bytes.len() + draw.below(most - 24) as usize, b'.');
    }
    bytes
}

/// Appends the store's encoding of an operation's command.
pub(super) fn encode(operation: &PlannedOperation, payload: &mut Vec<u8>) {
    let key = operation.key.to_string();
    let key = key.as_bytes();
    match operation.function {
        Function::Write { value } => Command::set(key, &value_bytes(value)).encode(payload),
        Function::Cas { old, new } => {
            Command::compare_and_set(key, &value_bytes(old), &value_bytes(new)).encode(payload);
        }
        _ => operation.encode(0, payload),
    }
}

/// The outcome of one operation.
pub(crate) enum OperationOutcome {
    /// The store's reply, encoded.
    Reply(Vec<u8>),
    /// The operation was not executed and never will be.
    Refused,
    /// It is unknown whether the operation was or will be executed.
    Doubt,
    /// An invalid response.
    InvalidResponse(String),
}

/// A protocol and the client's connection.
enum ClientDialect {
    Native(Box<Native>),
    Resp(Resp),
}

/// One client.
pub(crate) struct TortureClient {
    number: u64,
    clients: u64,
    random: Random,
    protocol: ClientDialect,
    values: u64,
    doubts: u64,
    /// The value that the client last saw in each register of this generation, for use in a compare-and-set.
    seen: BTreeMap<Key, u64>,
}

impl TortureClient {
    /// Creates client `number` of `clients`. Every other one uses the native protocol.
    pub(crate) fn new(number: usize, clients: usize, seed: u64, replicas: &[ReplicaPorts]) -> Self {
        let mut random = Random::from_seed(seed.wrapping_mul(1 << 20).wrapping_add(number as u64));
        let own = Random::from_seed(random.next());
        let protocol = match number % 2 {
            0 => ClientDialect::Native(Box::new(Native::new(replicas, own))),
            _ => ClientDialect::Resp(Resp::new(replicas, own)),
        };
        let (number, clients) = (number as u64, clients as u64);
        TortureClient { number, clients, random, protocol, values: 0, doubts: 0, seen: BTreeMap::new() }
    }

    /// Returns the client's present process id in the history. An id with an operation in doubt is never used again.
    fn process(&self) -> u64 {
        self.number + self.doubts * self.clients
    }

    /// Returns a value that no other operation writes.
    fn new_value(&mut self) -> u64 {
        self.values += 1;
        self.number * 1_000_000_000 + self.values
    }

    /// Returns the number of registers of a generation.
    fn registers(&self) -> u64 {
        (self.clients / SHARE).max(2)
    }

    fn draw(&mut self, generation: u64) -> PlannedOperation {
        let registers = self.registers();
        let random = &mut self.random;
        let read_mode = if random.below(5) == 0 { ReadMode::InLog } else { ReadMode::Confirmed };
        let read = |key| PlannedOperation { key, function: Function::Read, read_mode };
        let command = |key, function| PlannedOperation { key, function, read_mode: ReadMode::NotARead };
        if random.below(4) > 0 {
            let key = Key::List((generation * LISTS + random.below(LISTS)) as u16);
            return match random.below(10) {
                0..=2 => read(key),
                _ => command(key, Function::Append { value: self.new_value() }),
            };
        }
        let key = Key::Register((generation * registers + random.below(registers)) as u16);
        let function = match (random.below(10), self.seen.get(&key).copied()) {
            (0..=3, _) => return read(key),
            (4..=6, Some(old)) => Function::Cas { old, new: self.new_value() },
            (7, _) => Function::Delete,
            _ => Function::Write { value: self.new_value() },
        };
        command(key, function)
    }

    /// Sends operations until `shared.stop` is set.
    pub(crate) fn work(&mut self, shared: &ClientContext) {
        let mut generation = 0;
        while !shared.stop.load(Ordering::Relaxed) {
            let now = shared.begun.fetch_add(1, Ordering::Relaxed) / (GENERATION * self.registers());
            // The number of a key has 16 bits.
            if (now + 1) * self.registers().max(LISTS) > u16::MAX.into() {
                shared.spent.store(true, Ordering::Relaxed);
                return;
            }
            if now != generation {
                generation = now;
                self.seen.clear();
            }
            let operation = self.draw(generation);
            let (least, most) = PATIENCE_MILLIS;
            let timeout = least + self.random.below(most - least);
            let end = self.execute(&operation, Duration::from_millis(timeout), shared);
            let value = match (end, operation.function) {
                (Some(OperationEnd::Read(ReadValue::Register(Some(value)))), _) => value,
                (Some(OperationEnd::Written), Function::Write { value }) => value,
                (Some(OperationEnd::Swapped), Function::Cas { new, .. }) => new,
                _ => 0,
            };
            if value > 0 {
                self.seen.insert(operation.key, value);
            }
            thread::sleep(Duration::from_micros(self.random.below(THINK_MICROS)));
        }
    }

    /// Reads `keys` after all faults have been healed. Returns the first one that cannot be read in time.
    pub(crate) fn read_all(
        &mut self,
        keys: &[Key],
        within: Duration,
        shared: &ClientContext,
    ) -> Result<(), Key> {
        let until = Instant::now() + within;
        for key in keys {
            let read = PlannedOperation::read(*key, false);
            loop {
                let end = self.execute(&read, within, shared);
                match end {
                    Some(OperationEnd::Read(_)) => break,
                    _ if Instant::now() >= until => return Err(*key),
                    _ => thread::sleep(Duration::from_millis(20)),
                }
            }
        }
        Ok(())
    }

    fn execute(
        &mut self,
        operation: &PlannedOperation,
        timeout: Duration,
        shared: &ClientContext,
    ) -> Option<OperationEnd> {
        let ledger = &shared.ledger;
        let index = ledger.invoke(self.process(), operation.key, operation.function);
        let until = Instant::now() + timeout;
        let outcome = match &mut self.protocol {
            ClientDialect::Native(native) => native.ask(operation, until),
            ClientDialect::Resp(resp) => resp.ask(operation, until),
        };
        let end = match outcome {
            OperationOutcome::Reply(reply) => match full(&reply) {
                true => {
                    ledger.full();
                    Ok(OperationEnd::Fail)
                }
                false => operation.end(&reply),
            },
            OperationOutcome::Refused => Ok(OperationEnd::Fail),
            OperationOutcome::Doubt => Ok(OperationEnd::Info),
            OperationOutcome::InvalidResponse(what) => Err(what),
        };
        match end {
            Ok(end) => {
                self.doubts += u64::from(end == OperationEnd::Info);
                ledger.end(index, end.clone());
                Some(end)
            }
            Err(what) => {
                self.doubts += 1;
                ledger.end(index, OperationEnd::Info);
                ledger.problem(format!("client {}: {what}", self.number));
                None
            }
        }
    }
}

fn full(reply: &[u8]) -> bool {
    matches!(Reply::decode(reply), Ok(Reply::Error(reply::Error::Full)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn some_values_are_long_and_two_fit_a_command() {
        let lengths: Vec<usize> = (1..5_000).map(|value| value_bytes(value).len()).collect();
        let longest = lengths.iter().copied().max().unwrap_or_default();
        assert!((64 << 10..=128 << 10).contains(&longest), "{longest}");
        assert_eq!(value_bytes(77), value_bytes(77));
    }
}
