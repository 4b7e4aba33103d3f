//! Synchronisation: a returning member copies what it lacks from the tail, page by page, while writes continue.
//!
//! The tail sends pages only under a table in which it also forwards writes to that member. So a version is either in the
//! tail's store when its page is read, or cannot be committed without the member.

use super::log::MemberRecord;
use super::{ChainMember, MemberPhase};
use crate::chain::ChainVersion;
use crate::messages::CraqMessage;
use crate::store::{Inventory, Revision};
use seedfast::prelude::*;

impl ChainMember {
    pub(super) fn request_page(&self, cx: &mut Context<'_, Self>) {
        if let MemberPhase::Fetching(first) = &self.phase
            && let Some(tail) = self.table.tail()
        {
            let held = self.store.inventory(first, self.page_size);
            cx.send(
                tail,
                &CraqMessage::SyncRequest { chain: self.table.version, first: first.clone(), held },
            );
        }
    }

    pub(super) fn on_sync_request(
        &self,
        from: NodeId,
        first: String,
        held: &Inventory,
        cx: &mut Context<'_, Self>,
    ) {
        // The scan includes dirty revisions, because a former tail may have committed them.
        let mut scan = self.store.scan(&first);
        let page = scan.by_ref().take(self.page_size);
        let missing = page.filter(|newest| held.get(&newest.key) != Some(&newest.version)).cloned().collect();
        let next = scan.next().map(|newest| newest.key.clone());
        cx.send(from, &CraqMessage::SyncPage { chain: self.table.version, first, missing, next });
    }

    pub(super) fn on_sync_page(
        &mut self,
        first: String,
        missing: Vec<Revision>,
        next: Option<String>,
        cx: &mut Context<'_, Self>,
    ) {
        if self.phase != MemberPhase::Fetching(first) {
            return;
        }
        for revision in missing {
            self.append(MemberRecord::Write(revision), cx);
        }
        self.append(MemberRecord::EndOfPage { chain: self.table.version, next }, cx);
        self.phase = MemberPhase::Storing;
    }

    pub(super) fn on_page_stored(
        &mut self,
        chain: ChainVersion,
        next: Option<String>,
        cx: &mut Context<'_, Self>,
    ) {
        if chain != self.table.version || self.phase != MemberPhase::Storing {
            return cx.out.sometimes(true, "sync-interrupted");
        }
        match next {
            Some(first) => {
                self.phase = MemberPhase::Fetching(first);
                self.request_page(cx);
            }
            None => {
                self.phase = MemberPhase::UpToDate;
                self.send_heartbeat(cx);
            }
        }
    }
}
