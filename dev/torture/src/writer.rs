//! The write load of the torture and of the guest. Each writer sets one key repeatedly, without a pause, and checks after
//! every failure that the acknowledged value is still there.

use super::appended::AppendedList;
use super::cluster::{ReplicaPorts, TIMEOUT};
use super::overwritten::OverwrittenKey;
use seedfast_core::random::mix;
use seedfast_kv::resp::answer::RespValue;
use seedfast_server::launcher::{RoamingClient, Unanswered, poll};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// Timeout of one request.
const ATTEMPT: Duration = Duration::from_secs(2);
/// The interval at which a paused writer checks whether to continue.
const PAUSE: Duration = Duration::from_millis(25);
/// The lengths in bytes that a mixed load draws from, up to the load's own.
const MIXED_LENGTHS: [usize; 8] = [20, 100, 100, 600, 4 << 10, 5_000, 64 << 10, usize::MAX];

/// Sends a command once.
pub type Ask = Box<dyn FnMut(&[&[u8]]) -> Result<RespValue, Unanswered> + Send>;

/// The writers' shared counters and controls, with the longest time in which no write was acknowledged.
pub struct WriteMeter {
    begin: Instant,
    /// When a write was last acknowledged, in nanoseconds since `begin`.
    last: AtomicU64,
    gap: AtomicU64,
    written: AtomicU64,
    /// The length of the values in bytes; 0 pauses the writers.
    bytes: AtomicUsize,
    stop: AtomicBool,
    wrong: Mutex<Option<String>>,
}

impl WriteMeter {
    fn now(&self) -> u64 {
        self.begin.elapsed().as_nanos() as u64
    }

    fn success(&self) {
        let now = self.now();
        let last = self.last.fetch_max(now, Ordering::Relaxed);
        self.gap.fetch_max(now.saturating_sub(last), Ordering::Relaxed);
        self.written.fetch_add(1, Ordering::Relaxed);
    }

    fn violation(&self, what: String) {
        self.wrong.lock().unwrap_or_else(|poisoned| poisoned.into_inner()).get_or_insert(what);
    }

    /// Keeps the violation that a check found. Returns whether the check had a response.
    fn note(&self, verdict: Option<Result<(), String>>) -> bool {
        verdict.map(|verdict| verdict.unwrap_or_else(|what| self.violation(what))).is_some()
    }

    /// Number of acknowledged writes.
    pub fn written(&self) -> u64 {
        self.written.load(Ordering::Relaxed)
    }

    /// Restarts the measurement of [`gap`](Self::gap).
    pub(crate) fn reset(&self) {
        self.last.store(self.now(), Ordering::Relaxed);
        self.gap.store(0, Ordering::Relaxed);
    }

    /// Time since the last acknowledged write.
    pub(crate) fn idle(&self) -> Duration {
        Duration::from_nanos(self.now().saturating_sub(self.last.load(Ordering::Relaxed)))
    }

    /// The longest time without an acknowledged write since [`reset`](Self::reset), the present one included.
    pub(crate) fn gap(&self) -> Duration {
        self.idle().max(Duration::from_nanos(self.gap.load(Ordering::Relaxed)))
    }

    /// Sets the length of the values in bytes; 0 pauses the writers.
    pub(crate) fn load(&self, bytes: usize) {
        self.bytes.store(bytes, Ordering::Relaxed);
    }

    /// The first violation that a writer found.
    pub fn wrong(&self) -> Option<String> {
        self.wrong.lock().unwrap_or_else(|poisoned| poisoned.into_inner()).clone()
    }
}

/// A group of writers, each a thread.
pub struct Writers {
    /// What they have written and found.
    pub meter: Arc<WriteMeter>,
    threads: Vec<JoinHandle<(WriterKeys, Ask)>>,
}

impl Writers {
    /// Starts `count` writers of values of `bytes` bytes.
    pub(crate) fn begin(count: usize, replicas: &[ReplicaPorts], bytes: usize) -> Self {
        let ports: Vec<u16> = replicas.iter().map(|replica| replica.resp).collect();
        let writer = |number: usize| -> (WriterKeys, Ask) {
            let mut client = RoamingClient::new(ports.clone(), ATTEMPT);
            client.at = number % ports.len();
            (WriterKeys::new(number), Box::new(move |words| client.ask(words)))
        };
        Self::resume((0..count).map(writer), bytes)
    }

    /// Starts writers that continue with these keys, each through its own client.
    pub fn resume(writers: impl Iterator<Item = (WriterKeys, Ask)>, bytes: usize) -> Self {
        let meter = Arc::new(WriteMeter {
            begin: Instant::now(),
            last: AtomicU64::new(0),
            gap: AtomicU64::new(0),
            written: AtomicU64::new(0),
            bytes: AtomicUsize::new(bytes),
            stop: AtomicBool::new(false),
            wrong: Mutex::new(None),
        });
        let thread = |(mut keys, mut ask): (WriterKeys, Ask)| {
            let meter = meter.clone();
            thread::spawn(move || {
                keys.work(&mut ask, &meter);
                (keys, ask)
            })
        };
        Writers { threads: writers.map(thread).collect(), meter }
    }

    /// Stops the writers, and returns their keys and clients.
    pub fn halt(self) -> Vec<(WriterKeys, Ask)> {
        self.meter.stop.store(true, Ordering::Relaxed);
        self.threads.into_iter().map(|thread| thread.join().expect("a writer does not panic")).collect()
    }

    /// Stops the writers, and checks their keys once more. Returns whether all of them could be read.
    pub(crate) fn end(self) -> bool {
        let meter = self.meter.clone();
        self.halt().iter_mut().all(|(keys, ask)| meter.note(poll(TIMEOUT, PAUSE, || keys.check(ask))))
    }
}

/// The keys of one writer, and what they may hold.
pub struct WriterKeys {
    string: OverwrittenKey,
    /// Only a mixed load has one.
    list: Option<AppendedList>,
    sent: u64,
    /// Whether the string may hold a long value.
    long: bool,
}

impl WriterKeys {
    fn new(writer: usize) -> Self {
        WriterKeys {
            string: OverwrittenKey::new(format!("writer-{writer}")),
            list: None,
            sent: 0,
            long: false,
        }
    }

    /// Returns the keys of a writer for power cuts. Its values have various lengths, every other write is an append, and a
    /// write without a reply may take effect after later ones.
    pub fn mixed(writer: usize) -> Self {
        WriterKeys { list: Some(AppendedList::new(writer)), ..Self::new(writer) }
    }

    /// Writes until `meter.stop` is set.
    fn work(&mut self, ask: &mut Ask, meter: &WriteMeter) {
        let mut certain = true;
        while !meter.stop.load(Ordering::Relaxed) {
            let bytes = meter.bytes.load(Ordering::Relaxed);
            if !certain {
                certain = meter.note(self.check_string(ask));
            } else if bytes > 0 || self.long {
                // A pause begins with one short value, which frees the store's memory.
                certain = self.write(bytes, ask, meter);
            } else {
                thread::sleep(PAUSE);
            }
        }
    }

    /// Makes one write. Returns whether the value of the string is certain.
    fn write(&mut self, bytes: usize, ask: &mut Ask, meter: &WriteMeter) -> bool {
        self.sent += 1;
        let length = match &mut self.list {
            None => bytes,
            Some(_) if self.sent.is_multiple_of(2) => {
                bytes.min(MIXED_LENGTHS[mix(self.sent) as usize % MIXED_LENGTHS.len()])
            }
            Some(list) => {
                if list.append(self.sent, ask) {
                    meter.success();
                }
                return true;
            }
        };
        self.long |= length > 0;
        match self.string.write(length, ask) {
            Ok(RespValue::Line(_)) => {
                if self.list.is_none() {
                    self.string.rule_out_late_writes();
                }
                self.long = length > 0;
                meter.success();
            }
            Ok(other) => meter.violation(format!("the response to a writer's SET was {other:?}")),
            Err(why) => return why == Unanswered::Refused,
        }
        true
    }

    /// Reads the keys and checks their values. Returns `None` if there was no response.
    pub fn check(&mut self, ask: &mut Ask) -> Option<Result<(), String>> {
        match (self.check_string(ask)?, &mut self.list) {
            (Ok(()), Some(list)) => list.check(ask),
            (verdict, _) => Some(verdict),
        }
    }

    fn check_string(&mut self, ask: &mut Ask) -> Option<Result<(), String>> {
        match ask(&[b"GET", self.string.name()]).ok()? {
            RespValue::Null => Some(self.string.check(None)),
            RespValue::Bytes(value) => Some(self.string.check(Some(&value))),
            _ => None,
        }
    }
}
