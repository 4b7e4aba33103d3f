//! How a node whose loss the operator has accepted chooses the peers with which it goes on.
//!
//! A readmitted node has forgotten votes. With other nodes that lack them too, it can decide anew what a witness holds as
//! decided, even before any request, and even while that witness is connected. So the node first exchanges only claims:
//!
//! | it meets | it |
//! |---|---|
//! | a readmitted node that has chosen it | runs with the majority of that one |
//! | a majority of intact members, of which one may lack what the others have | waits until they are connected, and have completed a request or are idle |
//! | a majority of intact members | rejoins, and accepts all peers: each majority has a member that has lost nothing |
//! | an intact member that is connected to one which it has not met | waits, because it would have to refuse that one |
//! | a majority only with itself, or with other readmitted nodes | runs with exactly one majority, and refuses any other witness |
//! | such a majority, which is complete without it | waits until that has completed a request, and is then intact |
//!
//! In a bare majority each decision needs all of its nodes, so none of them is overruled. The node therefore accepts no
//! further peer until a request has completed.

use super::{IdentityGuard, PendingWrite};
use crate::id::{NodeId, PeerSet};
use crate::identity::{HistoryTail, IdentityClaim};
use crate::runtime::Runtime;
use crate::time::{Duration, Instant};
use crate::transport::Limits;
use alloc::collections::BTreeMap;
use alloc::rc::Rc;
use alloc::vec::Vec;
use core::cell::RefCell;

const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// The time for which a peer counts as running. The two connect again several times within it.
const MEETING_LIFETIME: Duration = Limits::DEFAULT.max_delay.times(4);
/// The time for which a bare majority waits for the other members, which it may have to refuse permanently. An intact
/// majority gets as long to elect a leader: one of its members may have been down, and lack what this node has lost.
const PATIENCE: Duration = Duration::from_secs(2);

/// The time without a write after which a member of an idle cluster counts as caught up.
const CATCH_UP_TIME: Duration = Duration::from_secs(10);

/// What a peer has lost, in the order in which a bare majority is filled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum PeerLoss {
    Intact,
    /// It was readmitted into a bare majority, which has completed no request yet.
    Running,
    Waiting,
}

struct PeerMeeting {
    at: Instant,
    claim: IdentityClaim,
}

/// The peers that a readmitted node has met while it waits.
#[derive(Default)]
pub(super) struct ReadmissionProgress(RefCell<BTreeMap<NodeId, PeerMeeting>>);

/// What a waiting node can do with the peers that run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReadmissionStep {
    Rejoin,
    /// It can form a bare majority with these peers, and `missing` are the members that it has not met.
    RunWith {
        companions: PeerSet,
        missing: PeerSet,
    },
    /// These members have to run.
    AwaitMembers(PeerSet),
    /// These members are connected to others, so they only pause, or lack a link to this node.
    AwaitContact(PeerSet),
    /// These intact members are not connected to each other.
    AwaitLinks(PeerSet),
    /// One of these intact members may lag behind. `writes` changes for as long as their journals are written.
    AwaitCatchUp {
        intact: PeerSet,
        writes: u64,
    },
    /// This majority has to complete a request.
    AwaitRequest(PeerSet),
}

/// Returns the peers of a node's bare majority, unless that has completed a request.
fn companions(claim: &IdentityClaim) -> Option<PeerSet> {
    claim.readmission?.only_peers(claim.tail.as_ref()?.served?)
}

/// Decides whether a node may rejoin these intact members, which are a majority. With one that lags behind, it could
/// decide anew what another holds as decided.
fn step_beside_intact(intact: &[(NodeId, &IdentityClaim)], majority: usize) -> ReadmissionStep {
    let nodes: PeerSet = intact.iter().map(|(node, _)| *node).collect();
    let tails = || intact.iter().filter_map(|(_, claim)| claim.tail.as_ref());
    let can_lead = |(node, claim): &(NodeId, &IdentityClaim)| {
        // Release 0.2.0 states neither its requests nor its connections.
        claim.tail.as_ref().is_none_or(|tail| tail.served.is_none())
            || claim.connected.with(*node).and(nodes).len() >= majority
    };
    let served = tails().filter(|tail| tail.is_served()).count();
    if !intact.iter().any(can_lead) {
        ReadmissionStep::AwaitLinks(nodes)
    } else if (1..majority).contains(&served) && tails().any(HistoryTail::is_unserved) {
        let writes = tails().map(|tail| tail.mark.position).fold(0, u64::wrapping_add);
        ReadmissionStep::AwaitCatchUp { intact: nodes, writes }
    } else {
        ReadmissionStep::Rejoin
    }
}

impl PeerLoss {
    fn of(claim: &IdentityClaim) -> Self {
        match claim.readmission {
            Some(readmission) if readmission.is_waiting() => PeerLoss::Waiting,
            Some(_) if companions(claim).is_some() => PeerLoss::Running,
            Some(_) | None => PeerLoss::Intact,
        }
    }
}

impl ReadmissionProgress {
    /// Makes the node judge its peers again, after it has learnt something about itself.
    pub(super) fn forget_meetings(&self) {
        self.0.borrow_mut().clear();
    }
}

impl<R: Runtime> IdentityGuard<R> {
    pub(super) fn is_readmitting(&self) -> bool {
        self.record().readmission.is_some_and(|readmission| readmission.is_waiting())
    }

    /// Returns the peers of this node's bare majority, while it is limited to that.
    pub(super) fn own_companions(&self) -> Option<PeerSet> {
        let record = self.record();
        record.readmission?.only_peers(record.history.served())
    }

    /// Returns the other nodes of a bare majority that this node and a peer belong to, until it has completed a request.
    pub(super) fn common_majority(&self, peer: NodeId, claim: &IdentityClaim) -> PeerSet {
        let own = self.own_companions().filter(|own| own.contains(peer));
        let theirs = companions(claim).filter(|theirs| theirs.contains(self.node));
        own.unwrap_or_default().or(theirs.unwrap_or_default())
    }

    pub(super) fn note_running_peer(&self, peer: NodeId, claim: &IdentityClaim) {
        let meeting = PeerMeeting { at: self.runtime.now().monotonic, claim: claim.clone() };
        self.readmitting.0.borrow_mut().insert(peer, meeting);
    }

    pub(super) fn readmission_step(&self) -> ReadmissionStep {
        let (meetings, now) = (self.readmitting.0.borrow(), self.runtime.now().monotonic);
        let recent = meetings.iter().filter(|(_, meeting)| now < meeting.at + MEETING_LIFETIME);
        let met: PeerSet = recent.clone().map(|(node, _)| *node).collect();
        // A late founder cannot vote before this node accepts it.
        let formed = recent.filter(|(_, meeting)| meeting.claim.lineage.is_formed);
        let own = self.claim();
        let running: Vec<_> =
            formed.map(|(node, meeting)| (*node, &meeting.claim)).chain([(self.node, &own)]).collect();
        let mut majorities = running.iter().filter_map(|(node, claim)| Some(companions(claim)?.with(*node)));
        if let Some(chosen) = majorities.find(|chosen| chosen.contains(self.node)) {
            return ReadmissionStep::RunWith {
                companions: chosen.without(self.node),
                missing: PeerSet::EMPTY,
            };
        }
        // A directory that has gone back in time may lack a change of the members.
        let informed = running
            .iter()
            .find(|(_, claim)| PeerLoss::of(claim) == PeerLoss::Intact && !claim.members.is_empty());
        let members = informed.map_or_else(|| self.members(), |(_, claim)| claim.members);
        // The later copies go first. An earlier one can rejoin them, whereas a witness that is left out is refused.
        let witnesses = |node: &NodeId, claim: &IdentityClaim| {
            let seen = running.iter().filter_map(|(_, other)| other.seen.get(node));
            seen.filter(|seen| claim.tail.as_ref().is_some_and(|tail| tail.has_forked_from(seen))).count()
        };
        let voters = running.iter().filter(|(node, _)| members.contains(*node));
        let mut nodes: Vec<_> = voters
            .clone()
            .map(|(node, claim)| (PeerLoss::of(claim), witnesses(node, claim), *node))
            .collect();
        nodes.sort_unstable();
        let missing = members.and_not(nodes.iter().map(|(.., node)| *node).collect());
        let Some(majority) = nodes.get(..members.majority()) else {
            return ReadmissionStep::AwaitMembers(missing);
        };
        let chosen: PeerSet = majority.iter().map(|(.., node)| *node).collect();
        let intact: Vec<_> =
            voters.copied().filter(|(_, claim)| PeerLoss::of(claim) == PeerLoss::Intact).collect();
        let reached_by_intact = intact.iter().flat_map(|(_, claim)| claim.connected.iter()).collect();
        let unreached = missing.and_not(met).and(reached_by_intact);
        if intact.len() >= members.majority() {
            step_beside_intact(&intact, members.majority())
        } else if !unreached.is_empty() {
            ReadmissionStep::AwaitContact(unreached)
        } else if chosen.contains(self.node) {
            ReadmissionStep::RunWith { companions: chosen.without(self.node), missing }
        } else {
            ReadmissionStep::AwaitRequest(chosen)
        }
    }

    /// Runs until the node has chosen its peers.
    pub(super) async fn readmit(self: Rc<Self>) {
        let mut former = self.readmission_step();
        let mut since = self.runtime.now().monotonic;
        loop {
            self.runtime.sleep(self.runtime.now().monotonic + CHECK_INTERVAL).await;
            let (step, now) = (self.readmission_step(), self.runtime.now().monotonic);
            if core::mem::replace(&mut former, step) != step {
                since = now;
                self.announce_change();
            }
            let has_waited = now >= since + PATIENCE;
            match step {
                ReadmissionStep::Rejoin if has_waited => break self.record.borrow_mut().rejoin(),
                ReadmissionStep::AwaitCatchUp { .. } if now >= since + CATCH_UP_TIME => {
                    break self.record.borrow_mut().rejoin();
                }
                ReadmissionStep::RunWith { companions, missing } if missing.is_empty() || has_waited => {
                    break self.record.borrow_mut().run_with(companions);
                }
                ReadmissionStep::Rejoin
                | ReadmissionStep::RunWith { .. }
                | ReadmissionStep::AwaitMembers(_)
                | ReadmissionStep::AwaitContact(_)
                | ReadmissionStep::AwaitLinks(_)
                | ReadmissionStep::AwaitCatchUp { .. }
                | ReadmissionStep::AwaitRequest(_) => {}
            }
        }
        self.renew_streams();
        self.schedule(PendingWrite::Immediate);
        self.announce_change();
    }
}
