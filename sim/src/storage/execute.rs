//! Execution of submissions to NVM by the shared lowering.
//!
//! Stores, flushes and fences are instructions of the process itself. A submission is one sequence of them, which is
//! executed after its own delay, all at once unless a crash falls within it. In that case a drawn number of them is
//! executed and the others never are; none lands later, and nothing is left to drain. A read in the meantime sees a
//! drawn number of them executed.

use super::{Milestone, StorageModel, SubmissionPhase, misuse};
use crate::context::WorldContext;
use crate::disk::Suspect;
use crate::draw::Purpose;
use crate::effects::Effect;
use crate::scene::Scene;
use crate::trace::tag;
use seedfast_boundary::nvm::{Micro, WORD};
use seedfast_boundary::{Durability, Media, Range, Step};

/// A write of an NVM submission whose stores are being executed.
#[derive(Clone, Debug)]
pub(super) struct OpenWrite {
    step: usize,
    write: u64,
    range: Range,
    /// If the write may later turn out to be lost or misdirected: the contents that it replaces, and where it goes
    /// instead.
    suspect: Option<(Vec<u8>, Option<u64>)>,
}

/// Part of an operation's draws that decides how many operations a read or a crash finds executed.
const CUT: u64 = 3 << 32;

impl StorageModel {
    pub(super) fn is_nvm(&self, s: usize) -> bool {
        let submission = &self.submissions[s];
        let device = &self.nodes[usize::from(submission.node)].devices[usize::from(submission.device)];
        device.geometry().media == Media::Nvm
    }

    /// Starts a chain for NVM after it was admitted.
    #[inline(never)]
    pub(super) fn begin_execution(&mut self, s: usize, cx: &mut WorldContext) {
        if let Err(what) = self.check_chain(s) {
            let submission = &self.submissions[s];
            return misuse(usize::from(submission.node), usize::from(submission.device), &what, cx);
        }
        let submission = &mut self.submissions[s];
        submission.phase = SubmissionPhase::Executing;
        let device = &self.nodes[usize::from(submission.node)].devices[usize::from(submission.device)];
        submission.failed = device.poison.found.check_writes(&submission.chain).err();
        let syncs = submission.durable
            || submission.chain.iter().any(|step| matches!(step, Step::Barrier | Step::Persist(_)));
        let mut at = cx.now() + self.device_time(s, 0, false, cx);
        if syncs {
            at += self.device_time(s, 0, true, cx);
        }
        self.schedule(s, at, Milestone::Executed, cx);
    }

    /// Checks that every step lies on the device and is aligned, and that no write overlaps another one in flight.
    fn check_chain(&self, s: usize) -> Result<(), String> {
        let submission = &self.submissions[s];
        let device = &self.nodes[usize::from(submission.node)].devices[usize::from(submission.device)];
        let others = || {
            self.submissions.iter().enumerate().filter(|(index, other)| {
                *index != s
                    && other.live
                    && other.phase == SubmissionPhase::Executing
                    && (other.node, other.device) == (submission.node, submission.device)
            })
        };
        // Index of the first write after the last step of another kind.
        let mut together = 0;
        for (index, step) in submission.chain.iter().enumerate() {
            match step {
                Step::Write { at, buffer } => {
                    device.check_write(submission.op, *at, buffer.len())?;
                    let end = at + buffer.len() as u64;
                    let mine = submission.chain[together..index].iter().map(|step| (submission.op, step));
                    let theirs =
                        others().flat_map(|(_, other)| other.chain.iter().map(|step| (other.op, step)));
                    for (op, step) in mine.chain(theirs) {
                        if let Step::Write { at: first, buffer } = step
                            && *first < end
                            && *at < first + buffer.len() as u64
                        {
                            return Err(format!(
                                "the write at {at}..{end} of operation {} overlaps the one at {first}..{} of operation \
                                 {}, still in flight",
                                submission.op.number,
                                first + buffer.len() as u64,
                                op.number
                            ));
                        }
                    }
                }
                Step::Persist(range) => {
                    device.check_range("persists", submission.op, *range)?;
                    together = index + 1;
                }
                Step::Barrier | Step::Drain => together = index + 1,
            }
        }
        Ok(())
    }

    /// Executes the rest of a submission.
    #[inline(never)]
    pub(super) fn executed(&mut self, s: usize, scene: &dyn Scene, cx: &mut WorldContext) {
        self.execute(s, u64::MAX, cx);
        let submission = &mut self.submissions[s];
        if submission.has_bus_error {
            return;
        }
        let (n, d) = (usize::from(submission.node), usize::from(submission.device));
        if let Err(why) = self.nodes[n].devices[d].poison.found.check_persists(&submission.chain) {
            self.fail(s, why);
        }
        self.apply_suspect_damage(n, d, scene, cx);
        self.begin_report(s, cx);
    }

    /// Lets the process that starts on `n` find the poisoned pages of its devices.
    pub(crate) fn open_devices(&mut self, n: usize) {
        self.nodes[n].devices().iter_mut().for_each(|device| device.poison.find_latent());
    }

    /// Returns the node whose process has to die because submission `s` has accessed a poisoned page.
    #[inline]
    pub(crate) fn bus_error(&self, s: u32) -> Option<usize> {
        let submission = &self.submissions[s as usize];
        (submission.live && submission.has_bus_error).then_some(usize::from(submission.node))
    }

    /// Number of operations of a submission that are not executed yet.
    fn micros_left(&mut self, s: usize) -> u64 {
        let submission = &self.submissions[s];
        let device = &mut self.nodes[usize::from(submission.node)].devices[usize::from(submission.device)];
        let mut lowering = submission.lowering.clone();
        let mut noted = device.noted().clone();
        let durability = submission.durability();
        let mut left = 0;
        while lowering.next(&submission.chain, durability, &mut noted).is_some() {
            left += 1;
        }
        left
    }

    /// Executes a drawn part of a submission in progress. Returns whether some operations were executed and some were
    /// not.
    fn execute_some(&mut self, s: usize, occasion: u64, cx: &mut WorldContext) -> bool {
        let left = self.micros_left(s);
        let done = self.storage_draws(s, Purpose::Orphan, CUT, cx).below(occasion, left + 1);
        self.execute(s, done, cx);
        0 < done && done < left
    }

    /// Executes a drawn part of each submission that is storing to a range that is being read.
    pub(super) fn execute_meanwhile(&mut self, reader: usize, range: Range, cx: &mut WorldContext) {
        let (node, device) = (self.submissions[reader].node, self.submissions[reader].device);
        let meets = |step: &Step| {
            matches!(step, Step::Write { at, buffer }
                if *at < range.at + range.length && range.at < at + buffer.len() as u64)
        };
        for s in 0..self.submissions.len() {
            let other = &self.submissions[s];
            if other.live
                && other.phase == SubmissionPhase::Executing
                && (other.node, other.device) == (node, device)
                && other.chain.iter().any(meets)
            {
                let occasion = u64::from(self.submissions[reader].op.number) + 1;
                self.execute_some(s, occasion, cx);
            }
        }
    }

    /// Executes a drawn part of each submission in progress when the process on `n` is gone.
    pub(super) fn cut_executions(&mut self, n: usize, cx: &mut WorldContext) {
        for s in 0..self.submissions.len() {
            let submission = &self.submissions[s];
            if !submission.live
                || usize::from(submission.node) != n
                || submission.phase != SubmissionPhase::Executing
            {
                continue;
            }
            let tear = self.nodes[n].tear.filter(|tear| tear.op == submission.op);
            let cut = match tear {
                // The torn write is the first step of the chain. About half of its words at least are stored, but
                // never all.
                Some(tear) if tear.step == 0 => {
                    let words = tear.length / tear.unit;
                    let draws = self.storage_draws(s, Purpose::Orphan, CUT, cx);
                    self.execute(s, words - 1 - draws.below(0, words.div_ceil(2)), cx);
                    true
                }
                _ => self.execute_some(s, 0, cx),
            };
            if cut {
                cx.effects.count(Effect::StoresCut);
            }
            self.close(s, cx);
            // Steps that had not begun count as waiting.
            let submission = &mut self.submissions[s];
            let inside = submission.lowering.is_inside_write();
            submission.step = (submission.lowering.step() + usize::from(inside)) as u16;
        }
    }

    /// Executes at most `most` operations of a submission.
    fn execute(&mut self, s: usize, most: u64, cx: &mut WorldContext) {
        for _ in 0..most {
            let submission = &mut self.submissions[s];
            let (n, d) = (usize::from(submission.node), usize::from(submission.device));
            if submission.failed.is_some() || submission.has_bus_error {
                return;
            }
            let durability = submission.durability();
            let device = &mut self.nodes[n].devices[d];
            let micro = submission.lowering.next(&submission.chain, durability, device.noted());
            let step = submission.lowering.step();
            if submission.open.as_ref().is_some_and(|open| open.step != step) {
                self.close(s, cx);
            }
            match micro {
                None => return,
                Some(Micro::Store { .. }) if self.submissions[s].open.is_none() => self.open(s, step, cx),
                Some(Micro::Store { .. } | Micro::Flush(_)) => {}
                Some(Micro::Fence) => self.trace_fence(s, step, cx),
            }
            let submission = &mut self.submissions[s];
            let device = &mut self.nodes[n].devices[d];
            if let Some(open) = &submission.open {
                device.resume_write(open.write);
            }
            if let Some(micro) = micro {
                if !device.poison.is_empty() {
                    submission.has_bus_error = device.execute_with_poison(micro, &mut cx.effects).is_err();
                    continue;
                }
                micro.execute(device);
            }
            if most == u64::MAX
                && let Some((at, words)) = submission.lowering.take_rest(&submission.chain)
            {
                device.store_words(at, words);
            }
        }
    }

    /// Records that a fence made the writes before the last barrier ahead of `step` durable, or those of the whole
    /// chain.
    fn trace_fence(&mut self, s: usize, step: usize, cx: &mut WorldContext) {
        let submission = &mut self.submissions[s];
        submission.fenced = true;
        cx.count_sync(submission.node);
        let before = &submission.chain[..step.min(submission.chain.len())];
        let barrier = before.iter().rposition(|step| matches!(step, Step::Barrier | Step::Persist(_)));
        let ends = step >= submission.chain.len() && submission.durable;
        let step = if ends { submission.chain.len() } else { barrier.unwrap_or_default() };
        let (n, d, op) = (submission.node, submission.device, submission.op);
        cx.trace.storage(tag::DURABLE, cx.now(), n, d, op, step as u16);
    }

    /// Opens a write before its first word is stored.
    fn open(&mut self, s: usize, step: usize, cx: &WorldContext) {
        let submission = &self.submissions[s];
        let Some(Step::Write { at, buffer }) = submission.chain.get(step) else { return };
        let range = Range { at: *at, length: buffer.len() as u64 };
        let (n, d, op, fenced) =
            (usize::from(submission.node), usize::from(submission.device), submission.op, submission.fenced);
        let suspect = self.suspect(s, step as u16, range, cx);
        let words = (range.length / WORD) as u32;
        let write = self.nodes[n].devices[d].open_write(op, step as u16, range.at, words, fenced);
        self.submissions[s].open = Some(OpenWrite { step, write, range, suspect });
    }

    /// Closes the open write, if there is one; no more of its words are stored.
    fn close(&mut self, s: usize, cx: &mut WorldContext) {
        let submission = &mut self.submissions[s];
        let Some(open) = submission.open.take() else { return };
        let (n, d, op) = (submission.node, submission.device, submission.op);
        let device = &mut self.nodes[usize::from(n)].devices[usize::from(d)];
        if device.close_write(open.write) {
            cx.trace.storage(tag::WRITE_LANDED, cx.now(), n, d, op, open.step as u16);
            device.repair(open.range);
            if let Some((old, to)) = open.suspect {
                let until = device.mark();
                device.suspects().push(Suspect { range: open.range, to, old, after: open.write, until });
            }
        }
    }
}

impl super::Submission {
    fn durability(&self) -> Durability {
        if self.durable { Durability::Durable } else { Durability::Visible }
    }
}
