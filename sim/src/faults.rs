//! The faults of a run, and what those that last require of each part. They strike in `world/strike.rs`.
//!
//! A fault that lasts is kept in a list until it ends. The state of links, clocks, nodes and devices is a function of
//! that list and is recomputed whenever the list changes, so that overlapping faults need no rules of their own: a
//! link is cut while any cut is active, a node is paused while any pause is active, and of two values the later
//! fault's applies.
//!
//! `docs/simulating/faults.md` lists the faults for users. The sections below add the details.
//!
//! # Timing
//!
//! Every draw depends only on the seed and on what it decides, so removing one fault leaves all other draws as they
//! were. Faults are injected before the other events of their instant, but after the first start. At time zero, the
//! conditions of a `Protocol`'s links and disks, its Byzantine nodes, and a crash within a first turn take effect
//! before that start.
//!
//! The target `"focus"` is the leader, or node 0 if there is none. For a `Protocol` with `tolerates`, it is the member
//! that has lately sent most.
//!
//! # The network
//!
//! `tail` makes a message up to `tail_max` late, and `reordering` up to three times `latency_max`. `corruption` flips
//! up to three bits, or cuts the end off. A `partition` replaces an earlier one, and an endpoint in no group is alone.
//! `starve` spares streams.
//!
//! The network never invents a message, delivers a third copy, or damages the sender, the group or the kind of a
//! message. The connection of a protocol's client keeps its order and its bytes, but loses data silently at a cut. When
//! its node crashes, the client is notified one latency later.
//!
//! # Processes and clocks
//!
//! In a `pause` with `sampled`, the first input keeps the clock reading of its arrival. `terminate` sends a program its
//! stop signal. `drift` changes the rate up to a thousandfold.
//!
//! The `cut` places a crash between two turns (`"now"`), or within the next turn that allows it:
//! `{ after-output = K }`, after a `"drawn"` number of outputs, `"after-write"`, or so that a power loss will `"tear"`
//! a write. Another crash of that node cancels one that still waits.
//!
//! The monotonic clock never steps back, even in a restart. A perfect wall clock begins at 2026-01-01T00:00:00Z. Timers
//! follow their node's monotonic clock, and a protocol's clients have true time.
//!
//! The world itself reports the violations `panic`, `livelock` (100,000 turns while no time passes), `storm`, `storage`
//! (a breach of the rules of `seedfast-boundary`, or more than 128 operations in flight), `boundary` (a frame above
//! `frame_limit`) and `schedule`.
//!
//! # Devices
//!
//! Each crash draws the share of unsynced sectors that survives: none, 10, 50 or 90 %, or all. At most 1,024 writes are
//! volatile at once, and then the oldest becomes durable. A fault of a disk can name a `device`. After `fail-sync`,
//! each sector is durable, lost, or lost but still readable. `rot` flips 1 to 64 bits in each block.
//!
//! A `place` is `{ drawn = BLOCKS }` or `{ range = { at = OFFSET, length = BYTES } }`. For all devices of a node,
//! `disk-degrade` sets another `disk` while it `lasts`, and `lose-devices` cuts the power and replaces them, with an
//! optional `restart_after`.
//!
//! On NVM, a crash can fall between any two stores, flushes and fences, which fail only for poison. At most 4,096 lines
//! hold pending stores. `caches` selects what a power loss leaves of them: any stored value in each 8-byte word
//! (`"relaxed-8"`, the default), a prefix of the stores to each 64-byte line (`"px86"`, as x86 guarantees), or
//! everything (`"eadr"`). A lasting `unreadable` poisons whole pages (`disk/poison.rs`).
//!
//! Damage affects only durable blocks that no write is changing. The field `atlas` of `disk` restricts it:
//!
//! | `atlas` | damage may affect |
//! |---|---|
//! | `minority`, the default | a minority of the nodes in one run (so none, if a protocol has only one or two), and only where `Scene::may_damage` allows it |
//! | `everybody` | any node, where the scene allows it |
//! | `off` | anything |
//!
//! # Impairments and the heal
//!
//! `impair` breaks its `target` while clients continue with the others. It outlasts the heal, for the rest of the run
//! unless it has `lasts`. Its `how` is `"down"`, `"cannot-send"`, `"cannot-receive"`, `{ cannot-receive-from = N }`,
//! `{ cut-off-from = N }`, `"devices-hang"`, `{ devices-slow = FACTOR }` or
//! `{ far-away = { latency = TIME, throttle = RATE } }`.
//!
//! `heal` ends all other faults, cancels those that wait, starts every node that is down, and sets the clocks to true
//! speed. Links and disks keep their latencies, but no longer fail. Damage stays. A process that halts afterwards in
//! the same incarnation is restarted, because an earlier error may have reached it only then.

use crate::context::{QueuedEvent, WorldContext};
use crate::schedule::{Disk, Fault, Impairment, Network, Target};

/// A fault that lasts.
#[derive(Debug)]
struct Active {
    number: u32,
    target: usize,
    since: u64,
    fault: Fault,
    /// Whether it stands for a stall of the devices, which no [`Fault`] expresses.
    is_stall: bool,
}

/// What the active faults require of a node.
#[derive(Default)]
pub(crate) struct NodeCondition {
    pub(crate) paused: bool,
    /// Duration of a turn, in nanoseconds.
    pub(crate) slow: u64,
    pub(crate) frozen: bool,
    pub(crate) kept_down: bool,
}

/// What the active faults require of a node's devices.
#[derive(Default)]
pub(crate) struct DeviceCondition {
    pub(crate) disk: Disk,
    /// Bit `d` is set while device `d` is full.
    pub(crate) full: u64,
    /// Whether the devices hang, so that no storage operation makes progress.
    pub(crate) hangs: bool,
}

/// What the active faults require of a directed link.
pub(crate) struct LinkCondition {
    pub(crate) network: Network,
    pub(crate) cut: bool,
    pub(crate) clogged: bool,
    pub(crate) flapping: bool,
}

/// The links on which a fault acts.
#[derive(Clone, Copy)]
pub(crate) enum AffectedLinks {
    One { from: usize, to: usize },
    OfEndpoint(usize),
    All,
}

impl Active {
    fn links(&self) -> Option<AffectedLinks> {
        Some(match self.fault {
            Fault::Sever { from, to, .. }
            | Fault::Flap { from, to, .. }
            | Fault::Clog { from, to, .. }
            | Fault::Degrade { from: Some(from), to: Some(to), .. } => {
                AffectedLinks::One { from: from.into(), to: to.into() }
            }
            Fault::Degrade { from: Some(end), .. } | Fault::Degrade { to: Some(end), .. } => {
                AffectedLinks::OfEndpoint(end.into())
            }
            Fault::Isolate { .. } | Fault::Impair { .. } => AffectedLinks::OfEndpoint(self.target),
            Fault::Partition { .. } | Fault::Degrade { .. } => AffectedLinks::All,
            _ => return None,
        })
    }
}

/// A directed link that is cut in every other period, beginning with the first.
pub(crate) struct FlappingLink {
    ends: (usize, usize),
    since: u64,
    period: u64,
}

impl FlappingLink {
    pub(crate) fn cuts(&self, from: usize, to: usize, now: u64) -> bool {
        self.ends == (from, to) && ((now - self.since) / self.period.max(1)).is_multiple_of(2)
    }
}

/// The faults of a run by their numbers, and those that are active in the order in which they began.
#[derive(Default)]
pub(crate) struct FaultTable {
    faults: Vec<Fault>,
    active: Vec<Active>,
    /// The links of each fault that has begun or ended since the network was updated.
    link_changes: Vec<AffectedLinks>,
    heals: u32,
    /// Whether the scene may have a strike to release, or a request for a quiet stretch.
    pub(crate) polls_scene: bool,
}

impl FaultTable {
    pub(crate) fn clear(&mut self) {
        self.faults.clear();
        self.active.clear();
        self.link_changes.clear();
        self.heals = 0;
        self.polls_scene = false;
    }

    /// Returns how often all faults have ended. That cancels the strikes whose delay was running.
    pub(crate) fn heals(&self) -> u32 {
        self.heals
    }

    /// Adds a fault that has not struck yet, and returns its number.
    pub(crate) fn add(&mut self, fault: Fault) -> u32 {
        self.faults.push(fault);
        self.faults.len() as u32 - 1
    }

    pub(crate) fn get(&self, number: u32) -> &Fault {
        &self.faults[number as usize]
    }

    /// Makes a fault active and queues its end. A partition replaces the former one.
    pub(crate) fn begin(&mut self, number: u32, target: usize, fault: Fault, cx: &mut WorldContext) {
        if let Fault::Partition { .. } = fault {
            self.active.retain(|active| !matches!(active.fault, Fault::Partition { .. }));
        }
        if let Some(lasts) = fault.lasts() {
            cx.timeline.push(cx.now().saturating_add(lasts), QueuedEvent::FaultEnd(number));
        }
        let active = Active { number, target, since: cx.now(), fault, is_stall: false };
        self.link_changes.extend(active.links());
        self.active.push(active);
    }

    /// Stalls the devices of a node. Unlike an impairment, that ends with the heal.
    pub(crate) fn begin_stall(&mut self, number: u32, node: u8, lasts: u64, cx: &mut WorldContext) {
        let fault = Fault::DiskDegrade { target: Target::Node(node), disk: Disk::default(), lasts };
        cx.timeline.push(cx.now().saturating_add(lasts), QueuedEvent::FaultEnd(number));
        self.active.push(Active { number, target: node.into(), since: cx.now(), fault, is_stall: true });
    }

    pub(crate) fn is_stalled(&self, n: usize) -> bool {
        self.active.iter().any(|active| active.is_stall && active.target == n)
    }

    /// Ends a fault and returns it with its target, unless it is no longer active.
    pub(crate) fn end(&mut self, number: u32, cx: &mut WorldContext) -> Option<(usize, Fault)> {
        // The faults of a strike share its number.
        let is_due = |active: &Active| {
            active.number == number
                && active.fault.lasts().is_some_and(|lasts| cx.now() - active.since >= lasts)
        };
        let ended = self.active.remove(self.active.iter().position(is_due)?);
        self.link_changes.extend(ended.links());
        if matches!(ended.fault, Fault::Sever { .. }) {
            // A split may have cut hundreds of links, which return together.
            let cuts = self
                .active
                .extract_if(.., |active| is_due(active) && matches!(active.fault, Fault::Sever { .. }));
            self.link_changes.extend(cuts.filter_map(|cut| cut.links()));
        }
        if self.active.iter().all(|active| active.number != number) {
            cx.trace.fault_ended(cx.now(), number);
        }
        Some((ended.target, ended.fault))
    }

    /// Makes the active faults of a strike due to [end](Self::end), and returns how many there are.
    pub(crate) fn expire(&mut self, number: u32) -> usize {
        let mut count = 0;
        let own = self.active.iter_mut().filter(|active| active.number == number);
        for lasts in own.filter_map(|active| active.fault.lasts_mut()) {
            *lasts = 0;
            count += 1;
        }
        count
    }

    /// Ends all faults except impairments.
    pub(crate) fn heal(&mut self) {
        self.heals += 1;
        self.link_changes.push(AffectedLinks::All);
        self.active.retain(|active| matches!(active.fault, Fault::Impair { .. }));
    }

    fn active_on(&self, n: usize) -> impl Iterator<Item = &Fault> {
        self.active
            .iter()
            .filter(move |active| active.target == n && !active.is_stall)
            .map(|active| &active.fault)
    }

    pub(crate) fn is_impaired(&self, n: usize) -> bool {
        self.active_on(n).any(|fault| matches!(fault, Fault::Impair { .. }))
    }

    pub(crate) fn node_condition(&self, n: usize) -> NodeCondition {
        let mut condition = NodeCondition::default();
        for fault in self.active_on(n) {
            match *fault {
                Fault::Pause { .. } => condition.paused = true,
                Fault::Slow { turn, .. } => condition.slow = turn,
                Fault::Freeze { .. } => condition.frozen = true,
                Fault::Impair { how: Impairment::Down, .. } => condition.kept_down = true,
                _ => {}
            }
        }
        condition
    }

    /// The condition of the devices of `n`, which behave like `base` without faults.
    pub(crate) fn device_condition(&self, n: usize, base: Disk) -> DeviceCondition {
        let hangs = self.active.iter().any(|active| active.target == n && active.is_stall);
        let mut condition = DeviceCondition { disk: base, full: 0, hangs };
        for fault in self.active_on(n) {
            match *fault {
                Fault::DiskDegrade { disk, .. } => condition.disk = disk,
                Fault::DiskFull { device, .. } => {
                    condition.full |= 1u64.checked_shl(u32::from(device)).unwrap_or_default();
                }
                Fault::Impair { how: Impairment::DevicesHang, .. } => condition.hangs = true,
                Fault::Impair { how: Impairment::DevicesSlow(times), .. } => {
                    condition.disk = base.slower(times)
                }
                _ => {}
            }
        }
        condition
    }

    /// The condition of a link that behaves like `network` without faults. Endpoints from `node_count` on are clients.
    #[inline]
    pub(crate) fn link_condition(
        &self,
        from: usize,
        to: usize,
        node_count: usize,
        mut network: Network,
    ) -> LinkCondition {
        let (mut cut, mut clogged, mut flapping) = (false, false, false);
        for active in &self.active {
            let is = |a: u8, b: u8| usize::from(a) == from && usize::from(b) == to;
            match &active.fault {
                Fault::Partition { groups, .. } => cut |= separates(groups, from, to),
                Fault::Isolate { clients_too, .. } => {
                    let touches = active.target == from || active.target == to;
                    let client = from.max(to) >= node_count;
                    cut |= touches && (*clients_too || !client);
                }
                Fault::Sever { from, to, .. } => cut |= is(*from, *to),
                Fault::Flap { from, to, .. } => flapping |= is(*from, *to),
                Fault::Clog { from, to, .. } => clogged |= is(*from, *to),
                Fault::Degrade { from: a, to: b, network: degraded, .. }
                    if a.is_none_or(|a| usize::from(a) == from) && b.is_none_or(|b| usize::from(b) == to) =>
                {
                    network = *degraded;
                }
                Fault::Impair { how, .. } if from.max(to) < node_count => match *how {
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
        LinkCondition { network, cut, clogged, flapping }
    }

    pub(crate) fn take_link_changes(&mut self) -> Vec<AffectedLinks> {
        std::mem::take(&mut self.link_changes)
    }

    pub(crate) fn flapping(&self) -> impl Iterator<Item = FlappingLink> {
        self.active.iter().filter_map(|active| match active.fault {
            Fault::Flap { from, to, period, .. } => {
                Some(FlappingLink { ends: (from.into(), to.into()), since: active.since, period })
            }
            _ => None,
        })
    }

    /// The kinds of messages that are lost, each with the only node to which that applies, if there is one.
    pub(crate) fn starved(&self) -> impl Iterator<Item = (u8, Option<u8>)> {
        self.active.iter().filter_map(|active| match active.fault {
            Fault::Starve { message, to, .. } => Some((message, to)),
            _ => None,
        })
    }
}

/// Whether a partition separates two endpoints; an endpoint in no group is alone.
fn separates(groups: &[Vec<u8>], a: usize, b: usize) -> bool {
    let group = |endpoint: usize| groups.iter().position(|group| group.contains(&(endpoint as u8)));
    a != b && (group(a).is_none() || group(a) != group(b))
}
