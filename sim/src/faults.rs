//! How faults strike, last and end. `docs/simulating/faults.md` states the model of each fault for users.
//!
//! A fault that lasts is kept in a list until it ends. The state of links, clocks, nodes and devices is a function of
//! that list and is recomputed whenever the list changes, so that overlapping faults need no rules of their own: a
//! link is cut while any cut is active, a node is paused while any pause is active, and of two values the later
//! fault's applies.

use crate::effects::Effect;
use crate::event::QueuedEvent;
use crate::node::{PendingCrash, unseen};
use crate::scene::Scene;
use crate::schedule::{Cut, Fault, Impairment, Loss, Network, Target};
use crate::world::World;
use seedfast_boundary::{Buffer, Incarnation, Instant, Kind, NodeId};

/// A fault that lasts.
#[derive(Debug)]
pub(crate) struct Active {
    number: u32,
    target: usize,
    since: u64,
    fault: Fault,
}

impl World {
    fn resolve_target(&self, target: Target, scene: &dyn Scene) -> usize {
        let node = match target {
            Target::Node(node) => node,
            Target::Focus => scene.focus().unwrap_or_default().0,
        };
        if usize::from(node) < self.node_count { usize::from(node) } else { 0 }
    }

    /// Makes a fault strike.
    #[cold]
    pub(crate) fn inject_fault(&mut self, number: u32, scene: &mut dyn Scene) {
        let fault = self.faults[number as usize].clone();
        let target = fault.target().map(|target| self.resolve_target(target, scene));
        self.trace.fault(self.now, number, target.map_or(255, |n| n as u8), &fault.to_string());
        let n = target.unwrap_or_default();
        match &fault {
            Fault::Crash { loss, cut: Cut::Now, restart_after, .. } => {
                self.crash(n, *loss, *restart_after, 0, scene);
            }
            Fault::Crash { loss, cut, restart_after, .. } => {
                if self.nodes[n].process.is_some() {
                    let pending = PendingCrash { cut: *cut, loss: *loss, restart_after: *restart_after };
                    self.nodes[n].pending_crash = Some(pending);
                } else {
                    self.crash(n, *loss, *restart_after, 0, scene);
                }
            }
            Fault::Restart { node } => self.start(usize::from(*node), scene),
            Fault::Drift { drift, .. } => {
                self.nodes[n].clock.drift(self.now, *drift);
                self.nodes[n].unseen |= unseen::DRIFT;
                self.rearm(n);
            }
            Fault::Step { by, .. } => {
                self.nodes[n].clock.step(*by);
                self.nodes[n].unseen |= unseen::STEP;
            }
            Fault::Control { command, .. } => self.command(n, Buffer::copy_from(command.as_bytes()), scene),
            Fault::Heal => self.heal(scene),
            Fault::Impair { how, .. } => self.impair(number, n, *how, fault, scene),
            Fault::Pause { .. }
            | Fault::Slow { .. }
            | Fault::Partition { .. }
            | Fault::Isolate { .. }
            | Fault::Sever { .. }
            | Fault::Flap { .. }
            | Fault::Clog { .. }
            | Fault::Degrade { .. }
            | Fault::Starve { .. }
            | Fault::Freeze { .. }
            | Fault::DiskDegrade { .. }
            | Fault::DiskFull { .. } => self.begin(number, n, fault),
            Fault::FailSync { .. }
            | Fault::FailWrite { .. }
            | Fault::LoseWrite { .. }
            | Fault::Misdirect { .. }
            | Fault::Unreadable { .. }
            | Fault::Rot { .. }
            | Fault::LoseDevices { .. } => self.inject_device_fault(n, &fault, scene),
        }
    }

    fn begin(&mut self, number: u32, target: usize, fault: Fault) {
        if let Fault::Partition { .. } = fault {
            self.active.retain(|active| !matches!(active.fault, Fault::Partition { .. }));
        }
        if let Fault::Pause { sampled: true, .. } = fault
            && !self.nodes[target].paused
        {
            // The input must have been harvested before the clock is sampled. An input that already waits has been
            // harvested; any other is harvested when it arrives.
            let node = &mut self.nodes[target];
            if node.inbox.is_empty() {
                node.sampling = true;
            } else {
                node.stale = Some(node.clock.read(self.now));
            }
        }
        if let Fault::Freeze { .. } = fault {
            self.nodes[target].unseen |= unseen::FREEZE;
        }
        if let Some(lasts) = fault.lasts() {
            self.queue.push(self.now.saturating_add(lasts), QueuedEvent::FaultEnd(number));
        }
        let touched = Touched::by(&fault);
        self.active.push(Active { number, target, since: self.now, fault });
        self.recompute(touched, target);
    }

    /// Ends a fault that lasted, unless it was replaced or healed before.
    #[cold]
    pub(crate) fn fault_ends(&mut self, number: u32, scene: &mut dyn Scene) {
        let Some(index) = self.active.iter().position(|active| active.number == number) else { return };
        let ended = self.active.remove(index);
        self.trace.fault_ended(self.now, number);
        self.recompute(Touched::by(&ended.fault), ended.target);
        if let Fault::Impair { how, .. } = ended.fault {
            self.impairment_ends(ended.target, how, scene);
        }
        self.serve(ended.target, scene);
    }

    /// Begins the impairment of a node, while the other nodes continue without it.
    fn impair(&mut self, number: u32, n: usize, how: Impairment, fault: Fault, scene: &mut dyn Scene) {
        self.begin(number, n, fault);
        scene.impaired(Instant::from_nanos(self.now), NodeId(n as u8), true);
        if how == Impairment::Down {
            self.crash(n, Loss::Process, None, 0, scene);
        }
    }

    fn impairment_ends(&mut self, n: usize, how: Impairment, scene: &mut dyn Scene) {
        let is = |active: &Active| active.target == n && matches!(active.fault, Fault::Impair { .. });
        if !self.active.iter().any(is) {
            scene.impaired(Instant::from_nanos(self.now), NodeId(n as u8), false);
        }
        if how == Impairment::Down {
            self.start(n, scene);
        }
    }

    /// Ends all faults except impairments, which outlast the heal.
    fn heal(&mut self, scene: &mut dyn Scene) {
        self.active.retain(|active| matches!(active.fault, Fault::Impair { .. }));
        self.network.loss = 0;
        self.rdma.failure = 0;
        self.network.duplication = 0;
        self.network.corruption = 0;
        self.disk = self.disk.sound();
        self.recompute(Touched::Links, 0);
        for n in 0..self.node_count {
            self.recompute(Touched::Node, n);
            self.nodes[n].clock.drift(self.now, 0);
            self.rearm(n);
            self.nodes[n].pending_crash = None;
            let node = &mut self.nodes[n];
            node.incarnation_at_heal = node.process.is_some().then_some(node.incarnation);
            self.nodes[n].devices().iter_mut().for_each(|device| device.end_transient_errors());
        }
        scene.healed(Instant::from_nanos(self.now));
        self.moved = true;
        for n in 0..self.node_count {
            self.start(n, scene);
            self.serve(n, scene);
        }
    }

    /// Crashes a node now. On a node that is already down only a loss of power has an effect, namely on its caches.
    pub(crate) fn crash(
        &mut self,
        n: usize,
        loss: Loss,
        restart_after: Option<u64>,
        dropped: u32,
        scene: &mut dyn Scene,
    ) {
        let was_up = self.nodes[n].process.is_some();
        let incarnation = self.nodes[n].incarnation;
        if was_up {
            self.trace.down(self.now, n as u8, incarnation, loss == Loss::Power, dropped);
            self.effects.count(match loss {
                Loss::Process => Effect::Crash,
                Loss::Power => Effect::PowerLoss,
            });
            if incarnation > 1 && !self.nodes[n].has_sent {
                self.effects.count(Effect::CrashInRecovery);
            }
            self.break_connections(n);
            self.nodes[n].end_incarnation();
        }
        match loss {
            Loss::Process if was_up => self.orphan_storage(n),
            Loss::Process => {}
            Loss::Power => {
                self.lose_power(n);
                scene.power_lost(NodeId(n as u8));
            }
        }
        self.nodes[n].tear = None;
        if was_up {
            scene.lifecycle(Instant::from_nanos(self.now), NodeId(n as u8), Incarnation(incarnation), false);
            self.moved = true;
        }
        if let Some(after) = restart_after {
            self.queue
                .push(self.now.saturating_add(after), QueuedEvent::Restart { node: n as u8, incarnation });
        }
    }

    fn recompute(&mut self, touched: Touched, n: usize) {
        match touched {
            Touched::Links => self.recompute_links(),
            Touched::Node => self.recompute_node(n),
            Touched::Both => {
                self.recompute_links();
                self.recompute_node(n);
            }
        }
    }

    /// Recomputes pauses, slow turns, the frozen clock and the devices of one node.
    fn recompute_node(&mut self, n: usize) {
        let (mut paused, mut slow, mut frozen) = (false, 0, false);
        let (mut disk, mut full) = (self.disk, 0);
        let (mut kept_down, mut hangs) = (false, false);
        for active in self.active.iter().filter(|active| active.target == n) {
            match &active.fault {
                Fault::Pause { .. } => paused = true,
                Fault::Slow { turn, .. } => slow = *turn,
                Fault::Freeze { .. } => frozen = true,
                Fault::DiskDegrade { disk: degraded, .. } => disk = *degraded,
                Fault::DiskFull { device, .. } => {
                    full |= 1u64.checked_shl(u32::from(*device)).unwrap_or_default()
                }
                Fault::Impair { how, .. } => match how {
                    Impairment::Down => kept_down = true,
                    Impairment::DevicesHang => hangs = true,
                    Impairment::DevicesSlow(times) => disk = self.disk.slower(*times),
                    _ => {}
                },
                _ => {}
            }
        }
        let node = &mut self.nodes[n];
        (node.paused, node.slow, node.disk, node.full) = (paused, slow, disk, full);
        (node.kept_down, node.hangs) = (kept_down, hangs);
        node.sampling &= paused;
        node.clock.freeze(self.now, frozen);
        self.rearm(n);
        if !hangs {
            self.resume_storage(n);
        }
    }

    fn recompute_links(&mut self) {
        let endpoints = self.endpoints();
        self.starving = self.active.iter().any(|active| matches!(active.fault, Fault::Starve { .. }));
        for from in 0..endpoints {
            for to in 0..endpoints {
                let mut network: Network = self.network;
                let (mut cut, mut clogged, mut flapping) = (false, false, false);
                for active in &self.active {
                    let is = |a: u8, b: u8| usize::from(a) == from && usize::from(b) == to;
                    match &active.fault {
                        Fault::Partition { groups, .. } => cut |= separates(groups, from, to),
                        Fault::Isolate { clients_too, .. } => {
                            let touches = active.target == from || active.target == to;
                            let client = from.max(to) >= self.node_count;
                            cut |= touches && (*clients_too || !client);
                        }
                        Fault::Sever { from, to, .. } => cut |= is(*from, *to),
                        Fault::Flap { from, to, .. } => flapping |= is(*from, *to),
                        Fault::Clog { from, to, .. } => clogged |= is(*from, *to),
                        Fault::Degrade { from: a, to: b, network: degraded, .. }
                            if a.is_none_or(|a| usize::from(a) == from)
                                && b.is_none_or(|b| usize::from(b) == to) =>
                        {
                            network = *degraded;
                        }
                        Fault::Impair { how, .. } if from.max(to) < self.node_count => match *how {
                            Impairment::CannotSend => cut |= active.target == from,
                            Impairment::CannotReceive => cut |= active.target == to,
                            Impairment::CannotReceiveFrom(node) => {
                                cut |= active.target == to && usize::from(node) == from;
                            }
                            Impairment::CutOffFrom(node) => {
                                let ends = [active.target, usize::from(node)];
                                cut |= ends == [from, to] || ends == [to, from];
                            }
                            Impairment::FarAway { latency, throttle }
                                if active.target == from || active.target == to =>
                            {
                                let (latency_min, latency_max) = (latency, latency);
                                network = Network { latency_min, latency_max, throttle, ..network };
                            }
                            _ => {}
                        },
                        _ => {}
                    }
                }
                let link = &mut self.links[from * endpoints + to];
                link.configure(&network);
                (link.cut, link.clogged, link.flapping) = (cut, clogged, flapping);
                link.is_faulty = cut | clogged | flapping;
            }
        }
        self.unclog();
    }

    /// Releases, in order, the messages held by links that are no longer clogged.
    fn unclog(&mut self) {
        let links = &self.links;
        let freed: Vec<(usize, QueuedEvent)> =
            self.held.extract_if(.., |(link, _)| !links[*link].clogged).collect();
        for (_, event) in freed {
            self.queue.push(self.now, event);
        }
    }

    /// Whether a directed link is cut at this moment.
    pub(crate) fn is_cut(&self, from: usize, to: usize) -> bool {
        let link = &self.links[self.link(from, to)];
        link.cut
            || link.flapping
                && self.active.iter().any(|active| match active.fault {
                    Fault::Flap { from: a, to: b, period, .. } => {
                        (usize::from(a), usize::from(b)) == (from, to)
                            && ((self.now - active.since) / period.max(1)).is_multiple_of(2)
                    }
                    _ => false,
                })
    }

    /// Whether a message of this kind to this node is lost.
    pub(crate) fn is_starved(&self, to: usize, kind: Kind) -> bool {
        self.active.iter().any(|active| match active.fault {
            Fault::Starve { message, to: only, .. } => {
                message == kind.0 && only.is_none_or(|only| usize::from(only) == to)
            }
            _ => false,
        })
    }
}

/// What has to be recomputed when a fault begins or ends.
#[derive(Clone, Copy)]
enum Touched {
    Links,
    Node,
    Both,
}

impl Touched {
    fn by(fault: &Fault) -> Self {
        match fault {
            Fault::Pause { .. }
            | Fault::Slow { .. }
            | Fault::Freeze { .. }
            | Fault::DiskDegrade { .. }
            | Fault::DiskFull { .. } => Touched::Node,
            Fault::Impair { .. } => Touched::Both,
            _ => Touched::Links,
        }
    }
}

/// Whether a partition separates two endpoints; an endpoint in no group is alone.
fn separates(groups: &[Vec<u8>], a: usize, b: usize) -> bool {
    let group = |endpoint: usize| groups.iter().position(|group| group.contains(&(endpoint as u8)));
    a != b && (group(a).is_none() || group(a) != group(b))
}
