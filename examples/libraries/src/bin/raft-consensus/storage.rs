//! The library's synchronous storage trait, in memory. It collects its changes for the durable log.

use raft_consensus::persistent_log::{Error, MemLog};
use raft_consensus::{Log, LogIndex, ServerId, Term};
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::io::{Read, Write};
use std::rc::Rc;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum MemLogChange {
    Term(Term),
    Vote(ServerId),
    Entries(LogIndex, Vec<(Term, Vec<u8>)>),
}

/// The changes that are not in the durable log yet. They are shared, because the library does not lend its storage.
pub(crate) type UnsavedChanges = Rc<RefCell<Vec<MemLogChange>>>;

#[derive(Clone, Debug)]
pub(crate) struct TrackedMemLog {
    memory: MemLog,
    unsaved: UnsavedChanges,
}

impl TrackedMemLog {
    pub(crate) fn recover(saved: &[MemLogChange], unsaved: UnsavedChanges) -> Self {
        let mut log = TrackedMemLog { memory: MemLog::new(), unsaved };
        saved.iter().for_each(|change| log.apply(change).expect("it was applied before"));
        log
    }

    fn apply(&mut self, change: &MemLogChange) -> Result<(), Error> {
        match change {
            MemLogChange::Term(term) => self.memory.set_current_term(*term),
            MemLogChange::Vote(server) => self.memory.set_voted_for(*server),
            MemLogChange::Entries(from, entries) => {
                self.memory.append_entries(*from, entries.iter().map(|(term, bytes)| (*term, &bytes[..])))
            }
        }
    }

    fn change(&mut self, change: MemLogChange) -> Result<(), Error> {
        self.apply(&change)?;
        self.unsaved.borrow_mut().push(change);
        Ok(())
    }
}

impl Log for TrackedMemLog {
    type Error = Error;

    fn set_current_term(&mut self, term: Term) -> Result<(), Error> {
        self.change(MemLogChange::Term(term))
    }

    fn inc_current_term(&mut self) -> Result<Term, Error> {
        self.set_current_term(self.current_term()? + 1)?;
        self.current_term()
    }

    fn set_voted_for(&mut self, server: ServerId) -> Result<(), Error> {
        self.change(MemLogChange::Vote(server))
    }

    fn append_entries<R: Read, I: Iterator<Item = (Term, R)>>(
        &mut self,
        from: LogIndex,
        readers: I,
    ) -> Result<(), Error> {
        let mut entries = Vec::new();
        for (term, mut reader) in readers {
            let mut bytes = Vec::new();
            reader.read_to_end(&mut bytes)?;
            entries.push((term, bytes));
        }
        self.change(MemLogChange::Entries(from, entries))
    }

    fn current_term(&self) -> Result<Term, Error> {
        self.memory.current_term()
    }

    fn voted_for(&self) -> Result<Option<ServerId>, Error> {
        self.memory.voted_for()
    }

    fn latest_log_index(&self) -> Result<LogIndex, Error> {
        self.memory.latest_log_index()
    }

    fn latest_log_term(&self) -> Result<Term, Error> {
        self.memory.latest_log_term()
    }

    fn entry<W: Write>(&self, index: LogIndex, buffer: Option<W>) -> Result<Term, Error> {
        self.memory.entry(index, buffer)
    }
}
