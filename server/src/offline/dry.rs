//! Runs the core's own recovery and journal on a medium, without a runtime.

use super::medium::JournalSource;
use seedfast_core::blocking::{BlockingDevice, RecoveryOutcome};
use seedfast_core::journal::{
    ExpectedOwner, Journal, JournalEvent, Record, Recovery, RecoveryOptions, Rows, Snapshot,
};
use seedfast_core::{Buffer, DeviceId, Failure, Geometry, Incarnation, Media, Outbox, Range};

/// Returns the geometry for reading a device here. Any byte can be read, so that only the journal itself is checked.
pub(crate) fn geometry(source: &dyn JournalSource) -> Geometry {
    Geometry { media: Media::Disk, atomic: 64, alignment: 1, capacity: source.length() }
}

/// A medium with the outbox of its journal.
pub(crate) struct SyncDriver<M> {
    pub(crate) medium: M,
    pub(crate) out: Outbox,
}

impl<M: JournalSource + BlockingDevice> SyncDriver<M> {
    pub(crate) fn new(medium: M) -> Self {
        SyncDriver { medium, out: Outbox::new(false) }
    }

    /// Recovers the journal of `expected`, and passes every record to `each`.
    pub(crate) fn recover(
        &mut self,
        expected: ExpectedOwner,
        each: &mut dyn FnMut(Record<'_>),
    ) -> (Rows, RecoveryOutcome) {
        let (incarnation, geometry) = (Incarnation(1), geometry(&self.medium));
        let setting =
            RecoveryOptions { expected, incarnation, device: DeviceId(0), geometry, queue_depth: 64 };
        self.medium.run_recovery(Recovery::begin(setting, &mut self.out), &mut self.out, each, |_, _| true)
    }

    /// Executes all outstanding operations of a journal.
    ///
    /// # Errors
    /// The first failure of the medium.
    pub(crate) fn settle(&mut self, journal: &mut Journal) -> Result<Vec<JournalEvent>, Failure> {
        let mut happened = Vec::new();
        while let Some(event) = self.medium.next_event(journal, &mut self.out) {
            match event {
                JournalEvent::NoSpace => return Err(Failure::NoSpace),
                JournalEvent::Dead(failure) => return Err(failure),
                other => happened.push(other),
            }
        }
        Ok(happened)
    }

    /// Reads the pieces of the current snapshot. Returns `None` if one of them cannot be read.
    pub(crate) fn pieces(&mut self, journal: &mut Journal, snapshot: &Snapshot) -> Option<Vec<Buffer>> {
        let piece = |number| {
            journal.read_piece(number, &mut self.out).ok()?;
            self.settle(journal).ok()?.into_iter().find_map(|happened| match happened {
                JournalEvent::Piece { payload, .. } => Some(payload),
                _ => None,
            })
        };
        (1..=snapshot.pieces).map(piece).collect()
    }
}

/// Returns the range `at..at + length`.
pub(crate) fn range(at: u64, length: u64) -> Range {
    Range { at, length }
}
