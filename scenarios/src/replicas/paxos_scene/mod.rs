//! The scene of the replicated store: multi-Paxos replicas of the key-value service, clients, and the judge.
//!
//! The last client endpoint is the probe: it issues the command whose execution liveness is judged by after faults have
//! ended. When all clients are idle, the last one to become idle reads every key once more, so that no lost append goes
//! unnoticed.

mod configuration;
mod devices;
mod embedding;
mod ledger;
mod machine;
mod watched;

pub use configuration::*;

use crate::builds::Builds;
use crate::client::operations::keys;
use crate::client::{ClientRole, Ledger, WorkloadClient};
use crate::deadlines::Deadlines;
use crate::efficacy::{CRASH, EffectTracker, LEADER_CHANGE, REFUSAL};
use crate::numbering::Numbering;
use crate::old_device;
use crate::oracles::calm::Calm;
use crate::oracles::events::Events;
use crate::oracles::fit::{FittingSnapshots, LatestMembers};
use crate::oracles::held::LogSizes;
use crate::oracles::leases::ExclusiveLeases;
use crate::oracles::regular::RegularSnapshots;
use crate::oracles::replay::ReferenceStore;
use crate::oracles::transfers::Transfers;
use crate::oracles::{By, Judge, Oracle, ProtocolStep};
use crate::replicas::peers::AddressBook;
use crate::rested::IdleMarks;
use crate::strange;
use crate::stray::Straying;
use crate::traffic::ReplicaTraffic;
use crate::unobserved::Compared;
use crate::workload::Workload;
use configuration::{BATCH_AND_COMMAND_HEADERS, check, region_of};
use seedfast_core::paxos::observe::HaltCause;
use seedfast_core::paxos::{Ballot, Config};
use seedfast_core::{
    Geometry, GroupId, Incarnation, Instant, NodeId, ObservationKind, PeerSet, Process, paxos,
};
use seedfast_sim::otlp::ExportDecoder;
use seedfast_sim::{
    Atlas, CLUSTER, ClientId, ClientInput, ClientOutbox, Damage, DamageKind, FailureRecord, Formatted, Plan,
    Progress, RejectedRequest, Scene, SceneReport, Seen, Violation,
};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use watched::Watched;

/// The only group of these scenarios.
pub const GROUP: GroupId = GroupId(0);
/// One run in `COMPARED` runs each replica a second time without observations.
const COMPARED: u64 = 10;
/// Time between the heal and the probe's command, in nanoseconds.
const PROBE_AFTER: u64 = 1_000_000;

/// The replicas, the clients and the judge of one run.
pub struct PaxosScene {
    config: Config,
    builds: Builds,
    addresses: Option<AddressBook>,
    numbering: Numbering,
    latest_members: LatestMembers,
    workload: Workload,
    seed: u64,
    heals: bool,
    clients: Vec<WorkloadClient>,
    ledger: Ledger,
    resting: usize,
    /// Whether the final reads have begun.
    reading: bool,
    /// Whether every client is idle and every key was read.
    quiet: bool,
    judge: Judge,
    replay: ReferenceStore,
    held: LogSizes,
    calm: Option<Calm>,
    leases: Option<ExclusiveLeases>,
    regular: Option<RegularSnapshots>,
    transfers: Option<Transfers>,
    rested: Option<IdleMarks>,
    watch: EffectTracker,
    /// The ballot under which each node leads, according to its observations.
    leads: Vec<Option<Ballot>>,
    /// A violation found in a client's turn. It is reported later, because a client's turn cannot return one.
    pending: Option<Violation>,
    /// The record of the first such violation that may name a client. The world discards it if another ends the run.
    deferred_record: Option<FailureRecord>,
    /// The offset and length of each node's newest durable records, according to its observations.
    newest: Vec<Option<(u64, u64)>>,
    /// The nodes whose devices were damaged since the judge was last informed, as a bit set.
    struck: Cell<u64>,
    metadata: Vec<[Cell<devices::CopyDamage>; 2]>,
    /// Number of times that each node lost its devices.
    losses: Vec<u32>,
    /// The nodes that were given a device that they have to refuse, as a bit set.
    foreign: u64,
    /// Whether the offsets of a journal are those of its device.
    owns_devices: bool,
    /// Whether the schedule contains read errors.
    has_read_errors: bool,
    /// Whether poisoned pages are the only damage to NVM in the schedule.
    has_only_poison: bool,
    /// Number of incarnations that ended because a device was found damaged.
    refusals: u64,
    events: Option<Events>,
}

impl PaxosScene {
    /// Creates the scene of a plan.
    ///
    /// # Errors
    /// What is wrong with the plan, in one sentence.
    pub fn new(plan: &Plan, seed: u64) -> Result<Self, String> {
        let workload = Workload::from_plan(&plan.workload)?;
        let schedule = &plan.schedule;
        let (nodes, clients) = (schedule.nodes, schedule.clients);
        if !(1..=MOST_NODES).contains(&nodes) {
            return Err(format!("a group has 1 to {MOST_NODES} replicas, but this plan has {nodes}"));
        }
        if !(2..=MOST_CLIENTS).contains(&clients) {
            return Err(format!(
                "there must be 2 to {MOST_CLIENTS} clients, including the probe, but this plan has {clients}"
            ));
        }
        let heal = heal_time(schedule);
        let workers = clients - 1;
        let until = heal.map_or(u64::MAX, |at| at + workload.after_heal_millis * 1_000_000);
        let part = |number: u8| {
            if number == workers {
                return heal.map(|at| ClientRole::Probe { at: at + PROBE_AFTER });
            }
            let (number, workers) = (u64::from(number), u64::from(workers));
            let share = workload.commands / workers + u64::from(number < workload.commands % workers);
            Some(ClientRole::Worker { share, until })
        };
        // Without a heal no oracle waits for the probe's command, so the probe sends nothing.
        let nothing = ClientRole::Worker { share: 0, until: 0 };
        let config = config(nodes, &workload);
        check(&config, &workload, schedule)?;
        let numbering = Numbering::new(&workload, nodes);
        // Refusals are judged only if the log and the journal hold several times the requests that clients can have in
        // flight.
        let at_once = u64::from(workers) * workload.pipeline + 1;
        let each =
            if workload.large_percent > 0 { config.batch_bytes.into() } else { workload.padding + 512 };
        let is_roomy = 4 * at_once * each <= config.log_bytes.min(workload.journal_kib << 10);
        let calm = Calm::of(schedule, &config, at_once).filter(|_| is_roomy);
        let calm = calm
            .map(|calm| if workload.anywhere_percent > 0 { calm.with_follower_reads(&config) } else { calm });
        let longest = (config.batch_bytes - BATCH_AND_COMMAND_HEADERS) as usize;
        let clients = (0..clients).map(|number| {
            WorkloadClient::new(number, clients, nodes, part(number).unwrap_or(nothing), workload, longest)
        });
        let nodes = usize::from(nodes);
        let mut judge = Judge::new(nodes, Deadlines::of(&config, schedule, &workload), workload.commands);
        judge.plan_changes(nodes, PeerSet::first(config.voters.len()), workload.configurations as u32);
        if workload.spares == 0 {
            judge.plan_impairments(schedule);
        }
        judge.plan_quota(&workload);
        judge.busy_until(Instant::from_nanos(until));
        if schedule.disk.atlas == Atlas::Off {
            judge.damage_may_affect_every_node();
        }
        Ok(PaxosScene {
            latest_members: LatestMembers::default(),
            judge,
            replay: ReferenceStore::new(&workload).with_clocks(schedule),
            held: LogSizes::new(nodes, config.log_bytes, config.tail_slots),
            calm,
            leases: ExclusiveLeases::of(schedule),
            regular: RegularSnapshots::of(schedule, &config)
                .map(|judge| judge.starting_at(workload.first_slot)),
            transfers: Transfers::of(schedule, &config).filter(|_| workload.stray == 0),
            rested: IdleMarks::of(schedule, &config),
            addresses: AddressBook::of(nodes, config.voters.len()),
            config,
            builds: Builds::default(),
            numbering,
            workload,
            seed,
            heals: heal.is_some(),
            clients: clients.collect(),
            ledger: Ledger::default(),
            resting: 0,
            reading: false,
            quiet: false,
            watch: EffectTracker::new(nodes),
            leads: vec![None; nodes],
            pending: None,
            deferred_record: None,
            newest: vec![None; nodes],
            struck: Cell::new(0),
            metadata: vec![Default::default(); nodes],
            losses: vec![0; nodes],
            foreign: 0,
            owns_devices: true,
            has_read_errors: devices::has_read_errors(schedule),
            has_only_poison: devices::has_only_poison(schedule),
            refusals: 0,
            events: None,
        })
    }

    /// The workload of the clients.
    pub fn workload(&self) -> &Workload {
        &self.workload
    }

    /// The configuration of each replica.
    pub fn config(&self) -> &Config {
        &self.config
    }

    fn pending(&mut self) -> Result<(), Violation> {
        self.pending.take().map_or(Ok(()), Err)
    }
}

impl Scene for PaxosScene {
    fn process(&mut self, node: NodeId) -> Box<dyn Process> {
        let replica = || self.builds.replica(self.config.clone(), &self.workload, self.seed, node);
        let process: Box<dyn Process> = if self.seed.is_multiple_of(COMPARED) {
            Box::new(Compared::new(replica(), replica()))
        } else {
            replica()
        };
        let process = FittingSnapshots::wrap(process, self.workload.has_quota(), &self.latest_members);
        let process = self.numbering.translate(Straying::wrap(process, self.workload.stray));
        AddressBook::connect(self.addresses.as_ref(), node, process)
    }

    fn devices(&mut self, node: NodeId) -> Formatted {
        let identity = paxos::founding(CLUSTER, self.config.group, self.numbering.number(node));
        let (device, options) = (device_of(&self.workload, node), format_of(&self.workload));
        let machine = self.builds.initial(&self.workload);
        let contents =
            old_device::contents(&identity, &device, &options, &self.workload, &self.numbering, machine);
        [(device, contents)].into_iter().chain(region_of(&self.workload, node)).collect()
    }

    fn replacement_devices(&mut self, node: NodeId, _: &[Geometry]) -> Formatted {
        // Damage to the old device does not affect the new one.
        self.report_damage();
        self.judge.struck(node);
        self.newest[usize::from(node.0)] = None;
        self.metadata[usize::from(node.0)] = Default::default();
        let times = &mut self.losses[usize::from(node.0)];
        *times += 1;
        let founding = paxos::founding(CLUSTER, self.config.group, self.numbering.number(node));
        let identity = strange::replacement(founding, *times);
        let (device, options) = (device_of(&self.workload, node), format_of(&self.workload));
        // The first replacement may be a wrong device, as an operator's mistake.
        self.foreign &= !(1 << node.0);
        if *times == 1 && self.workload.strange > 0 {
            // While a read error hides one of two contradicting metadata copies, the other one looks valid.
            let is_hidden = self.workload.strange == strange::CONTRADICTION && self.has_read_errors;
            let must_refuse = strange::must_refuse(self.workload.strange) && !is_hidden;
            self.foreign |= u64::from(must_refuse) << node.0;
            return strange::device(self.workload.strange, &identity, device, &options);
        }
        let contents = paxos::format(&identity, &device, &options).expect("the journal fits its device");
        vec![(device, contents)]
    }

    fn may_damage(&self, damage: &Damage<'_>) -> bool {
        let may = damage.kind == DamageKind::DeviceLost || self.is_detectable(damage);
        if may {
            self.note_damage(damage);
        }
        may
    }

    fn client(&mut self, client: ClientId, now: Instant, input: ClientInput, out: &mut dyn ClientOutbox) {
        let index = usize::from(client.0);
        let rested = self.clients[index].is_resting();
        self.judge.note_size(&*self.replay.machine);
        self.judge.received(client, &input);
        let out = &mut Watched { out, judge: &mut self.judge, client, now };
        self.clients[index].turn(now, input, &mut self.ledger, out);
        if self.clients[index].is_resting() && !rested {
            self.resting += 1;
            if self.resting == self.clients.len() {
                if self.reading {
                    self.quiet = true;
                    self.judge.quiet(now);
                } else {
                    self.reading = true;
                    self.resting -= 1;
                    self.clients[index].read_finally(keys(&self.workload), now, &mut self.ledger, out);
                }
            }
        }
        self.settle(index, now);
    }

    fn observe(&mut self, seen: Seen<'_>) -> Result<(), Violation> {
        self.pending()?;
        self.report_damage();
        let by = By { at: seen.at, node: seen.node, incarnation: seen.incarnation };
        if seen.kind == ObservationKind::CONTRACT {
            let text = String::from_utf8_lossy(seen.bytes);
            let (rule, what) = text.split_once(' ').unwrap_or(("contract", &text));
            return Err(Violation { invariant: rule.trim_end_matches(':').into(), what: what.into() });
        }
        self.replay.see_version(seen.kind, seen.bytes);
        let step = match ProtocolStep::decode(seen.kind, seen.bytes) {
            Ok(Some(step)) => step,
            Ok(None) => return Ok(()),
            Err(_) => {
                let what = format!("{} made an observation of the unknown kind {}", by.node, seen.kind.0);
                return Err(Violation { invariant: "observation".into(), what });
            }
        };
        if let Some(events) = &mut self.events {
            events.step(by, &step);
        }
        self.watch.see(by, &step);
        match step {
            ProtocolStep::Leader { ballot } => self.leads[by.index()] = Some(ballot),
            ProtocolStep::Halt { cause, .. } => {
                self.refusals += u64::from(cause == HaltCause::Lost);
                self.leads[by.index()] = None;
            }
            ProtocolStep::Restart { .. } if self.may_have_outdated_metadata(by.node, seen.devices) => {
                self.judge.may_lose_metadata_update(by.node);
            }
            ProtocolStep::Apply { .. } => self.builds.is_founded = true,
            ProtocolStep::StepDown { .. } => self.leads[by.index()] = None,
            ProtocolStep::Durable { at, length, .. } => self.newest[by.index()] = Some((at, length)),
            _ => {}
        }
        if matches!(step, ProtocolStep::Restart { .. } | ProtocolStep::Amnesiac)
            && self.foreign >> by.node.0 & 1 == 1
        {
            let what =
                format!("{} serves from a device that belongs to another node or is incomplete", by.node);
            return Err(Violation { invariant: "refusal".into(), what });
        }
        if self.owns_devices {
            self.check_durable(by, &step, seen.devices)?;
        }
        if let Some(rested) = &mut self.rested {
            let (own, device) = (self.numbering.number(by.node), device_of(&self.workload, by.node));
            rested.see(by, &step, seen.devices, own, device)?;
        }
        self.judge.see(by, &step)?;
        if let Some(leases) = &mut self.leases {
            leases.see(by, &step)?;
        }
        if let Some(regular) = &mut self.regular {
            regular.see(by, &step)?;
        }
        if let Some(transfers) = &mut self.transfers {
            transfers.see(by, &step)?;
        }
        self.replay.see(by, &step)?;
        let replay = &self.replay;
        self.held.see(by, &step, |command| replay.length(command))
    }

    fn lifecycle(&mut self, at: Instant, node: NodeId, incarnation: Incarnation, up: bool) {
        if let Some(events) = &mut self.events {
            events.lifecycle(at, node, incarnation, up);
        }
        self.leads[usize::from(node.0)] = None;
        self.builds.last_change = at;
        self.judge.lifecycle(node, incarnation, up);
        if !up {
            self.watch.down(node, incarnation, self.ledger.in_flight > 0);
        }
    }

    fn healed(&mut self, at: Instant) {
        self.judge.healed(at);
        self.addresses.iter().for_each(AddressBook::complete);
    }

    fn impaired(&mut self, at: Instant, node: NodeId, is: bool) {
        self.judge.impaired(at, node, is);
    }

    fn focus(&self) -> Option<NodeId> {
        let leaders =
            self.leads.iter().enumerate().filter_map(|(node, ballot)| ballot.map(|ballot| (ballot, node)));
        leaders.max().map(|(_, node)| NodeId(node as u8))
    }

    fn progress(&self) -> Progress {
        let seen_all = self.quiet && self.heals && self.workload.whole == 0 && self.pending.is_none();
        if seen_all && self.judge.is_settled() { Progress::Done } else { Progress::Continue }
    }

    fn finish(&mut self, at: Instant) -> Result<(), Violation> {
        self.pending()?;
        self.judge.finish(at)?;
        if self.judge.is_settled() {
            self.replay.finish()?;
        }
        if let Some(calm) = &self.calm {
            calm.judge(self.ledger.attempts.all())?;
        }
        if let Some(transfers) = &self.transfers {
            transfers.judge(self.ledger.attempts.all(), at)?;
        }
        self.judge_history()
    }

    fn effects(&self) -> BTreeMap<&'static str, u64> {
        let mut effects = BTreeMap::from([
            (CRASH, self.watch.crashes),
            (LEADER_CHANGE, self.watch.leader_changes),
            (REFUSAL, self.refusals),
        ]);
        for operation in self.ledger.history.operations() {
            let name = match operation.ended.as_ref().map(|(_, end)| end.kind()) {
                Some("ok") => "client.ok",
                Some("fail") => "client.fail",
                _ => "client.info",
            };
            *effects.entry(name).or_default() += 1;
        }
        effects.extend(self.replay.machine.effects());
        effects.insert("effect.resumed-session", self.clients.iter().map(|client| client.resumed).sum());
        effects.retain(|_, count| *count > 0);
        effects
    }

    fn history(&self) -> String {
        self.ledger.history.json_lines()
    }

    fn report(&mut self) -> Option<&mut dyn SceneReport> {
        Some(self)
    }
}

impl SceneReport for PaxosScene {
    fn take_failures(&mut self) -> Vec<FailureRecord> {
        self.deferred_record.take().into_iter().collect()
    }

    fn rejected_request(&self) -> Option<RejectedRequest> {
        self.ledger.rejected.clone().or_else(|| self.replay.rejected.clone())
    }

    fn export_decoder(&self) -> Option<Rc<dyn ExportDecoder>> {
        Some(Rc::new(ReplicaTraffic { notation: self.ledger.history.notation, ..ReplicaTraffic::default() }))
    }

    fn events(&self) -> String {
        self.events.as_ref().map(|events| events.lines().to_string()).unwrap_or_default()
    }

    fn collect_events(&mut self) {
        self.events = Some(Events::new(self.config.group, PeerSet::first(self.config.voters.len())));
    }
}
