//! Seeds in which an operator copies the volumes of simulated nodes, puts them back, and follows the advice of their logs.
//!
//! The nodes run the loop, the transport, the screen and the guard of `serve`. Each test is one incident, of which the seed
//! draws the details. `SEEDFAST_SEEDS` is a number or a range, as for any simulated test.

mod client;
mod judges;
mod site;

use judges::{MEETING_TIME, STORING_TIME};
use seedfast_boundary::{NodeId, PeerSet};
use site::{SimulatedSite, VolumeCopy};
use std::collections::BTreeMap;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};

const SEEDS: Range<u64> = 0..8;

type VolumeCopies = BTreeMap<NodeId, VolumeCopy>;

/// When the volumes of a cluster are copied.
#[derive(Clone, Copy)]
enum CopyTime {
    /// All nodes are stopped.
    Cold,
    /// All nodes run, and are copied at one instant.
    AtOnce,
    /// One after the other, while the cluster takes writes. Each node runs, or is stopped for its copy.
    InTurns,
}

fn seeds() -> Range<u64> {
    let Ok(text) = std::env::var("SEEDFAST_SEEDS") else { return SEEDS };
    let (first, end) = text.split_once("..").unwrap_or(("0", &text));
    let number = |text: &str| text.replace('_', "").parse().expect("SEEDFAST_SEEDS is a number or a range");
    number(first)..number(end)
}

/// Runs an incident for each seed, and then reads the writes that must not be lost.
fn check(incident: fn(&mut SimulatedSite)) {
    let has_failed = |seed: &u64| {
        let mut site = SimulatedSite::new(*seed);
        let run = || {
            incident(&mut site);
            site.expect_decisions();
            site.read_at_each_node();
            site.fail_one_more_and_read();
        };
        let result = catch_unwind(AssertUnwindSafe(run));
        result.inspect_err(|_| println!("seed {seed} has failed after:\n{}", site.report())).is_err()
    };
    let failed: Vec<u64> = seeds().filter(has_failed).collect();
    assert!(failed.is_empty(), "these seeds have failed: {failed:?}");
}

impl SimulatedSite {
    /// Draws a minority of the cluster among `nodes`, with at least `least` of them.
    fn choose_minority(&mut self, least: usize, nodes: PeerSet) -> PeerSet {
        let count = least + self.below(self.all.majority() - least);
        self.choose(count, nodes)
    }

    /// Founds the cluster, and copies all volumes at one of these times. The client keeps writing.
    fn found_and_copy(&mut self, times: &[CopyTime]) -> VolumeCopies {
        let all = self.all;
        self.start(all);
        self.expect_writes(2);
        self.shake();
        self.expect_ready(all);
        let time = times[self.below(times.len())];
        let mut copies = VolumeCopies::new();
        if let CopyTime::Cold = time {
            self.stop(all);
        }
        for node in self.shuffled(all) {
            if let CopyTime::InTurns = time {
                self.start(all);
                let count = 1 + self.below(16);
                self.expect_writes(count);
                let stopped = self.below(2);
                self.stop([node].into_iter().take(stopped).collect());
            }
            copies.insert(node, self.copy(node));
        }
        copies
    }

    /// Runs the history that is going to be lost, while the other nodes are off. These nodes are then its witnesses.
    fn run_with_only(&mut self, nodes: PeerSet) {
        self.stop(self.all.and_not(nodes));
        self.start(nodes);
        self.shake();
        self.expect_ready(nodes);
        let count = 2 + self.below(20);
        self.expect_writes(count);
        self.pause_writes();
    }

    fn put_back_all(&mut self, nodes: PeerSet, copies: &VolumeCopies) {
        nodes.iter().for_each(|node| self.put_back(node, &copies[&node]));
    }

    /// Readmits these nodes, and starts them in any order: at once, or each after the one before has chosen its peers.
    fn readmit_and_start(&mut self, nodes: PeerSet) {
        self.readmit(nodes);
        let millis = [1, 300, 4000][self.below(3)];
        self.start_within(millis, nodes);
        if !nodes.is_empty() && self.flip() {
            self.shake();
        }
    }

    /// Readmits whichever nodes are excluded, with or without requests in between, until the cluster takes writes.
    fn follow_advice(&mut self) {
        self.ledger().is_writing = self.flip();
        self.wait(MEETING_TIME);
        let goal = self.ledger().acknowledged.len() + 2;
        self.expect("the advice leads to writes", |site| {
            site.readmit_and_start(site.excluded());
            site.ledger().is_writing = true;
            site.excluded().is_empty() && site.ledger().acknowledged.len() >= goal
        });
        self.wait(STORING_TIME);
    }

    /// Loses a history that some nodes have witnessed, and starts the other nodes, which are a majority. Those that took
    /// part in that history are put back, and the rest were off during it. Returns the witnesses and the reverted nodes.
    fn revert_majority(&mut self, copies: &VolumeCopies, off: PeerSet) -> (PeerSet, PeerSet) {
        let witnesses = self.choose_minority(1, self.all.and_not(off));
        let reverted = self.all.and_not(off).and_not(witnesses);
        self.put_back_all(reverted, copies);
        self.start(self.all.and_not(witnesses));
        (witnesses, reverted)
    }
}

#[test]
fn a_readmitted_minority_rejoins_an_intact_majority() {
    check(|site| {
        let all = site.all;
        let copies = site.found_and_copy(&[CopyTime::Cold, CopyTime::AtOnce, CopyTime::InTurns]);
        let reverted = site.choose_minority(1, all);
        let off = if site.flip() { site.choose_minority(1, all.and_not(reverted)) } else { PeerSet::EMPTY };
        site.run_with_only(all.and_not(off));
        site.put_back_all(reverted, &copies);
        site.ledger().is_writing = site.flip();
        site.start(reverted);
        site.expect_excluded(reverted);
        site.readmit(reverted);
        if site.flip() {
            site.stop(all);
        }
        site.start(all);
        site.expect_ready(all);
    });
}

#[test]
fn writes_after_a_readmission_survive_if_all_volumes_were_put_back() {
    check(|site| {
        let copies = site.found_and_copy(&[CopyTime::InTurns]);
        site.run_with_only(site.all);
        site.give_up_writes();
        site.put_back_all(site.all, &copies);
        // These members miss the readmission: any of them, or those with the latest copies, which have excluded the others.
        let mut late = site.choose_minority(0, site.all);
        if site.below(3) > 0 {
            site.start(site.all);
            site.wait(MEETING_TIME);
            late = site.choose_minority(1, site.all.and_not(site.excluded()));
            site.stop(late);
        }
        site.start(site.all.and_not(late));
        site.follow_advice();
        site.shake();
        site.start(late);
        site.follow_advice();
    });
}

#[test]
fn a_majority_that_has_served_goes_on_while_a_witness_comes_and_goes() {
    check(|site| {
        let copies = site.found_and_copy(&[CopyTime::Cold, CopyTime::AtOnce, CopyTime::InTurns]);
        let off = if site.flip() { site.choose_minority(1, site.all) } else { PeerSet::EMPTY };
        site.run_with_only(site.all.and_not(off));
        site.give_up_writes();
        let (witnesses, _) = site.revert_majority(&copies, off);
        site.follow_advice();
        site.expect_decisions();
        site.expect_writes(2);
        site.wait(STORING_TIME);
        let serving = site.ready();
        for _ in 0..2 {
            site.ledger().is_writing = site.flip();
            site.stop(witnesses);
            site.shake();
            let down = site.choose_minority(0, serving);
            site.stop(down);
            site.start(witnesses);
            site.wait(MEETING_TIME);
            site.start(down);
            site.expect_ready(serving);
            site.expect_writes(2);
            assert!(witnesses.and(site.ready()).is_empty(), "a witness takes part");
        }
    });
}

#[test]
fn a_witness_wins_before_any_request_and_either_remedy_is_safe() {
    check(|site| {
        let all = site.all;
        let copies = site.found_and_copy(&[CopyTime::Cold, CopyTime::AtOnce]);
        let off = if site.below(3) == 0 { site.choose_minority(1, all) } else { PeerSet::EMPTY };
        site.run_with_only(all.and_not(off));
        let earlier = site.give_up_writes();
        let latest: VolumeCopies = all.iter().map(|node| (node, site.copy(node))).collect();
        let (witnesses, reverted) = site.revert_majority(&copies, off);
        // The others may elect a leader meanwhile.
        if site.flip() {
            site.wait(MEETING_TIME);
        }
        site.start(witnesses);
        site.expect_excluded(reverted);
        site.wait_below(MEETING_TIME);
        if site.flip() {
            site.put_back_all(reverted, &latest);
            site.ledger().acknowledged = earlier;
            site.start(reverted);
            site.expect_ready(all.and_not(off));
        } else {
            site.follow_advice();
        }
    });
}

#[test]
fn a_member_that_has_run_from_a_wrong_volume_stops_no_other() {
    check(|site| {
        let all = site.all;
        let copies = site.found_and_copy(&[CopyTime::Cold, CopyTime::AtOnce]);
        let member = site.shuffled(all)[0];
        let mut wrong = copies[&member].clone();
        if site.flip() {
            // A clone of the whole cluster has served, as in a rehearsal.
            site.run_with_only(all);
            site.give_up_writes();
            wrong = site.copy(member);
            site.put_back_all(all, &copies);
        }
        site.run_with_only(all);
        // The second time, the wrong volume has what it stored the first time.
        for _ in 0..=site.below(2) {
            site.ledger().is_writing = site.flip();
            site.stop(PeerSet::one(member));
            let right = site.copy(member);
            site.put_back(member, &wrong);
            site.start(all);
            site.wait_below(MEETING_TIME);
            site.shake();
            site.expect_writes(2);
            site.stop(PeerSet::one(member));
            wrong = site.copy(member);
            site.put_back(member, &right);
            site.start(all);
            site.expect_ready(all);
        }
    });
}

#[test]
fn a_late_founder_that_is_formatted_again_loses_no_write() {
    check(|site| {
        let late = site.choose_minority(1, site.all);
        let present = site.all.and_not(late);
        present.iter().for_each(|node| site.format(node, late));
        site.start(present);
        site.expect_writes(2);
        site.expect_ready(present);
        site.shake();
        // These would miss the late founders' votes, and not know their directories.
        let down = site.choose_minority(0, present);
        site.stop(down);
        site.start(late);
        site.wait(2 * MEETING_TIME);
        site.stop(present.and_not(down));
        let is_formatted = site.below(4) > 0;
        late.iter().filter(|_| is_formatted).for_each(|node| site.format(node, PeerSet::EMPTY));
        site.start(down.or(late));
        site.wait(2 * MEETING_TIME);
        site.start(present);
        site.expect_ready(if is_formatted { present } else { site.all });
    });
}
