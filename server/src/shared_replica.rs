//! A replica that is shared between its driver and code that reads its state between two turns.

use seedfast_core::paxos::{Members, Replica, ReplicaStatus};
use seedfast_core::process::Room;
use seedfast_core::{Input, Now, Outbox, Process};
use seedfast_kv::Store;
use std::cell::{Cell, RefCell};
use std::rc::Rc;

/// A shared replica. Clones refer to the same one.
#[derive(Clone)]
pub(crate) struct SharedReplica {
    replica: Rc<RefCell<Replica<Store>>>,
    /// The configuration at the end of the last burst, once the journal was read.
    epoch: Rc<Cell<Option<u32>>>,
    on_members: Rc<dyn Fn(&Members)>,
}

impl SharedReplica {
    /// `on_members` is called with each configuration that the replica enters.
    pub(crate) fn new(replica: Replica<Store>, on_members: impl Fn(&Members) + 'static) -> Self {
        SharedReplica {
            replica: Rc::new(RefCell::new(replica)),
            epoch: Rc::default(),
            on_members: Rc::new(on_members),
        }
    }

    /// Returns the replica's status once it has read its journal.
    pub(crate) fn status(&self) -> Option<ReplicaStatus> {
        self.replica.borrow().status()
    }

    /// Returns the configuration once the replica has read its journal.
    pub(crate) fn members(&self) -> Option<Members> {
        self.replica.borrow().members().cloned()
    }

    /// Returns whether the replica holds the leader's lease.
    pub(crate) fn has_lease(&self, now: Now) -> bool {
        self.replica.borrow().has_lease(now)
    }

    /// Calls `look` with the replica's state machine.
    pub(crate) fn store<T>(&self, look: impl FnOnce(&Store) -> T) -> T {
        look(self.replica.borrow().machine())
    }

    /// Returns whether the replica has read its journal in this run. An earlier failure concerns its data directory.
    pub(crate) fn began(&self) -> bool {
        self.epoch.get().is_some()
    }
}

impl Process for SharedReplica {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        let ends = matches!(input, Input::EndOfBurst);
        let mut replica = self.replica.borrow_mut();
        replica.turn(now, input, out);
        if ends
            && let Some(members) = replica.members()
            && self.epoch.replace(Some(members.epoch)) != Some(members.epoch)
        {
            (self.on_members)(members);
        }
    }

    fn room(&self) -> Room {
        self.replica.borrow().room()
    }

    fn response_size(&self, request: &[u8]) -> usize {
        self.replica.borrow().response_size(request)
    }
}
