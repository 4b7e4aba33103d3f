//! The faults of a rule: scaled to the protocol's timeout, and within the limits of the plan.

use super::ArmedRule;
use crate::deviation::Deviation;
use crate::draw::KeyedDraws;
use crate::plan::{AimedCrash, ProgramFault};
use crate::schedule::{Disk, Fault, Nanos, Network, Target};
use crate::strike::triggers::{JITTER, LateSelection, REACTION, RelativeTime, TriggerAction};
use crate::strike::{PlannedStrike, StrikeEffect, StrikeMoment};

/// The most changes of files between an event and its crash. Replacing a file safely takes about as many.
const MAX_CHANGES: u64 = 5;

impl TriggerAction {
    /// Whether it is an outage. It then ends the previous one, so that a majority can work afterwards.
    pub(crate) fn is_outage(self) -> bool {
        !matches!(self, Self::Crash | Self::CrashInWrite | Self::CrashAndDelay | Self::Delay | Self::Operate)
    }

    /// Whether limits permit it on any of these nodes.
    pub(crate) fn is_permitted(self, limits: &[Fault], nodes: u8) -> bool {
        let has = |action: Self| {
            limits.iter().any(|limit| (0..nodes).any(|node| action.is_limited_by(limit, node)))
        };
        // A bound on delays turns the limits that hold messages into cuts, and leaves the actions as they were drawn.
        let has_links = || has(Self::Hold) || has(Self::Mute);
        match self {
            Self::CrashInWrite | Self::CrashAll => has(Self::Crash),
            Self::Hold | Self::Delay => has_links(),
            Self::CrashAndDelay => has(Self::Crash) && has_links(),
            Self::IsolateAndStall => has(Self::Isolate) && has(Self::Stall),
            _ => has(self),
        }
    }

    fn is_limited_by(self, fault: &Fault, node: u8) -> bool {
        match (self, fault) {
            (Self::Hold, Fault::Clog { from, .. }) | (Self::Mute, Fault::Sever { from, .. }) => *from == node,
            (Self::Crash, Fault::Crash { target, .. })
            | (Self::Isolate, Fault::Isolate { target, .. })
            | (Self::Pause, Fault::Pause { target, .. })
            | (Self::Stall, Fault::DiskDegrade { target, .. }) => *target == Target::Node(node),
            _ => false,
        }
    }
}

impl ArmedRule {
    fn nodes(&self) -> std::ops::Range<u8> {
        0..self.nodes.len() as u8
    }

    /// Returns the limit of an action on a node, shortened to a duration.
    fn limited(&mut self, action: TriggerAction, node: u8, duration: Nanos) -> Option<Fault> {
        let index = self.rule.limits.iter().position(|limit| action.is_limited_by(limit, node))?;
        let mut fault = if self.rule.removed_limits > 0 {
            self.rule.limits.remove(index)
        } else {
            self.rule.limits[index].clone()
        };
        let longest = if fault.lasts().is_some() { fault.lasts_mut() } else { fault.restart_after_mut() };
        if let Some(longest) = longest {
            *longest = duration.min(*longest);
        }
        Some(fault)
    }

    /// Returns the worst that the network may become, and for how long.
    fn network_limit(&self) -> Option<(Network, Nanos)> {
        self.rule.limits.iter().find_map(|limit| match limit {
            Fault::Degrade { from: None, to: None, network, lasts } => Some((*network, *lasts)),
            _ => None,
        })
    }

    /// Returns the longest delay of a late message. The plan has to permit both that links reorder and that they hold.
    fn lateness(&self) -> Option<Nanos> {
        let (network, _) = self.network_limit().filter(|(network, _)| network.tail > 0)?;
        let clogs = self.rule.limits.iter().filter(|limit| matches!(limit, Fault::Clog { .. }));
        Some(
            clogs
                .filter_map(Fault::lasts)
                .min()?
                .min(network.tail_max)
                .min(self.nanos(self.rule.times.lateness)),
        )
    }

    /// Returns a limit of a disk as a fault with syncs of up to this time, unless the disk is as slow already.
    fn slow_syncs(&self, limit: &Fault, longest: Nanos, left: Nanos) -> Option<Fault> {
        let Fault::DiskDegrade { target, disk, lasts } = *limit else { return None };
        let sync_max = longest.min(disk.sync_max);
        let disk = Disk { sync_min: sync_max / 4, sync_max, ..self.disk };
        (sync_max > self.disk.sync_max).then_some(Fault::DiskDegrade { target, disk, lasts: lasts.min(left) })
    }

    /// Returns the strikes that scale links and disks to the timeout, when that becomes known and whenever it has doubled.
    /// On fast ones, each step of a protocol is over before any other event can interfere.
    pub(crate) fn conditions(&mut self, now: Nanos) -> Vec<PlannedStrike> {
        // A node may set its short timers only once it has read its disk, and a scale is never lowered.
        let lacks_timer = match self.rule.prefers_short_timers {
            true => self.longest_short_timer.is_none(),
            false => self.longest_timer == 0,
        };
        let awaits_timer = lacks_timer && now < self.start + self.timeout();
        if awaits_timer || self.timeout() <= 2 * self.scaled_to {
            return Vec::new();
        }
        self.scaled_conditions(now)
    }

    pub(super) fn scaled_conditions(&mut self, now: Nanos) -> Vec<PlannedStrike> {
        self.scaled_to = self.timeout();
        let left = self.end - now - REACTION;
        let mut strikes = Vec::new();
        if let Some((limit, lasts)) = self.network_limit() {
            let lasts = lasts.min(left);
            let latency_max = self.nanos(self.rule.latency).min(limit.latency_max);
            if latency_max > self.network.latency_max {
                let network = Network { latency_max, ..self.network };
                let fault = Fault::Degrade { from: None, to: None, network, lasts };
                strikes.push(PlannedStrike::new(0, StrikeEffect::Faults(vec![fault])));
            }
            if let Some((late, delay)) = self.rule.late.zip(self.lateness()) {
                let messages = LateSelection { is_copy: late.is_copy && limit.duplication > 0, ..late };
                strikes.push(PlannedStrike::new(0, StrikeEffect::Late { messages, delay, lasts }));
            }
        }
        for (node, sync) in self.nodes().zip(&self.rule.syncs) {
            let limit = self.rule.limits.iter().find(|limit| TriggerAction::Stall.is_limited_by(limit, node));
            let fault = limit.and_then(|limit| self.slow_syncs(limit, self.nanos(*sync), left));
            strikes.extend(fault.map(|fault| PlannedStrike::new(node, StrikeEffect::Faults(vec![fault]))));
        }
        strikes
    }

    /// Draws the strike of an action, unless the limits forbid it. Its moment has only the delay.
    pub(crate) fn strike(
        &mut self,
        action: TriggerAction,
        node: u8,
        now: Nanos,
        draws: KeyedDraws,
    ) -> Option<PlannedStrike> {
        let times = self.rule.times;
        let max_delay = if self.stalls_before(action) { times.stall_before_crash } else { times.delay };
        let delay = draws.below(1, self.nanos(max_delay).max(JITTER));
        let left = self.end.checked_sub(now + delay + REACTION).filter(|left| *left > 0)?;
        let mut strike = PlannedStrike::new(node, self.effect(action, node, left, draws)?);
        strike.moment = Some(StrikeMoment { delay, ..StrikeMoment::default() });
        self.strikes += 1;
        self.pending_until = self.end - left;
        if action == TriggerAction::CrashAll {
            // Only an undisturbed recovery shows what the crash has lost.
            self.nodes.iter_mut().for_each(|node| node.returns_at = None);
        } else if action.is_outage() && self.rule.follow_up.is_some() {
            self.record_outage(node, self.pending_until, strike.lasts());
        }
        Some(strike)
    }

    fn stalls_before(&self, action: TriggerAction) -> bool {
        self.rule.times.stall_before_crash > 0
            && matches!(action, TriggerAction::Crash | TriggerAction::CrashAll)
    }

    /// Returns the stall that lasts from the event of a strike until just after it, if its action has one.
    pub(crate) fn stall_before(
        &mut self,
        action: TriggerAction,
        crash: &PlannedStrike,
    ) -> Option<PlannedStrike> {
        let moment = crash.moment.as_ref().filter(|_| self.stalls_before(action))?;
        let lasts = self.limited_stall(crash.node, moment.delay + REACTION)?;
        let mut stall = PlannedStrike::new(crash.node, StrikeEffect::Stall { lasts, is_isolated: false });
        stall.moment = Some(StrikeMoment { delay: 0, ..moment.clone() });
        Some(stall)
    }

    /// Shortens the stall of a disk to its limit.
    fn limited_stall(&mut self, node: u8, duration: Nanos) -> Option<Nanos> {
        match self.limited(TriggerAction::Stall, node, duration)? {
            Fault::DiskDegrade { disk, lasts, .. } if disk.stall > 0 => Some(lasts.min(disk.stall_max)),
            _ => None,
        }
    }

    fn effect(
        &mut self,
        action: TriggerAction,
        node: u8,
        left: Nanos,
        draws: KeyedDraws,
    ) -> Option<StrikeEffect> {
        let around = |mean: RelativeTime| {
            draws.between(2, self.nanos(mean) / 4, self.nanos(mean) / 4 * 7).clamp(1, left)
        };
        let outage = around(self.rule.times.outage);
        let downtime = around(self.rule.times.downtime);
        let is_peer = |peer: &u8| *peer != node && !self.nodes[usize::from(*peer)].is_vacant;
        let peers: Vec<u8> = self.nodes().filter(is_peer).collect();
        // A broadcast that reaches only some nodes leaves them in different states.
        let some_peers = peers.iter().copied().filter(|peer| draws.part((*peer).into()).below(0, 3) > 0);
        let faults: Vec<Fault> = match action {
            TriggerAction::Crash => vec![self.limited(action, node, downtime)?],
            TriggerAction::Operate => {
                let steps = &self.rule.steps;
                return steps
                    .get(draws.below(3, steps.len() as u64) as usize)
                    .cloned()
                    .map(StrikeEffect::Operator);
            }
            TriggerAction::CrashInWrite => {
                let Fault::Crash { target, loss, .. } = self.limited(TriggerAction::Crash, node, downtime)?
                else {
                    return None;
                };
                let changes = draws.between(3, 0, MAX_CHANGES) as u8;
                let crash = AimedCrash { loss, changes, is_for_next_start: false };
                return Some(StrikeEffect::Faults(vec![Fault::Program {
                    target,
                    fault: ProgramFault::CrashInWrite(crash),
                }]));
            }
            TriggerAction::CrashAll => {
                self.nodes().filter_map(|node| self.limited(TriggerAction::Crash, node, downtime)).collect()
            }
            TriggerAction::Delay | TriggerAction::CrashAndDelay => {
                let delay = Some(draws.between(3, 1, self.lateness()?.min(left)));
                let crash = match action {
                    TriggerAction::Delay => None,
                    _ => Some(self.limited(TriggerAction::Crash, node, downtime)?),
                };
                let delays =
                    some_peers.map(|to| Deviation::Message { from: node, to, skip: 0, delay }.into());
                let parts: Vec<Fault> = delays.chain(crash).collect();
                return (!parts.is_empty()).then_some(StrikeEffect::Faults(parts));
            }
            TriggerAction::Isolate | TriggerAction::Pause => vec![self.limited(action, node, outage)?],
            TriggerAction::Hold => {
                let lasts = self.limited(action, node, outage)?.lasts()?;
                return Some(StrikeEffect::Hold { sides: [vec![node], peers], lasts });
            }
            TriggerAction::Mute => {
                let lasts = self.limited(action, node, outage)?.lasts()?;
                some_peers.map(|to| Fault::Sever { from: node, to, lasts }).collect()
            }
            TriggerAction::Stall | TriggerAction::IsolateAndStall => {
                let mut lasts = self.limited_stall(node, outage)?;
                let is_isolated = action == TriggerAction::IsolateAndStall;
                if is_isolated {
                    lasts = self.limited(TriggerAction::Isolate, node, lasts)?.lasts()?;
                }
                return Some(StrikeEffect::Stall { lasts, is_isolated });
            }
        };
        (!faults.is_empty()).then_some(StrikeEffect::Faults(faults))
    }
}
