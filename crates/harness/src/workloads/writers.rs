//! Decides which clients have to get a write accepted after the faults.
//!
//! A client may be connected to a read-only replica, or to a primary that has been demoted, and a correct store refuses its
//! writes. So a client has to write only if the final write of a peer is accepted: of a client that it has taken turns with.

use seedfast_sim::BTreeMap;

/// The number of alternating writes that make two clients peers. A store with one primary would need a failover between
/// each two of them, and no write may have met the other node in the meantime.
const PEER_TURNS: u32 = 6;
/// The number of refusals after which a client that may be connected to a read-only replica stops writing.
const READ_ONLY_ATTEMPTS: u32 = 2;
/// The same for a client that has written before. Its server may only be the last one to restart.
const DEMOTED_ATTEMPTS: u32 = 5;

/// The latest accepted writes in which two clients have alternated, without an overlap or a refusal.
#[derive(Default)]
struct WriterTurns {
    count: u32,
    last_client: Option<usize>,
    /// When the last one ended.
    ended: u64,
}

#[derive(Clone, Default)]
struct WriterRecord {
    /// When its latest operation began.
    invoked: u64,
    has_written: bool,
    final_refusals: u32,
    has_final_write: bool,
    is_excused: bool,
}

pub(super) struct WriterRoles {
    records: Vec<WriterRecord>,
    /// By the lower and the higher number of two clients.
    turns: BTreeMap<[usize; 2], WriterTurns>,
    /// The number of accepted writes. It stands for the time, because the clocks of the clients differ.
    now: u64,
}

impl WriterRoles {
    pub(super) fn new(clients: usize) -> Self {
        WriterRoles { records: vec![WriterRecord::default(); clients], turns: BTreeMap::new(), now: 0 }
    }

    pub(super) fn invoked(&mut self, client: usize) {
        self.records[client].invoked = self.now;
    }

    pub(super) fn refused(&mut self, client: usize) {
        self.turns.retain(|pair, turns| turns.count >= PEER_TURNS || !pair.contains(&client));
    }

    pub(super) fn accepted(&mut self, client: usize) {
        self.now += 1;
        self.records[client].has_written = true;
        for other in (0..self.records.len()).filter(|other| *other != client) {
            let turns = self.turns.entry([client.min(other), client.max(other)]).or_default();
            if turns.last_client != Some(client) && turns.ended <= self.records[client].invoked {
                *turns = WriterTurns { count: turns.count + 1, last_client: Some(client), ended: self.now };
            }
        }
    }

    pub(super) fn refused_finally(&mut self, client: usize) {
        // While the whole store is still recovering, a refusal says nothing about the role of one server.
        if self.has_final_write() {
            self.records[client].final_refusals += 1;
        }
    }

    /// Notes that a write has been accepted which is only a part of the final write.
    pub(super) fn accepted_in_part(&mut self, client: usize) {
        self.records[client].has_written = true;
    }

    pub(super) fn accepted_finally(&mut self, client: usize) {
        self.records[client].has_final_write = true;
    }

    pub(super) fn has_final_write(&self) -> bool {
        self.records.iter().any(|record| record.has_final_write)
    }

    /// Excuses a client if the store accepts writes again, but refuses those of this client and of all its peers.
    pub(super) fn try_to_excuse(&mut self, client: usize) -> bool {
        let is_refused = |client: &usize| {
            let record = &self.records[*client];
            let attempts = if record.has_written { DEMOTED_ATTEMPTS } else { READ_ONLY_ATTEMPTS };
            record.final_refusals >= attempts && !record.has_final_write
        };
        let peers =
            self.turns.iter().filter(|(pair, turns)| turns.count >= PEER_TURNS && pair.contains(&client));
        let is_excused = is_refused(&client) && peers.flat_map(|(pair, _)| pair).all(is_refused);
        self.records[client].is_excused = is_excused;
        is_excused
    }

    /// Returns for each client that was excused whether it had written before.
    pub(super) fn excused(&self) -> impl Iterator<Item = bool> {
        self.records.iter().filter(|record| record.is_excused).map(|record| record.has_written)
    }
}

#[cfg(test)]
mod tests {
    use super::WriterRoles;

    /// Plays the writes of three clients. `a` is an accepted one, `A` a refused one, and `.` accepts one that began earlier
    /// at client `a`.
    fn after(writes: &str) -> WriterRoles {
        let mut roles = WriterRoles::new(3);
        for write in writes.bytes() {
            match write {
                b'.' => roles.accepted(0),
                b'A'..=b'C' => roles.refused(usize::from(write - b'A')),
                _ => {
                    roles.invoked(usize::from(write - b'a'));
                    roles.accepted(usize::from(write - b'a'));
                }
            }
        }
        roles
    }

    fn refuse(roles: &mut WriterRoles, client: usize) {
        (0..super::DEMOTED_ATTEMPTS).for_each(|_| roles.refused_finally(client));
    }

    #[test]
    fn refusals_before_the_store_has_recovered_excuse_no_client() {
        let mut roles = after("ab");
        refuse(&mut roles, 0);
        roles.accepted_finally(1);
        assert!(!roles.try_to_excuse(0));
    }

    #[test]
    fn only_clients_that_took_turns_are_peers() {
        for (writes, are_peers) in [
            ("ababab", true),
            ("aabCcbabbaabAB", true),
            ("aaaBbbbb", false),
            ("ababaAb", false),
            ("abaBbaAbab", false),
            ("abab.b", false),
        ] {
            let mut roles = after(writes);
            roles.accepted_finally(1);
            refuse(&mut roles, 0);
            assert_eq!(roles.try_to_excuse(0), !are_peers, "{writes}");
        }
    }

    #[test]
    fn a_client_is_not_excused_while_its_peer_is_trying() {
        let mut roles = after("ababab");
        roles.accepted_finally(2);
        refuse(&mut roles, 0);
        assert!(!roles.try_to_excuse(0));
        refuse(&mut roles, 1);
        assert!(roles.try_to_excuse(0));
        assert_eq!(Vec::from_iter(roles.excused()), [true]);
    }
}
