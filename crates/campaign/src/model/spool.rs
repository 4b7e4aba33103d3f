//! Keeps the trace of a run and its described writes in a temporary file, which is read piece by piece.
//!
//! The first trace of an export already needs the run's hash, faults and verdict, so the run has to end before it.

use super::faults::{FaultTracker, FaultWording, RunPeriods};
use super::reader::LateReferences;
use super::{Descriptions, ModelEvent, RunReader};
use crate::base::user_error::UserError;
use seedfast_boundary::codec::{Malformed, Reader, Write as _};
use seedfast_boundary::{Incarnation, OperationId};
use seedfast_sim::trace::{Event, TraceReader, TraceSink};
use seedfast_sim::{DescribedWrite, FiredStrikes, Schedule};
use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::ops::ControlFlow;

/// The file has two blocks for each piece of the trace: its writes and its records.
pub(crate) struct TraceSpool {
    file: File,
    /// The encoded writes of the next piece.
    writes: Vec<u8>,
    pieces: u64,
    error: Option<io::Error>,
}

/// Some consecutive events of a trace.
struct TracePiece<'a> {
    reader: TraceReader<'a>,
    writes: &'a [u8],
}

fn spool_error(error: io::Error) -> UserError {
    UserError::new(format!(
        "the run cannot be kept in a temporary file in {}: {error}; set TMPDIR to a directory with room for it",
        std::env::temp_dir().display()
    ))
}

fn write_block(file: &mut File, block: &[u8]) -> io::Result<()> {
    file.write_all(&block.len().to_le_bytes())?;
    file.write_all(block)
}

fn read_block(file: &mut File, block: &mut Vec<u8>) -> io::Result<()> {
    let mut length = 0_usize.to_le_bytes();
    file.read_exact(&mut length)?;
    block.resize(usize::from_le_bytes(length), 0);
    file.read_exact(block)
}

impl TraceSpool {
    pub(crate) fn new() -> Result<Self, UserError> {
        let file = tempfile::tempfile().map_err(spool_error)?;
        Ok(TraceSpool { file, writes: Vec::new(), pieces: 0, error: None })
    }

    /// Returns the faults and the stops of the run.
    pub(crate) fn periods(
        &mut self,
        schedule: &Schedule,
        wording: &FaultWording<'_>,
    ) -> Result<RunPeriods, UserError> {
        let mut fired = FiredStrikes::default();
        self.read_records(|record| fired.add_event(record))?;
        let mut tracker = FaultTracker::new(schedule, fired.into_faults(), wording);
        self.read_records(|record| tracker.add_event(record))?;
        Ok(tracker.finish())
    }

    /// Calls `visit` with every event, and with `words` and what the latest turns have described.
    pub(crate) fn read(
        &mut self,
        mut words: Descriptions,
        mut visit: impl FnMut(&ModelEvent<'_>, &Descriptions) -> Result<(), UserError>,
    ) -> Result<(), UserError> {
        let mut late = LateReferences::default();
        self.read_records(|record| late.add(record))?;
        let mut reader = RunReader::new(late);
        self.read_pieces(|piece| {
            // The outputs of a slow turn may come in a later piece.
            words.retain_turns(&reader.turns);
            words.add_writes(piece.writes());
            piece.events().try_for_each(|record| visit(&reader.read(record, None), &words))
        })
    }

    /// Calls `visit` with every piece.
    fn read_pieces(
        &mut self,
        mut visit: impl FnMut(&mut TracePiece<'_>) -> Result<(), UserError>,
    ) -> Result<(), UserError> {
        self.error.take().map_or_else(|| self.file.rewind(), Err).map_err(spool_error)?;
        let mut writes = Vec::new();
        let mut records = Vec::new();
        let mut previous: Option<TraceReader<'static>> = None;
        for _ in 0..self.pieces {
            read_block(&mut self.file, &mut writes).map_err(spool_error)?;
            read_block(&mut self.file, &mut records).map_err(spool_error)?;
            let reader = match &previous {
                Some(previous) => previous.continued(&records),
                None => TraceReader::new(&records).expect("the first piece has the header"),
            };
            let mut piece = TracePiece { reader, writes: &writes };
            visit(&mut piece)?;
            previous = Some(piece.reader.continued(&[]));
        }
        Ok(())
    }

    /// Calls `visit` with every record.
    fn read_records(&mut self, mut visit: impl FnMut(&Event<'_>)) -> Result<(), UserError> {
        self.read_pieces(|piece| {
            piece.events().for_each(|event| visit(&event));
            Ok(())
        })
    }
}

impl TraceSink for TraceSpool {
    fn take_writes(&mut self, writes: &mut Vec<DescribedWrite>) {
        for (turn, op, text) in writes.drain(..) {
            self.writes.u64(turn);
            self.writes.u32(op.incarnation.0);
            self.writes.u32(op.number);
            self.writes.block(text.as_bytes());
        }
    }

    fn write(&mut self, bytes: &[u8]) -> ControlFlow<()> {
        let written =
            [&self.writes[..], bytes].into_iter().try_for_each(|block| write_block(&mut self.file, block));
        self.writes.clear();
        self.pieces += 1;
        if let Err(error) = written {
            self.error.get_or_insert(error);
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    }
}

impl<'a> TracePiece<'a> {
    /// Returns the events. The next piece continues after the last one that was taken.
    fn events(&mut self) -> impl Iterator<Item = Event<'a>> {
        self.reader.by_ref().map_while(Result::ok)
    }

    /// Returns what the turns of this piece have described.
    fn writes(&self) -> Vec<DescribedWrite> {
        let mut fields = Reader::new(self.writes);
        let mut next = || -> Result<DescribedWrite, Malformed> {
            let turn = fields.u64()?;
            let op = OperationId { incarnation: Incarnation(fields.u32()?), number: fields.u32()? };
            Ok((turn, op, String::from_utf8_lossy(fields.block()?).into_owned()))
        };
        std::iter::from_fn(|| next().ok()).collect()
    }
}
