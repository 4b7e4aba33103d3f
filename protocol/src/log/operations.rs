//! The journal's operations in flight: their ids, their descriptions, and their repetition on a full device.
//!
//! The journal assumes that it is alone in its process and uses every operation number, so its operations get others.

use seedfast_boundary::{Completion, DeviceId, Failure, OperationId, Outbox, Output, Step};

#[derive(Default)]
pub(super) struct JournalOperations {
    in_flight: Vec<JournalOperation>,
    /// Whether a write of this process found its device full in the current burst.
    lacked_space: bool,
}

struct JournalOperation {
    id: OperationId,
    journal_id: OperationId,
    /// The submission, if it writes. A sync that has failed must not be repeated.
    write: Option<Output>,
    needs_retry: bool,
}

impl JournalOperations {
    /// Runs `work`, and takes over the operations that it pushes.
    pub(super) fn submit<T>(
        &mut self,
        out: &mut Outbox,
        work: impl FnOnce(&mut Outbox) -> T,
        describe: impl Fn() -> String,
    ) -> T {
        let first = out.outputs().len();
        let result = work(out);
        for index in first..out.outputs().len() {
            let output = &mut out.outputs_mut()[index];
            let (Output::Submit { op, device, .. } | Output::Read { op, device, .. }) = output else {
                continue;
            };
            let id = OperationId { number: self.unused_number(*device), ..*op };
            let journal_id = std::mem::replace(op, id);
            let write = is_write(output).then(|| output.clone());
            if write.is_some() {
                out.describe_write(id, &describe);
            }
            self.in_flight.push(JournalOperation { id, journal_id, write, needs_retry: false });
        }
        result
    }

    fn unused_number(&self, device: DeviceId) -> u32 {
        let mut number = 1 << 31 | u32::from(device.0) << 16;
        while self.in_flight.iter().any(|operation| operation.id.number == number) {
            number += 1;
        }
        number
    }

    /// Returns the journal's id of an operation, unless it is not the journal's or will be repeated.
    pub(super) fn complete(&mut self, id: OperationId, result: &Completion) -> Option<OperationId> {
        let lacks_space = matches!(result, Completion::Failed(Failure::NoSpace));
        self.lacked_space |= lacks_space;
        let index = self.in_flight.iter().position(|operation| operation.id == id)?;
        if lacks_space && self.in_flight[index].write.is_some() {
            self.in_flight[index].needs_retry = true;
            return None;
        }
        Some(self.in_flight.remove(index).journal_id)
    }

    /// Repeats the writes that found the device full, at the end of a burst. The log has no timer, so the other inputs
    /// of the process set the pace: a retry in the burst of the failure would spin.
    pub(super) fn retry(&mut self, out: &mut Outbox) {
        if std::mem::take(&mut self.lacked_space) {
            return;
        }
        for operation in &mut self.in_flight {
            if std::mem::take(&mut operation.needs_retry)
                && let Some(write) = &operation.write
            {
                out.push(write.clone());
                out.describe_write(operation.id, || "retry after the device was full".into());
            }
        }
    }
}

pub(crate) fn is_write(output: &Output) -> bool {
    matches!(output, Output::Submit { chain, .. } if chain.iter().any(|step| matches!(step, Step::Write { .. })))
}
