//! Failures of and damage to devices, and the atlas that limits where damage may strike.

use super::StorageModel;
use crate::context::WorldContext;
use crate::disk::{ArmedFault, SuspectState, SyncFate};
use crate::draw::{KeyedDraws, Purpose};
use crate::effects::Effect;
use crate::scene::{Damage, DamageKind, Formatted, Scene};
use crate::schedule::{Atlas, Fault, Place};
use seedfast_boundary::{DeviceId, Failure, Geometry, Media, NodeId, Range, Step};

/// Numbers of the draws for a step of an operation.
mod draw {
    pub(super) const FAILS: u64 = 0;
    pub(super) const NO_SPACE: u64 = 1;
    pub(super) const SHARE: u64 = 2;
    pub(super) const LOST: u64 = 3;
    pub(super) const MISDIRECTED: u64 = 4;
    /// The following are parts, not draws.
    pub(super) const UNITS: u64 = 16;
    pub(super) const ELSEWHERE: u64 = 17;
}
/// Part of an operation's draws that decides which of its writes is the first to fail on a full device.
const FULL: u64 = 4 << 32;
/// Part of an operation's draws that decides whether its barrier at a step fails.
const SYNC: u64 = 5 << 32;
/// Part of an operation's draws that decides whether a read fails.
const READ: u64 = 6 << 32;
/// Number of drawn places that are tried before the damage is skipped.
const TRIES: u64 = 16;

impl StorageModel {
    /// Whether the write in step `step`, which is about to land, fails. The second value is true if a part of it
    /// still lands; the write's buffer then holds that part.
    pub(super) fn fails_to_write(
        &mut self,
        s: usize,
        step: u16,
        cx: &mut WorldContext,
    ) -> Option<(Failure, bool)> {
        let submission = &self.submissions[s];
        let (n, d) = (usize::from(submission.node), usize::from(submission.device));
        let node = &mut self.nodes[n];
        let (disk, full) = (node.condition.disk, node.condition.full & 1 << d != 0);
        let device = &mut node.devices[d];
        if submission.orphan || !device.is_disk() {
            return None;
        }
        let is_armed = device.take_armed_fault(ArmedFault::FailWrite);
        if !is_armed && !full && disk.write_error == 0 && disk.no_space == 0 {
            return None;
        }
        let draws = self.storage_draws(s, Purpose::Damage, u64::from(step), cx);
        let units = draws.part(draw::UNITS);
        if is_armed || draws.chance(draw::FAILS, disk.write_error) {
            cx.effects.count(Effect::WriteError);
            let some = draws.bits(draw::SHARE) & 1 == 0;
            let device = &mut self.nodes[n].devices[d];
            let landed = device.fail_in_flight(s as u32, step, |unit| some && units.bits(unit) & 1 == 0);
            return Some((Failure::Media, landed));
        }
        let full_draws = self.storage_draws(s, Purpose::Damage, FULL, cx);
        if !full && !full_draws.chance(draw::NO_SPACE, disk.no_space) {
            return None;
        }
        // From one of its writes on, nothing more fits; a part of that write may.
        let chain = &self.submissions[s].chain;
        let writes =
            |steps: &[Step]| steps.iter().filter(|step| matches!(step, Step::Write { .. })).count() as u64;
        let (before, all) = (writes(&chain[..usize::from(step)]), writes(chain));
        let first = full_draws.below(draw::SHARE, all);
        if before < first {
            return None;
        }
        cx.effects.count(Effect::DiskFull);
        let fits =
            if before == first && draws.bits(draw::SHARE) & 1 == 0 { draws.below(draw::FAILS, 4) } else { 0 };
        let device = &mut self.nodes[n].devices[d];
        let landed = device.fail_in_flight(s as u32, step, |unit| unit < fits);
        Some((Failure::NoSpace, landed))
    }

    /// Whether the barrier at a submission's step fails. If so, the effects of a failed barrier are applied.
    pub(super) fn fails_to_sync(&mut self, s: usize, cx: &mut WorldContext) -> bool {
        let submission = &self.submissions[s];
        let (n, d, step, op, mark) = (
            usize::from(submission.node),
            usize::from(submission.device),
            submission.step,
            submission.op,
            submission.mark,
        );
        let node = &mut self.nodes[n];
        let often = node.condition.disk.sync_failure;
        let device = &mut node.devices[d];
        if submission.orphan || !device.is_disk() {
            return false;
        }
        let is_armed = device.take_armed_fault(ArmedFault::FailSync);
        if !is_armed && often == 0 {
            return false;
        }
        let draws = self.storage_draws(s, Purpose::Damage, SYNC | u64::from(step), cx);
        if !is_armed && !draws.chance(draw::FAILS, often) {
            return false;
        }
        cx.effects.count(Effect::FailedSync);
        let range = match self.submissions[s].chain.get(usize::from(step)) {
            Some(Step::Persist(range)) => Some(*range),
            _ => None,
        };
        let units = draws.part(draw::UNITS);
        let fate = |unit| match units.below(unit, 3) {
            0 => SyncFate::Durable,
            1 => SyncFate::Readable,
            _ => SyncFate::Lost,
        };
        let covers = |write: &crate::disk::Coverage| match range {
            Some(range) => write.at < range.at + range.length && range.at < write.end,
            None => write.completed < mark || (write.op == op && write.step < step),
        };
        self.nodes[n].devices[d].fail_sync(covers, fate, cx.out.pool());
        true
    }

    /// Whether a read of a range fails. If not, the causes of wrong data in the range are counted.
    pub(super) fn fails_to_read(&mut self, s: usize, range: Range, cx: &mut WorldContext) -> bool {
        let submission = &self.submissions[s];
        let node = &self.nodes[usize::from(submission.node)];
        let (device, often) = (&node.devices[usize::from(submission.device)], node.condition.disk.read_error);
        let mut fails = !device.is_readable(range, cx.now());
        if !fails && often != 0 {
            fails = self.storage_draws(s, Purpose::Damage, READ, cx).chance(draw::FAILS, often);
        }
        if fails {
            cx.effects.count(Effect::ReadError);
        } else {
            for wrong in device.corruptions_in(range) {
                cx.effects.count(wrong);
            }
        }
        fails
    }

    /// Decides whether a write about to be executed will turn out to be lost or misdirected. If so, returns the
    /// contents that it replaces and where it goes instead.
    pub(super) fn suspect(
        &mut self,
        s: usize,
        step: u16,
        range: Range,
        cx: &WorldContext,
    ) -> Option<(Vec<u8>, Option<u64>)> {
        let submission = &self.submissions[s];
        let node = &mut self.nodes[usize::from(submission.node)];
        let disk = node.condition.disk;
        let device = &mut node.devices[usize::from(submission.device)];
        if submission.orphan || range.length == 0 {
            return None;
        }
        let lose = device.take_armed_fault(ArmedFault::LoseWrite);
        let misdirect = !lose && device.take_armed_fault(ArmedFault::Misdirect);
        if !lose && !misdirect && disk.lost_write == 0 && disk.misdirected == 0 {
            return None;
        }
        let (n, d) = (usize::from(submission.node), usize::from(submission.device));
        let draws = self.storage_draws(s, Purpose::Damage, u64::from(step), cx);
        let device = &self.nodes[n].devices[d];
        if lose || (!misdirect && draws.chance(draw::LOST, disk.lost_write)) {
            return Some((device.read_visible(range), None));
        }
        if misdirect || draws.chance(draw::MISDIRECTED, disk.misdirected) {
            let to = device.draw_elsewhere(range, draws.part(draw::ELSEWHERE))?;
            return Some((device.read_visible(range), Some(to)));
        }
        None
    }

    /// Makes the damage of suspects strike where that is now possible, after something became durable.
    pub(super) fn apply_suspect_damage(
        &mut self,
        n: usize,
        d: usize,
        scene: &dyn Scene,
        cx: &mut WorldContext,
    ) {
        if self.nodes[n].devices[d].suspects().is_empty() {
            return;
        }
        let mut suspects = core::mem::take(self.nodes[n].devices[d].suspects());
        suspects.retain(|suspect| {
            let device = &self.nodes[n].devices[d];
            let later = match device.suspect_state(suspect) {
                SuspectState::Gone => return false,
                SuspectState::Volatile => return true,
                SuspectState::AtRest { later } => later,
            };
            let kind = if suspect.to.is_some() { DamageKind::Misdirected } else { DamageKind::Lost };
            let elsewhere = suspect.to.map(|at| Range { at, length: suspect.range.length });
            let mut allowed = self.atlas_allows(n, d, kind, suspect.range, later, scene);
            if let Some(elsewhere) = elsewhere
                && allowed
            {
                let later = self.nodes[n].devices[d].has_later(elsewhere);
                allowed = self.nodes[n].devices[d].is_at_rest(elsewhere)
                    && self.atlas_allows(n, d, kind, elsewhere, later, scene);
            }
            if allowed {
                self.nodes[n].devices[d].apply_damage(suspect);
                self.damages_node(n, cx);
                return false;
            }
            // If nothing later is durable yet, the damage may be allowed once something is.
            if later {
                cx.effects.count(Effect::DamageSpared);
            }
            !later
        });
        let device = &mut self.nodes[n].devices[d];
        suspects.append(device.suspects());
        *device.suspects() = suspects;
    }

    fn damages_node(&mut self, n: usize, cx: &mut WorldContext) {
        self.damaged |= 1 << n;
        cx.effects.count(Effect::Damaged);
    }

    /// Whether the atlas allows damage to a node at all.
    fn atlas_allows_node(&self, n: usize) -> bool {
        let minority = (self.node_count as u32).saturating_sub(1) / 2;
        self.disk.atlas != Atlas::Minority || (self.damaged | 1 << n).count_ones() <= minority
    }

    fn atlas_allows(
        &self,
        n: usize,
        d: usize,
        kind: DamageKind,
        range: Range,
        later: bool,
        scene: &dyn Scene,
    ) -> bool {
        if self.disk.atlas == Atlas::Off {
            return true;
        }
        let device = &self.nodes[n].devices[d];
        let bytes = if kind == DamageKind::DeviceLost { Vec::new() } else { device.read_visible(range) };
        let (node, device) = (NodeId(n as u8), DeviceId(d as u8));
        self.atlas_allows_node(n)
            && scene.may_damage(&Damage { node, device, kind, range, bytes: &bytes, later })
    }

    /// Makes a fault of a device strike.
    pub(crate) fn inject_fault(&mut self, n: usize, fault: &Fault, scene: &dyn Scene, cx: &mut WorldContext) {
        let armed = match fault {
            Fault::FailSync { device, .. } => (ArmedFault::FailSync, *device),
            Fault::FailWrite { device, .. } => (ArmedFault::FailWrite, *device),
            Fault::LoseWrite { device, .. } => (ArmedFault::LoseWrite, *device),
            Fault::Misdirect { device, .. } => (ArmedFault::Misdirect, *device),
            Fault::Unreadable { device, place, lasts, .. } => {
                return self.make_unreadable(n, usize::from(*device), *place, *lasts, scene, cx);
            }
            Fault::Rot { device, place, bits, .. } => {
                if let Some((range, draws)) =
                    self.find_place((n, usize::from(*device)), *place, DamageKind::Rotten, false, scene, cx)
                {
                    self.nodes[n].devices[usize::from(*device)].rot(range, *bits, draws);
                    self.damages_node(n, cx);
                }
                return;
            }
            _ => return,
        };
        if let Some(device) = self.nodes[n].devices().get_mut(usize::from(armed.1)) {
            device.armed_faults().push(armed.0);
        }
    }

    fn make_unreadable(
        &mut self,
        n: usize,
        d: usize,
        place: Place,
        lasts: Option<u64>,
        scene: &dyn Scene,
        cx: &mut WorldContext,
    ) {
        let transient = lasts.is_some();
        let Some((range, draws)) =
            self.find_place((n, d), place, DamageKind::Unreadable, transient, scene, cx)
        else {
            return;
        };
        let until = lasts.map_or(u64::MAX, |lasts| cx.now().saturating_add(lasts));
        if !transient && self.has_page_poison(n, d) {
            self.nodes[n].devices[d].poison_pages(range, draws);
        } else {
            self.nodes[n].devices[d].mark_unreadable(range, until);
        }
        if lasts.is_none() {
            self.damages_node(n, cx);
        }
    }

    /// Whether a lasting read error of this device is a poisoned page.
    fn has_page_poison(&self, n: usize, d: usize) -> bool {
        self.nodes[n].devices[d].geometry().media == Media::Nvm
    }

    /// Chooses the blocks that damage strikes, if there are any and the atlas allows it.
    fn find_place(
        &self,
        (n, d): (usize, usize),
        place: Place,
        kind: DamageKind,
        transient: bool,
        scene: &dyn Scene,
        cx: &mut WorldContext,
    ) -> Option<(Range, KeyedDraws)> {
        if d >= self.nodes[n].device_count {
            return None;
        }
        let draws =
            KeyedDraws::of(cx.keys.key(Purpose::Damage, (n << 8 | d) as u64), cx.now()).part(kind as u64);
        let device = &self.nodes[n].devices[d];
        let mut spared = false;
        for attempt in 0..TRIES {
            let range = match place {
                Place::Drawn(blocks) => device.draw_place(blocks, draws.part(attempt)),
                Place::Range { at, length } => {
                    let range = device.whole_blocks(Range { at, length });
                    (range.length > 0 && device.is_at_rest(range)).then_some(range)
                }
            };
            let Some(mut range) = range else { break };
            if kind == DamageKind::Unreadable && !transient && self.has_page_poison(n, d) {
                range = device.whole_pages(range);
                if !device.is_at_rest(range) {
                    continue;
                }
            }
            let later = device.has_later(range);
            if transient || self.atlas_allows(n, d, kind, range, later, scene) {
                return Some((range, draws));
            }
            spared = true;
            if matches!(place, Place::Range { .. }) {
                break;
            }
        }
        if spared {
            cx.effects.count(Effect::DamageSpared);
        }
        None
    }

    /// Whether the atlas allows the loss of all devices of `n`. A refusal is counted.
    pub(crate) fn may_lose_devices(&self, n: usize, scene: &dyn Scene, cx: &mut WorldContext) -> bool {
        for d in 0..self.nodes[n].device_count {
            let range = Range { at: 0, length: self.nodes[n].devices[d].geometry().capacity };
            if !self.atlas_allows(n, d, DamageKind::DeviceLost, range, false, scene) {
                cx.effects.count(Effect::DamageSpared);
                return false;
            }
        }
        true
    }

    /// Replaces the devices of `n`, which has lost its power, by those that the scene provides.
    pub(crate) fn replace_devices(&mut self, n: usize, scene: &mut dyn Scene, cx: &mut WorldContext) {
        let lost: Vec<Geometry> = self.nodes[n].devices().iter().map(|device| device.geometry()).collect();
        let devices = scene.replacement_devices(NodeId(n as u8), &lost);
        self.nodes[n].install_devices(&devices);
        self.damaged |= 1 << n;
        cx.effects.count(Effect::DeviceLost);
    }

    /// Gives `n` other devices between two incarnations. No write of the last one may land on them.
    pub(crate) fn swap_devices(
        &mut self,
        n: usize,
        incarnation: u32,
        devices: &Formatted,
        cx: &mut WorldContext,
    ) {
        self.lose_power(n, incarnation, cx);
        self.nodes[n].install_devices(devices);
    }

    /// Marks an operation as failed; the failure is reported as soon as none of its writes is in flight.
    pub(super) fn fail(&mut self, s: usize, why: Failure) {
        self.submissions[s].failed.get_or_insert(why);
    }
}
