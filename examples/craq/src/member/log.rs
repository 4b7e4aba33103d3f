//! A member's log: its records, what follows when one is durable, and recovery.

use super::{ChainMember, MemberPhase};
use crate::chain::ChainVersion;
use crate::messages::CraqEvent;
use crate::store::{ObjectVersion, Revision};
use seedfast::prelude::*;
use serde::{Deserialize, Serialize};

/// A record of the log. Variants are stored by their position, so a new format is a new variant at the end.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum MemberRecord {
    /// A dirty revision.
    Write(Revision),
    /// A revision is clean. Nothing waits for this record, but without it a later `DiscardDirty` would void the revision.
    Commit { key: String, version: ObjectVersion },
    /// All dirty revisions are void.
    DiscardDirty,
    /// The writes of one page of a synchronisation end here.
    EndOfPage { chain: ChainVersion, next: Option<String> },
}

impl ChainMember {
    /// Appends a record. A member whose log is full halts, and the chain continues without it.
    pub(super) fn append(&mut self, record: MemberRecord, cx: &mut Context<'_, Self>) {
        if let Err(error) = self.log.append(record) {
            cx.out.halt(&error.to_string());
        }
    }

    /// Every record has to be in the store or pending, so this must not be called in the middle of an event.
    pub(super) fn checkpoint(&mut self, cx: &mut Context<'_, Self>) {
        let mut records = Vec::new();
        for (revision, is_clean) in self.store.revisions() {
            records.push(MemberRecord::Write(revision.clone()));
            if is_clean {
                records.push(MemberRecord::Commit { key: revision.key.clone(), version: revision.version });
            }
        }
        records.extend(self.log.pending().cloned());
        if let Err(error) = self.log.checkpoint(&records) {
            cx.out.halt(&error.to_string());
        }
    }

    pub(super) fn on_log_event(
        &mut self,
        event: LogEvent<MemberRecord, Vec<MemberRecord>>,
        cx: &mut Context<'_, Self>,
    ) {
        self.log_progress = cx.now.monotonic;
        if event.is_recovery {
            return self.recover(event.checkpoint.into_iter().flatten().chain(event.records), cx);
        }
        for record in event.records {
            match record {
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

    fn recover(&mut self, records: impl Iterator<Item = MemberRecord>, cx: &mut Context<'_, Self>) {
        for record in records {
            match record {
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
