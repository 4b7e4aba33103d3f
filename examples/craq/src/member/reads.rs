//! Reads: a member serves a clean key alone, and asks the tail which version of a dirty one is committed.

use super::{ChainMember, MAX_PENDING};
use crate::messages::{CraqEvent, CraqMessage, CraqResponse};
use crate::store::ObjectVersion;
use seedfast::prelude::*;

/// A read that waits for the tail's reply or for the commit of `newest`, whichever comes first.
pub(super) struct DirtyRead {
    key: String,
    /// The member's newest version when the read arrived. No newer one was committed then.
    newest: ObjectVersion,
    pub(super) client: ReplyTo,
}

impl ChainMember {
    pub(super) fn on_read(&mut self, key: String, client: ReplyTo, cx: &mut Context<'_, Self>) {
        if !self.is_serving(cx) || self.reads.len() == MAX_PENDING {
            return cx.respond(client, &CraqResponse::Refused);
        }
        cx.observe(|| CraqEvent::Reading);
        match self.store.newest_dirty(&key) {
            None => self.respond_clean(&key, client, cx),
            Some(dirty) => {
                cx.observe(|| CraqEvent::Querying(self.sequence));
                self.reads.insert(self.sequence, DirtyRead { key, newest: dirty.version, client });
                self.query_tail(self.sequence, cx);
            }
        }
    }

    pub(super) fn query_tail(&self, id: u64, cx: &mut Context<'_, Self>) {
        if let Some(tail) = self.table.tail() {
            let key = self.reads[&id].key.clone();
            cx.send(tail, &CraqMessage::VersionQuery { chain: self.table.version, id, key });
        }
    }

    pub(super) fn on_version_query(&self, from: NodeId, id: u64, key: &str, cx: &mut Context<'_, Self>) {
        // A query is a read at the tail, under the same conditions. The key is dirty here only if a syncing member
        // follows, which may have been promoted and have served that version already. The read then waits for the commit.
        if self.is_serving(cx) && self.store.newest_dirty(key).is_none() {
            let version = self.store.clean(key).map(|clean| clean.version);
            cx.send(from, &CraqMessage::VersionReply { chain: self.table.version, id, version });
        }
    }

    pub(super) fn on_version_reply(
        &mut self,
        tail: NodeId,
        id: u64,
        version: Option<ObjectVersion>,
        cx: &mut Context<'_, Self>,
    ) {
        let Some(read) = self.reads.remove(&id) else { return };
        cx.observe(|| CraqEvent::Resolved(id, tail));
        cx.out.sometimes(true, "tail-resolved-read");
        // If the clean version is newer than the tail's, it was committed during this read, and is as correct.
        if let Some(version) = version {
            self.commit(&read.key, version, cx);
        }
        self.respond_clean(&read.key, read.client, cx);
    }

    pub(super) fn release_reads(&mut self, key: &str, committed: ObjectVersion, cx: &mut Context<'_, Self>) {
        let released = self.reads.extract_if(.., |_, read| read.key == key && read.newest <= committed);
        for (_, read) in released.collect::<Vec<_>>() {
            self.respond_clean(key, read.client, cx);
        }
    }

    fn respond_clean(&self, key: &str, client: ReplyTo, cx: &mut Context<'_, Self>) {
        let value = self.store.clean(key).map(|clean| clean.value.clone());
        cx.respond(client, &CraqResponse::Value(value));
    }
}
