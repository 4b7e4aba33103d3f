//! What a real node counts of its protocol's requests, messages and checkpoint.

use seedfast_boundary::{Input, Output};
use seedfast_node::host::DeviceFigures;
use seedfast_node::size;
use seedfast_typed::MetricSet;

/// The share of its limit from which the size of a checkpoint is a warning, in percent.
const LARGE_CHECKPOINT: u64 = 50;

#[derive(Default)]
pub(super) struct TurnFigures {
    pub(super) incarnation: u32,
    device_bytes: u64,
    requests: u64,
    responses: u64,
    pub(super) undecodable: u64,
    /// The description of the last undecodable message.
    pub(super) last_undecodable: String,
    /// It is known once a `TypedLog` has reported it.
    pub(super) checkpoint: Option<CheckpointSize>,
    pub(super) is_log_full: bool,
}

#[derive(Clone, Copy)]
pub(super) struct CheckpointSize {
    pub(super) bytes: u64,
    pub(super) limit: u64,
}

impl TurnFigures {
    pub(super) fn count_input(&mut self, input: &Input) {
        match input {
            Input::Start(start) => {
                self.incarnation = start.incarnation.0;
                self.device_bytes = start.devices[0].capacity;
            }
            Input::Request { .. } => self.requests += 1,
            _ => {}
        }
    }

    pub(super) fn count_output(&mut self, output: &Output) {
        self.responses += u64::from(matches!(output, Output::Respond { .. }));
    }

    pub(super) fn report(&self, device: &DeviceFigures, metrics: &mut MetricSet) {
        for (name, help, value) in [
            ("seedfast_requests_total", "Requests that were passed to the protocol.", self.requests),
            ("seedfast_responses_total", "Responses of the protocol.", self.responses),
            ("seedfast_messages_undecodable_total", "Intact messages that did not decode.", self.undecodable),
            ("seedfast_writes_total", "Submissions that write to the device.", device.writes),
            ("seedfast_syncs_total", "Syncs that were requested of the device.", device.syncs),
        ] {
            metrics.counter(name, help, value);
        }
        metrics.gauge("seedfast_device_bytes", "Size of the device.", self.device_bytes);
        metrics.gauge("seedfast_device_full", "Whether records or checkpoints do not fit.", self.is_full());
        if let Some(CheckpointSize { bytes, limit }) = self.checkpoint {
            metrics.gauge("seedfast_checkpoint_bytes", "Size of the last checkpoint.", bytes);
            metrics.gauge("seedfast_checkpoint_bytes_limit", "Size up to which a checkpoint fits.", limit);
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.is_log_full || self.checkpoint.is_some_and(|size| size.bytes > size.limit)
    }

    pub(super) fn full_warning(&self) -> Option<String> {
        let consequence =
            if self.is_log_full { "the log refuses records" } else { "no checkpoint can free the log" };
        self.is_full().then(|| {
            format!("the device is full, so {consequence}: stop one node at a time, and enlarge its device with `grow`")
        })
    }

    /// Returns the share of its limit that the checkpoint takes, in percent.
    pub(super) fn checkpoint_percent(&self) -> u64 {
        self.checkpoint.map_or(0, |size| size.bytes.saturating_mul(100) / size.limit.max(1))
    }

    pub(super) fn checkpoint_warning(&self) -> Option<String> {
        let percent = self.checkpoint_percent();
        let CheckpointSize { bytes, limit } = self.checkpoint.filter(|_| percent >= LARGE_CHECKPOINT)?;
        // There the checkpoint takes at most a quarter of its limit.
        let larger = size::print(self.device_bytes.saturating_mul(4 * percent.div_ceil(100)));
        Some(format!(
            "the checkpoint takes {percent} % of its limit ({bytes} of {limit} bytes): stop one node at a time, and \
             enlarge its device with `grow --size {larger}`"
        ))
    }
}
