//! Keeps the faults of one run within the assumptions. No plan can do that, because only the run shows how long a recovery takes.

use super::LastingFault;
use super::declared::{FaultAssumptions, leaves_one};
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_sim::evidence::{Doubt, Evidence, WarningKind};
use seedfast_sim::{Fault, FaultDescription, Impairment, NodeOutage, Target};

/// Returns the memberships that may be in effect now or later, or at least those in which the given nodes weigh most.
type PossibleMembers<'a> = &'a dyn Fn(PeerSet) -> Vec<PeerSet>;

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
    /// Their disks were wiped, and they have not recovered the data.
    lost: PeerSet,
    impaired: ImpairedNodes,
    byzantine: PeerSet,
}

/// The assumptions during one run.
pub struct FaultBudget {
    assumptions: FaultAssumptions,
    /// The nodes of each type, including spares.
    pub groups: Vec<PeerSet>,
    /// Whether damage counts against the members. The world bounds it only by the number of all nodes, and no wipe at all.
    bounds_damage: bool,
    claims: FaultClaims,
    lasting: Vec<(NodeId, Impairment)>,
    /// The numbers of the faults that took nodes out of service, and of those that were not allowed to.
    admitted: u64,
    withheld: u64,
}

impl FaultClaims {
    /// Adds a fault, and collects the nodes that it takes out of service and its impairments.
    fn add(&mut self, fault: &Fault, nodes: &mut PeerSet, lasting: &mut Vec<(NodeId, Impairment)>) {
        if let Some(group) = fault.effect().filter(|effect| effect.is_group()) {
            return group.parts().iter().for_each(|part| self.add(part, nodes, lasting));
        }
        let Some(outage) = FaultDescription::of(fault).outage else { return };
        // A scene that has a node in focus names it. Otherwise the world takes the first.
        let node = NodeId(if let Some(Target::Node(node)) = fault.target() { node } else { 0 });
        let claim = |set: &mut PeerSet| *set = set.with(node);
        match outage {
            // From now on, the scene counts it among the nodes that are down.
            NodeOutage::Down => {}
            NodeOutage::Crashing => claim(&mut self.crashing),
            NodeOutage::Failing => claim(&mut self.failing),
            NodeOutage::Damaged => claim(&mut self.broken),
            NodeOutage::Wiped => claim(&mut self.lost),
            NodeOutage::Byzantine => claim(&mut self.byzantine),
            NodeOutage::Impaired(how) => {
                claim(&mut self.broken);
                self.impaired.add(node, how);
                lasting.push((node, how));
            }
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
            Impairment::DevicesHang | Impairment::DevicesSlow(_) | Impairment::FarAway { .. } => {}
        }
    }
}

impl FaultBudget {
    /// Begins a run with these nodes of each type.
    pub fn new(assumptions: FaultAssumptions, groups: Vec<PeerSet>, bounds_damage: bool) -> Self {
        FaultBudget {
            assumptions,
            groups,
            bounds_damage,
            claims: FaultClaims::default(),
            lasting: Vec::new(),
            admitted: 0,
            withheld: 0,
        }
    }

    /// Decides whether a fault is injected now. `down` returns the nodes that are down or recovering.
    pub fn admit(&mut self, fault: &Fault, down: &dyn Fn() -> PeerSet, members: PossibleMembers<'_>) -> bool {
        let (mut claims, mut nodes, mut lasting) = (self.claims, PeerSet::EMPTY, Vec::new());
        claims.add(fault, &mut nodes, &mut lasting);
        if nodes.is_empty() {
            return true;
        }

        let is_declared = |kind| self.assumptions.lasting.as_ref().is_none_or(|(_, all)| all.contains(&kind));
        let is_admitted = lasting.iter().map(|(_, how)| LastingFault::of(*how)).all(is_declared)
            && self.covers(&claims, down().or(nodes), members);
        if is_admitted {
            self.claims = claims;
            self.lasting.append(&mut lasting);
            self.admitted += 1;
        } else {
            self.withheld += 1;
        }
        is_admitted
    }

    /// Whether the faults so far keep within the limits of other memberships, while these nodes are down or recovering.
    pub fn allows_members(&self, down: PeerSet, members: PossibleMembers<'_>) -> bool {
        self.covers(&self.claims, down, members)
    }

    fn covers(&self, claims: &FaultClaims, down: PeerSet, members: PossibleMembers<'_>) -> bool {
        let always = |nodes: PeerSet, allows: fn(&FaultAssumptions, PeerSet, &[PeerSet]) -> bool| {
            members(nodes)
                .into_iter()
                .all(|members| allows(&self.assumptions, nodes, &self.groups_of(members)))
        };
        let (impaired, broken) = (claims.impaired.all, claims.broken.or(claims.lost));
        let out_of_service = down.or(claims.crashing).or(claims.failing).or(broken);
        let has_damage = !claims.lost.or(claims.broken.and_not(impaired)).is_empty();
        let keeps_data = || !has_damage || always(broken, FaultAssumptions::allows_lost);
        // Between the last two members, a cut link would be a complete partition.
        let keeps_links =
            || impaired.is_empty() || always(impaired, |_, nodes, groups| leaves_one(nodes, groups));
        // Byzantine nodes have a limit of their own, and leave that much less room for all other faults.
        let byzantine = claims.byzantine;
        let keeps_honest = || {
            always(byzantine, FaultAssumptions::allows_byzantine)
                && (broken.and_not(byzantine).is_empty()
                    || always(broken.or(byzantine), FaultAssumptions::allows_faulty))
        };
        (self.assumptions.max_down.is_none()
            || always(out_of_service.or(byzantine), FaultAssumptions::allows_down))
            && (byzantine.is_empty() || keeps_honest())
            && (impaired.is_empty() || always(broken, FaultAssumptions::allows_impaired))
            && (!self.bounds_damage || (keeps_data() && keeps_links()))
    }

    /// Returns the members of each type. A type without any, such as that of managers, counts whole.
    fn groups_of(&self, members: PeerSet) -> Vec<PeerSet> {
        let share = |group: &PeerSet| if group.and(members).is_empty() { *group } else { group.and(members) };
        self.groups.iter().map(share).collect()
    }

    /// Whether the limits have counted a node whose data the world is about to damage.
    pub fn allows_damage(&self, node: NodeId) -> bool {
        let is_bounded = self.bounds_damage || !self.claims.byzantine.is_empty();
        !is_bounded || self.claims.broken.or(self.claims.byzantine).contains(node)
    }

    /// Returns the nodes that are impaired, damaged, Byzantine or without their data.
    pub fn unhealthy(&self) -> PeerSet {
        self.claims.broken.or(self.claims.lost).or(self.claims.byzantine)
    }

    /// Notes that a node has recovered the data of its lost disk.
    pub fn restored(&mut self, node: NodeId) {
        self.claims.lost = self.claims.lost.without(node);
    }

    /// Notes that the process of a node has ended, which cancels a crash that was pending.
    pub fn stopped(&mut self, node: NodeId) {
        self.claims.crashing = self.claims.crashing.without(node);
    }

    /// Returns the nodes that judges excuse. Without a declaration there are none, whatever an edit of the plan has added.
    pub fn impaired(&self) -> ImpairedNodes {
        let declared = self.assumptions.lasting.as_ref().map(|_| self.claims.impaired).unwrap_or_default();
        ImpairedNodes { all: declared.all.or(self.claims.byzantine), ..declared }
    }

    /// Describes the lasting faults for which judges excuse nodes, as in `n2 cannot send and n3 is down`.
    pub fn describe_lasting(&self) -> Option<String> {
        let clauses = self.lasting.iter().map(|(node, how)| format!("{node} {how}"));
        let clauses = clauses.chain(self.claims.byzantine.iter().map(|node| format!("{node} is Byzantine")));
        (!self.impaired().all.is_empty()).then(|| Vec::from_iter(clauses).join(" and "))
    }

    /// Reports how much of the assumptions the run has used.
    pub fn evidence(&self, evidence: &mut Evidence) {
        if self.assumptions.lasting.is_some() {
            evidence.of("lasting faults").count("impaired nodes", self.claims.impaired.all.len() as u64);
        }
        if self.assumptions.max_down.is_some() {
            let subject = evidence.of("max_down");
            subject.count("faults injected", self.admitted).count("withheld", self.withheld);
            subject.weigh(
                WarningKind::IdleFaults,
                self.withheld,
                self.admitted.saturating_mul(u64::MAX),
                || {
                    Doubt::new(
                        "it has withheld every crash",
                        "check its limit, and that nodes finish their recovery",
                    )
                },
            );
        }
    }
}
