//! The shapes of faults, and the faults of each shape around one node.

use super::{HostKind, RuleSurface};
use crate::sampler::generic::FaultFamily;
use crate::sampler::{Draw, MICRO, MILLI, SECOND, environment};
use seedfast_sim::strike::{FileFault, ResetPoint, StrikeEffect};
use seedfast_sim::{Cut, Disk, EffectKind, Fault, Loss, Nanos, Network, Place, Target};

/// The most that a slow thread loses, in milliseconds: more than tests sleep, and less than their timeouts.
const THREAD_DELAYS: [u64; 4] = [50, 250, 1_000, 1_000];
/// The bounds on the requests or replies that a reset skips, up to the length of a long transaction.
const MOST_SKIPS: [u64; 4] = [0, 3, 7, 15];
/// The number of connections among which a reset at once selects, which covers a usual pool.
const CONNECTION_CHOICES: u64 = 16;

/// Whether a rule can give a shape a duration.
enum ShapeSpan {
    Instant,
    Lasting,
}

/// The nodes that can have a shape.
enum ShapeHosts {
    All,
    Programs,
}

macro_rules! shapes {
    ($($(#[$doc:meta])* $shape:ident $name:literal $family:ident $weight:literal $span:ident $hosts:ident,)*) => {
        /// One fault within a [`FaultFamily`].
        ///
        /// ```
        /// # use seedfast_harness::{rules::FaultShape, sampler::generic::FaultFamily};
        /// assert_eq!(FaultShape::Minority.family(), FaultFamily::Partitions);
        /// ```
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum FaultShape { $($(#[$doc])* $shape,)* }

        impl FaultShape {
            /// All shapes, after their names in a cluster file.
            pub const NAMED: &[(&str, FaultShape)] = &[$(($name, Self::$shape),)*];

            /// Returns its family. Resets and slow threads are spared with theirs, but not drawn with it.
            pub fn family(self) -> FaultFamily {
                match self { $(Self::$shape => FaultFamily::$family,)* }
            }

            /// Returns how often it is drawn, relative to the others of its family.
            pub(super) fn weight(self) -> usize {
                match self { $(Self::$shape => $weight,)* }
            }

            pub(super) fn has_duration(self) -> bool {
                match self { $(Self::$shape => matches!(ShapeSpan::$span, ShapeSpan::Lasting),)* }
            }

            /// Whether only programs have it. The families were released without these shapes, and keep their meaning.
            pub(super) fn is_of_programs(self) -> bool {
                match self { $(Self::$shape => matches!(ShapeHosts::$hosts, ShapeHosts::Programs),)* }
            }
        }
    };
}

shapes! {
    /// Messages are lost, duplicated, reordered or corrupted.
    LossyNetwork "lossy_network" Messages 3 Lasting All,
    /// Up to a third of the messages are late.
    SlowNetwork "slow_network" Messages 1 Lasting All,
    /// The node reaches no other.
    Isolation "isolation" Partitions 2 Lasting All,
    /// The servers form two halves, and each client is in one of them.
    Halves "halves" Partitions 2 Lasting All,
    /// The node is in a minority of the servers that keeps its clients.
    Minority "minority" Partitions 5 Lasting All,
    /// Two halves are connected only through one server.
    Bridge "bridge" Partitions 1 Lasting All,
    /// Each server reaches a different majority.
    Ring "ring" Partitions 1 Lasting All,
    /// One direction of a link is cut.
    OneWay "one_way" Partitions 2 Lasting All,
    /// One direction of a link holds its messages back.
    Clog "clog" Partitions 2 Lasting All,
    /// The process is killed.
    Kill "kill" Crashes 4 Lasting All,
    /// The processes of all targets are killed at once.
    KillAll "kill_all" Crashes 1 Lasting All,
    /// The process is killed at one of its next writes.
    KillInWrite "kill_in_write" Crashes 5 Instant All,
    /// The program is asked to end.
    Terminate "terminate" Crashes 1 Instant All,
    /// The node loses its power.
    PowerLoss "power_loss" PowerLosses 3 Lasting All,
    /// The node loses its power at one of its next writes.
    PowerLossInWrite "power_loss_in_write" PowerLosses 2 Instant All,
    /// All targets lose their power at once.
    Blackout "blackout" PowerLosses 2 Lasting All,
    /// The node is suspended.
    Pause "pause" Pauses 3 Lasting All,
    /// Each turn of the node takes up to 5 ms.
    Slowdown "slowdown" Pauses 1 Lasting All,
    /// The wall clock jumps by up to 100 s.
    ClockStep "clock_step" Clocks 3 Instant All,
    /// The clocks run up to 5 % faster or slower.
    ClockDrift "clock_drift" Clocks 1 Instant All,
    /// The disk is slow and stalls.
    SlowDisk "slow_disk" SlowDisks 1 Lasting All,
    /// The next write fails.
    FailedWrite "failed_write" DiskErrors 1 Instant All,
    /// The next sync fails.
    FailedSync "failed_sync" DiskErrors 1 Instant All,
    /// The disk is full.
    FullDisk "full_disk" DiskErrors 2 Lasting All,
    /// A stored bit flips.
    Damage "damage" DiskDamage 2 Instant All,
    /// A named file loses its end.
    Truncation "truncation" DiskDamage 1 Instant All,
    /// The next write never reaches the disk.
    LostWrite "lost_write" DiskDamage 1 Instant All,
    /// The next write goes to the wrong place.
    MisdirectedWrite "misdirected_write" DiskDamage 1 Instant All,
    /// One connection of a program is reset, while both ends keep running.
    Reset "reset" Messages 0 Instant Programs,
    /// A connection is reset before a request arrives.
    LostRequest "lost_request" Messages 0 Instant Programs,
    /// A connection is reset after a request has taken effect, and before its reply arrives.
    LostReply "lost_reply" Messages 0 Instant Programs,
    /// Each child process of a program, and each thread but the main one, loses up to a second.
    SlowThreads "slow_threads" Pauses 0 Lasting Programs,
}

impl FaultShape {
    /// Returns what it does to a named file, if it can strike one.
    pub(super) fn in_file(self, place: u32) -> Option<FileFault> {
        match self {
            // Programs sync their files in a fixed order, so the next one would always be the same.
            Self::FailedSync => Some(FileFault::FailedSync((place / 4) % (1 << (place % 4)))),
            Self::Damage => Some(FileFault::Damage(place)),
            Self::Truncation => Some(FileFault::Truncation(place)),
            _ => None,
        }
    }

    pub(super) fn is_reset(self) -> bool {
        matches!(self, Self::Reset | Self::LostRequest | Self::LostReply)
    }

    /// Whether it can draw such an effect. A new effect thus does not compile until it has its shape, or is said to have none.
    fn may_draw(self, effect: &StrikeEffect) -> bool {
        match EffectKind::from(effect) {
            EffectKind::Faults => true,
            EffectKind::Split | EffectKind::Ring => self.family() == FaultFamily::Partitions,
            EffectKind::Kill => self.family() == FaultFamily::Crashes,
            EffectKind::Reset => self.is_reset(),
            EffectKind::SlowThreads => self == Self::SlowThreads,
            // Triggers and the kinds of seeds draw these.
            EffectKind::Hold | EffectKind::Stall | EffectKind::Late | EffectKind::Triggers => false,
            // A rule, an operator or a test states these.
            EffectKind::File | EffectKind::Quiet | EffectKind::Wipe => false,
            EffectKind::Action | EffectKind::Operator | EffectKind::Directed => false,
            EffectKind::Upgrade | EffectKind::Byzantine | EffectKind::Lie => false,
            // A node asks for it.
            EffectKind::Branch => false,
        }
    }

    /// Whether it ends or suspends only its node, at once and for a given time, if its family does such a thing.
    pub(super) fn is_exact(self) -> bool {
        !matches!(
            self,
            Self::KillAll
                | Self::KillInWrite
                | Self::Terminate
                | Self::PowerLossInWrite
                | Self::Blackout
                | Self::Slowdown
        )
    }
}

/// A strike whose node and duration are drawn.
pub(super) struct StrikeSite<'a> {
    pub(super) surface: &'a RuleSurface<'a>,
    pub(super) node: u8,
    pub(super) lasts: Nanos,
    /// Whether a crash falls at once and lasts as long as was drawn.
    pub(super) is_exact: bool,
    /// Whether the rule names its targets.
    pub(super) is_aimed: bool,
    /// Whether the rule names its time or its moment.
    pub(super) is_timed: bool,
}

/// When the crash of a shape falls.
enum CrashMoment {
    Any,
    /// Mostly at once, so that several nodes crash together.
    Together,
    InWrite,
}

/// The shapes that cut links.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PartitionForm {
    Isolation,
    Halves,
    Minority,
    Bridge,
    Ring,
    OneWay,
    Clog,
}

fn one(fault: Fault) -> StrikeEffect {
    StrikeEffect::Faults(vec![fault])
}

pub(super) fn shuffle<T>(items: &mut [T], draw: &mut Draw) {
    for last in 1..items.len() {
        items.swap(last, draw.between(0, last as u64) as usize);
    }
}

impl StrikeSite<'_> {
    /// Draws the effect, unless the cluster is too small for it.
    pub(super) fn effect(&self, shape: FaultShape, draw: &mut Draw) -> Option<StrikeEffect> {
        self.draw(shape, draw)
            .inspect(|effect| debug_assert!(shape.may_draw(effect), "{shape:?} drew {effect:?}"))
    }

    fn draw(&self, shape: FaultShape, draw: &mut Draw) -> Option<StrikeEffect> {
        let target = Target::Node(self.node);
        let lasts = self.lasts;
        let device = 0;
        Some(one(match shape {
            FaultShape::LossyNetwork => {
                return Some(self.degrade(environment::unreliable(
                    environment::network(draw),
                    draw,
                    300_000,
                )));
            }
            FaultShape::SlowNetwork => {
                let tail = draw.between(10_000, 330_000) as u32;
                return Some(self.degrade(Network {
                    tail,
                    tail_max: draw.between(10, 300) * MILLI,
                    ..Network::lan()
                }));
            }
            FaultShape::Pause => Fault::Pause { target, lasts, sampled: draw.percent(50) },
            FaultShape::Slowdown => Fault::Slow { target, turn: draw.between(100, 5_000) * MICRO, lasts },
            FaultShape::ClockStep => Fault::Step { target, by: draw.around_zero(100 * SECOND) },
            FaultShape::ClockDrift => Fault::Drift { target, drift: draw.around_zero(50_000_000) },
            FaultShape::SlowDisk => {
                let stall = draw.between(10_000, 400_000) as u32;
                let stall_max = draw.between(20, 600) * MILLI;
                Fault::DiskDegrade {
                    target,
                    disk: Disk { stall, stall_max, ..environment::disk(draw) },
                    lasts,
                }
            }
            FaultShape::FailedWrite => Fault::FailWrite { target, device },
            FaultShape::FailedSync => Fault::FailSync { target, device },
            FaultShape::FullDisk => Fault::DiskFull { target, device, lasts },
            FaultShape::Damage => Fault::Rot { target, device, place: Place::Drawn(1), bits: 1 },
            FaultShape::Truncation => return None,
            FaultShape::SlowThreads => {
                return Some(StrikeEffect::SlowThreads { delay: draw.one_of(&THREAD_DELAYS) * MILLI, lasts });
            }
            FaultShape::Reset => return Some(self.reset(None, draw)),
            FaultShape::LostRequest => return Some(self.reset(Some(ResetPoint::Request), draw)),
            FaultShape::LostReply => return Some(self.reset(Some(ResetPoint::Reply), draw)),
            FaultShape::LostWrite => Fault::LoseWrite { target, device },
            FaultShape::MisdirectedWrite => Fault::Misdirect { target, device },
            FaultShape::Isolation => return self.partition(PartitionForm::Isolation, draw),
            FaultShape::Halves => return self.partition(PartitionForm::Halves, draw),
            FaultShape::Minority => return self.partition(PartitionForm::Minority, draw),
            FaultShape::Bridge => return self.partition(PartitionForm::Bridge, draw),
            FaultShape::Ring => return self.partition(PartitionForm::Ring, draw),
            FaultShape::OneWay => return self.partition(PartitionForm::OneWay, draw),
            FaultShape::Clog => return self.partition(PartitionForm::Clog, draw),
            FaultShape::Kill | FaultShape::Terminate | FaultShape::PowerLoss => {
                return Some(self.crash(shape, CrashMoment::Any, draw));
            }
            FaultShape::KillAll | FaultShape::Blackout => {
                return Some(self.crash(shape, CrashMoment::Together, draw));
            }
            FaultShape::KillInWrite | FaultShape::PowerLossInWrite => {
                return Some(self.crash(shape, CrashMoment::InWrite, draw));
            }
        }))
    }

    fn reset(&self, point: Option<ResetPoint>, draw: &mut Draw) -> StrikeEffect {
        let point = match point {
            Some(point) => point,
            None if self.is_timed => ResetPoint::Now,
            // At a drawn time nearly every connection is idle, and most drivers replace such a one unnoticed.
            None => {
                draw.one_of(&[ResetPoint::Now, ResetPoint::Request, ResetPoint::Reply, ResetPoint::Reply])
            }
        };
        let most = match point {
            ResetPoint::Now => CONNECTION_CHOICES - 1,
            _ if self.is_timed => 0,
            // Requests come in bursts, such as transactions, so the next one would always be the first of a burst.
            _ => draw.one_of(&MOST_SKIPS),
        };
        // The other end of a connection that the node has opened may be a server that is spared.
        StrikeEffect::Reset { point, skip: draw.between(0, most) as u32, only_accepted: !self.is_aimed }
    }

    fn degrade(&self, network: Network) -> StrikeEffect {
        let node = Some(self.node);
        let links = if self.is_aimed { &[(node, None), (None, node)][..] } else { &[(None, None)] };
        let degrade = |&(from, to): &(_, _)| Fault::Degrade { from, to, network, lasts: self.lasts };
        StrikeEffect::Faults(links.iter().map(degrade).collect())
    }

    fn crash(&self, shape: FaultShape, moment: CrashMoment, draw: &mut Draw) -> StrikeEffect {
        let target = Target::Node(self.node);
        if let Some(fault) =
            self.surface.kernel_faults.as_ref().and_then(|fault_of| fault_of(shape, target, draw))
        {
            return StrikeEffect::Faults(vec![fault]);
        }
        let loss = if shape.family() == FaultFamily::Crashes { Loss::Process } else { Loss::Power };
        let cut = match moment {
            CrashMoment::InWrite => draw.one_of(&[Cut::AfterWrite, Cut::Drawn]),
            CrashMoment::Any | CrashMoment::Together if self.is_exact => Cut::Now,
            CrashMoment::Together if draw.percent(70) => Cut::Now,
            CrashMoment::Any | CrashMoment::Together => {
                draw.one_of(&[Cut::Now, Cut::Now, Cut::Now, Cut::Drawn, Cut::Drawn, Cut::AfterOutput(1)])
            }
        };
        // Nothing happens while the only server is down.
        let is_brief = !self.is_exact && self.surface.servers(None).len() == 1 && draw.percent(70);
        let lasts = if is_brief { self.lasts / 16 } else { self.lasts };
        // A kernel outlasts its process and resets the connections at once, so the world must not keep it down.
        match (&self.surface.kernel_faults, loss, cut) {
            (Some(_), Loss::Process, Cut::Now) => StrikeEffect::Kill { lasts },
            (Some(_), Loss::Process, _) => one(Fault::Crash { target, loss, cut, restart_after: Some(0) }),
            _ => one(Fault::Crash { target, loss, cut, restart_after: Some(lasts) }),
        }
    }

    fn partition(&self, form: PartitionForm, draw: &mut Draw) -> Option<StrikeEffect> {
        let &StrikeSite { surface, node, lasts, .. } = self;
        let others = surface.nodes(&|other, host| other != node && host.kind != HostKind::Idle);
        if others.is_empty() {
            return None;
        }
        let mut order = surface.peers_of(node);
        shuffle(&mut order, draw);
        order.insert(0, node);
        let count = order.len();
        Some(match form {
            PartitionForm::OneWay | PartitionForm::Clog => {
                let other = if count > 1 && draw.percent(50) { order[1] } else { draw.one_of(&others) };
                let (from, to) = if draw.percent(50) { (node, other) } else { (other, node) };
                one(if form == PartitionForm::Clog {
                    Fault::Clog { from, to, lasts }
                } else {
                    Fault::Sever { from, to, lasts }
                })
            }
            PartitionForm::Isolation => {
                one(Fault::Isolate { target: Target::Node(node), clients_too: true, lasts })
            }
            // A single server can only lose some of its clients.
            _ if count == 1 => self.groups(&order, &[draw.one_of(&others)], 50, draw),
            PartitionForm::Ring if count > 3 => StrikeEffect::Ring { order, lasts },
            PartitionForm::Ring | PartitionForm::Bridge if count > 2 => StrikeEffect::Split {
                sides: [order[..count / 2].to_vec(), order[count / 2 + 1..].to_vec()],
                lasts,
            },
            PartitionForm::Minority => {
                let (near, far) = order.split_at(draw.between(1, ((count - 1) / 2).max(1) as u64) as usize);
                if surface.kernel_faults.is_some() && draw.percent(60) {
                    // Other servers may be the monitors that have to notice the loss, or the proxies of the clients.
                    let mut far = far.to_vec();
                    if draw.percent(50) {
                        far = surface
                            .nodes(&|other, host| host.kind == HostKind::Server && !near.contains(&other));
                    }
                    StrikeEffect::Split { sides: [near.to_vec(), far], lasts }
                } else {
                    self.groups(near, far, 100, draw)
                }
            }
            PartitionForm::Halves | PartitionForm::Ring | PartitionForm::Bridge => {
                self.groups(&order[..count / 2], &order[count / 2..], 50, draw)
            }
        })
    }

    /// Completes two sides to a partition of all nodes. Each client is on the near side with a probability.
    fn groups(&self, near: &[u8], far: &[u8], percent: u64, draw: &mut Draw) -> StrikeEffect {
        let (near, far) = (0..self.surface.hosts.len() as u8).partition(|node| {
            let percent = match self.surface.hosts[usize::from(*node)].kind {
                HostKind::Client | HostKind::Test => percent,
                HostKind::Server if !self.surface.spares(*node, FaultFamily::Partitions) => 30,
                HostKind::Bystander => 50,
                _ => 0,
            };
            near.contains(node) || (!far.contains(node) && draw.percent(percent))
        });
        one(Fault::Partition { groups: vec![near, far], lasts: Some(self.lasts) })
    }
}
