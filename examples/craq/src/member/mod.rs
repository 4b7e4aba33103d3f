//! A member of the chain. This file has its state, and passes each input to the file that it concerns.

mod lease;
mod log;
mod membership;
mod reads;
mod sync;
mod writes;

use crate::TICK;
use crate::chain::{ChainTable, PublicState};
use crate::messages::{CraqMessage, CraqRequest, CraqResponse, MAX_OBJECT};
use crate::store::ObjectStore;
use lease::MemberLease;
use log::MemberRecord;
use reads::DirtyRead;
use seedfast::prelude::*;
use std::collections::BTreeMap;
use writes::UncommittedWrite;

/// Maximum number of reads that wait at one member, and of writes. More are refused.
const MAX_PENDING: usize = 1024;

/// The progress of a member towards serving, in order.
#[derive(Debug, PartialEq, Eq)]
enum MemberPhase {
    /// It reads its log.
    Recovering,
    /// It waits for a table without it. Every incarnation does, so none receives a message that was meant for another.
    Leaving,
    /// It was removed, and logs that its dirty versions are void.
    Discarding,
    /// It waits for its turn to synchronise, or serves.
    Online,
    /// It has requested the page that begins with this key.
    Fetching(String),
    /// It writes a page to its log.
    Storing,
    /// It has stored the last page, and waits to be listed as serving.
    UpToDate,
}

/// A node that stores the objects and serves clients.
pub struct ChainMember {
    /// Number of keys that one message of a synchronisation covers.
    page_size: usize,
    phase: MemberPhase,
    /// The newest table received.
    pub(crate) table: ChainTable,
    lease: MemberLease,
    /// A checkpoint is the records that rebuild the store.
    log: TypedLog<MemberRecord, Vec<MemberRecord>>,
    /// When the log was last idle or completed a write.
    log_progress: Instant,
    /// The durable revisions. Those that are still being written are in the log only.
    pub(crate) store: ObjectStore,
    /// The number of the latest request. It orders writes and identifies reads.
    sequence: u64,
    writes: Vec<UncommittedWrite>,
    reads: BTreeMap<u64, DirtyRead>,
}

impl TypedProcess for ChainMember {
    type Message = CraqMessage;

    fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>) {
        self.log.open(start, DeviceId(0), cx.out);
        cx.set_timer(TimerId(0), TICK);
    }

    fn receive(&mut self, from: NodeId, message: CraqMessage, cx: &mut Context<'_, Self>) {
        match message {
            CraqMessage::Lease { id, table } => self.on_lease(id, table, cx),
            // With equal tables, both members agree on their roles. The sender retransmits until they do.
            _ if message.chain() != self.table.version || !self.is_online() => {}
            CraqMessage::Update { revision, .. } => self.on_update(revision, cx),
            CraqMessage::Ack { key, version, .. } => self.commit(&key, version, cx),
            CraqMessage::VersionQuery { id, key, .. } => self.on_version_query(from, id, &key, cx),
            CraqMessage::VersionReply { id, version, .. } => self.on_version_reply(from, id, version, cx),
            CraqMessage::SyncRequest { first, held, .. } => self.on_sync_request(from, first, &held, cx),
            CraqMessage::SyncPage { first, missing, next, .. } => self.on_sync_page(first, missing, next, cx),
            CraqMessage::Heartbeat { .. } => {}
        }
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        cx.set_timer(id, TICK);
        if self.phase != MemberPhase::Recovering {
            self.leave_if_stuck(cx);
            self.send_heartbeat(cx);
            self.retransmit(cx);
        }
    }

    fn input(&mut self, input: Input, cx: &mut Context<'_, Self>) {
        if let Some(event) = self.log.input(&input, cx.out) {
            self.on_log_event(event, cx);
            if self.log.needs_checkpoint() {
                self.checkpoint(cx);
            }
        }
    }

    fn describe_state(&self) -> Option<String> {
        Some(format!("{:?} in {}, {:?}", self.phase, self.table, self.store))
    }
}

impl TypedService for ChainMember {
    type Request = CraqRequest;
    type Response = CraqResponse;

    fn request(&mut self, request: CraqRequest, client: ReplyTo, cx: &mut Context<'_, Self>) {
        self.sequence += 1;
        match request {
            CraqRequest::Read(key) if key.len() <= MAX_OBJECT => self.on_read(key, client, cx),
            CraqRequest::Write(key, value) if key.len() + value.len() <= MAX_OBJECT => {
                self.on_write(key, value, client, cx);
            }
            CraqRequest::Status => cx.respond(client, &CraqResponse::Status(self.table.clone())),
            _ => cx.respond(client, &CraqResponse::Invalid),
        }
    }

    fn disposition(response: &CraqResponse) -> Disposition {
        match response {
            CraqResponse::Refused => Disposition::Redirect(None),
            CraqResponse::InDoubt => Disposition::InDoubt,
            _ => Disposition::Completed,
        }
    }

    fn is_idempotent(request: &CraqRequest) -> bool {
        !matches!(request, CraqRequest::Write(..))
    }
}

impl ChainMember {
    pub(crate) fn new(config: &NodeConfig) -> Self {
        ChainMember {
            page_size: config.setting("page-size").max(1) as usize,
            phase: MemberPhase::Recovering,
            table: ChainTable::default(),
            lease: MemberLease::default(),
            log: TypedLog::default(),
            log_progress: Instant::ZERO,
            store: ObjectStore::default(),
            sequence: 0,
            writes: Vec::new(),
            reads: BTreeMap::new(),
        }
    }

    fn is_online(&self) -> bool {
        !matches!(self.phase, MemberPhase::Recovering | MemberPhase::Leaving | MemberPhase::Discarding)
    }

    /// Whether the managers list this member as serving at this moment, however old its table is (**leased**).
    fn is_serving(&self, cx: &Context<'_, Self>) -> bool {
        self.is_online()
            && self.table.is(cx.node, PublicState::Serving)
            && self.lease.is_valid(cx.now.monotonic)
    }

    /// Repeats every message that has no reply yet. This repairs a change of the chain just like a lost message.
    fn retransmit(&mut self, cx: &mut Context<'_, Self>) {
        for key in self.store.dirty_keys() {
            self.propagate(&key, cx);
        }
        for id in self.reads.keys() {
            self.query_tail(*id, cx);
        }
        self.request_page(cx);
    }
}
