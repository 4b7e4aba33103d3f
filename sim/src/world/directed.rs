//! A run whose plan is written while it runs, and the execution of a [`DirectedStep`].
//!
//! The faults of a plan precede all other events of their instant. A [`LiveRun`] injects faults only at that point, and
//! always completes the instant. So the plan that it has written gives the same events again.

use super::World;
use crate::check::LONGEST;
use crate::context::QueuedEvent;
use crate::deviation::CrashSeverity;
use crate::host::hosted;
use crate::panics::catch;
use crate::plan::Plan;
use crate::scene::{ClientId, Scene};
use crate::schedule::{Fault, Nanos, Timed};
use crate::strike::StrikeEffect;
use crate::strike::directed::{DirectedStep, from_hex};
use crate::trace::Memory;
use seedfast_boundary::{Buffer, Instant, NodeId, SessionId};

/// A message that is about to arrive over a working link.
pub struct ArrivingMessage {
    /// Its number in the trace.
    pub id: u64,
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// Its bytes.
    pub frame: Buffer,
}

/// A world with its scene, and the plan of what was done to it.
pub struct LiveRun {
    world: World,
    scene: Box<dyn Scene>,
    plan: Plan,
    trace: Memory,
}

/// What a [`LiveRun`] leaves.
pub struct LiveRecord {
    /// The plan, which ends with the last instant of the run.
    pub plan: Plan,
    /// The trace, which has a verdict only if the run has failed.
    pub trace: Vec<u8>,
    /// Whether the run has failed.
    pub is_broken: bool,
}

/// Runs a script, and returns the message and the place of its panic. Those of processes within it remain verdicts.
pub fn catch_script(script: impl FnOnce()) -> Result<(), String> {
    catch(script).map_err(|panic| panic.text)
}

impl LiveRun {
    /// Runs the first instant of a plan without faults.
    pub fn begin(seed: u64, mut plan: Plan, scene: Box<dyn Scene>) -> Self {
        plan.schedule.end = LONGEST;
        let mut run = LiveRun { world: World::new(), scene, plan: plan.clone(), trace: Memory::default() };
        run.execute(|world, scene, _| world.reset(seed, &plan.schedule, scene));
        run.complete(0);
        run
    }

    /// Runs a part of the world, unless the run is over. A panic in it is the verdict.
    fn execute(&mut self, work: impl FnOnce(&mut World, &mut dyn Scene, &mut Memory)) {
        let LiveRun { world, scene, trace, .. } = self;
        if !world.has_ended()
            && let Err(panic) = catch(|| hosted(&mut **scene, |scene| work(world, scene, trace)))
        {
            world.cx.panicked(*panic);
        }
    }

    /// Returns the world.
    pub fn world(&self) -> &World {
        &self.world
    }

    /// Whether a failure has ended the run.
    pub fn is_over(&self) -> bool {
        self.world.has_ended()
    }

    /// Returns the time of the next event.
    pub fn next_instant(&self) -> Option<Nanos> {
        self.world.cx.timeline.first().map(|first| first.at())
    }

    /// Returns the messages that arrive at a time, before which no event may be due.
    pub fn arrivals(&self, at: Nanos) -> Vec<ArrivingMessage> {
        let due = self.world.cx.timeline.due_at(at).into_iter();
        due.filter_map(|event| {
            let QueuedEvent::Deliver(message) = event else { return None };
            let is_blocked = self.world.network.is_blocked(message.from.into(), message.to.into(), at);
            (!is_blocked).then(|| ArrivingMessage {
                id: message.id,
                from: NodeId(message.from),
                to: NodeId(message.to),
                frame: message.frame.clone(),
            })
        })
        .collect()
    }

    /// Whether a client has a connection to a node that is broken, and has not received that yet.
    pub fn has_broken_connection(&self, client: ClientId, node: NodeId) -> bool {
        self.world.clients.has_broken_connection(client.0.into(), node.0.into())
    }

    /// Checks that the world can execute a fault.
    pub fn check(&self, fault: &Fault) -> Result<(), String> {
        self.plan.schedule.check_fault(fault)
    }

    /// Injects a fault before the events of the next instant. Returns false if the scene does not tolerate it.
    pub fn inject(&mut self, at: Nanos, fault: Fault) -> bool {
        let is_step = matches!(fault.effect(), Some(StrikeEffect::Directed(_)));
        let records = self.world.cx.trace.records();
        self.plan.schedule.faults.push(Timed::new(at, fault.clone()));
        self.execute(|world, scene, trace| {
            world.cx.timeline.idle_until(at);
            world.inject(fault, scene, trace);
        });
        is_step || self.world.cx.trace.records() > records
    }

    /// Runs the events up to and including an instant.
    pub fn complete(&mut self, at: Nanos) {
        self.execute(|world, scene, trace| world.run_until(Instant::from_nanos(at), scene, trace));
    }

    /// Abandons the run, without its final check.
    pub fn into_record(self) -> LiveRecord {
        let LiveRun { mut world, mut scene, mut plan, mut trace } = self;
        plan.schedule.end = world.cx.now().max(1);
        let is_broken = world.has_ended();
        if is_broken {
            world.finish(&mut *scene, &mut trace);
        } else {
            let _ = world.cx.trace.flush(&mut trace);
        }
        LiveRecord { plan, trace: trace.0, is_broken }
    }
}

impl World {
    pub(super) fn execute_step(
        &mut self,
        number: u32,
        node: NodeId,
        step: &DirectedStep,
        scene: &mut dyn Scene,
    ) {
        match step {
            DirectedStep::Cut { sides: [near, far], is_one_way } => {
                let links = near.iter().flat_map(|&from| far.iter().map(move |&to| (from, to)));
                let reversed = links.clone().map(|(from, to)| (to, from)).filter(|_| !is_one_way);
                for (from, to) in links.chain(reversed) {
                    self.faults.begin(number, 0, Fault::Sever { from, to, lasts: LONGEST }, &mut self.cx);
                }
                self.network.apply_faults(&mut self.faults, &mut self.cx);
            }
            DirectedStep::Reconnect => {
                for cut in 0..number {
                    let is_step = matches!(self.faults.get(cut).effect(), Some(StrikeEffect::Directed(_)));
                    if is_step && self.faults.expire(cut) > 0 {
                        self.fault_ends(cut, scene);
                    }
                }
            }
            DirectedStep::LoseUnsynced => self.storage.prepare_crash(node.0.into(), CrashSeverity::Power),
            DirectedStep::Request { client, sequence, bytes, .. } => {
                // Pictures need a turn to which the request belongs.
                self.cx.trace.client_timer(self.cx.now(), *client, 0);
                let bytes = from_hex(bytes).unwrap_or_default().into();
                self.request(ClientId(*client), node, SessionId::NONE, *sequence, bytes);
            }
            &DirectedStep::Hold { from, message, .. } => {
                self.network.detain(from.into(), node.0.into(), message)
            }
            &DirectedStep::Release { message, is_dropped, .. } => {
                self.network.release(message, is_dropped, &mut self.cx)
            }
            &DirectedStep::Duplicate { message, .. } => self.network.duplicate(message, &mut self.cx),
            DirectedStep::Forge { .. } => {
                self.command(node.0.into(), Buffer::copy_from(DirectedStep::FORGE_COMMAND), scene)
            }
            DirectedStep::Fail { what } => self.cx.violate(DirectedStep::violation(what)),
        }
    }
}
