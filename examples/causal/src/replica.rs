//! A replica accepts every write at once, and passes it on to the others in causal order.
//!
//! It keeps all updates, so that it can send any of them again. A real store would discard those that every node has.

use crate::clocks::{HybridTime, VersionVector};
use seedfast::NodeConfig;
use seedfast::prelude::*;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const GOSSIP: TimerId = TimerId(0);
const GOSSIP_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum number of updates in a message.
const MAX_BATCH: usize = 64;

/// The mistakes that `--set bug=N` plants, from 1.
#[derive(Clone, Copy, PartialEq)]
enum CausalBug {
    /// Each node sends only its own updates, and they wait for none of another node.
    IgnoresDependencies,
    /// The hybrid clock does not advance with the updates of other nodes. That goes unnoticed while the clocks agree.
    TrustsWallClocks,
    /// A read returns an update that a crash can still undo.
    ReadsBeforeSync,
}

const BUGS: [CausalBug; 3] =
    [CausalBug::IgnoresDependencies, CausalBug::TrustsWallClocks, CausalBug::ReadsBeforeSync];

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum CausalOperation {
    Put(u64, u64),
    Get(u64),
}

/// An operation, with all writes that its client has seen. A client that stays with one node may leave those out.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct CausalRequest(pub(crate) CausalOperation, pub(crate) VersionVector);

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum CausalResponse {
    /// The value of the key, and the token for the next request.
    Done(Option<u64>, VersionVector),
    /// This node lacks a write that the client has seen, or cannot store one.
    TryAnother,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct CausalUpdate {
    key: u64,
    value: u64,
    origin: NodeId,
    time: HybridTime,
    /// All updates that the origin had applied before this one.
    dependencies: VersionVector,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum CausalMessage {
    Have(VersionVector),
    Updates(Vec<CausalUpdate>),
}

pub(crate) struct CausalReplica {
    node: NodeId,
    bug: Option<CausalBug>,
    log: TypedLog<CausalUpdate>,
    /// All updates in the order in which they were applied, which is a causal one.
    updates: Vec<CausalUpdate>,
    applied: VersionVector,
    latest_time: HybridTime,
    /// For each key, the time, the origin and the value of the update that has won.
    pub(crate) registers: BTreeMap<u64, (HybridTime, NodeId, u64)>,
}

impl CausalReplica {
    pub(crate) fn new(config: &NodeConfig) -> Self {
        let bug = config.setting("bug").checked_sub(1).and_then(|index| BUGS.get(index as usize));
        CausalReplica {
            node: config.node,
            bug: bug.copied(),
            log: TypedLog::default(),
            updates: Vec::new(),
            applied: VersionVector::default(),
            latest_time: HybridTime::default(),
            registers: BTreeMap::new(),
        }
    }

    fn is_due(&self, update: &CausalUpdate) -> bool {
        let is_next = update.dependencies.count(update.origin) == self.applied.count(update.origin);
        is_next
            && (self.applied.includes(&update.dependencies)
                || self.bug == Some(CausalBug::IgnoresDependencies))
    }

    /// Logs and applies an update. Whatever reveals it has to wait until the log is durable.
    fn store(&mut self, update: CausalUpdate) -> Result<(), LogError> {
        self.log.append(update.clone())?;
        self.apply(update);
        Ok(())
    }

    fn apply(&mut self, update: CausalUpdate) {
        if update.origin == self.node || self.bug != Some(CausalBug::TrustsWallClocks) {
            self.latest_time = self.latest_time.max(update.time);
        }
        self.applied.increment(update.origin);
        let contents = (update.time, update.origin, update.value);
        let register = self.registers.entry(update.key).or_insert(contents);
        *register = contents.max(*register);
        self.updates.push(update);
    }

    fn put(&mut self, key: u64, value: u64, cx: &mut Context<'_, Self>) -> Result<(), LogError> {
        let time = self.latest_time.next(cx.now.wall.0 / 1_000_000);
        let update = CausalUpdate { key, value, origin: self.node, time, dependencies: self.applied.clone() };
        self.store(update.clone())?;
        // After a crash, the node would give another update the same number, so no peer may get this one sooner.
        let message = CausalMessage::Updates(vec![update]);
        for peer in cx.nodes.without(self.node).iter() {
            self.log.send_when_durable(peer, &message, cx);
        }
        Ok(())
    }
}

impl TypedProcess for CausalReplica {
    type Message = CausalMessage;

    fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>) {
        self.log.open(start, DeviceId(0), cx.out);
    }

    fn input(&mut self, input: Input, cx: &mut Context<'_, Self>) {
        if let Some(event) = self.log.input(&input, cx.out).filter(|event| event.is_recovery) {
            event.records.into_iter().for_each(|update| self.apply(update));
            self.timer(GOSSIP, cx);
        }
    }

    fn timer(&mut self, _: TimerId, cx: &mut Context<'_, Self>) {
        cx.broadcast(&CausalMessage::Have(self.applied.clone()));
        cx.set_timer(GOSSIP, GOSSIP_INTERVAL);
    }

    fn receive(&mut self, from: NodeId, message: CausalMessage, cx: &mut Context<'_, Self>) {
        if !self.log.is_ready() {
            return;
        }
        match message {
            CausalMessage::Have(theirs) => {
                let is_missing = |update: &&CausalUpdate| {
                    update.dependencies.count(update.origin) >= theirs.count(update.origin)
                };
                let is_offered = |update: &&CausalUpdate| {
                    update.origin == self.node || self.bug != Some(CausalBug::IgnoresDependencies)
                };
                let missing: Vec<_> = self
                    .updates
                    .iter()
                    .filter(is_missing)
                    .filter(is_offered)
                    .take(MAX_BATCH)
                    .cloned()
                    .collect();
                if !missing.is_empty() {
                    self.log.send_when_durable(from, &CausalMessage::Updates(missing), cx);
                }
            }
            CausalMessage::Updates(updates) => {
                // One that comes too early is dropped, and the next `Have` asks for it again.
                for update in updates {
                    if self.is_due(&update)
                        && let Err(error) = self.store(update)
                    {
                        return cx.log(error);
                    }
                }
            }
        }
    }

    fn describe_state(&self) -> Option<String> {
        Some(format!("has {:?}", self.applied))
    }
}

impl TypedService for CausalReplica {
    type Request = CausalRequest;
    type Response = CausalResponse;

    fn request(
        &mut self,
        CausalRequest(operation, token): CausalRequest,
        client: ReplyTo,
        cx: &mut Context<'_, Self>,
    ) {
        if !self.log.is_ready() || !self.applied.includes(&token) {
            return cx.respond(client, &CausalResponse::TryAnother);
        }
        let (CausalOperation::Put(key, _) | CausalOperation::Get(key)) = operation;
        if let CausalOperation::Put(_, value) = operation
            && self.put(key, value, cx).is_err()
        {
            return cx.respond(client, &CausalResponse::TryAnother);
        }
        let value = self.registers.get(&key).map(|(.., value)| *value);
        let response = CausalResponse::Done(value, self.applied.clone());
        if matches!(operation, CausalOperation::Get(_)) && self.bug == Some(CausalBug::ReadsBeforeSync) {
            return cx.respond(client, &response);
        }
        self.log.respond_when_durable(client, &response, cx);
    }

    fn disposition(response: &CausalResponse) -> Disposition {
        match response {
            CausalResponse::Done(..) => Disposition::Completed,
            CausalResponse::TryAnother => Disposition::Redirect(None),
        }
    }

    fn is_idempotent(request: &CausalRequest) -> bool {
        matches!(request.0, CausalOperation::Get(_))
    }
}
