//! A protocol whose lowest member decides the next members. Each of its mistakes shows only in an aged cluster, or to a host.

use seedfast_protocol::prelude::*;
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum GuildMistake {
    None,
    GreetsFounders,
    HasTenIds,
    ReportsNoRecoveredMembers,
    TakesOriginForRole,
    AssumesEqualDevices,
    AssumesOneDeviceSize,
    AssumesOneSetting,
    CountsMillisIn32Bits,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct GuildRecord {
    version: u64,
    members: PeerSet,
    /// The setting, and the limit of a record, with which its writer ran.
    pub(crate) buckets: u64,
    pub(crate) limit: usize,
}

pub(crate) struct Guild {
    mistake: GuildMistake,
    config: NodeConfig,
    log: TypedLog<GuildRecord>,
    pub(crate) stored: GuildRecord,
    /// The highest version that it has appended.
    appended: u64,
    /// The nodes that have greeted this incarnation.
    greeted: PeerSet,
}

impl Guild {
    /// Returns its state, as it would store it now.
    pub(crate) fn record(&self) -> GuildRecord {
        let limit = self.log.limits().map_or(0, |limits| limits.record);
        GuildRecord { buckets: self.config.setting("buckets"), limit, ..self.stored }
    }

    fn store(&mut self, version: u64, members: PeerSet) {
        self.appended = version;
        self.log.append(GuildRecord { version, members, ..self.record() }).unwrap();
    }

    fn assume(&self, mistake: GuildMistake, holds: bool) {
        assert!(self.mistake != mistake || holds, "{mistake:?}");
    }
}

impl TypedProcess for Guild {
    /// The sender's state, and whether it wants that of the receiver.
    type Message = (GuildRecord, bool);

    fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>) {
        self.log.open(start, DeviceId(0), cx.out);
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        cx.set_timer(id, Duration::from_millis(100));
        let millis = cx.now.monotonic.as_nanos() / 1_000_000;
        self.assume(GuildMistake::CountsMillisIn32Bits, u32::try_from(millis).is_ok());
        let contacts = match self.stored.version {
            0 if self.mistake == GuildMistake::GreetsFounders => self.config.nodes,
            _ => self.stored.members.or(self.config.present_members),
        };
        cx.multicast(contacts, &(self.record(), true));
    }

    fn receive(&mut self, from: NodeId, (theirs, is_greeting): Self::Message, cx: &mut Context<'_, Self>) {
        if !self.log.is_ready() {
            return;
        }
        self.assume(GuildMistake::HasTenIds, from.0 < 10);
        self.assume(GuildMistake::AssumesEqualDevices, theirs.limit <= self.record().limit);
        self.greeted = self.greeted.with(from);
        if theirs.version > self.appended {
            self.store(theirs.version, theirs.members);
        }
        if is_greeting && theirs.version < self.stored.version {
            cx.send(from, &(self.record(), false));
        }
    }

    fn input(&mut self, input: Input, cx: &mut Context<'_, Self>) {
        let Some(event) = self.log.input(&input, cx.out) else { return };
        if let Some(last) = event.records.last() {
            self.assume(GuildMistake::AssumesOneSetting, last.buckets == self.record().buckets);
            self.assume(GuildMistake::AssumesOneDeviceSize, last.limit == self.record().limit);
            self.stored = *last;
            self.appended = self.appended.max(last.version);
        }
        if !event.is_recovery || self.mistake != GuildMistake::ReportsNoRecoveredMembers {
            cx.set_members(self.stored.version, self.stored.members);
        }
        if event.is_recovery {
            if event.records.is_empty() {
                self.store(0, self.stored.members);
            }
            self.timer(TimerId(0), cx);
        }
    }

    fn check_readiness(&self, _: Instant) -> Result<(), String> {
        let is_spare = self.config.origin == NodeOrigin::Spare;
        if is_spare && self.mistake == GuildMistake::TakesOriginForRole {
            Err("a spare".into())
        } else {
            Ok(())
        }
    }
}

impl TypedService for Guild {
    /// The next members.
    type Request = PeerSet;
    type Response = bool;

    fn request(&mut self, members: PeerSet, reply: ReplyTo, cx: &mut Context<'_, Self>) {
        let GuildRecord { version, members: present, .. } = self.stored;
        let may_decide =
            self.log.is_ready() && self.appended == version && present.iter().next() == Some(cx.node);
        let is_accepted = may_decide && members.and_not(present.or(self.greeted)).is_empty();
        if is_accepted && members != present {
            self.store(version + 1, members);
        }
        cx.respond(reply, &is_accepted);
    }

    fn disposition(is_accepted: &bool) -> Disposition {
        if *is_accepted { Disposition::Completed } else { Disposition::Redirect(None) }
    }

    fn is_administrative(_: &PeerSet) -> bool {
        true
    }
}

pub(crate) fn guild(mistake: GuildMistake) -> Protocol<Guild> {
    let node = move |config: &NodeConfig| Guild {
        mistake,
        config: config.clone(),
        log: TypedLog::default(),
        stored: GuildRecord { members: config.nodes, ..GuildRecord::default() },
        appended: 0,
        greeted: PeerSet::EMPTY,
    };
    Protocol::new("guild", 3, node)
        .setting("buckets", 4, 1..=8)
        .changes_members()
        .operator(Operator::member_sets(|members| members))
        .sizes([3])
        .faults(&[FaultFamily::Crashes])
}
