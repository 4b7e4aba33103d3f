//! What the scene concludes from the true contents of a replica's device.

use super::{PaxosScene, device_of, format_of};
use crate::oracles::{By, ProtocolStep};
use seedfast_core::journal::Layout;
use seedfast_core::paxos::observe::HaltCause;
use seedfast_core::{DeviceId, Media, NodeId, Range};
use seedfast_sim::{Damage, DamageKind, Devices, Disk, Fault, Impairment, Plan, Schedule, Timed, Violation};
use std::cell::Cell;

/// The damage that a copy of a device's metadata has suffered.
#[derive(Clone, Copy, Default)]
pub(super) struct CopyDamage {
    is_struck: bool,
    /// Whether it lost a write, so that it is whole but outdated.
    lost_write: bool,
}

pub(super) fn has_read_errors(schedule: &Schedule) -> bool {
    schedule.faults.iter().any(|timed| matches!(timed.fault, Fault::Unreadable { .. }))
}

pub(super) fn has_only_poison(schedule: &Schedule) -> bool {
    let corrupts = |disk: &Disk| disk.lost_write > 0 || disk.misdirected > 0;
    let may_corrupt = |timed: &Timed| match &timed.fault {
        Fault::Rot { .. } | Fault::LoseWrite { .. } | Fault::Misdirect { .. } | Fault::Strike(_) => true,
        Fault::DiskDegrade { disk, .. } => corrupts(disk),
        _ => false,
    };
    let is_poison = |timed: &Timed| matches!(timed.fault, Fault::Unreadable { lasts: None, .. });
    schedule.faults.iter().any(is_poison)
        && !corrupts(&schedule.disk)
        && !schedule.faults.iter().any(may_corrupt)
}

/// I19: a start clears every poisoned page, or refuses the device as damaged. No store heals a page, so one that is
/// left would stop the replica at this start and at all later ones.
fn check_poison(by: By, step: &ProtocolStep<'_>, devices: Devices<'_>) -> Result<(), Violation> {
    let what = match step {
        ProtocolStep::Restart { .. } => "serves with",
        ProtocolStep::Halt { cause: HaltCause::Device, .. } => "stops at",
        _ => return Ok(()),
    };
    if !devices.has_clearable_poison(DeviceId(0)) {
        return Ok(());
    }
    let what =
        format!("{} {what} a poisoned page, which it has neither cleared nor refused as damage", by.node);
    Err(Violation { invariant: "I19".into(), what })
}

impl PaxosScene {
    /// Leaves out the two checks that read a journal from the device, because a file system lies in between. If the plan
    /// silences a founder, the servers may be unable to form their cluster.
    pub(crate) fn with_shipped_servers(mut self, plan: &Plan) -> Self {
        use Impairment::{CannotReceive, CannotSend, DevicesHang, Down};
        let silences = |timed: &Timed| {
            matches!(timed.fault, Fault::Impair { how: Down | CannotSend | CannotReceive | DevicesHang, .. })
        };
        if plan.schedule.faults.iter().any(silences) {
            self.judge.await_forming();
        }
        PaxosScene { owns_devices: false, rested: None, ..self }
    }

    fn layout(&self, node: NodeId) -> Layout {
        let geometry = device_of(&self.workload, node);
        Layout::new(&geometry, &format_of(&self.workload)).expect("the journal fits its device")
    }

    /// Records damage that is about to strike.
    pub(super) fn note_damage(&self, damage: &Damage<'_>) {
        self.struck.set(self.struck.get() | 1 << damage.node.0);
        let (Range { at, length }, copies) = (damage.range, self.metadata_copies(damage.node));
        let is_lost = matches!(damage.kind, DamageKind::Lost | DamageKind::Misdirected);
        for (copy, known) in copies.iter().zip(&self.metadata[usize::from(damage.node.0)]) {
            if at < copy.at + copy.length && copy.at < at + length {
                known.set(CopyDamage { is_struck: true, lost_write: is_lost || known.get().lost_write });
            }
        }
    }

    fn metadata_copies(&self, node: NodeId) -> [Range; 2] {
        let layout = self.layout(node);
        [0, 1].map(|copy| Range { at: layout.metadata(copy), length: layout.copy })
    }

    /// Whether one metadata copy of `node` lost a write and the other one was damaged or unreadable. Recovery cannot
    /// tell that from a single fault.
    pub(super) fn may_have_outdated_metadata(&self, node: NodeId, devices: Devices<'_>) -> bool {
        let damage = self.metadata[usize::from(node.0)].each_ref().map(Cell::get);
        let is_hidden = |copy: usize| {
            if self.owns_devices {
                devices.was_unreadable(DeviceId(0), self.metadata_copies(node)[copy])
            } else {
                // Only the file system knows where the copy lies on the device.
                self.has_read_errors
            }
        };
        [(0, 1), (1, 0)]
            .into_iter()
            .any(|(one, other)| damage[one].lost_write && (damage[other].is_struck || is_hidden(other)))
    }

    /// Informs the judge of the damage since the last call.
    pub(super) fn report_damage(&mut self) {
        let mut struck = self.struck.take();
        // Damage can hide what distinguishes a wrong device from a correct one.
        self.foreign &= !struck;
        while struck != 0 {
            self.judge.struck(NodeId(struck.trailing_zeros() as u8));
            struck &= struck - 1;
        }
    }

    /// Whether recovery is able to notice the damage. It notices poison anywhere, unless silent damage to an earlier
    /// record ends the log before it.
    pub(super) fn is_detectable(&self, damage: &Damage<'_>) -> bool {
        let is_poison = damage.kind == DamageKind::Unreadable
            && device_of(&self.workload, damage.node).media == Media::Nvm;
        (is_poison && self.has_only_poison) || (damage.later && !self.is_newest(damage))
    }

    /// Whether the damage would affect records whose loss no journal could detect, because nothing else on the device
    /// refers to them. These are the newest durable records and those that are about to become durable: the next group
    /// may already be in flight to the same segment or to the following one.
    fn is_newest(&self, damage: &Damage<'_>) -> bool {
        let layout = self.layout(damage.node);
        let (log, lap) = (layout.log(), layout.lap());
        let (from, to) = (damage.range.at.max(log), damage.range.at + damage.range.length);
        if from >= to {
            return false;
        }
        let Some((at, length)) = self.newest[usize::from(damage.node.0)] else { return true };
        // The range as a stretch of the circular log, up to the end of the segment after the one in which the records
        // end.
        let ahead = (at + length - log).next_multiple_of(layout.segment) + layout.segment - (at - log);
        let behind = |offset: u64| (offset + lap - at) % lap;
        behind(from) < ahead || behind(to - 1) < ahead
    }

    /// I7: everything that a replica considers durable must survive a power loss at this moment. The device is checked
    /// directly, because waiting for a power loss at the right moment would take thousands of runs. So is its poison.
    pub(super) fn check_durable(
        &self,
        by: By,
        step: &ProtocolStep<'_>,
        devices: Devices<'_>,
    ) -> Result<(), Violation> {
        check_poison(by, step, devices)?;
        let (what, range) = match *step {
            ProtocolStep::Durable { at, length, .. } => ("its newest records", Range { at, length }),
            // Recovery has waited for the writes of earlier incarnations and made everything that it read durable.
            ProtocolStep::Restart { .. } => ("what it recovered", Range { at: 0, length: u64::MAX >> 1 }),
            ProtocolStep::Snapshot { .. } => {
                let layout = self.layout(by.node);
                let areas = layout.snapshot(0);
                ("its snapshot", Range { at: areas, length: layout.log() - areas })
            }
            _ => return Ok(()),
        };
        if devices.is_durable(DeviceId(0), range) {
            return Ok(());
        }
        let what = format!("{} considers {what} durable, but a power loss now would destroy it", by.node);
        Err(Violation { invariant: "I7".into(), what })
    }
}
