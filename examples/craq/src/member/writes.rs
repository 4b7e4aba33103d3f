//! Writes: each member stores a revision and then forwards it, the last one commits it, and acknowledgements return.

use super::log::MemberRecord;
use super::{ChainMember, MAX_PENDING};
use crate::messages::{CraqEvent, CraqMessage, CraqResponse};
use crate::store::{ObjectVersion, Revision};
use seedfast::prelude::*;

/// A write whose client waits at the head.
pub(super) struct UncommittedWrite {
    key: String,
    version: ObjectVersion,
    pub(super) client: ReplyTo,
}

impl ChainMember {
    pub(super) fn on_write(
        &mut self,
        key: String,
        value: String,
        client: ReplyTo,
        cx: &mut Context<'_, Self>,
    ) {
        if !self.is_serving(cx) || self.table.head() != Some(cx.node) || self.writes.len() == MAX_PENDING {
            return cx.respond(client, &CraqResponse::Refused);
        }
        let version = ObjectVersion { chain: self.table.version, sequence: self.sequence };
        self.writes.push(UncommittedWrite { key: key.clone(), version, client });
        self.append(MemberRecord::Write(Revision { key, version, value }), cx);
    }

    pub(super) fn on_update(&mut self, revision: Revision, cx: &mut Context<'_, Self>) {
        if self.store.is_new(&revision) {
            self.append(MemberRecord::Write(revision), cx);
        } else {
            // The acknowledgement may have been lost.
            self.acknowledge(&revision.key, cx);
        }
    }

    /// Continues with a revision that is durable. Forwarding it earlier would break **replicated**: any member may become
    /// the only one, and then lose its power.
    pub(super) fn on_stored(&mut self, revision: Revision, cx: &mut Context<'_, Self>) {
        let (key, version) = (revision.key.clone(), revision.version);
        if self.store.insert(revision) {
            cx.observe(|| CraqEvent::Stored(key.clone(), version));
            self.propagate(&key, cx);
        }
    }

    /// Forwards the newest dirty revision of a key, or commits it at the end of the write path.
    pub(super) fn propagate(&mut self, key: &str, cx: &mut Context<'_, Self>) {
        if !self.is_online() || !self.table.write_path().any(|member| member == cx.node) {
            return;
        }
        let Some(revision) = self.store.newest_dirty(key).cloned() else { return };
        match self.table.successor(cx.node) {
            Some(successor) => {
                cx.send(successor, &CraqMessage::Update { chain: self.table.version, revision })
            }
            None => self.commit(key, revision.version, cx),
        }
    }

    /// Makes a version clean, and responds to the clients that waited for it.
    pub(super) fn commit(&mut self, key: &str, version: ObjectVersion, cx: &mut Context<'_, Self>) {
        if !self.store.commit(key, version) {
            return;
        }
        cx.observe(|| CraqEvent::Committed(key.to_owned(), version));
        self.append(MemberRecord::Commit { key: key.to_owned(), version }, cx);
        self.acknowledge(key, cx);
        // An older write that never reached the tail takes effect immediately before this one.
        for write in self.writes.extract_if(.., |write| write.key == key && write.version <= version) {
            cx.respond(write.client, &CraqResponse::Written);
        }
        self.release_reads(key, version, cx);
    }

    fn acknowledge(&self, key: &str, cx: &mut Context<'_, Self>) {
        if let Some(predecessor) = self.table.predecessor(cx.node)
            && let Some(&Revision { version, .. }) = self.store.clean(key)
        {
            cx.send(
                predecessor,
                &CraqMessage::Ack { chain: self.table.version, key: key.to_owned(), version },
            );
        }
    }
}
