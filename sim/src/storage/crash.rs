//! Effects of a crash on the operations in flight, and the accounting of what a power loss took.

use super::{REPORT, StorageModel, SubmissionPhase, operation_draws};
use crate::context::WorldContext;
use crate::deviation::CrashSeverity;
use crate::disk::SurvivingWrite;
use crate::draw::{KeyedDraws, Purpose};
use crate::effects::{Effect, EffectCounters};
use crate::trace::tag;
use seedfast_boundary::nvm::LINE;
use seedfast_boundary::{Durability, Media, OperationId, Output, Step};
use std::collections::BTreeMap;

/// Part of an incarnation's draws that decides how much of each line survives.
const LINES: u64 = 1;

/// A write that a crash tears.
#[derive(Clone, Copy, Debug)]
pub(super) struct Tear {
    pub(super) op: OperationId,
    /// Position of the write in its chain.
    pub(super) step: u16,
    /// The device's atomic unit, in bytes.
    pub(super) unit: u64,
    pub(super) at: u64,
    pub(super) length: u64,
}

impl Tear {
    /// Whether a unit of a write survives the crash, or `None` if the tear does not decide it. The first atomic unit
    /// of the write survives (its first 64 bytes where units are smaller), and the next unit does not.
    pub(super) fn keeps(&self, op: OperationId, step: u16, unit: u64) -> Option<bool> {
        if (op, step) != (self.op, self.step) {
            return None;
        }
        let behind = self.at / self.unit + (64 / self.unit).max(1);
        (unit <= behind).then_some(unit < behind)
    }
}

/// An operation in flight at a power loss, some of whose writes had not begun.
struct InterruptedOperation {
    device: u8,
    op: OperationId,
    writes: usize,
    has_durable: bool,
}

impl StorageModel {
    /// Makes the imminent crash of `n` tear a write of this output. Returns false if it has none that can tear.
    pub(crate) fn prepare_tear(&mut self, n: usize, output: &Output) -> bool {
        self.nodes[n].tear = self.tearable(n, output);
        self.nodes[n].tear.is_some()
    }

    /// Decides how much the imminent crash of `n` leaves of the writes that are not durable.
    pub(crate) fn prepare_crash(&mut self, n: usize, severity: CrashSeverity) {
        self.nodes[n].survival = match severity {
            CrashSeverity::Process => None,
            CrashSeverity::Power => Some(0),
            CrashSeverity::Tear => Some(500_000),
        };
    }

    /// Finds what a crash can tear in an output: the first write in a durable chain that is longer than an atomic
    /// unit.
    fn tearable(&self, n: usize, output: &Output) -> Option<Tear> {
        let Output::Submit { op, device, chain, durability: Durability::Durable } = output else {
            return None;
        };
        let unit = self.nodes[n].devices.get(usize::from(device.0))?.geometry().atomic;
        chain.iter().zip(0..).find_map(|(step, number)| match step {
            Step::Write { at, buffer } if buffer.len() as u64 > u64::from(unit) => {
                let (unit, length) = (unit.into(), buffer.len() as u64);
                Some(Tear { op: *op, step: number, unit, at: *at, length })
            }
            _ => None,
        })
    }

    /// Handles the operations in flight after the process on `n` crashed while its kernel keeps running.
    pub(crate) fn lose_process(&mut self, n: usize, cx: &mut WorldContext) {
        self.cut_executions(n, cx);
        for d in 0..self.nodes[n].device_count {
            let key = cx.keys.key(Purpose::Orphan, (n << 8 | d) as u64);
            let device = &mut self.nodes[n].devices[d];
            let survives = device.geometry().media != Media::Memory;
            let lands =
                |op, step| survives && operation_draws(key, op).part(u64::from(step)).bits(0) & 1 == 0;
            let mut vanished = Vec::new();
            device.orphan(lands, |s, op, step| vanished.push((s, op, step)));
            device.discard_flushes();
            if !survives {
                device.wipe();
            }
            for (s, op, step) in vanished {
                cx.effects.count(Effect::Vanished);
                cx.trace.storage(tag::VANISHED, cx.now(), n as u8, d as u8, op, step);
                self.submissions[s as usize].outstanding -= 1;
                self.submissions[s as usize].broken = true;
            }
        }
        for s in 0..self.submissions.len() {
            let submission = &mut self.submissions[s];
            if !submission.live || submission.orphan || usize::from(submission.node) != n {
                continue;
            }
            submission.orphan = true;
            if self.is_nvm(s) {
                // On NVM the process itself executes the stores and the completion, so both end with it.
                self.release(s, cx);
                continue;
            }
            match self.submissions[s].phase {
                SubmissionPhase::Writing if self.submissions[s].outstanding > 0 => {}
                SubmissionPhase::Reporting => {}
                SubmissionPhase::Syncing => {
                    let draws = self.storage_draws(s, Purpose::Orphan, REPORT, cx);
                    if draws.bits(u64::from(self.submissions[s].step)) & 1 == 0 {
                        self.release(s, cx);
                    }
                }
                SubmissionPhase::Writing
                | SubmissionPhase::Draining
                | SubmissionPhase::Reading(_)
                | SubmissionPhase::Executing => self.release(s, cx),
            }
        }
        self.nodes[n].in_flight.clear();
        self.nodes[n].next_ordinal = 0;
        self.nodes[n].tear = None;
    }

    /// Handles a power loss of `n`. Its last incarnation keys the draws.
    pub(crate) fn lose_power(&mut self, n: usize, incarnation: u32, cx: &mut WorldContext) {
        self.cut_executions(n, cx);
        let mut waiting = Vec::new();
        for s in 0..self.submissions.len() {
            let submission = &mut self.submissions[s];
            if !submission.live || usize::from(submission.node) != n {
                continue;
            }
            let writes = submission.waiting_writes();
            // Writes that a crashed process had not begun ended with it.
            if writes > 0 && !submission.orphan {
                let (device, op, has_durable) = (submission.device, submission.op, submission.has_durable());
                waiting.push(InterruptedOperation { device, op, writes, has_durable });
            }
            submission.orphan = true;
            self.release(s, cx);
        }
        self.nodes[n].in_flight.clear();
        self.nodes[n].next_ordinal = 0;
        let (tear, survival) = (self.nodes[n].tear.take(), self.nodes[n].survival.take());
        for d in 0..self.nodes[n].device_count {
            let key = cx.keys.key(Purpose::Image, (n << 8 | d) as u64);
            // The probability that a unit survives this power loss: 0, 10, 50, 90 or 100 percent.
            let drawn = [0, 100_000, 500_000, 900_000, 1_000_000]
                [KeyedDraws::of(key, u64::from(incarnation)).below(0, 5) as usize];
            let share = survival.unwrap_or(drawn);
            let keeps = |op, step: u16, unit| {
                let torn = tear.and_then(|tear| tear.keeps(op, step, unit));
                torn.unwrap_or_else(|| {
                    operation_draws(key, op).part(u64::from(step)).part(unit).chance(0, share)
                })
            };
            let device = &mut self.nodes[n].devices[d];
            if device.geometry().media == Media::Memory {
                device.wipe();
                continue;
            }
            let report = match device.geometry().media {
                Media::Nvm => {
                    let lines = KeyedDraws::of(key, u64::from(incarnation)).part(LINES);
                    let prefix = |line, stores: u64| match share {
                        _ if tear.is_some_and(|tear| tear.at / LINE == line) => stores,
                        0 => 0,
                        1_000_000 => stores,
                        _ => lines.below(line, stores + 1),
                    };
                    self.nodes[n].devices[d].lose_caches(self.disk.caches, keeps, prefix)
                }
                Media::Disk | Media::Memory => device.lose_power(keeps),
            };
            let device = &mut self.nodes[n].devices[d];
            device.suspects().clear();
            if !report.is_empty() {
                cx.trace.image(cx.now(), n as u8, d as u8, &report);
            }
            count_losses(
                &report,
                waiting.iter().filter(|waiting| usize::from(waiting.device) == d),
                &mut cx.effects,
            );
        }
    }
}

/// Counts what a power loss took: `report` covers the writes that had begun, `waiting` the others.
fn count_losses<'a>(
    report: &[SurvivingWrite],
    waiting: impl Iterator<Item = &'a InterruptedOperation>,
    effects: &mut EffectCounters,
) {
    // For each operation, whether a part of it is on the device, and whether a part of it is lost.
    let mut parts: BTreeMap<OperationId, (bool, bool)> = BTreeMap::new();
    for write in report {
        if write.completed && write.lost > 0 {
            effects.count(Effect::UnsyncedLost);
        }
        if !write.completed && write.lost > 0 && write.kept == 0 {
            effects.count(Effect::InFlightLost);
        }
        let (kept, lost) = parts.entry(write.op).or_default();
        *kept |= write.kept > 0 || write.behind_durable;
        *lost |= write.lost > 0;
    }
    for InterruptedOperation { op, writes, has_durable, .. } in waiting {
        (0..*writes).for_each(|_| effects.count(Effect::InFlightLost));
        let (kept, lost) = parts.entry(*op).or_default();
        *kept |= has_durable;
        *lost = true;
    }
    parts.values().filter(|part| **part == (true, true)).for_each(|_| effects.count(Effect::Torn));
}
