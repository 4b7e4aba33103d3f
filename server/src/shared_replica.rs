//! The replica of one group, shared between its driver and code that reads its state between two turns.

use crate::machine::of_store;
use crate::preserved::RepairReport;
use crate::readiness::{self, LagMeter};
use crate::roster::{self, Roster};
use crate::unfinished::GroupProgress;
use seedfast_core::machine::BoxedMachine;
use seedfast_core::paxos::{ClockStatus, Members, QuarantineCause, Replica, ReplicaProgress, ReplicaStatus};
use seedfast_core::{Completion, Duration, GroupId, Input, Instant, NodeId, Now, Outbox, Process};
use seedfast_kv::server::RespService;
use seedfast_kv::{Store, withdraw_group};
use seedfast_node::diagnostics::{LONGEST_SILENCE, NodeDiagnostics};
use std::cell::{Cell, Ref, RefCell, RefMut};
use std::rc::Rc;
use tracing::{info, warn};

/// How long a quarantine is reported after its end. A repair can take less time than lies between two scrapes of the
/// metrics, and its cause still needs an operator.
const QUARANTINE_REPORTED: Duration = Duration::from_secs(60);

/// A shared replica. Clones refer to the same one.
#[derive(Clone)]
pub(crate) struct SharedReplica(Rc<ServedReplica>);

struct ServedReplica {
    group: GroupId,
    replica: RefCell<Replica<BoxedMachine>>,
    service: RespService,
    roster: Roster,
    /// The configuration at the end of the last burst, once the journal was read.
    epoch: Cell<Option<u32>>,
    /// The leader at the end of the last burst.
    leader: Cell<Option<NodeId>>,
    lag: RefCell<LagMeter>,
    /// When the last burst ended.
    now: Cell<Now>,
    /// The cause of a present or recent quarantine, and when it ended.
    quarantine: Cell<Option<(QuarantineCause, Option<Instant>)>>,
    /// Number of quarantines that have begun in this run.
    quarantines: Cell<u64>,
    repairs: RefCell<RepairReport>,
    has_device_failed: Cell<bool>,
}

impl SharedReplica {
    /// Shares a replica, and keeps the view that `service` has of its group up to date.
    pub(crate) fn new(
        group: GroupId,
        replica: Replica<BoxedMachine>,
        service: RespService,
        roster: Roster,
    ) -> Self {
        let (replica, epoch, leader) = (RefCell::new(replica), Cell::new(None), Cell::new(None));
        SharedReplica(Rc::new(ServedReplica {
            group,
            replica,
            service,
            roster,
            epoch,
            leader,
            lag: RefCell::default(),
            now: Cell::default(),
            quarantine: Cell::new(None),
            quarantines: Cell::new(0),
            repairs: RefCell::default(),
            has_device_failed: Cell::new(false),
        }))
    }

    pub(crate) fn group(&self) -> GroupId {
        self.0.group
    }

    /// The id of the group if there are several. Messages and metrics do not name the only one.
    pub(crate) fn label(&self) -> Option<u32> {
        (self.0.service.settings().groups.groups > 1).then_some(self.0.group.0)
    }

    /// Returns a sentence with the [`label`](Self::label) in front.
    pub(crate) fn labelled(&self, text: &str) -> String {
        self.label().map_or_else(|| text.to_owned(), |group| format!("group {group}: {text}"))
    }

    /// Borrows the replica, which must end before the next turn.
    pub(crate) fn get(&self) -> Ref<'_, Replica<BoxedMachine>> {
        self.0.replica.borrow()
    }

    /// Returns the replica's status once it has read its journal.
    pub(crate) fn status(&self) -> Option<ReplicaStatus> {
        self.get().status()
    }

    /// Returns the configuration once the replica has read its journal.
    pub(crate) fn members(&self) -> Option<Members> {
        self.get().members().cloned()
    }

    /// Compares the clocks as of the last burst, once the replica has read its journal.
    pub(crate) fn clocks(&self) -> Option<ClockStatus> {
        self.get().clocks(self.0.now.get())
    }

    /// Returns a statistic of the store, which is zero for any other machine.
    pub(crate) fn store<T: Default>(&self, look: impl FnOnce(&Store) -> T) -> T {
        of_store(self.get().machine(), look)
    }

    /// Returns whether the replica has read its journal in this run. An earlier failure concerns its data directory.
    pub(crate) fn began(&self) -> bool {
        self.0.epoch.get().is_some()
    }

    /// Whether an operation of the device has failed in this run. It may succeed in the next one.
    pub(crate) fn has_device_failed(&self) -> bool {
        self.0.has_device_failed.get()
    }

    /// Runs one turn of the replica.
    pub(crate) fn turn(&self, now: Now, input: Input, out: &mut Outbox) {
        let ends_burst = matches!(input, Input::EndOfBurst);
        if let Input::Completed { result: Completion::Failed(_), .. } = input {
            self.0.has_device_failed.set(true);
        }
        self.0.replica.borrow_mut().turn(now, input, out);
        if ends_burst {
            self.0.now.set(now);
            self.update_lag(now);
            self.follow_quarantine(now.monotonic);
        }
    }

    /// Replaces the replica by one that is `unstarted`, so that no report shows its role or its data any more.
    pub(crate) fn withdraw(&self, unstarted: Replica<BoxedMachine>) {
        self.0.replica.replace(unstarted);
        withdraw_group(&self.0.service, self.0.group);
    }

    /// Records and logs the beginning and the end of a quarantine.
    fn follow_quarantine(&self, now: Instant) {
        let (replica, recent) = (self.get(), &self.0.quarantine);
        match (replica.quarantine(), recent.get()) {
            (Some(cause), before) if before != Some((cause, None)) => {
                warn!(group = self.label(), "{}", readiness::quarantined(cause, None));
                self.0.quarantines.set(self.quarantines() + 1);
                recent.set(Some((cause, None)));
            }
            // A replica that has halted reports no quarantine either.
            (None, Some((cause, None))) if replica.members().is_some() => {
                info!(group = self.label(), "the state was repaired from a peer");
                recent.set(Some((cause, Some(now))));
            }
            (None, Some((_, Some(ended)))) if ended + QUARANTINE_REPORTED <= now => recent.set(None),
            _ => {}
        }
    }

    /// Returns the cause of a quarantine that lasts or has ended a moment ago.
    pub(crate) fn recent_quarantine(&self) -> Option<QuarantineCause> {
        self.0.quarantine.get().map(|(cause, _)| cause)
    }

    /// Number of quarantines that have begun in this run.
    pub(crate) fn quarantines(&self) -> u64 {
        self.0.quarantines.get()
    }

    /// Borrows the report on the repairs.
    pub(crate) fn repairs(&self) -> RefMut<'_, RepairReport> {
        self.0.repairs.borrow_mut()
    }

    /// Checks that a majority would still respond and have a state without one more voter, and that its voters would
    /// reach each other without this one.
    ///
    /// # Errors
    /// Which voter or link does not count.
    pub(crate) fn check_peers(&self, diagnostics: &NodeDiagnostics, now: Now) -> Result<(), String> {
        let replica = self.get();
        let Some(members) = replica.members() else { return Ok(()) };
        let stateless = replica.stateless_peers();
        let mesh = &self.0.roster.mesh;
        let node = self.0.service.settings().node;
        let running = mesh.connected_peers().and(mesh.reached_peers()).with(node);
        // A leader also notices a voter whose transport runs, or is too old to send heartbeats.
        let ignoring = members.voters.iter().filter(|voter| self.responds(*voter, now) == Some(false));
        let silent = diagnostics.silent_peers().or(ignoring.collect());
        readiness::check_peers(members.voters, running, silent, stateless)
            .map_err(|why| self.labelled(&why))?;
        let remaining = members.voters.and(running).and_not(silent.or(stateless)).without(node);
        diagnostics
            .check_links(remaining, members.voters.majority())
            .map_err(|link| self.labelled(&link.to_string()))
    }

    /// Checks that the replica is not quarantined.
    ///
    /// # Errors
    /// Why it is.
    pub(crate) fn check_state(&self) -> Result<(), String> {
        self.get()
            .quarantine()
            .map_or(Ok(()), |cause| Err(readiness::quarantined(cause, self.repairs().obstacle.as_deref())))
    }

    /// Measures how far the replica is behind, once it has read its journal.
    fn update_lag(&self, now: Now) -> Option<ReplicaProgress> {
        let progress = self.get().progress(now.monotonic)?;
        let applied = progress.applied.filter(|_| !progress.is_fetching);
        self.0.lag.borrow_mut().update(now.monotonic, applied, progress.reported);
        Some(progress)
    }

    /// Checks that the replica votes, and has a state that it serves.
    ///
    /// # Errors
    /// Why it does not.
    pub(crate) fn check_member(&self, now: Now) -> Result<(), String> {
        let (replica, node) = (self.get(), self.0.service.settings().node);
        let checked = match (replica.members(), replica.status(), replica.progress(now.monotonic)) {
            _ if replica.is_stalled(now, readiness::FAR) => {
                Err("the replica cannot vote, because its disk is full or does not complete writes")
            }
            _ if replica.withholds_data() => Err(
                "the replica serves no data, because its state differs from that of a peer and no majority has confirmed it",
            ),
            (Some(members), Some(status), Some(progress)) => {
                readiness::check_member(node, members, status.amnesiac, &progress)
            }
            _ => Err(readiness::RECOVERING),
        };
        checked.map_err(String::from).and_then(|()| self.check_state()).map_err(|why| self.labelled(&why))
    }

    /// Checks that the replica has applied what its leader had decided a moment ago.
    ///
    /// # Errors
    /// How far it is behind.
    pub(crate) fn check_lag(&self, now: Now) -> Result<(), String> {
        let progress = self.update_lag(now).ok_or(readiness::RECOVERING)?;
        self.0.lag.borrow().check(&progress).map_err(|why| self.labelled(&why))
    }

    /// Returns the members and the version once the replica has read its journal.
    pub(crate) fn group_progress(&self) -> Option<GroupProgress> {
        let replica = self.get();
        let members @ &Members { learner, replaced, retired: removed, .. } = replica.members()?;
        let (id, version) = (self.0.group.0, replica.version());
        Some(GroupProgress { id, version, members: members.all(), learner, replaced, removed })
    }

    /// Whether a voter replies to this replica, or `None` if this replica does not lead or `node` is no other voter.
    pub(crate) fn responds(&self, node: NodeId, now: Now) -> Option<bool> {
        self.get().silence_of(node, now).map(|silence| silence < LONGEST_SILENCE)
    }

    /// Passes the addresses of the voters to the service. Clients must not be sent to a learner, and `WAIT` must not
    /// count it.
    pub(crate) fn publish_addresses(&self) {
        let (ServedReplica { group, service, roster, .. }, replica) = (&*self.0, self.get());
        let Some(members) = replica.members() else { return };
        let voters = members.voters.iter().filter_map(|node| roster.find(members, node));
        service.set_members(*group, voters.map(|voter| roster::for_clients(&voter)).collect());
    }

    /// Passes what has changed in a burst to the service.
    pub(crate) fn publish(&self) {
        let (ServedReplica { group, service, epoch, leader, .. }, replica) = (&*self.0, self.get());
        service.set_keys(*group, of_store(replica.machine(), Store::len));
        service.set_withholds_data(*group, replica.withholds_data());
        if leader.replace(replica.leader()) != leader.get() && leader.get().is_some() {
            service.set_leader(*group, leader.get());
        }
        let is_new = |members: &&Members| epoch.replace(Some(members.epoch)) != Some(members.epoch);
        let Some(members) = replica.members().filter(is_new) else { return };
        self.publish_addresses();
        if members.epoch > 0 {
            let (configuration, learner) = (members.epoch, members.learner.map(|node| node.0));
            let voters: Vec<u8> = members.voters.iter().map(|node| node.0).collect();
            info!(group = self.label(), configuration, ?voters, learner, "the members changed");
        }
    }
}
