//! Destinations for the bytes of a trace, besides its hash.

use crate::context::writes::DescribedWrite;
use std::ops::ControlFlow;

/// Receives the trace in large pieces. A world ends each with a record, but an executor may cut them anywhere.
pub trait TraceSink {
    /// Receives the next bytes. `Break` stops the run.
    fn write(&mut self, bytes: &[u8]) -> ControlFlow<()>;

    /// Takes the [described writes](crate::with_described_writes) of the next piece, or leaves them to the world.
    fn take_writes(&mut self, _writes: &mut Vec<DescribedWrite>) {}

    /// Whether the bytes are discarded, so that a run in another process need not send them.
    fn discards(&self) -> bool {
        false
    }
}

/// Discards the trace, for runs that need only its hash.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoTrace;

impl TraceSink for NoTrace {
    fn write(&mut self, _bytes: &[u8]) -> ControlFlow<()> {
        ControlFlow::Continue(())
    }

    fn discards(&self) -> bool {
        true
    }
}

/// Keeps the whole trace in memory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Memory(pub Vec<u8>);

impl TraceSink for Memory {
    fn write(&mut self, bytes: &[u8]) -> ControlFlow<()> {
        self.0.extend_from_slice(bytes);
        ControlFlow::Continue(())
    }
}

/// Compares the trace with a reference, and stops the run at the first byte that differs.
#[derive(Clone, Debug)]
pub struct Compare<'a> {
    reference: &'a [u8],
    seen: usize,
    difference: Option<u64>,
}

impl<'a> Compare<'a> {
    /// Creates a sink that compares with the bytes of an earlier run.
    pub fn new(reference: &'a [u8]) -> Self {
        Compare { reference, seen: 0, difference: None }
    }

    /// The offset of the first byte that differs, once the run is over. If one trace is a prefix of the other, this
    /// is the length of the shorter one.
    pub fn difference(&self) -> Option<u64> {
        self.difference.or((self.seen != self.reference.len()).then_some(self.seen as u64))
    }
}

impl TraceSink for Compare<'_> {
    fn write(&mut self, bytes: &[u8]) -> ControlFlow<()> {
        if self.difference.is_some() {
            return ControlFlow::Break(());
        }
        let rest = &self.reference[self.seen..];
        if !rest.starts_with(bytes) {
            let same = rest.iter().zip(bytes).take_while(|(a, b)| a == b).count();
            self.difference = Some((self.seen + same) as u64);
            return ControlFlow::Break(());
        }
        self.seen += bytes.len();
        ControlFlow::Continue(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compare_reports_the_first_byte_that_differs() {
        let mut same = Compare::new(b"ballot");
        assert!(same.write(b"bal").is_continue() && same.write(b"lot").is_continue());
        assert_eq!(same.difference(), None);
        let mut other = Compare::new(b"ballot");
        assert!(other.write(b"bal").is_continue() && other.write(b"lat").is_break());
        assert_eq!(other.difference(), Some(4));
        let mut short = Compare::new(b"ballot");
        assert!(short.write(b"ball").is_continue());
        assert_eq!(short.difference(), Some(4));
        let mut long = Compare::new(b"b");
        assert!(long.write(b"ba").is_break());
        assert_eq!(long.difference(), Some(1));
    }
}
