//! Keeps the faults of one run within the assumptions. No plan can do that, because only the run shows how long a recovery takes.

use super::LastingFault;
use super::declared::FaultAssumptions;
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_sim::__private::RunFault;
use seedfast_sim::deviation::Deviation;
use seedfast_sim::evidence::{Doubt, Evidence};
use seedfast_sim::strike::StrikeEffect;
use seedfast_sim::{Cut, Fault, Impairment, Target};

/// The nodes with a lasting fault.
#[derive(Clone, Copy, Default)]
pub struct ImpairedNodes {
    /// Those that need not keep up. They include both ends of a cut link, because either may lead.
    pub all: PeerSet,
    /// Those that have no working link to any other node.
    pub cut_off: PeerSet,
}

/// The nodes that the faults so far may take out of service, although they run now.
#[derive(Clone, Copy, Default)]
struct FaultClaims {
    /// They crash in one of their next turns.
    crashing: PeerSet,
    /// Their devices may report an error, at which they halt.
    failing: PeerSet,
    /// They are impaired, or their data is damaged.
    broken: PeerSet,
    impaired: ImpairedNodes,
}

/// The assumptions during one run.
pub struct FaultBudget {
    assumptions: FaultAssumptions,
    /// The present members of each type, which the limits count.
    pub groups: Vec<PeerSet>,
    claims: FaultClaims,
    /// The numbers of the faults that took nodes out of service, and of those that were not allowed to.
    admitted: u64,
    withheld: u64,
}

impl FaultClaims {
    /// Adds a fault, and collects the nodes that it takes out of service and the kinds of its impairments.
    fn add(&mut self, fault: &RunFault, nodes: &mut PeerSet, kinds: &mut Vec<LastingFault>) {
        // A protocol has no node in focus, for which the world takes the first.
        let node = NodeId(if let Some(Target::Node(node)) = fault.target() { node } else { 0 });
        let claim = |set: &mut PeerSet| *set = set.with(node);
        match fault {
            RunFault::Strike(strike) if matches!(strike.effect, StrikeEffect::Wipe { .. }) => {
                claim(&mut self.broken)
            }
            RunFault::Strike(strike) if strike.effect.is_group() => {
                return strike.effect.parts().iter().for_each(|part| self.add(part, nodes, kinds));
            }
            RunFault::Deviation { deviation: Deviation::Crash { .. }, .. } => claim(&mut self.crashing),
            RunFault::Plain(fault) => match *fault {
                Fault::Crash { cut: Cut::Now, .. }
                | Fault::Impair { how: Impairment::Down, lasts: Some(_), .. } => {}
                Fault::Crash { .. } => claim(&mut self.crashing),
                Fault::FailSync { .. } | Fault::FailWrite { .. } | Fault::DiskFull { .. } => {
                    claim(&mut self.failing)
                }
                Fault::Rot { .. }
                | Fault::LoseWrite { .. }
                | Fault::Misdirect { .. }
                | Fault::Unreadable { .. }
                | Fault::LoseDevices { .. } => claim(&mut self.broken),
                Fault::Impair { how, lasts: None, .. } => {
                    claim(&mut self.broken);
                    self.impaired.add(node, how);
                    kinds.push(LastingFault::of(how));
                }
                _ => return,
            },
            _ => return,
        }
        claim(nodes);
    }
}

impl ImpairedNodes {
    fn add(&mut self, node: NodeId, how: Impairment) {
        self.all = self.all.with(node);
        match how {
            Impairment::CannotReceiveFrom(other) | Impairment::CutOffFrom(other) => {
                self.all = self.all.with(NodeId(other));
            }
            Impairment::Down | Impairment::CannotSend | Impairment::CannotReceive => {
                self.cut_off = self.cut_off.with(node);
            }
            _ => {}
        }
    }
}

impl FaultBudget {
    /// Begins a run with these members of each type.
    pub fn new(assumptions: FaultAssumptions, groups: Vec<PeerSet>) -> Self {
        FaultBudget { assumptions, groups, claims: FaultClaims::default(), admitted: 0, withheld: 0 }
    }

    /// Decides whether a fault is injected now. `down` returns the nodes that are down or recovering.
    pub fn admit(&mut self, fault: &RunFault, down: &dyn Fn() -> PeerSet) -> bool {
        let (mut claims, mut nodes, mut kinds) = (self.claims, PeerSet::EMPTY, Vec::new());
        claims.add(fault, &mut nodes, &mut kinds);
        if nodes.is_empty() {
            return true;
        }
        let out_of_service =
            PeerSet(down().0 | nodes.0 | claims.crashing.0 | claims.failing.0 | claims.broken.0);
        let is_declared = |kind| self.assumptions.lasting.as_ref().is_none_or(|(_, all)| all.contains(kind));
        // Damage without an impairment is bounded by the world, as for any protocol.
        let is_admitted = self.assumptions.allows_down(out_of_service, &self.groups)
            && kinds.iter().all(is_declared)
            && (claims.impaired.all.is_empty()
                || self.assumptions.allows_impaired(claims.broken, &self.groups));
        if is_admitted {
            self.claims = claims;
            self.admitted += 1;
        } else {
            self.withheld += 1;
        }
        is_admitted
    }

    /// Notes that the process of a node has ended, which cancels a crash that was pending.
    pub fn stopped(&mut self, node: NodeId) {
        self.claims.crashing = self.claims.crashing.without(node);
    }

    /// Returns the nodes that judges excuse. Without a declaration there are none, whatever an edit of the plan has added.
    pub fn impaired(&self) -> ImpairedNodes {
        if self.assumptions.lasting.is_some() { self.claims.impaired } else { ImpairedNodes::default() }
    }

    /// Reports how much of the assumptions the run has used.
    pub fn evidence(&self, evidence: &mut Evidence) {
        if self.assumptions.lasting.is_some() {
            evidence.of("lasting faults").count("impaired nodes", self.impaired().all.len() as u64);
        }
        if self.assumptions.max_down.is_some() {
            let subject = evidence.of("max_down");
            subject.count("faults injected", self.admitted).count("withheld", self.withheld);
            subject.weigh("idle-faults", self.withheld, self.admitted.saturating_mul(u64::MAX), || {
                Doubt::new(
                    "it has withheld every crash",
                    "check its limit, and that nodes finish their recovery",
                )
            });
        }
    }
}
