//! What releases offered under other names or in other forms. `docs/simulating/upgrading.md` lists what has no alias.
//!
//! - `plan` converts the frozen plan, `faults` and `runs` have the methods that take it, and `stored` serialises it
//! - this file and `names` have what is deprecated

#![allow(deprecated, non_upper_case_globals)]

mod faults;
pub(crate) mod names;
pub(crate) mod plan;
pub(crate) mod runs;
pub(crate) mod stored;

use crate::images::Medium;
use crate::trace::TraceReader;
use crate::{Scene, TraceSink, World};
use seedfast_boundary::nvm::PersistentMemory;
use seedfast_boundary::{Buffer, Instant, NodeId, Range};
use std::io::Write;
use std::ops::ControlFlow;

impl World {
    #[doc(hidden)]
    #[deprecated = "schedule a `Fault::Control`, or output a `ClientOutput::Control`"]
    pub fn control(&mut self, node: NodeId, bytes: Buffer, scene: &mut dyn Scene, trace: &mut dyn TraceSink) {
        self.command(usize::from(node.0), bytes, scene);
        self.settle(scene, trace);
    }

    #[doc(hidden)]
    #[deprecated = "`step` returns false when the run is over"]
    pub fn is_over(&self) -> bool {
        self.has_ended()
    }
}

impl TraceReader<'_> {
    #[doc(hidden)]
    #[deprecated = "use `Schedule::end`"]
    pub fn end(&self) -> Instant {
        Instant::from_nanos(self.end)
    }
}

impl Medium {
    #[doc(hidden)]
    #[deprecated = "compare `durable_hash` to detect a change"]
    pub fn settled(&self) -> u64 {
        self.settled
    }
}

#[doc(hidden)]
impl PersistentMemory for Medium {
    fn store_u64(&mut self, at: u64, value: u64) {
        self.store(at, value);
    }

    fn flush(&mut self, range: Range) {
        Medium::flush(self, range);
    }

    fn fence(&mut self) {
        Medium::fence(self);
    }
}

#[doc(hidden)]
#[deprecated = "collect the trace in a `Vec<u8>`, or implement `TraceSink`"]
#[derive(Debug)]
pub struct File<W: Write> {
    to: W,
    error: Option<std::io::Error>,
}

impl<W: Write> File<W> {
    /// Creates a sink that writes to `to`.
    pub fn new(to: W) -> Self {
        File { to, error: None }
    }

    /// Flushes the writer and returns it.
    ///
    /// # Errors
    /// The first error of any write.
    pub fn finish(mut self) -> std::io::Result<W> {
        match self.error {
            Some(error) => Err(error),
            None => self.to.flush().map(|()| self.to),
        }
    }
}

impl<W: Write> TraceSink for File<W> {
    fn write(&mut self, bytes: &[u8]) -> ControlFlow<()> {
        match self.to.write_all(bytes) {
            Ok(()) => ControlFlow::Continue(()),
            Err(error) => {
                self.error.get_or_insert(error);
                ControlFlow::Break(())
            }
        }
    }
}
