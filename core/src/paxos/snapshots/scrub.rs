//! Scrubbing: a replica that takes no snapshots encodes its state all the same, slowly, and discards the bytes. That finds
//! damaged memory as a snapshot would (I52), without a write and without a timer of its own.

use super::{SnapshotTask, Snapshots};
use crate::machine::ChunkedMachine;
use crate::paxos::protocol::Paxos;
use crate::paxos::quarantine::QuarantineCause;
use crate::paxos::service::Service;
use crate::paxos::snapshot::SnapshotWriter;
use crate::time::{Duration, Instant, Now};

/// The time from the start, a snapshot or a pass until the next pass.
const PAUSE: Duration = Duration::from_secs(8);
/// The least time between two pieces. Each heartbeat is an occasion for one, which makes 5 MiB a second by default.
const PIECE_INTERVAL: Duration = Duration::from_millis(40);

/// The pass in progress, and when its next piece or the next pass is due.
#[derive(Default)]
pub(super) struct MemoryScrub {
    pass: Option<SnapshotWriter>,
    due: Instant,
}

impl MemoryScrub {
    pub(super) fn new(now: Now) -> Self {
        MemoryScrub { pass: None, due: now.monotonic + PAUSE }
    }

    /// Ends the pass, if there is one, and pauses.
    pub(super) fn pause<M: ChunkedMachine>(&mut self, service: &mut Service<M>, now: Now) {
        if let Some(pass) = core::mem::replace(self, MemoryScrub::new(now)).pass {
            pass.abandon(&mut service.machine, &mut service.sessions);
        }
    }
}

impl Snapshots {
    /// Checks the next piece of the state, if that is due.
    #[inline(always)]
    pub(crate) fn scrub<M: ChunkedMachine>(&mut self, paxos: &Paxos, service: &mut Service<M>, now: Now) {
        if self.scrub.due <= now.monotonic {
            self.scrub_piece(paxos, service, now);
        }
    }

    #[cold]
    fn scrub_piece<M: ChunkedMachine>(&mut self, paxos: &Paxos, service: &mut Service<M>, now: Now) {
        let acceptor = &paxos.acceptor;
        // A dispute has raised the alarm already, and the other side could not repair this one.
        let is_disputed = !paxos.digests.standing.differing(acceptor).is_empty();
        if !acceptor.has_state || is_disputed || !matches!(self.work, SnapshotTask::Idle) {
            return self.scrub.pause(service, now);
        }
        let at_once =
            service.machine.check_memory().map(|is_damaged| is_damaged || service.sessions.is_damaged());
        self.scrub.due = now.monotonic + PIECE_INTERVAL;
        if let Some(is_damaged) = at_once.or_else(|| self.encode_piece(service, acceptor.config.piece_bytes))
        {
            self.scrub = MemoryScrub::new(now);
            self.found_fault = is_damaged.then_some(QuarantineCause::DamagedMemory);
            self.is_settled &= !is_damaged;
        }
    }

    /// Continues the pass. After its last piece, returns whether it has found damage.
    fn encode_piece<M: ChunkedMachine>(&mut self, service: &mut Service<M>, bytes: u32) -> Option<bool> {
        let piece = &mut self.staged;
        let pass = self.scrub.pass.get_or_insert_with(|| {
            SnapshotWriter::begin(service.head(), &mut service.machine, &mut service.sessions, piece)
        });
        pass.fill(&mut service.machine, &mut service.sessions, bytes as usize, piece);
        piece.clear();
        pass.is_done().then(|| service.machine.found_damage() || service.sessions.found_damage)
    }
}
