//! How a node whose loss the operator has accepted chooses the peers with which it goes on.
//!
//! A readmitted node has forgotten votes. With other nodes that lack them too, it can decide anew what a witness holds as
//! decided, even before any request, and even while that witness is connected. So the node first exchanges only claims:
//!
//! | it meets | it |
//! |---|---|
//! | a majority of intact members | rejoins, and accepts all peers: each majority has a member that has lost nothing |
//! | a majority only with itself, or with other readmitted nodes | runs with exactly one majority, and refuses any other witness |
//! | such a majority, which is complete without it | waits until that has completed a request, and is then intact |
//!
//! In a bare majority each decision needs all of its nodes, so none of them is overruled.

use super::{IdentityGuard, PendingWrite};
use crate::id::{NodeId, PeerSet};
use crate::identity::IdentityClaim;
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
/// The time for which a bare majority waits for the other members, which it may have to refuse permanently.
const PATIENCE: Duration = Duration::from_secs(2);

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
    loss: PeerLoss,
    /// The members, according to that peer.
    members: PeerSet,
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
    /// This majority has to complete a request.
    AwaitRequest(PeerSet),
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

    pub(super) fn note_running_peer(&self, peer: NodeId, claim: &IdentityClaim) {
        if !claim.lineage.is_formed {
            return;
        }
        let served = claim.tail.as_ref().and_then(|tail| tail.served).unwrap_or_default();
        let loss = match claim.readmission {
            Some(readmission) if readmission.is_waiting() => PeerLoss::Waiting,
            Some(readmission) if served <= readmission.gap => PeerLoss::Running,
            Some(_) | None => PeerLoss::Intact,
        };
        let meeting = PeerMeeting { at: self.runtime.now().monotonic, loss, members: claim.members };
        self.readmitting.0.borrow_mut().insert(peer, meeting);
    }

    pub(super) fn readmission_step(&self) -> ReadmissionStep {
        let (meetings, now) = (self.readmitting.0.borrow(), self.runtime.now().monotonic);
        let running = || meetings.iter().filter(|(_, meeting)| now < meeting.at + MEETING_LIFETIME);
        // A directory that has gone back in time may lack a change of the members.
        let informed =
            running().filter(|(_, peer)| peer.loss == PeerLoss::Intact && !peer.members.is_empty());
        let members = informed.map(|(_, peer)| peer.members).next().unwrap_or_else(|| self.members());
        let mut nodes: Vec<_> = running().map(|(node, meeting)| (meeting.loss, *node)).collect();
        nodes.push((PeerLoss::Waiting, self.node));
        nodes.retain(|(_, node)| members.contains(*node));
        nodes.sort_unstable();
        let missing = members.and_not(nodes.iter().map(|(_, node)| *node).collect());
        let Some(majority) = nodes.get(..members.majority()) else {
            return ReadmissionStep::AwaitMembers(missing);
        };
        let chosen: PeerSet = majority.iter().map(|(_, node)| *node).collect();
        if majority.iter().all(|(loss, _)| *loss == PeerLoss::Intact) {
            ReadmissionStep::Rejoin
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
            match step {
                ReadmissionStep::Rejoin => break self.record.borrow_mut().rejoin(),
                ReadmissionStep::RunWith { companions, missing }
                    if missing.is_empty() || now >= since + PATIENCE =>
                {
                    break self.record.borrow_mut().run_with(companions);
                }
                ReadmissionStep::RunWith { .. }
                | ReadmissionStep::AwaitMembers(_)
                | ReadmissionStep::AwaitRequest(_) => {}
            }
        }
        self.writes.has_outdated_streams.set(true);
        self.schedule(PendingWrite::Immediate);
        self.announce_change();
    }
}
