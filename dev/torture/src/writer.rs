//! Writers of large values: each sets one key repeatedly, without a pause, and checks after every failure that the
//! acknowledged value is still there.

use super::cluster::ReplicaPorts;
use super::overwritten::OverwrittenKey;
use seedfast_kv::resp::answer::RespValue;
use seedfast_server::launcher::{RoamingClient, Unanswered};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// Timeout of one request.
const ATTEMPT: Duration = Duration::from_secs(2);
/// The interval at which a paused writer checks whether to continue.
const PAUSE: Duration = Duration::from_millis(25);

/// The writers' shared counters and controls, with the longest time in which no write was acknowledged.
pub(crate) struct WriteMeter {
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

    /// Number of acknowledged writes.
    pub(crate) fn written(&self) -> u64 {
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
    pub(crate) fn wrong(&self) -> Option<String> {
        self.wrong.lock().unwrap_or_else(|poisoned| poisoned.into_inner()).clone()
    }
}

/// A group of writers, each a thread.
pub(crate) struct Writers {
    pub(crate) meter: Arc<WriteMeter>,
    threads: Vec<JoinHandle<bool>>,
}

impl Writers {
    /// Starts `count` writers of values of `bytes` bytes.
    pub(crate) fn begin(count: usize, replicas: &[ReplicaPorts], bytes: usize) -> Self {
        let meter = Arc::new(WriteMeter {
            begin: Instant::now(),
            last: AtomicU64::new(0),
            gap: AtomicU64::new(0),
            written: AtomicU64::new(0),
            bytes: AtomicUsize::new(bytes),
            stop: AtomicBool::new(false),
            wrong: Mutex::new(None),
        });
        let ports: Vec<u16> = replicas.iter().map(|replica| replica.resp).collect();
        let thread = |number: usize| {
            let (meter, mut client) = (meter.clone(), RoamingClient::new(ports.clone(), ATTEMPT));
            client.at = number % ports.len();
            let key = OverwrittenKey::new(format!("writer-{number}"));
            let mut writer = LoadWriter { client, key, long: false };
            thread::spawn(move || writer.work(&meter))
        };
        let threads = (0..count).map(thread).collect();
        Writers { meter, threads }
    }

    /// Stops the writers, each after it has checked its key once more. Returns whether all of them could read their
    /// keys.
    pub(crate) fn end(self) -> bool {
        self.meter.stop.store(true, Ordering::Relaxed);
        self.threads.into_iter().all(|thread| thread.join().unwrap_or(false))
    }
}

struct LoadWriter {
    client: RoamingClient,
    key: OverwrittenKey,
    /// Whether the key may hold a long value.
    long: bool,
}

impl LoadWriter {
    /// Writes until `meter.stop` is set. Returns whether it could read its key at the end.
    fn work(&mut self, meter: &WriteMeter) -> bool {
        let mut certain = true;
        while !meter.stop.load(Ordering::Relaxed) {
            let bytes = meter.bytes.load(Ordering::Relaxed);
            if !certain {
                certain = self.check(meter);
            } else if bytes > 0 || self.long {
                // A pause begins with one short value, which frees the store's memory.
                certain = self.write(bytes, meter);
            } else {
                thread::sleep(PAUSE);
            }
        }
        let until = Instant::now() + super::cluster::TIMEOUT;
        while Instant::now() < until {
            if self.check(meter) {
                return true;
            }
        }
        false
    }

    /// Sets the key once. Returns whether the outcome is certain.
    fn write(&mut self, bytes: usize, meter: &WriteMeter) -> bool {
        self.long |= bytes > 0;
        match self.key.write(bytes, |words| self.client.ask(words)) {
            Ok(RespValue::Line(_)) => {
                self.key.rule_out_late_writes();
                self.long = bytes > 0;
                meter.success();
            }
            Ok(other) => meter.violation(format!("the response to a writer's SET was {other:?}")),
            Err(why) => return why == Unanswered::Refused,
        }
        true
    }

    /// Reads the key and checks its value. Returns whether there was a response.
    fn check(&mut self, meter: &WriteMeter) -> bool {
        let found = match self.client.ask(&[b"GET", self.key.name()]) {
            Ok(RespValue::Null) => None,
            Ok(RespValue::Bytes(value)) => Some(value),
            _ => return false,
        };
        self.key.check(found.as_deref()).unwrap_or_else(|what| meter.violation(what));
        true
    }
}
