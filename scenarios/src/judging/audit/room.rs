//! A leader accepts the requests for which it has reported room, so that clients wait in the driver and are not refused
//! (I45). The room for several batches is an estimate, so only that for the first one is judged.

use crate::oracles::Verdict;
use seedfast_core::client::{Response, Status};
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::{Config, Replica};
use seedfast_core::process::Room;
use seedfast_core::{Input, Output, Process};
use std::cell::Cell;

/// Bytes of the room that the header of another batch and the settings of an upgrade may take.
const MARGIN: usize = 256;

/// What is left of the room in one burst.
#[derive(Default)]
pub(super) struct RoomAudit {
    /// The room that a driver has asked for. It has to last until the end of the burst.
    pub(super) reported: Cell<Option<Room>>,
    /// Whether a frame has arrived since, which may have lowered the room.
    pub(super) is_outdated: Cell<bool>,
    /// The number of requests and of bytes that may follow without another input in between.
    left: Option<(usize, usize)>,
}

impl RoomAudit {
    /// Checks that the driver has asked for the room after the frames of the burst.
    pub(super) fn judge_order(&self, input: &Input) -> Verdict {
        require!(
            "I45",
            "room-current",
            !self.is_outdated.get() || !matches!(input, Input::Request { .. }),
            "a request is admitted by a room that is out of date"
        );
        Ok(())
    }

    /// Returns whether `input`, which the replica has yet to process, is a request within its room.
    #[inline]
    pub(super) fn admits(
        &mut self,
        replica: &Replica<impl ChunkedMachine>,
        config: &Config,
        input: &Input,
    ) -> bool {
        let Input::Request { bytes, .. } = input else {
            self.left = None;
            if matches!(input, Input::Receive { .. }) {
                self.is_outdated.set(self.reported.get().is_some());
            }
            if matches!(input, Input::EndOfBurst) {
                self.reported.set(None);
                self.is_outdated.set(false);
            }
            return false;
        };
        let (requests, free) = self.left.get_or_insert_with(|| {
            let room = self.reported.take().unwrap_or_else(|| replica.room(config.group));
            (room.requests.min(config.batch_commands as usize), room.bytes.min(config.batch_bytes as usize))
        });
        *free = free.saturating_sub(bytes.len() + Room::EACH);
        let is_within = *requests > 0 && *free >= MARGIN;
        *requests = requests.saturating_sub(1);
        is_within
    }
}

/// Judges the outputs for a request within the room.
pub(super) fn judge_admitted(
    replica: &Replica<impl ChunkedMachine>,
    input: &Input,
    outputs: &[Output],
) -> Verdict {
    let is_refusal = |output: &Output| {
        matches!(output, Output::Respond { bytes, .. }
            if Response::decode(bytes).is_ok_and(|response| response.status == Status::Overloaded && response.payload.is_empty()))
    };
    if outputs.iter().any(is_refusal) {
        // A new leader cannot tell yet whether the group has been upgraded.
        let bytes = input.bytes();
        let is_newer = super::is_too_new(replica, &bytes);
        require!(
            "I45",
            "room-kept",
            is_newer,
            "a request of {} bytes is refused within the reported room",
            bytes.len()
        );
    }
    Ok(())
}
