//! The client with which the operator sends its requests. Unlike those of a workload, it has several at a time.

use super::changes::MemberUpdate;
use crate::retry::{AttemptFailure, RequestAttempts};
use crate::simulation::RequestId;
use crate::simulation::plan::phases::RunPhases;
use crate::simulation::run::clients::{ClientVerdict, undecodable_response};
use crate::simulation::run::nodes::RequestArrivals;
use crate::simulation::run::upgrade::refused_sequence;
use crate::simulation::statements::operator::{
    ActionScope, OperatorRequest, OperatorResponse, OperatorSpec, RequestPurpose,
};
use seedfast_boundary::id::MAX_NODES;
use seedfast_boundary::{Instant, NodeId, PeerSet, SessionId};
use seedfast_sim::{ClientId, ClientInput, ClientOutbox, Nanos};
use seedfast_typed::Disposition;

/// Sequence numbers are unique within a run, and those of the workload stay below this.
const FIRST_SEQUENCE: u64 = 1_000_000_000;
/// The number of attempts at each server, after which a request ends.
const ROUNDS: usize = 2;
/// An attempt waits for this many of the protocol's timeouts, but several have to fit into the time for a recovery.
const TIMEOUTS_PER_ATTEMPT: u64 = 2;
const ATTEMPTS_PER_RECOVERY: u64 = 10;
/// The number of requests for one change that fit into a timeout, at most.
const REQUESTS_PER_TIMEOUT: u64 = 4;
const POLLS_PER_TIMEOUT: u64 = 16;

/// What the operator wants.
#[derive(Clone, Copy)]
pub(super) enum OperatorGoal {
    Action(RequestPurpose, PeerSet),
    /// A change that is requested once.
    Attempt(MemberUpdate),
    /// A change that is requested until it holds.
    Change(MemberUpdate),
    /// The changes that replace a node without a disk. No other change interrupts them.
    Replacement(MemberUpdate, Option<MemberUpdate>),
}

impl OperatorGoal {
    fn change(self) -> Option<MemberUpdate> {
        match self {
            Self::Action(..) => None,
            Self::Attempt(change) | Self::Change(change) | Self::Replacement(change, _) => Some(change),
        }
    }

    fn awaited(self) -> Option<MemberUpdate> {
        self.change().filter(|_| !matches!(self, Self::Attempt(_)))
    }

    /// Returns how it may change the members. The second step of a replacement never comes without the first.
    pub(super) fn effects(self) -> impl Iterator<Item = MemberUpdate> {
        let both =
            if let Self::Replacement(first, Some(second)) = self { Some(first.with(second)) } else { None };
        self.change().into_iter().chain(both)
    }
}

/// A goal on which the operator works.
struct OperatorTask {
    goal: OperatorGoal,
    /// The server at which its next request begins.
    server: NodeId,
    /// The time of its next step; `None` until the client's next turn, from which `delay` counts.
    due: Option<Nanos>,
    delay: Nanos,
    /// The number of its requests that have ended.
    ended: u64,
    request: Option<OperatorCall>,
    /// Its latest attempt that has ended, in words.
    last_attempt: String,
}

struct OperatorCall {
    request: OperatorRequest,
    attempts: RequestAttempts,
    attempts_left: usize,
    /// The sequence number of the attempt in flight; `None` during a pause.
    awaited: Option<u64>,
}

/// An attempt that may still change the members.
struct DoubtfulChange {
    sequence: u64,
    change: MemberUpdate,
    /// Whether it has a result. That may only mean that the change was accepted.
    is_completed: bool,
}

/// What the operator sees of the cluster.
#[derive(Clone, Copy)]
pub(super) struct OperatorView {
    pub(super) now: Nanos,
    pub(super) members: PeerSet,
    pub(super) servers: PeerSet,
    pub(super) has_waiting_steps: bool,
}

#[derive(Default)]
pub(super) struct OperatorCounts {
    pub(super) requests: u64,
    pub(super) completed_actions: u64,
    pub(super) interrupted: u64,
    pub(super) refused: u64,
    pub(super) replaced: u64,
}

pub(super) struct OperatorClient {
    pub(super) id: ClientId,
    pub(super) spec: OperatorSpec,
    phases: RunPhases,
    arrivals: RequestArrivals,
    tasks: Vec<OperatorTask>,
    doubts: Vec<DoubtfulChange>,
    last_sequence: u64,
    /// When it last began or completed a change.
    pub(super) last_progress: Nanos,
    pub(super) counts: OperatorCounts,
    /// Its first request that needs no administrator's password, in words.
    pub(super) ordinary_request: Option<String>,
}

impl OperatorTask {
    fn new(goal: OperatorGoal, server: NodeId, delay: Nanos) -> Self {
        OperatorTask { goal, server, due: None, delay, ended: 0, request: None, last_attempt: String::new() }
    }

    fn awaited(&self) -> Option<u64> {
        self.request.as_ref()?.awaited
    }
}

impl OperatorClient {
    pub(super) fn new(
        id: ClientId,
        spec: OperatorSpec,
        phases: RunPhases,
        arrivals: RequestArrivals,
    ) -> Self {
        OperatorClient {
            id,
            spec,
            phases,
            arrivals,
            tasks: Vec::new(),
            doubts: Vec::new(),
            last_sequence: FIRST_SEQUENCE,
            last_progress: 0,
            counts: OperatorCounts::default(),
            ordinary_request: None,
        }
    }

    /// Returns the timer of the world that gives it a turn. In the full stack, the streams have the first.
    pub(super) fn timer(&self) -> (ClientId, u16) {
        (self.id, self.phases.is_full_stack.into())
    }

    /// Adds a goal, which takes the place of earlier changes of the same nodes.
    pub(super) fn begin(&mut self, goal: OperatorGoal, server: NodeId, delay: Nanos) {
        let is_displaced = |task: &mut OperatorTask| {
            task.goal.change().is_some_and(|earlier| goal.effects().any(|change| change.overlaps(earlier)))
        };
        let displaced = self.tasks.extract_if(.., is_displaced);
        self.counts.interrupted +=
            displaced.filter(|task| task.goal.change() != goal.change()).count() as u64;
        self.tasks.push(OperatorTask::new(goal, server, delay));
    }

    /// Whether a replacement that is under way concerns a node of this change.
    pub(super) fn is_replacing(&self, change: MemberUpdate) -> bool {
        let replacements =
            self.tasks.iter().filter(|task| matches!(task.goal, OperatorGoal::Replacement(..)));
        replacements.flat_map(|task| task.goal.effects()).any(|own| own.overlaps(change))
    }

    /// Returns the changes that are pending or in doubt.
    pub(super) fn open_changes(&self) -> Vec<MemberUpdate> {
        let pending = self.tasks.iter().flat_map(|task| task.goal.effects());
        let mut distinct = Vec::new();
        for change in pending.chain(self.doubts.iter().map(|doubt| doubt.change)) {
            if !distinct.contains(&change) {
                distinct.push(change);
            }
        }
        distinct
    }

    /// Drops all goals that need not be reached after the faults.
    pub(super) fn healed(&mut self, members: PeerSet, unfit: PeerSet) {
        // A protocol may wait forever for an unfit node to catch up, and refuse other changes meanwhile.
        let needs_unfit = |change: MemberUpdate| !change.adds.and_not(members).and(unfit).is_empty();
        let is_blocked = self.open_changes().into_iter().any(needs_unfit);
        self.tasks.retain(|task| !is_blocked && task.goal.awaited().is_some());
    }

    /// Returns the last attempt of a change for which it still waits.
    pub(super) fn unfinished(&self) -> Option<&str> {
        self.tasks.iter().find(|task| task.goal.awaited().is_some()).map(|task| task.last_attempt.as_str())
    }

    pub(super) fn turn(
        &mut self,
        view: OperatorView,
        input: ClientInput,
        out: &mut dyn ClientOutbox,
    ) -> ClientVerdict {
        match input {
            ClientInput::Response { node, bytes, .. } => self.receive(node, &bytes, view.now)?,
            ClientInput::Closed { node, .. } => self.closed(node, view.now),
            ClientInput::Start { .. } | ClientInput::Timer { .. } => {}
        }
        // Of two contrary changes that were accepted, either may still follow the other.
        let doubted: Vec<MemberUpdate> = self.doubts.iter().map(|doubt| doubt.change).collect();
        let is_settled = |change: MemberUpdate| {
            doubted.iter().all(|other| !other.overlaps(change) || other.holds_in(view.members))
        };
        self.doubts.retain(|doubt| !(doubt.is_completed && is_settled(doubt.change)));

        for task in std::mem::take(&mut self.tasks) {
            let task = self.advance(task, view, out);
            self.tasks.extend(task);
        }
        // The world offers a waiting step again after each turn of a client, and a protocol may have no other client.
        let poll = view.has_waiting_steps.then_some(view.now + self.phases.timeout / POLLS_PER_TIMEOUT);
        out.timer(
            0,
            self.tasks.iter().filter_map(|task| task.due).chain(poll).min().map(Instant::from_nanos),
        );
        Ok(())
    }

    /// Does what is due, and returns the task unless it has ended.
    fn advance(
        &mut self,
        mut task: OperatorTask,
        view: OperatorView,
        out: &mut dyn ClientOutbox,
    ) -> Option<OperatorTask> {
        if task.goal.awaited().is_some_and(|change| change.holds_in(view.members)) {
            self.last_progress = self.last_progress.max(view.now);
            let OperatorGoal::Replacement(_, next) = task.goal else { return None };
            self.counts.replaced += u64::from(next.is_none());
            task = OperatorTask::new(OperatorGoal::Replacement(next?, None), task.server, 0);
        }
        if task.due.is_none() {
            task.due = Some(view.now + task.delay);
            self.last_progress = self.last_progress.max(view.now + task.delay);
        }
        // Its connection stays open, because a late response can still end the doubt.
        if task.due <= Some(view.now) && task.awaited().is_some() {
            self.end_attempt(&mut task, Some(AttemptFailure::InDoubt), "no response", view.now);
        }
        if task.ended > 0 && task.goal.awaited().is_none() {
            return None;
        }
        if task.due <= Some(view.now) {
            self.begin_attempt(&mut task, view, out);
        }
        Some(task)
    }

    fn begin_request(&mut self, task: &OperatorTask, view: OperatorView) -> OperatorCall {
        use OperatorGoal::{Action, Attempt, Change, Replacement};
        use RequestPurpose::{Add, Promote, Remove, SetMembers};
        let (purpose, nodes) = match task.goal {
            Action(purpose, nodes) => (purpose, nodes),
            Attempt(change) | Change(change) | Replacement(change, _) => match change {
                _ if self.spec.has(SetMembers) => (SetMembers, change.applied_to(view.members)),
                _ if change.adds.is_empty() => (Remove, change.removes),
                // The two alternate, because no report shows whether the node is a learner.
                _ if self.spec.has(Promote) && task.ended % 2 == 1 => (Promote, change.adds),
                _ => (Add, change.adds),
            },
        };
        let id = RequestId { client: MAX_NODES as u64 + self.counts.requests, sequence: 1 };
        self.counts.requests += 1;
        let request = self.spec.builder(purpose).expect("the step has been checked")(id, nodes);
        if !request.is_administrative {
            self.ordinary_request.get_or_insert_with(|| request.text.clone());
        }
        let is_local = matches!(purpose, RequestPurpose::Action(_, ActionScope::Local));
        let servers = if is_local { PeerSet::one(task.server) } else { view.servers.with(task.server) };
        let may_repeat = request.is_idempotent || task.goal.awaited().is_some();
        let attempts = RequestAttempts::new(servers, task.server, may_repeat);
        OperatorCall { request, attempts, attempts_left: ROUNDS * servers.len(), awaited: None }
    }

    fn begin_attempt(&mut self, task: &mut OperatorTask, view: OperatorView, out: &mut dyn ClientOutbox) {
        let mut call = task.request.take().unwrap_or_else(|| self.begin_request(task, view));
        self.last_sequence += 1;
        let sequence = self.last_sequence;
        call.awaited = Some(sequence);
        call.attempts_left -= 1;
        out.request(task.server, SessionId::NONE, sequence, call.request.bytes.clone());
        self.doubts.extend(task.goal.change().map(|change| DoubtfulChange {
            sequence,
            change,
            is_completed: false,
        }));
        let RunPhases { timeout, recovery, .. } = self.phases;
        task.due = Some(
            view.now + (recovery / ATTEMPTS_PER_RECOVERY).clamp(timeout / 2, TIMEOUTS_PER_ATTEMPT * timeout),
        );
        task.request = Some(call);
    }

    fn end_attempt(
        &self,
        task: &mut OperatorTask,
        failure: Option<AttemptFailure>,
        response: &str,
        now: Nanos,
    ) {
        let Some(mut call) = task.request.take() else { return };
        task.last_attempt =
            format!("{} -> {response} (c{} at {})", call.request.text, self.id.0, task.server);
        // Even after a result, the next request goes elsewhere: a removed node may respond from its outdated members.
        let pause = call.attempts.fail(failure.unwrap_or(AttemptFailure::NotExecuted(None)));
        task.server = call.attempts.target();
        if let Some(pause) = pause.filter(|_| failure.is_some() && call.attempts_left > 0) {
            task.due = Some(now + pause.as_nanos());
            task.request = Some(OperatorCall { awaited: None, ..call });
        } else {
            task.due = Some(now + self.phases.timeout / REQUESTS_PER_TIMEOUT);
            task.ended += 1;
        }
    }

    fn receive(&mut self, node: NodeId, bytes: &[u8], now: Nanos) -> ClientVerdict {
        let refusal = refused_sequence(bytes).map(|sequence| OperatorResponse {
            sequence,
            disposition: Disposition::Redirect(None),
            is_final_refusal: false,
            text: "the old build cannot decode it".to_owned(),
        });
        let response =
            refusal.or_else(|| (self.spec.read)(bytes)).ok_or_else(|| undecodable_response(node, bytes))?;
        let failure = match response.disposition {
            _ if response.is_final_refusal => Some(AttemptFailure::NotExecuted(None)),
            Disposition::Completed => None,
            Disposition::Redirect(to) => Some(AttemptFailure::NotExecuted(to)),
            _ => Some(AttemptFailure::InDoubt),
        };
        self.resolve_doubt(response.sequence, failure);
        let Some(index) = self.tasks.iter().position(|task| task.awaited() == Some(response.sequence)) else {
            return Ok(());
        };
        let mut task = self.tasks.remove(index);
        if response.is_final_refusal {
            self.counts.refused += 1;
            return Ok(());
        }
        self.counts.completed_actions += u64::from(failure.is_none() && task.goal.change().is_none());
        self.end_attempt(&mut task, failure, &response.text, now);
        self.tasks.insert(index, task);
        Ok(())
    }

    fn closed(&mut self, node: NodeId, now: Nanos) {
        let mut tasks = std::mem::take(&mut self.tasks);
        for task in tasks.iter_mut().filter(|task| task.server == node) {
            // In the full stack each attempt has its own connection, and only the failure of the latest is reported.
            let is_affected = |sequence: &u64| !self.phases.is_full_stack || *sequence == self.last_sequence;
            let Some(sequence) = task.awaited().filter(is_affected) else { continue };
            let failure = match self.arrivals.may_have_arrived(sequence) {
                true => AttemptFailure::InDoubt,
                false => AttemptFailure::NotExecuted(None),
            };
            self.resolve_doubt(sequence, Some(failure));
            self.end_attempt(task, Some(failure), "no connection", now);
        }
        self.tasks = tasks;
    }

    fn resolve_doubt(&mut self, sequence: u64, failure: Option<AttemptFailure>) {
        let Some(index) = self.doubts.iter().rposition(|doubt| doubt.sequence == sequence) else { return };
        match failure {
            None => self.doubts[index].is_completed = true,
            Some(AttemptFailure::NotExecuted(_)) => _ = self.doubts.remove(index),
            Some(AttemptFailure::InDoubt) => {}
        }
        // One attempt stands for all equal ones that have a result.
        self.doubts
            .dedup_by(|one, other| one.is_completed && other.is_completed && one.change == other.change);
    }
}
