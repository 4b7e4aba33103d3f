//! What has to hold of a site. The client panics if it reads an acknowledged write as absent, and so does a node that meets
//! a contradiction in its log.

use super::site::SimulatedSite;
use seedfast_boundary::PeerSet;
use seedfast_runtime::identity::IdentityRecord;

/// The time, in milliseconds, in which connected nodes store what they have seen of each other.
pub(super) const STORING_TIME: u64 = 700;
/// The time, in milliseconds, in which nodes that have started meet and elect a leader.
pub(super) const MEETING_TIME: u64 = 1500;
const FIRST_WRITES: usize = 4;

impl SimulatedSite {
    /// Has the client write from now on, and expects this number of further acknowledgements.
    #[track_caller]
    pub(super) fn expect_writes(&mut self, count: usize) {
        self.ledger().is_writing = true;
        let goal = self.ledger().acknowledged.len() + count;
        self.expect("writes are acknowledged", |site| site.ledger().acknowledged.len() >= goal);
    }

    #[track_caller]
    pub(super) fn expect_ready(&mut self, nodes: PeerSet) {
        self.expect(&format!("{nodes:?} are ready"), |site| nodes.and_not(site.ready()).is_empty());
    }

    #[track_caller]
    pub(super) fn expect_excluded(&mut self, nodes: PeerSet) {
        self.expect(&format!("{nodes:?} are excluded"), |site| nodes.and_not(site.excluded()).is_empty());
    }

    /// Ends the writes, and lets the nodes store what they have seen.
    pub(super) fn pause_writes(&mut self) {
        self.ledger().is_writing = false;
        self.wait(STORING_TIME);
    }

    /// Stops all nodes, and permits the loss of all writes so far. Returns their keys.
    pub(super) fn give_up_writes(&mut self) -> Vec<u64> {
        self.stop(self.all);
        // A response may be under way.
        self.pause_writes();
        std::mem::take(&mut self.ledger().acknowledged)
    }

    /// Expects that each running node is ready, or has stored why it takes no part.
    #[track_caller]
    pub(super) fn expect_decisions(&mut self) {
        self.expect("each node is ready, or raises an alarm", |site| {
            let waiting = site.stating(|record| record.readmission.is_some() && record.forks.is_empty());
            let alarmed = site.stating(IdentityRecord::is_outdated).and_not(waiting);
            site.running().and_not(site.ready()).and_not(alarmed).is_empty()
        });
    }

    /// Has each ready node lead, and reads the first protected writes from it. A node of another history lacks those.
    pub(super) fn read_at_each_node(&mut self) {
        self.ledger().is_writing = false;
        for node in self.ready().iter() {
            let first = self.ledger().acknowledged.iter().copied().take(FIRST_WRITES).collect();
            self.ledger().successor = Some(node);
            self.ledger().unread = first;
            self.expect(&format!("{node} leads, and completes reads"), |site| {
                let ledger = site.ledger();
                ledger.successor.is_none() && ledger.unread.is_empty()
            });
        }
    }

    /// Writes, fails one more node, and reads all writes that must not be lost, without that node if possible.
    pub(super) fn fail_one_more_and_read(&mut self) {
        // One node misses the last writes, and then has to stand in for the leader.
        let leader = self.ledger().leader;
        let spare = (self.ready().len() > self.all.majority()).into();
        let behind = self.choose(spare, self.ready().without(leader));
        self.stop(behind);
        self.expect_writes(3);
        let failed = PeerSet::one(self.ledger().leader);
        self.stop(failed);
        self.start(behind);
        self.ledger().is_writing = false;
        if !self.has_read_all(MEETING_TIME) && !behind.is_empty() {
            self.expect("the others read all writes", |site| site.ledger().unread.is_empty());
        }
        self.start(failed);
        self.wait(STORING_TIME);
        self.has_read_all(0);
        self.expect("all writes are read", |site| site.ledger().unread.is_empty());
    }

    fn has_read_all(&mut self, millis: u64) -> bool {
        let keys = self.ledger().acknowledged.clone();
        self.ledger().unread = keys;
        self.wait_for(millis, |site| site.ledger().unread.is_empty())
    }
}
