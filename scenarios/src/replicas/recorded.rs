//! Recordings: replays those of replicas on real machines, with the same store as in the scenarios, and records
//! simulated replicas.

pub use seedfast_kv::recorded::{
    BUILD, commit_of, header, machine_of, replica, replica_of, same_sources, store,
};
pub use seedfast_kv::{Limits, Store};

use seedfast_core::paxos::Config;
use seedfast_core::recording::{MAGIC, Recorder, RecordingEnd, RecordingHeader, Sink, seal};
use seedfast_core::{Start, WallTime};
use std::cell::RefCell;
use std::rc::Rc;

/// A recording in progress.
type Growing = Rc<RefCell<Vec<u8>>>;

/// The recordings of a run, one per incarnation, kept in memory.
#[derive(Clone, Debug, Default)]
pub struct Recordings(Rc<RefCell<Vec<Growing>>>);

impl Recordings {
    /// Begins the recording of an incarnation with the default limits and without a quota, as in `full-stack`.
    pub fn record(&self, config: &Config, start: &Start) -> Recorder<InMemory> {
        let mut header = header(config, Limits::DEFAULT, start, WallTime(0));
        header.machine += seedfast_kv::recorded::WITHOUT_QUOTA;
        self.begin(&header)
    }

    /// Begins a recording with the given header.
    pub fn begin(&self, header: &RecordingHeader) -> Recorder<InMemory> {
        let bytes = Rc::new(RefCell::new(MAGIC.to_vec()));
        self.0.borrow_mut().push(bytes.clone());
        Recorder::new(header, InMemory { bytes, number: 0 })
    }

    /// Returns the recordings in the order in which the incarnations began. Call it only after all recorders were
    /// dropped.
    pub fn take(&self) -> Vec<Vec<u8>> {
        self.0.take().into_iter().map(|bytes| bytes.take()).collect()
    }
}

/// A sink that keeps a recording in memory.
#[derive(Debug)]
pub struct InMemory {
    bytes: Growing,
    number: u32,
}

impl Sink for InMemory {
    fn take(&mut self, block: &mut Vec<u8>) -> Result<(), RecordingEnd> {
        self.last(std::mem::take(block));
        Ok(())
    }

    fn last(&mut self, mut block: Vec<u8>) {
        seal(&mut block, self.number);
        self.number += 1;
        self.bytes.borrow_mut().extend(block);
    }
}
