//! A write-ahead log with a queue of messages, each of which waits until all earlier records are durable.

use seedfast_boundary::{DeviceId, Input, NodeId, Outbox, Start};
use seedfast_typed::TypedWal;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::VecDeque;

pub struct GatedLog<R, M> {
    wal: TypedWal<R>,
    is_recovered: bool,
    appended: usize,
    durable: usize,
    /// Records that are written once the log is idle.
    deferred: Vec<R>,
    /// Messages, each with the number of records that it waits for.
    waiting: VecDeque<(usize, NodeId, M)>,
}

impl<R, M> Default for GatedLog<R, M> {
    fn default() -> Self {
        GatedLog {
            wal: TypedWal::default(),
            is_recovered: false,
            appended: 0,
            durable: 0,
            deferred: Vec::new(),
            waiting: VecDeque::new(),
        }
    }
}

impl<R: Serialize + DeserializeOwned, M> GatedLog<R, M> {
    pub fn open(&mut self, start: &Start, out: &mut Outbox) {
        self.wal.open(start, DeviceId(0), out);
    }

    pub fn is_recovered(&self) -> bool {
        self.is_recovered
    }

    pub fn append(&mut self, record: R) {
        if !self.deferred.is_empty() {
            return self.append_in_later_write(record);
        }
        self.appended += 1;
        self.wal.append(record);
    }

    pub fn append_in_later_write(&mut self, record: R) {
        self.appended += 1;
        self.deferred.push(record);
    }

    /// Queues a message, which may be for this node itself.
    pub fn send_when_durable(&mut self, to: NodeId, message: M) {
        self.waiting.push_back((self.appended, to, message));
    }

    pub fn next_message(&mut self) -> Option<(NodeId, M)> {
        let (_, to, message) = self.waiting.pop_front_if(|(records, ..)| *records <= self.durable)?;
        Some((to, message))
    }

    /// Returns the records of earlier incarnations when recovery ends.
    pub fn input(&mut self, input: &Input, out: &mut Outbox) -> Option<Vec<R>> {
        if self.wal.is_idle() {
            self.deferred.drain(..).for_each(|record| self.wal.append(record));
        }
        let event = self.wal.input(input, out)?;
        if event.is_recovery {
            self.is_recovered = true;
            return Some(event.records);
        }
        self.durable += event.records.len();
        None
    }
}
