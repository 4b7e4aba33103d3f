//! A member's log: its records, what follows when one is durable, and recovery.

use super::{ChainMember, MemberPhase};
use crate::chain::{ChainVersion, DiskId};
use crate::messages::CraqEvent;
use crate::store::{ObjectVersion, Revision};
use seedfast_core::Start;
use seedfast_core::random::Random;
use seedfast_typed::{Context, TypedWalEvent};
use serde::{Deserialize, Serialize};

/// Identifies a log and its cluster.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct DiskLabel {
    cluster: u128,
    pub(super) disk: DiskId,
}

impl DiskLabel {
    /// Creates the label for the case that the disk is blank.
    pub(super) fn new(start: &Start, random: &mut Random) -> Self {
        DiskLabel { cluster: start.cluster.0, disk: DiskId(random.next()) }
    }
}

/// A record of the log. Variants are stored by their position, so a new format is a new variant at the end.
#[derive(Serialize, Deserialize)]
pub(super) enum MemberRecord {
    /// The first record.
    Label(DiskLabel),
    /// A dirty revision.
    Write(Revision),
    /// A revision is clean. If this record is lost, the revision is committed or copied again.
    Commit { key: String, version: ObjectVersion },
    /// All dirty revisions are void.
    DiscardDirty,
    /// The writes of one page of a synchronisation end here.
    EndOfPage { chain: ChainVersion, next: Option<String> },
}

impl ChainMember {
    pub(super) fn on_log_event(&mut self, event: TypedWalEvent<MemberRecord>, cx: &mut Context<'_, Self>) {
        self.log_progress = cx.now.monotonic;
        if event.is_recovery {
            return self.recover(event.records, cx);
        }
        for record in event.records {
            match record {
                MemberRecord::Label(_) => self.phase = MemberPhase::Leaving,
                MemberRecord::Write(revision) => self.on_stored(revision, cx),
                MemberRecord::Commit { .. } => {}
                MemberRecord::DiscardDirty => {
                    self.store.discard_dirty();
                    self.join(cx);
                }
                MemberRecord::EndOfPage { chain, next } => self.on_page_stored(chain, next, cx),
            }
        }
    }

    fn recover(&mut self, records: Vec<MemberRecord>, cx: &mut Context<'_, Self>) {
        if records.is_empty() {
            return self.log.append(MemberRecord::Label(self.label));
        }
        for record in records {
            match record {
                MemberRecord::Label(label) if label.cluster != self.label.cluster => {
                    return cx.out.halt("the disk belongs to another cluster: attach this member's own");
                }
                MemberRecord::Label(label) => self.label = label,
                MemberRecord::Write(revision) => _ = self.store.insert(revision),
                MemberRecord::Commit { key, version } => _ = self.store.commit(&key, version),
                MemberRecord::DiscardDirty => self.store.discard_dirty(),
                MemberRecord::EndOfPage { .. } => {}
            }
        }
        cx.observe(|| CraqEvent::Recovered(self.store.inventory("", usize::MAX)));
        self.phase = MemberPhase::Leaving;
    }
}
