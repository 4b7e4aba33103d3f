//! Several groups in each process, on one network and one device.
//!
//! Each group has clients and oracles of its own, as if it were alone. Some frames arrive with the label of another
//! group, as from a faulty transport (I17).

use crate::paxos_scene::PaxosScene;
use crate::probes;
use crate::replicas::peers::AddressBook;
use crate::sampler::clients::clients;
use crate::sampler::{Draws, MILLI, SECOND, Sketch, environment, faults, media, operator};
use crate::traffic::ReplicaTraffic;
use crate::workload::{self, Workload};
use seedfast_core::groups::{Groups, addressed};
use seedfast_core::random::mix;
use seedfast_core::{
    BufferMut, Geometry, GroupId, Incarnation, Input, Instant, NodeId, Now, ObservationKind, Outbox, Process,
    Range,
};
use seedfast_sim::evidence::Evidence;
use seedfast_sim::otlp::ExportDecoder;
use seedfast_sim::scope::ExplorationScope;
use seedfast_sim::{
    ClientId, ClientInput, ClientOutbox, ClientOutput, Damage, FailureRecord, Fault, Formatted, NodeKernels,
    NodeStarts, NodeTraffic, Plan, PlanNumbers, Probe, Progress, RejectedRequest, Scenario, Scene,
    SceneOptions, SceneReport, ScheduleSteering, Seen, Violation, forward_hooks,
};
use std::collections::BTreeMap;
use std::rc::Rc;

/// The type of [`GROUPS`].
pub struct GroupsScenario;

/// Two or three groups under crashes, partitions and faults of the shared device.
pub const GROUPS: GroupsScenario = GroupsScenario;

/// One of this many frames is also delivered with the label of the next group, which may not exist.
const MISLABELLED: u64 = 50;

impl Scenario for GroupsScenario {
    fn name(&self) -> &'static str {
        "groups"
    }

    fn about(&self) -> &'static str {
        "several groups share each node's transport, device and timers"
    }

    fn plan(&self, seed: u64) -> Plan {
        let draw = &mut Draws::new("groups", seed).of("cluster");
        let (groups, voters) = (draw.one_of(&[2, 2, 3]), draw.one_of(&[3, 3, 5]));
        let mut sketch = Sketch::calm(voters + 1, 3, draw.between(60, 120), 3 * SECOND);
        (sketch.workload.groups, sketch.workload.spares) = (groups, 1);
        sketch.network = environment::unreliable(environment::network(draw), draw, 20_000);
        (sketch.disk, sketch.turns) = (environment::disk(draw), environment::turns(draw));
        media::journal(&mut sketch, draw);
        sketch.workload.padding = draw.between(0, 1_500);
        if draw.percent(40) {
            media::small_journal(&mut sketch, draw);
        }
        clients(&mut sketch.workload, draw);
        let when = 400 * MILLI..2_600 * MILLI;
        media::torn_everywhere(&mut sketch, draw, &when);
        let families = [
            faults::leader_crash,
            faults::crash_mid_write,
            faults::isolation,
            faults::partition,
            faults::slow_device,
            media::failed_sync,
            media::full_disk,
            operator::change_members,
        ];
        (0..draw.between(2, 5)).for_each(|_| draw.one_of(&families)(&mut sketch, draw, &when));
        plan(sketch)
    }

    fn exploration_scope(&self, seed: u64) -> ExplorationScope {
        crate::library::small_scope::of_plan(self.plan(seed))
    }

    fn calm(&self) -> PlanNumbers {
        Workload { groups: 2, ..workload::calm() }.to_plan()
    }

    fn probes(&self) -> Vec<Probe> {
        probes::of_a_replica()
    }

    fn scene(&self, plan: &Plan, seed: u64) -> Result<Box<dyn Scene>, String> {
        scene(plan, seed)
    }
}

/// Returns the plan of a sketch with any number of groups, each with the sketch's clients.
pub(crate) fn plan(mut sketch: Sketch) -> Plan {
    let groups = sketch.workload.groups;
    // The focus of faults is the leader of the last group.
    for timed in sketch.faults.iter_mut().filter(|_| groups > 1) {
        if let Fault::Control { command, .. } = &mut timed.fault {
            *command = addressed(GroupId(groups as u32 - 1), &*command);
        }
    }
    let mut plan = sketch.plan();
    plan.schedule.clients *= groups as u8;
    plan
}

/// Creates the scene of a plan with any number of groups.
pub(crate) fn scene(plan: &Plan, seed: u64) -> Result<Box<dyn Scene>, String> {
    if plan.workload.get(&"groups".into()).is_none_or(|groups| *groups == 1) {
        return Ok(Box::new(PaxosScene::new(plan, seed)?));
    }
    let (workload, mut own) = (Workload::from_plan(&plan.workload)?, plan.clone());
    let (groups, nodes) = (workload.groups as u8, usize::from(plan.schedule.nodes));
    if !plan.schedule.clients.is_multiple_of(groups) || workload.regions != 0 {
        return Err("several groups need the same number of clients each, and can have no regions".into());
    }
    own.schedule.clients /= groups;
    let scenes = (0..groups).map(|group| Ok(PaxosScene::new(&own, seed)?.sharing_as(GroupId(group.into()))));
    let scenes: Vec<PaxosScene> = scenes.collect::<Result<_, String>>()?;
    let addresses = AddressBook::of(nodes, scenes[0].config().voters.len());
    Ok(Box::new(GroupsScene { scenes, addresses, share: 0, exported: 0 }))
}

struct GroupsScene {
    scenes: Vec<PaxosScene>,
    addresses: Option<AddressBook>,
    /// Bytes of each group on a device.
    share: u64,
    /// The group whose history and events are exported: the one that failed, or the first.
    exported: usize,
}

impl GroupsScene {
    fn blame(&mut self, group: usize, violation: Violation) -> Violation {
        self.exported = group;
        Violation { what: format!("in group {group}, {}", violation.what), ..violation }
    }
}

/// Returns one device that consists of the equal `ranges` of the groups.
fn join(ranges: Formatted) -> Formatted {
    let (geometry, mut contents) = (ranges[0].0, Vec::new());
    let capacity = geometry.capacity * ranges.len() as u64;
    for (index, (_, writes)) in (0..).zip(ranges) {
        contents.extend(writes.into_iter().map(|(at, bytes)| (index * geometry.capacity + at, bytes)));
    }
    vec![(Geometry { capacity, ..geometry }, contents)]
}

#[deny(clippy::missing_trait_methods, reason = "a wrapper has to route every hook")]
impl Scene for GroupsScene {
    forward_hooks!(self => each in &mut self.scenes; before_turn, lifecycle, power_lost, impaired);
    forward_hooks!(self => each in &self.scenes; evidence);
    forward_hooks!(self => self.scenes[self.exported]; options, reuses_operation_numbers, effects, history);
    // The groups share the nodes, so one group could not decide for all.
    forward_hooks!(self => none in self.scenes[0]; steering, kernels, starts);

    fn process(&mut self, node: NodeId) -> Box<dyn Process> {
        let processes = self.scenes.iter_mut().map(|scene| scene.process(node)).collect();
        let process = Box::new(Labelling { groups: Groups::new(GroupId(0), processes), frames: 0 });
        AddressBook::connect(self.addresses.as_ref(), node, process)
    }

    fn devices(&mut self, node: NodeId) -> Formatted {
        let ranges: Formatted = self.scenes.iter_mut().flat_map(|scene| scene.devices(node)).collect();
        self.share = ranges[0].0.capacity;
        join(ranges)
    }

    fn replacement_devices(&mut self, node: NodeId, lost: &[Geometry]) -> Formatted {
        join(self.scenes.iter_mut().flat_map(|scene| scene.replacement_devices(node, lost)).collect())
    }

    fn may_damage(&self, damage: &Damage<'_>) -> bool {
        let Range { at, length } = damage.range;
        (0..).zip(&self.scenes).all(|(index, scene)| {
            let within = |offset: u64| offset.saturating_sub(index * self.share).min(self.share);
            let range = Range { at: within(at), length: within(at + length) - within(at) };
            range.length == 0 || scene.may_damage(&Damage { range, ..*damage })
        })
    }

    fn client(&mut self, client: ClientId, now: Instant, input: ClientInput, out: &mut dyn ClientOutbox) {
        let groups = self.scenes.len() as u8;
        let (group, client) = (client.0 % groups, ClientId(client.0 / groups));
        self.scenes[usize::from(group)].client(client, now, input, &mut GroupOutbox { out, group });
    }

    fn observe(&mut self, seen: Seen<'_>) -> Result<(), Violation> {
        if seen.kind == ObservationKind::CONTRACT {
            return self.scenes[0].observe(seen);
        }
        let (group, bytes) = (usize::from(seen.bytes[0]), &seen.bytes[1..]);
        let devices = seen.devices.part(Range { at: group as u64 * self.share, length: self.share });
        self.scenes[group]
            .observe(Seen { bytes, devices, ..seen })
            .map_err(|found| self.blame(group, found))?;
        // A group that refuses its range of the device stops the whole process.
        if self.scenes[group].refuses(seen.node) {
            self.scenes.iter_mut().for_each(|scene| scene.share_refusal(seen.node));
        }
        Ok(())
    }

    fn healed(&mut self, at: Instant) {
        self.scenes.iter_mut().for_each(|scene| scene.healed(at));
        self.addresses.iter().for_each(AddressBook::complete);
    }

    fn focus(&self) -> Option<NodeId> {
        self.scenes.last()?.focus()
    }

    fn progress(&self) -> Progress {
        if self.scenes.iter().all(|scene| scene.progress() == Progress::Done) {
            Progress::Done
        } else {
            Progress::Continue
        }
    }

    fn finish(&mut self, at: Instant) -> Result<(), Violation> {
        (0..self.scenes.len())
            .try_for_each(|group| self.scenes[group].finish(at).map_err(|found| self.blame(group, found)))
    }

    fn after_turn(&mut self, node: NodeId, process: &dyn Process) -> Result<(), Violation> {
        (0..self.scenes.len()).try_for_each(|group| {
            self.scenes[group].after_turn(node, process).map_err(|found| self.blame(group, found))
        })
    }

    fn report(&mut self) -> Option<&mut dyn SceneReport> {
        Some(self)
    }
}

#[deny(clippy::missing_trait_methods, reason = "a wrapper has to route every hook")]
impl SceneReport for GroupsScene {
    forward_hooks!(self => each in &mut self.scenes; traffic_counted, collect_events);
    forward_hooks!(self => self.scenes[self.exported]; take_failures, failure_context, refusal, describe_step, events);

    fn rejected_request(&self) -> Option<RejectedRequest> {
        let request = self.scenes[self.exported].rejected_request()?;
        Some(RejectedRequest {
            client: request.client * self.scenes.len() as u8 + self.exported as u8,
            ..request
        })
    }

    fn export_decoder(&self) -> Option<Rc<dyn ExportDecoder>> {
        Some(Rc::new(ReplicaTraffic { has_groups: true, ..ReplicaTraffic::default() }))
    }
}

/// Appends the group to a client's requests, because those of the simulated world have none.
struct GroupOutbox<'a> {
    out: &'a mut dyn ClientOutbox,
    group: u8,
}

impl ClientOutbox for GroupOutbox<'_> {
    fn buffer(&mut self) -> BufferMut {
        self.out.buffer()
    }

    fn push(&mut self, mut output: ClientOutput) {
        if let ClientOutput::Request { bytes, .. } = &mut output {
            *bytes = [&bytes[..], &[self.group]].concat().into();
        }
        self.out.push(output);
    }
}

/// Labels requests with the group that they end with, and copies of some frames with a wrong one.
struct Labelling {
    groups: Groups<Box<dyn Process>>,
    frames: u64,
}

impl Process for Labelling {
    fn turn(&mut self, now: Now, mut input: Input, out: &mut Outbox) {
        match input {
            Input::Request { ref mut group, ref mut bytes, .. } => {
                let last = bytes.len() - 1;
                (*group, *bytes) = (GroupId(bytes[last].into()), bytes.slice(0, last));
            }
            Input::Receive { from, kind, group, ref frame } => {
                self.frames += 1;
                if mix(self.frames).is_multiple_of(MISLABELLED) {
                    let copy =
                        Input::Receive { from, kind, group: GroupId(group.0 + 1), frame: frame.clone() };
                    self.groups.turn(now, copy, out);
                }
            }
            _ => {}
        }
        self.groups.turn(now, input, out);
    }

    super::forward_queries_to!(groups);
}
