//! Checks of reads and writes before they are submitted, with messages for the author of the process.

use super::DeviceModel;
use seedfast_boundary::{OperationId, Range};

impl DeviceModel {
    /// Checks that a range lies on the device; `does` is the verb for operation `op` in the error message.
    pub(crate) fn check_range(&self, does: &str, op: OperationId, range: Range) -> Result<(), String> {
        let capacity = self.geometry().capacity;
        match range.at.checked_add(range.length) {
            Some(end) if end <= capacity => Ok(()),
            _ => Err(format!(
                "operation {} {does} {} bytes at {}, beyond the capacity of {capacity}: stay within the \
                 capacity given in `Start`",
                op.number, range.length, range.at
            )),
        }
    }

    fn is_aligned(&self, range: Range) -> bool {
        // The alignment is a power of two.
        (range.at | range.length).trailing_zeros() >= self.geometry().alignment.trailing_zeros()
    }

    /// Checks a read: direct I/O refuses a misaligned read as it does a misaligned write.
    pub(crate) fn check_read(&self, op: OperationId, range: Range) -> Result<(), String> {
        if !self.is_aligned(range) {
            let alignment = self.geometry().alignment;
            return Err(format!(
                "operation {} reads {} bytes at {}, which is not aligned: round the range outwards to multiples of \
                 {alignment} and take the part that is wanted",
                op.number, range.length, range.at
            ));
        }
        self.check_range("reads", op, range)
    }

    /// Checks a write before it is submitted.
    pub(crate) fn check_write(&self, op: OperationId, at: u64, length: usize) -> Result<(), String> {
        let range = Range { at, length: length as u64 };
        if !self.is_aligned(range) {
            let alignment = self.geometry().alignment;
            return Err(format!(
                "operation {} writes {length} bytes at {at}, which is not aligned: make offset and length multiples \
                 of {alignment}, padding the buffer",
                op.number
            ));
        }
        self.check_range("writes", op, range)
    }
}
