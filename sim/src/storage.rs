//! Storage operations over time: how a submitted chain becomes landings, barriers and one completion.
//!
//! Writes between two barriers are submitted to the device together and land one by one, in any order, each after its
//! own delay. A barrier (or `Persist`) waits for the writes before it, takes its own time and then takes effect at
//! once. The completion follows the last effect after a further delay, so that a crash can fall between the two.
//!
//! When the process crashes, each write in flight lands later or vanishes, and each barrier in progress is carried
//! out or vanishes, decided by a separate draw for each; steps that had not begun never take effect. An operation
//! whose steps were all carried out still completes, during the next incarnation; one that lost a step never does. A
//! power loss ends everything in flight; `disk.rs` defines what is left of it.
//!
//! A chain for NVM is different: its stores, flushes and fences are instructions of the process itself, see
//! `execute.rs`. Failures and damage are decided in `failures.rs`.

mod crash;
mod execute;
mod failures;
mod reads;

pub(crate) use reads::LongReads;

use crate::disk::Suspect;
use crate::draw::{KeyedDraws, Purpose};
use crate::effects::Effect;
use crate::event::QueuedEvent;
use crate::scene::{Scene, Violation};
use crate::trace::encode::Carried;
use crate::trace::tag;
use crate::world::{QUEUE_DEPTH, World};
use seedfast_boundary::nvm::Lowering;
use seedfast_boundary::storage::Chain;
use seedfast_boundary::{Completion, Durability, Failure, Input, OperationId, Range, Step};

/// Effect of a queued storage event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Milestone {
    /// A write becomes visible.
    Landed(u16),
    /// The barrier or `Persist` at the chain's current step takes effect.
    Synced,
    /// The completion is reported.
    Reported,
    /// A read is carried out.
    Read,
    /// A chain for NVM is carried out.
    Executed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SubmissionPhase {
    /// Writes are in flight, or no step has begun yet.
    Writing,
    Syncing,
    /// The chain waits until no write of a former incarnation is in flight.
    Draining,
    Reporting,
    Reading(Range),
    /// The operations of a chain for NVM are in progress.
    Executing,
}

/// An operation in flight. Its identifier is its position in the world's list, which is reused with another
/// generation.
#[derive(Debug)]
pub(crate) struct Submission {
    generation: u32,
    live: bool,
    node: u8,
    device: u8,
    op: OperationId,
    chain: Chain,
    durable: bool,
    step: u16,
    outstanding: u32,
    /// The device's counter at the time of submission.
    mark: u64,
    /// The draws for the durations of its steps.
    timing: KeyedDraws,
    phase: SubmissionPhase,
    /// Whether the process that submitted it is gone.
    orphan: bool,
    /// Whether a part of it vanished, so that it will never complete.
    broken: bool,
    /// The failure of one of its steps, after which no further step begins.
    failed: Option<Failure>,
    /// On NVM, the progress of the lowering.
    lowering: Lowering,
    /// On NVM, the write whose words are being stored.
    open: Option<execute::OpenWrite>,
    /// On NVM, whether one of its fences has taken effect.
    fenced: bool,
}

impl Submission {
    /// Whether a barrier of this chain has made earlier writes of it durable.
    fn has_durable(&self) -> bool {
        if self.fenced {
            return true;
        }
        let begun = &self.chain[..usize::from(self.step).min(self.chain.len())];
        let barrier = begun.iter().rposition(|step| matches!(step, Step::Barrier));
        barrier.is_some_and(|barrier| begun[..barrier].iter().any(is_write))
    }

    /// Number of its writes that wait for an earlier step to finish.
    fn waiting_writes(&self) -> usize {
        self.chain.iter().skip(usize::from(self.step)).filter(|step| is_write(step)).count()
    }
}

fn is_write(step: &Step) -> bool {
    matches!(step, Step::Write { buffer, .. } if !buffer.is_empty())
}

/// Parts of an operation that have their own draws, besides its steps.
const REPORT: u64 = 1 << 32;
const READ_MIX: u64 = 2 << 32;

impl World {
    /// Submits a chain of a process.
    #[inline(never)]
    pub(crate) fn submit(
        &mut self,
        n: usize,
        op: OperationId,
        device: usize,
        chain: Chain,
        durability: Durability,
    ) {
        self.trace.submit(op, device as u8, durability, &chain);
        if let Some(s) = self.admit(n, op, device, chain) {
            self.submissions[s].durable = durability == Durability::Durable;
            if self.is_nvm(s) { self.begin_execution(s) } else { self.advance(s) }
        }
    }

    /// Starts a read of a process.
    #[inline(never)]
    pub(crate) fn read(&mut self, n: usize, op: OperationId, device: usize, range: Range) {
        self.trace.read(op, device as u8, range.at, range.length);
        let checked = match self.nodes[n].devices().get(device) {
            Some(device) => device.check_read(op, range),
            None => Ok(()),
        };
        if let Err(what) = checked {
            return self.misuse(n, device, &what);
        }
        if let Some(s) = self.admit(n, op, device, Chain::new()) {
            self.submissions[s].phase = SubmissionPhase::Reading(range);
            let at = self.now + self.device_time(s, 0, false);
            self.schedule(s, at, Milestone::Read);
        }
    }

    #[cold]
    fn misuse(&mut self, n: usize, device: usize, what: &str) {
        self.violate(Violation {
            invariant: "storage".into(),
            what: format!("n{n} device {device}: {what}"),
        });
    }

    fn admit(&mut self, n: usize, op: OperationId, device: usize, chain: Chain) -> Option<usize> {
        let node = &mut self.nodes[n];
        let Some(mark) = node.devices().get_mut(device).map(|device| device.mark()) else {
            self.misuse(n, device, "there is no such device");
            return None;
        };
        if let Err(what) = node.check_name(op) {
            self.misuse(n, device, &what);
            return None;
        }
        node.in_flight.push(op);
        if node.in_flight.len() > QUEUE_DEPTH as usize {
            let what = format!(
                "operation {} is one more than the {QUEUE_DEPTH} that may be in flight: wait for a `Completed` first",
                op.number
            );
            self.misuse(n, device, &what);
            return None;
        }
        let s = self.free_submissions.pop().map_or(self.submissions.len(), |s| s as usize);
        let submission = Submission {
            generation: self.submissions.get(s).map_or(0, |former| former.generation + 1),
            live: true,
            node: n as u8,
            device: device as u8,
            op,
            chain,
            durable: false,
            step: 0,
            outstanding: 0,
            mark,
            timing: operation_draws(self.draw.key(Purpose::Disk, (n << 8 | device) as u64), op),
            phase: SubmissionPhase::Writing,
            orphan: false,
            broken: false,
            failed: None,
            lowering: Lowering::default(),
            open: None,
            fenced: false,
        };
        match self.submissions.get_mut(s) {
            Some(former) => *former = submission,
            None => self.submissions.push(submission),
        }
        Some(s)
    }

    fn release(&mut self, s: usize) {
        let submission = &mut self.submissions[s];
        submission.live = false;
        if !submission.orphan {
            let (node, op) = (&mut self.nodes[usize::from(submission.node)], submission.op);
            if let Some(index) = node.in_flight.iter().position(|other| *other == op) {
                node.in_flight.swap_remove(index);
            }
        }
        let chain = core::mem::take(&mut submission.chain);
        self.out.recycle_chain(chain);
        self.free_submissions.push(s as u32);
    }

    #[inline(always)]
    fn schedule(&mut self, s: usize, at: u64, milestone: Milestone) {
        let generation = self.submissions[s].generation;
        self.queue.push_with(at, || QueuedEvent::Storage { submission: s as u32, generation, milestone });
    }

    /// The draws for one part of an operation.
    fn storage_draws(&self, s: usize, purpose: Purpose, part: u64) -> KeyedDraws {
        let submission = &self.submissions[s];
        let entity = u64::from(submission.node) << 8 | u64::from(submission.device);
        operation_draws(self.draw.key(purpose, entity), submission.op).part(part)
    }

    fn device_time(&mut self, s: usize, step: u16, sync: bool) -> u64 {
        let draws = self.submissions[s].timing.part(u64::from(step) << 1 | u64::from(sync));
        let disk = &self.nodes[usize::from(self.submissions[s].node)].disk;
        let (low, high) =
            if sync { (disk.sync_min, disk.sync_max) } else { (disk.write_min, disk.write_max) };
        let mut time = draws.between(0, low, high);
        if disk.stall != 0 && draws.chance(1, disk.stall) {
            self.effects.count(Effect::Stalled);
            time += draws.below(2, disk.stall_max) + 1;
        }
        time
    }

    /// Begins the next steps that the chain allows.
    fn advance(&mut self, s: usize) {
        loop {
            let submission = &mut self.submissions[s];
            if submission.outstanding > 0 {
                return;
            }
            if submission.failed.is_some() {
                return self.begin_report(s);
            }
            let (n, device) = (usize::from(submission.node), usize::from(submission.device));
            match submission.chain.get(usize::from(submission.step)) {
                Some(Step::Write { .. }) => {
                    if !self.launch_writes(s) {
                        return;
                    }
                }
                Some(Step::Drain) => {
                    if self.nodes[n].devices[device].orphans() > 0 {
                        self.submissions[s].phase = SubmissionPhase::Draining;
                        return;
                    }
                    submission.step += 1;
                }
                Some(Step::Persist(range)) => {
                    let range = *range;
                    let op = submission.op;
                    if let Err(what) = self.nodes[n].devices[device].check_range("persists", op, range) {
                        return self.misuse(n, device, &what);
                    }
                    return self.begin_sync(s);
                }
                Some(Step::Barrier) => return self.begin_sync(s),
                None if submission.durable => return self.begin_sync(s),
                None => return self.begin_report(s),
            }
        }
    }

    fn begin_sync(&mut self, s: usize) {
        self.submissions[s].phase = SubmissionPhase::Syncing;
        let at = self.now + self.device_time(s, self.submissions[s].step, true);
        self.schedule(s, at, Milestone::Synced);
    }

    fn begin_report(&mut self, s: usize) {
        self.submissions[s].phase = SubmissionPhase::Reporting;
        let most = self.nodes[usize::from(self.submissions[s].node)].disk.write_min;
        let delay = self.submissions[s].timing.part(REPORT).between(0, 0, most);
        self.schedule(s, self.now + delay, Milestone::Reported);
    }

    /// Launches the writes up to the next step of another kind. Returns false if the process misused the device.
    fn launch_writes(&mut self, s: usize) -> bool {
        let behind_durable = self.submissions[s].has_durable();
        loop {
            let submission = &mut self.submissions[s];
            let (n, d, step) =
                (usize::from(submission.node), usize::from(submission.device), submission.step);
            let Some(Step::Write { at, buffer }) = submission.chain.get(usize::from(step)) else {
                return true;
            };
            let device = &mut self.nodes[n].devices[d];
            let launched = device.check_write(submission.op, *at, buffer.len()).and_then(|()| {
                device.launch(s as u32, submission.op, step, *at, buffer.clone(), behind_durable)
            });
            if let Err(what) = launched {
                self.misuse(n, d, &what);
                return false;
            }
            submission.step += 1;
            submission.outstanding += 1;
            let at = self.now + self.device_time(s, step, false);
            self.schedule(s, at, Milestone::Landed(step));
        }
    }

    #[inline(never)]
    pub(crate) fn storage_event(
        &mut self,
        s: u32,
        generation: u32,
        milestone: Milestone,
        scene: &mut dyn Scene,
    ) {
        let s = s as usize;
        let submission = &self.submissions[s];
        if !submission.live || submission.generation != generation {
            return;
        }
        let n = usize::from(submission.node);
        if self.nodes[n].hangs {
            self.effects.count(Effect::Hung);
            return self
                .hanging
                .push((n, QueuedEvent::Storage { submission: s as u32, generation, milestone }));
        }
        match milestone {
            Milestone::Landed(step) => self.landed(s, step),
            Milestone::Synced => self.synced(s, scene),
            Milestone::Executed => self.executed(s, scene),
            Milestone::Reported => self.reported(s, scene),
            Milestone::Read => self.read_now(s, scene),
        }
    }

    /// Resumes the steps that were due while the devices of `n` hung.
    pub(crate) fn resume_storage(&mut self, n: usize) {
        for (_, event) in self.hanging.extract_if(.., |(node, _)| *node == n) {
            self.queue.push(self.now, event);
        }
    }

    fn landed(&mut self, s: usize, step: u16) {
        let submission = &self.submissions[s];
        let (n, d, op) = (usize::from(submission.node), usize::from(submission.device), submission.op);
        if let Some((why, some)) = self.fails_to_write(s, step) {
            self.fail(s, why);
            if !some {
                self.submissions[s].outstanding -= 1;
                return self.advance(s);
            }
        }
        let written = match submission_range(&self.submissions[s], step) {
            Some(range) if self.submissions[s].failed.is_none() => {
                self.suspect(s, step, range).map(|(old, to)| (range, old, to))
            }
            _ => None,
        };
        let submission = &mut self.submissions[s];
        let node = &mut self.nodes[n];
        let device = &mut node.devices[d];
        let after = device.mark();
        let Some(orphan) = device.land(s as u32, step, self.out.pool()) else { return };
        if let Some((range, old, to)) = written {
            let until = device.mark();
            device.suspects().push(Suspect { range, to, old, after, until });
        }
        submission.outstanding -= 1;
        self.trace.storage(tag::WRITE_LANDED, self.now, n as u8, d as u8, op, step);
        if !orphan {
            self.advance(s);
            return;
        }
        if node.process.is_some() {
            self.effects.count(Effect::LateLanding);
        }
        self.on_orphan_step(s);
        if self.nodes[n].devices[d].orphans() == 0 {
            self.drained(n, d);
        }
    }

    /// Completes or discards an operation of a crashed process after one of its steps.
    fn on_orphan_step(&mut self, s: usize) {
        let submission = &self.submissions[s];
        if submission.outstanding > 0 || submission.phase == SubmissionPhase::Syncing {
            return;
        }
        let whole = !submission.broken
            && submission.failed.is_none()
            && !submission.durable
            && usize::from(submission.step) >= submission.chain.len();
        if whole { self.begin_report(s) } else { self.release(s) }
    }

    /// Resumes the chains that waited until no write of a former incarnation was in flight on a device.
    fn drained(&mut self, n: usize, d: usize) {
        for s in 0..self.submissions.len() {
            let submission = &mut self.submissions[s];
            if submission.live
                && submission.phase == SubmissionPhase::Draining
                && (usize::from(submission.node), usize::from(submission.device)) == (n, d)
            {
                submission.phase = SubmissionPhase::Writing;
                submission.step += 1;
                self.advance(s);
            }
        }
    }

    fn synced(&mut self, s: usize, scene: &dyn Scene) {
        if self.fails_to_sync(s) {
            self.fail(s, Failure::Device);
            self.submissions[s].phase = SubmissionPhase::Writing;
            return self.advance(s);
        }
        let submission = &mut self.submissions[s];
        let (n, d, op) = (usize::from(submission.node), usize::from(submission.device), submission.op);
        let step = submission.step;
        let device = &mut self.nodes[n].devices[d];
        match submission.chain.get(usize::from(step)) {
            Some(Step::Persist(range)) => device.persist(*range, self.out.pool()),
            _ => device.sync(submission.mark, op, step, self.out.pool()),
        }
        self.trace.storage(tag::DURABLE, self.now, n as u8, d as u8, op, step);
        self.apply_suspect_damage(n, d, scene);
        let submission = &mut self.submissions[s];
        submission.phase = SubmissionPhase::Writing;
        if usize::from(step) >= submission.chain.len() {
            // That was the implicit barrier at the end.
            submission.durable = false;
        } else {
            submission.step += 1;
        }
        if submission.orphan { self.on_orphan_step(s) } else { self.advance(s) }
    }

    fn reported(&mut self, s: usize, scene: &mut dyn Scene) {
        let submission = &self.submissions[s];
        let (n, op) = (usize::from(submission.node), submission.op);
        let result = submission.failed.map_or(Completion::Done, Completion::Failed);
        self.release(s);
        self.completed(n, op, result, 0, scene);
    }

    /// Delivers a completion. `hash` is that of the bytes that were read, if there are any.
    #[inline(never)]
    fn completed(&mut self, n: usize, op: OperationId, result: Completion, hash: u64, scene: &mut dyn Scene) {
        if self.nodes[n].process.is_some() {
            self.arrive(n, Input::Completed { op, result }, Carried { id: hash, changed: false }, scene);
        }
    }
}

/// The range that the write in step `step` covers.
fn submission_range(submission: &Submission, step: u16) -> Option<Range> {
    match submission.chain.get(usize::from(step)) {
        Some(Step::Write { at, buffer }) => Some(Range { at: *at, length: buffer.len() as u64 }),
        _ => None,
    }
}

/// The draws for an operation of a device whose key is `key`.
fn operation_draws(key: u64, op: OperationId) -> KeyedDraws {
    KeyedDraws::of(key, u64::from(op.incarnation.0) << 32 | u64::from(op.number))
}
