//! One-sided RDMA: grants, their revocation, and writes into the memory of a peer.
//!
//! Each grant is one reliable connection. What may happen:
//!
//! - The words of a write arrive in any order, and a read in between sees any mix of old and new ones.
//! - A write that fails was applied, not applied or partly applied.
//! - The two ends disagree. If a link is cut, a card fails or the receives are used up, only the writer notices, and
//!   only after a timeout. If the grant was revoked, only the next write shows it.
//! - Writes land while the owner's process is paused, and after the writer's process has crashed.
//! - Completions arrive in any order, and nothing orders two connections, or a write and a message.
//!
//! What can never happen: a write lands outside the range, from another node than the granted one, after the revocation
//! has completed, or after the owner's incarnation has ended; a write begins before the previous one of its connection
//! is whole; a write completes as done and is not durable, or as volatile and was not whole.

mod transfer;

use crate::context::{QueuedEvent, WorldContext};
use crate::draw::{KeyedDraws, Purpose, SeedKeys};
use crate::effects::Effect;
use crate::failure::FailureName;
use crate::network::NetworkModel;
use crate::nodes::NodeTable;
use crate::schedule::Rdma;
use crate::storage::StorageModel;
use crate::trace::RemoteAction;
use seedfast_boundary::nvm::WORD;
use seedfast_boundary::{Buffer, Durability, Media, OperationId, Output, Range};

/// How often a card sends a packet before it gives up.
const ATTEMPTS: u64 = 8;

/// A grant, and the state of its connection.
#[derive(Debug)]
struct RemoteConnection {
    /// The node that owns the memory, and its incarnation.
    owner: (usize, u32),
    region: u32,
    device: usize,
    range: Range,
    /// The node that may write, and the incarnation of it that has connected.
    writer: (usize, Option<u32>),
    is_revoked: bool,
    flushes: bool,
    /// Number of writes that were posted.
    posted: u64,
    /// The first write that does not land as a whole.
    stops_at: u64,
    /// The first write that completes with an error.
    fails_from: u64,
    /// When the last write that was posted is whole.
    busy_until: u64,
}

/// A write in flight.
#[derive(Debug)]
pub(crate) struct RemoteTransfer {
    connection: usize,
    /// Its position among the writes of the connection.
    number: u64,
    op: OperationId,
    /// The offset on the owner's device.
    at: u64,
    buffer: Buffer,
    wants_flush: bool,
    draws: KeyedDraws,
    /// When all of it has arrived, and how long its acknowledgement takes.
    times: (u64, u64),
    is_begun: bool,
}

/// An event of one-sided RDMA.
#[derive(Debug)]
pub(crate) enum RemoteEvent {
    /// The first packets of a write arrive.
    Begin(Box<RemoteTransfer>),
    /// The last ones do.
    Finish(Box<RemoteTransfer>),
    Flush(Box<RemoteTransfer>),
    /// An acknowledgement arrives at the writer, unless its connection has failed.
    Acknowledge(Box<RemoteTransfer>, bool),
    /// A grant or a revocation completes; the latter has the number of its region.
    Switch(u8, OperationId, Option<u32>),
    /// A write fails.
    Fail(u8, OperationId),
}

/// The draws of a write.
mod draw {
    pub(super) const FAILS: u64 = 0;
    pub(super) const WHEN: u64 = 1;
    pub(super) const TEARS: u64 = 2;
    pub(super) const LASTS: u64 = 3;
    pub(super) const FLUSH: u64 = 4;
    pub(super) const WORDS: u64 = 5;
}

/// The parts of the world that a connection joins.
pub(crate) struct RdmaEnds<'a> {
    pub(crate) nodes: &'a NodeTable,
    pub(crate) network: &'a mut NetworkModel,
    pub(crate) storage: &'a mut StorageModel,
}

/// The network cards of all nodes.
#[derive(Default)]
pub(crate) struct RdmaModel {
    settings: Rdma,
    /// Every grant of this run, in order.
    grants: Vec<RemoteConnection>,
}

impl RdmaModel {
    /// Discards the grants of the last run, and takes the settings of the next one.
    pub(crate) fn reset(&mut self, settings: Rdma) {
        self.settings = settings;
        self.grants.clear();
    }

    /// Ends the failures of connections that have no other cause.
    pub(crate) fn heal(&mut self) {
        self.settings.failure = 0;
    }

    /// Carries out a grant, a revocation or a write of the process on `n`.
    #[inline(never)]
    pub(crate) fn execute(
        &mut self,
        n: usize,
        output: Output,
        ends: &mut RdmaEnds<'_>,
        cx: &mut WorldContext,
    ) {
        let checked = match output {
            Output::Grant { op, to, region, device, range } => {
                cx.trace.remote(op, RemoteAction::Grant, to.0, region, range, &[]);
                self.grant(n, op, (usize::from(to.0), region), (usize::from(device.0), range), ends, cx)
            }
            Output::Revoke { op, region } => {
                cx.trace.remote(op, RemoteAction::Revoke, n as u8, region, Range::default(), &[]);
                self.switch(n, op, Some(region), ends, cx)
            }
            Output::RemoteWrite { op, to, region, at, buffer, durability } => {
                let wants_flush = durability == Durability::Durable;
                let action = if wants_flush { RemoteAction::WriteAndFlush } else { RemoteAction::Write };
                cx.trace.remote(op, action, to.0, region, Range { at, length: buffer.len() as u64 }, &buffer);
                self.post(n, op, (usize::from(to.0), region), at, buffer, wants_flush, ends, cx)
            }
            _ => Ok(()),
        };
        if let Err(what) = checked {
            cx.fail(FailureName::Storage, Some(n), format!("n{n}: {what}"));
        }
    }

    /// Returns the connection of the grant that the running process of `owner` made under this name, and has not revoked.
    fn granted(&self, owner: usize, region: u32, ends: &RdmaEnds<'_>) -> Option<usize> {
        let is = |connection: &RemoteConnection| (connection.owner.0, connection.region) == (owner, region);
        self.grants.iter().rposition(is).filter(|index| self.is_open(*index, ends))
    }

    fn is_open(&self, connection: usize, ends: &RdmaEnds<'_>) -> bool {
        let RemoteConnection { owner: (owner, incarnation), is_revoked, .. } = self.grants[connection];
        !is_revoked && ends.nodes[owner].runs(incarnation)
    }

    fn grant(
        &mut self,
        n: usize,
        op: OperationId,
        (to, region): (usize, u32),
        (device, range): (usize, Range),
        ends: &RdmaEnds<'_>,
        cx: &mut WorldContext,
    ) -> Result<(), String> {
        let memory =
            ends.storage.devices(n).get(device).filter(|device| device.geometry().media != Media::Disk);
        let memory = memory.ok_or(format!("operation {} grants a device that is not memory", op.number))?;
        memory.check_range("grants", op, range)?;
        let is_persistent = memory.geometry().media == Media::Nvm;
        if !range.at.is_multiple_of(WORD) || self.granted(n, region, ends).is_some() {
            return Err(format!(
                "operation {} grants region {region} twice, or at an unaligned offset",
                op.number
            ));
        }
        self.grants.push(RemoteConnection {
            owner: (n, ends.nodes[n].incarnation()),
            region,
            device,
            range,
            writer: (to, None),
            is_revoked: false,
            flushes: is_persistent
                && !remote_draws(n, op, &cx.keys).chance(draw::FLUSH, self.settings.unflushed),
            posted: 0,
            stops_at: u64::MAX,
            fails_from: u64::MAX,
            busy_until: 0,
        });
        self.switch(n, op, None, ends, cx)
    }

    /// Schedules the completion of a grant or a revocation. Reconfiguring a card takes about as long as a message.
    fn switch(
        &self,
        n: usize,
        op: OperationId,
        revoked: Option<u32>,
        ends: &RdmaEnds<'_>,
        cx: &mut WorldContext,
    ) -> Result<(), String> {
        ends.nodes[n].check_name(op, ends.storage.in_flight(n))?;
        let at = cx.now() + remote_draws(n, op, &cx.keys).between(draw::LASTS, 0, ends.network.latency_max());
        cx.timeline.push(at, QueuedEvent::Remote(RemoteEvent::Switch(n as u8, op, revoked)));
        Ok(())
    }

    /// Returns how long `length` bytes take over a link, with the card's retransmissions, or `None` if all are lost.
    fn remote_latency(
        &self,
        from: usize,
        to: usize,
        length: usize,
        ends: &mut RdmaEnds<'_>,
        cx: &WorldContext,
    ) -> Option<u64> {
        let now = cx.now();
        let attempt = |attempt| {
            Some(
                ends.network.decide_stream(from, to, now, length)? - now
                    + attempt * (self.settings.timeout / ATTEMPTS),
            )
        };
        (0..ATTEMPTS).find_map(attempt)
    }

    #[expect(clippy::too_many_arguments, reason = "the output, and the parts that it passes through")]
    fn post(
        &mut self,
        n: usize,
        op: OperationId,
        (to, region): (usize, u32),
        at: u64,
        buffer: Buffer,
        wants_flush: bool,
        ends: &mut RdmaEnds<'_>,
        cx: &mut WorldContext,
    ) -> Result<(), String> {
        ends.nodes[n].check_name(op, ends.storage.in_flight(n))?;
        let length = buffer.len() as u64;
        if !at.is_multiple_of(WORD) || !length.is_multiple_of(WORD) {
            return Err(format!(
                "operation {} is not aligned: pad it to multiples of {WORD} bytes",
                op.number
            ));
        }
        let is_mine = |index: &usize| {
            let (writer, incarnation) = self.grants[*index].writer;
            writer == n && incarnation.is_none_or(|incarnation| incarnation == op.incarnation.0)
        };
        let Some(index) = self.granted(to, region, ends).filter(is_mine) else {
            cx.effects.count(Effect::RemoteRefused);
            let delay = remote_draws(n, op, &cx.keys).between(draw::LASTS, 0, self.settings.timeout);
            cx.timeline.push(cx.now() + delay, QueuedEvent::Remote(RemoteEvent::Fail(n as u8, op)));
            return Ok(());
        };
        let latencies =
            self.remote_latency(n, to, buffer.len(), ends, cx).zip(self.remote_latency(to, n, 0, ends, cx));
        let (draws, connection) = (remote_draws(n, op, &cx.keys), &mut self.grants[index]);
        let number = connection.posted;
        connection.posted += 1;
        connection.writer.1 = Some(op.incarnation.0);
        let is_inside = at.checked_add(length).is_some_and(|end| end <= connection.range.length);
        // A card whose connection is in error sends nothing more.
        if !is_inside || latencies.is_none() || connection.fails_from < number {
            connection.stops_at = connection.stops_at.min(number);
        }
        let (there, back) = latencies.unwrap_or_default();
        let whole = (cx.now() + there).max(connection.busy_until + 1);
        let earliest = connection.busy_until.max(cx.now() + there / 2);
        connection.busy_until = whole;
        let at = connection.range.at.wrapping_add(at);
        let times = (whole, back);
        let write = RemoteTransfer {
            connection: index,
            number,
            op,
            at,
            buffer,
            wants_flush,
            draws,
            times,
            is_begun: false,
        };
        let begins = draws.between(draw::LASTS, earliest + 1, whole).min(whole);
        cx.timeline.push(begins, QueuedEvent::Remote(RemoteEvent::Begin(Box::new(write))));
        Ok(())
    }
}

fn remote_draws(n: usize, op: OperationId, keys: &SeedKeys) -> KeyedDraws {
    let identity = u64::from(op.incarnation.0) << 32 | u64::from(op.number);
    KeyedDraws::of(keys.key(Purpose::Remote, n as u64), identity)
}
