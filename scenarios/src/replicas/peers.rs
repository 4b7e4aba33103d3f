//! Carries out [`Output::Peer`] in scenarios without the real transport: a node exchanges frames only with peers whose
//! addresses it has, and never again with one that it has removed.

use seedfast_core::{Input, NodeId, Now, Outbox, Output, PeerSet, Process};
use std::cell::Cell;
use std::rc::Rc;

/// The addresses that the operator has given to the nodes.
#[derive(Clone)]
pub(crate) struct AddressBook {
    all: PeerSet,
    /// The peers that every node can reach without an output.
    configured: Rc<Cell<PeerSet>>,
}

impl AddressBook {
    /// Creates the addresses of a cluster that the first `founders` of its `nodes` found, if its members can change.
    pub(crate) fn of(nodes: usize, founders: usize) -> Option<Self> {
        let configured = Rc::new(Cell::new(PeerSet::first(founders)));
        (founders < nodes).then_some(AddressBook { all: PeerSet::first(nodes), configured })
    }

    /// Passes every address to every node, as an operator does with `--peer` for a replica that has missed a change.
    pub(crate) fn complete(&self) {
        self.configured.set(self.all);
    }

    /// Wraps the process of `node`. A node that joins later is formatted with the addresses of the others.
    pub(crate) fn connect(book: Option<&Self>, node: NodeId, process: Box<dyn Process>) -> Box<dyn Process> {
        let Some(book) = book.cloned() else { return process };
        let added = if book.configured.get().contains(node) { PeerSet::EMPTY } else { book.all };
        Box::new(PeerFilter { process, book, added, removed: PeerSet::EMPTY })
    }
}

struct PeerFilter {
    process: Box<dyn Process>,
    book: AddressBook,
    added: PeerSet,
    removed: PeerSet,
}

impl PeerFilter {
    fn connected(&self) -> PeerSet {
        PeerSet((self.book.configured.get().0 | self.added.0) & !self.removed.0)
    }
}

impl Process for PeerFilter {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        if matches!(input, Input::Receive { from, .. } if !self.connected().contains(from)) {
            return;
        }
        let earlier = out.outputs().len();
        self.process.turn(now, input, out);
        for output in &mut out.outputs_mut()[earlier..] {
            match output {
                Output::Peer { node, address: Some(_) } => self.added = self.added.with(*node),
                Output::Peer { node, address: None } => self.removed = self.removed.with(*node),
                Output::Send { to, .. } => *to = to.and(self.connected()),
                _ => {}
            }
        }
    }

    super::forward_queries_to!(process);
}
