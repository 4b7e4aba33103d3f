//! I24, sessions last: a new session evicts another one only if the table is full, and then the least recently used
//! one; no id is assigned twice; a command of an evicted session takes no effect.
//!
//! This is the session table of the reference copy that executes the log, in its simplest form.

use seedfast_core::SessionId;
use seedfast_core::paxos::Slot;

/// The sessions, by their index in the table.
pub(super) struct SessionTable {
    most: usize,
    places: Vec<SessionEntry>,
}

struct SessionEntry {
    /// Number of sessions that this place has held.
    generation: u64,
    /// The slot of the last request; `None` if it was before the run.
    last_used: Option<Slot>,
}

fn id(index: usize, generation: u64) -> SessionId {
    SessionId(generation << 32 | index as u64)
}

impl SessionTable {
    /// A table of at most `most` sessions, in which the first `old` places have been used `generation` times.
    pub(super) fn new(most: usize, old: u64, generation: u64) -> Self {
        let places = (0..old).map(|_| SessionEntry { generation, last_used: None }).collect();
        SessionTable { most, places }
    }

    /// Opens a session for a request decided at `slot`, and returns the session's id.
    pub(super) fn open(&mut self, slot: Slot) -> SessionId {
        if self.places.len() < self.most {
            self.places.push(SessionEntry { generation: 1, last_used: Some(slot) });
            return id(self.places.len() - 1, 1);
        }
        let longest = self.places.iter().map(|place| place.last_used).min();
        let index = self.places.iter().position(|place| Some(place.last_used) == longest).unwrap_or_default();
        let place = &mut self.places[index];
        (place.generation, place.last_used) = (place.generation + 1, Some(slot));
        id(index, place.generation)
    }

    /// Records a command of `session` decided at `slot`, and returns whether the session exists.
    pub(super) fn touch(&mut self, session: SessionId, slot: Slot) -> bool {
        let index = (session.0 as u32) as usize;
        match self.places.get_mut(index) {
            Some(place) if id(index, place.generation) == session => {
                place.last_used = Some(slot);
                true
            }
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_table_evicts_the_least_recently_used_session() {
        let mut table = SessionTable::new(2, 0, 0);
        let (first, second) = (table.open(Slot(1)), table.open(Slot(1)));
        assert!(table.touch(first, Slot(2)));
        let third = table.open(Slot(3));
        assert!(table.touch(first, Slot(4)) && table.touch(third, Slot(5)) && !table.touch(second, Slot(6)));
        let ids = [first, second, third, table.open(Slot(7))];
        assert!((0..4).all(|one| (0..one).all(|other| ids[one] != ids[other])), "no id is assigned twice");
    }
}
