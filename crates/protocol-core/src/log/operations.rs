//! The journal's operations in flight: their ids, their descriptions, and their repetition on a full device.
//!
//! The journal assumes that it is alone in its process and uses every operation number, so its operations get others.

use super::error::DEVICE_FAILED;
use seedfast_boundary::{
    Completion, DeviceId, Durability, Failure, Incarnation, OperationId, Outbox, Output, Step,
};

pub(super) struct JournalOperations {
    incarnation: Incarnation,
    device: DeviceId,
    in_flight: Vec<JournalOperation>,
    /// Whether a write of this process found its device full in the current burst.
    lacked_space: bool,
}

struct JournalOperation {
    id: OperationId,
    purpose: CompletedOperation,
    /// The submission, if it writes. A sync that has failed must not be repeated.
    write: Option<Output>,
    needs_retry: bool,
}

/// What a completion belongs to.
#[derive(Clone, Copy)]
pub(super) enum CompletedOperation {
    /// The operation to which the journal has given this id.
    Journal(OperationId),
    Pause,
}

impl JournalOperations {
    pub(super) fn new(incarnation: Incarnation, device: DeviceId) -> Self {
        JournalOperations { incarnation, device, in_flight: Vec::new(), lacked_space: false }
    }

    /// Ignores all further completions.
    pub(super) fn clear(&mut self) {
        self.in_flight.clear();
    }

    /// Submits an empty sync, unless an operation is in flight. The log has no timer, so this is how it gets a later turn.
    pub(super) fn pause(&mut self, out: &mut Outbox) {
        if self.in_flight.is_empty() {
            let id = OperationId { incarnation: self.incarnation, number: self.unused_number() };
            let chain = out.chain();
            out.submit(id, self.device, chain, Durability::Durable);
            self.in_flight.push(JournalOperation {
                id,
                purpose: CompletedOperation::Pause,
                write: None,
                needs_retry: false,
            });
        }
    }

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
            let (Output::Submit { op, .. } | Output::Read { op, .. }) = output else {
                continue;
            };
            let id = OperationId { number: self.unused_number(), ..*op };
            let purpose = CompletedOperation::Journal(std::mem::replace(op, id));
            let write = is_write(output).then(|| output.clone());
            if write.is_some() {
                out.describe_write(id, &describe);
            }
            self.in_flight.push(JournalOperation { id, purpose, write, needs_retry: false });
        }
        result
    }

    fn unused_number(&self) -> u32 {
        let mut number = 1 << 31 | u32::from(self.device.0) << 16;
        while self.in_flight.iter().any(|operation| operation.id.number == number) {
            number += 1;
        }
        number
    }

    /// Returns what an operation was for, unless it is not the log's or will be repeated.
    pub(super) fn complete(
        &mut self,
        id: OperationId,
        result: &Completion,
    ) -> Result<Option<CompletedOperation>, String> {
        let lacks_space = matches!(result, Completion::Failed(Failure::NoSpace));
        self.lacked_space |= lacks_space;
        let Some(index) = self.in_flight.iter().position(|operation| operation.id == id) else {
            return Ok(None);
        };
        if lacks_space && self.in_flight[index].write.is_some() {
            self.in_flight[index].needs_retry = true;
            return Ok(None);
        }
        match self.in_flight.remove(index).purpose {
            CompletedOperation::Pause if !matches!(result, Completion::Done) => Err(DEVICE_FAILED.into()),
            purpose => Ok(Some(purpose)),
        }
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
