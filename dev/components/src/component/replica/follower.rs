//! A follower learns a drawn log, writes snapshots meanwhile, restarts, and fetches real and forged snapshots. Its
//! state and the bytes of its snapshots have to be those of the model.

use super::driver::{HOME, LARGE, LoneReplica, OTHER_CLUSTER};
use super::model::{ModelReply, ModelSession, ServiceModel};
use super::values::{DrawnRequest, DrawnSettings, batch, stop_sign};
use super::{CaseVerdict, EdgeDraws, same};
use seedfast_core::checksum::xxh3_64;
use seedfast_core::client::{Status, Verb};
use seedfast_core::journal::DeviceOrigin;
use seedfast_core::paxos::observe::Observation;
use seedfast_core::paxos::wire::{CatchUp, Fetch, Message, SnapshotName, SnapshotOffer, SnapshotPiece};
use seedfast_core::paxos::{Config, Members, NEWEST_VERSION, Slot};
use seedfast_core::random::Random;
use seedfast_core::{Buffer, Duration, NodeId, PeerSet, WallTime};
use std::mem::take;

const VOTERS: PeerSet = PeerSet::first(3);

struct FollowerCase<'a> {
    random: &'a mut Random,
    lone: LoneReplica,
    model: ServiceModel,
}

pub(super) fn test(random: &mut Random) -> CaseVerdict {
    let model = ServiceModel::draw(random);
    // The area holds the longest table even in the shortest pieces.
    let shortest = 8 + random.below(60) as u32;
    let config = Config { piece_bytes: random.pick(&[shortest, shortest, 4_000]), ..model.config(VOTERS) };
    let mut lone = LoneReplica::new(config, model.machine.clone(), LARGE, DeviceOrigin::Founding);
    lone.restart();
    let mut case = FollowerCase { random, lone, model };
    for _ in 0..8 {
        (0..=case.random.below(5)).try_for_each(|_| case.learn())?;
        case.lone.settle();
        match case.random.below(5) {
            0 => case.lone.restart(),
            1 => case.install()?,
            _ => case.write_snapshot()?,
        }
        case.compare()?;
    }
    case.halt()
}

/// Returns the offer of `bytes` as the snapshot of `state`.
fn offer_of(state: &ServiceModel, bytes: &[u8]) -> SnapshotOffer {
    let name = SnapshotName { slot: Slot(state.slot), bytes: bytes.len() as u64, checksum: xxh3_64(bytes) };
    SnapshotOffer { name, digest: state.digest(), decided: name.slot }
}

/// Returns a session with a full window, whose replies take all the bytes that a table may keep.
fn fullest_session([_, window, bytes]: [u32; 3]) -> ModelSession {
    let reply = |sequence| ModelReply { sequence, is_kept: true, bytes: Vec::new() };
    let mut replies: Vec<_> = (2..2 + u64::from(window)).map(reply).collect();
    replies[0].bytes.resize(bytes as usize, 1);
    ModelSession { acknowledged_below: 2, replies, ..ModelSession::new(1, 0) }
}

impl FollowerCase<'_> {
    /// Draws the value of the next slot, and applies it to the model.
    fn decide(&mut self) -> Vec<u8> {
        let (random, model) = (&mut *self.random, &mut self.model);
        let time = model.machine.time.0 + random.below(10) as i64 - 3;
        model.machine.time = model.machine.time.max(WallTime(time));
        model.executed.clear();
        // The log of a cluster that was restored from backups begins with the values of another one.
        let has_own = model.members.as_ref().is_some_and(|members| members.cluster == HOME.cluster);
        let cluster = if !has_own && random.one_in(3) { OTHER_CLUSTER } else { HOME.cluster };
        let value = if !model.is_legacy && random.one_in(40) {
            let epoch = model.members.as_ref().map_or(1, |members| members.epoch + 1);
            let addresses = [0, 1].map(|node| (NodeId(node), "a".repeat(random.below(256) as usize))).into();
            let first = Slot(model.slot + 1);
            let members = Members { epoch, first, addresses, ..Members::initial(cluster, VOTERS) };
            stop_sign(time, model.members.insert(members))
        } else {
            let mut commands = Vec::new();
            for _ in 0..random.below(8) {
                let command = model.draw_command(random);
                model.execute(&command);
                commands.push(command);
            }
            if !commands.is_empty() {
                model.extend_term(time);
            }
            let settings = random.one_in(20).then(|| DrawnSettings {
                cluster,
                version: random.pick(&[2, NEWEST_VERSION]),
                // No correct leader proposes limits that the state exceeds.
                limits: model.limits.map(|limit| limit + random.below(2) as u32),
                machine: vec![random.next() as u8],
            });
            settings.iter().for_each(|settings| model.adopt(settings));
            batch(time, &commands, settings.as_ref())
        };
        model.slot += 1;
        value
    }

    fn learn(&mut self) -> CaseVerdict {
        let (changes, value) = (self.model.table_changes, self.decide());
        self.lone.outputs.observed.clear();
        self.lone.learn(&[value]);
        let executed = self.lone.outputs.observed.iter().find_map(|observation| match observation {
            Observation::Apply { executed, .. } => Some(executed),
            _ => None,
        });
        same("the commands that took effect", executed, Some(&self.model.executed))?;
        let difference = self.lone.status().digest ^ self.model.digest();
        self.model.table_digest ^= difference;
        self.compare()?;
        same("whether the table's digest changed", difference != 0, self.model.table_changes > changes)
    }

    fn compare(&self) -> CaseVerdict {
        let (replica, status, model) = (&self.lone.replica, self.lone.status(), &self.model);
        same("the applied slots", status.applied.0, model.slot)?;
        same("the machine's state", replica.machine().encode(), model.machine.encode())?;
        same("the machine's settings", &replica.machine().settings, &model.machine.settings)?;
        same("the digest", status.digest, model.digest())?;
        same("the version", replica.version(), model.version())?;
        let members = model.members.as_ref().filter(|members| members.cluster == HOME.cluster);
        same("the members", replica.members().filter(|members| members.epoch > 0), members)
    }

    /// Requests a snapshot, and changes the state between its pieces.
    fn write_snapshot(&mut self) -> CaseVerdict {
        let frozen = self.model.clone();
        same("the response to `snapshot`", self.lone.control("snapshot"), Some(Status::Done))?;
        for _ in 0..self.random.below(6) {
            same("whether the replica reports a transfer", self.is_fetching(), false)?;
            self.learn()?;
            (0..self.random.below(8)).for_each(|_| _ = self.lone.step());
        }
        self.lone.settle();
        if self.random.one_in(4) {
            self.lone.restart();
        }
        self.fetch(&frozen)
    }

    fn is_fetching(&self) -> bool {
        self.lone.replica.progress(self.lone.now.monotonic).is_some_and(|progress| progress.is_fetching)
    }

    /// Fetches the replica's snapshot, which has to be that of `state`.
    fn fetch(&mut self, state: &ServiceModel) -> CaseVerdict {
        let (lone, expected) = (&mut self.lone, state.snapshot());
        let offer = SnapshotOffer { decided: Slot(self.model.slot), ..offer_of(state, &expected) };
        lone.outputs.sent.clear();
        lone.receive(&Message::CatchUp(CatchUp { from: Slot(0), stateless: true, messages: 1 }));
        same("the offer of a snapshot", take(&mut lone.outputs.sent), vec![Message::Snapshot(offer)])?;
        let offset = self.random.below(offer.name.bytes);
        lone.receive(&Message::Fetch(Fetch { name: offer.name, offset, until: offer.name.bytes }));
        lone.settle();
        let pieces = lone.outputs.sent.iter().map(|message| match message {
            Message::Piece(piece) => &piece.bytes[..],
            _ => &[],
        });
        // A snapshot that was just fetched would defer the next one.
        lone.now.monotonic += Duration::from_secs(100);
        same("the end of a snapshot", &pieces.collect::<Vec<_>>().concat()[..], &expected[offset as usize..])
    }

    /// Offers a snapshot, and sends what the replica requests of it in pieces of any length.
    fn supply(&mut self, offer: SnapshotOffer, bytes: &[u8]) {
        self.lone.outputs.sent.clear();
        self.lone.receive(&Message::Snapshot(offer));
        let is_frozen = self.lone.replica.machine().frozen.is_some();
        assert!(!is_frozen, "the machine stays frozen for a snapshot that an offer has cancelled");
        self.lone.settle();
        // Without losses, no byte is requested twice.
        for _ in 0..bytes.len() {
            for message in take(&mut self.lone.outputs.sent) {
                let Message::Fetch(Fetch { name, mut offset, until }) = message else { continue };
                while offset < until {
                    let end = offset + 1 + self.random.below(until - offset);
                    let bytes = Buffer::copy_from(&bytes[offset as usize..end as usize]);
                    self.lone.receive(&Message::Piece(SnapshotPiece { name, offset, bytes }));
                    offset = end;
                }
                self.lone.settle();
            }
        }
    }

    /// Lets the group get ahead of the replica, and supplies forged snapshots and then the real one.
    fn install(&mut self) -> CaseVerdict {
        let before = self.lone.status();
        (0..=self.random.below(6)).for_each(|_| _ = self.decide());
        // The first offer then cancels a snapshot of the replica's own.
        if self.random.one_in(2) {
            self.lone.control("snapshot");
        }
        for _ in 0..self.random.below(5) {
            let (flaw, offer, bytes) = self.forge();
            self.supply(offer, &bytes);
            let after = self.lone.status();
            let is_changed = (after.applied, after.digest) != (before.applied, before.digest);
            let has_effect = is_changed || after.snapshot > before.applied || self.is_fetching();
            same(format_args!("whether a snapshot with {flaw} had an effect"), has_effect, false)?;
        }
        if self.random.one_in(4) {
            self.model.sessions = vec![fullest_session(self.model.limits)];
        }
        if !self.model.is_legacy && self.random.one_in(3) {
            self.model.inherited =
                Some(DrawnSettings { cluster: OTHER_CLUSTER, ..DrawnSettings::new(9, [1; 3]) });
        }
        let state = self.model.clone();
        let bytes = state.snapshot();
        self.supply(offer_of(&state, &bytes), &bytes);
        self.compare()?;
        self.fetch(&state)
    }

    /// Returns a snapshot of the model's slot with exactly one flaw, and the description of that.
    fn forge(&mut self) -> (&'static str, SnapshotOffer, Vec<u8>) {
        type StateFlaw = fn(&mut ServiceModel);
        type OfferFlaw = fn(&mut SnapshotOffer, &mut Vec<u8>);
        // The last two are no flaws in a legacy table.
        const IN_STATE: [(&str, StateFlaw); 10] = [
            ("too many sessions", |s| s.sessions.resize(s.limits[0] as usize + 1, ModelSession::new(1, 0))),
            ("generation 0", |s| s.sessions[0].generation = 0),
            ("sequence number 0", |s| s.sessions[0] = ModelSession { generation: 1, ..Default::default() }),
            ("an acknowledged reply", |s| s.sessions[0].acknowledged_below += 1),
            ("a reply beyond the window", |s| s.sessions[0].acknowledged_below -= 1),
            ("a command twice", |s| s.sessions[0].replies[0].sequence += 1),
            ("a byte after a session", |s| s.sessions[0].trailer.push(0)),
            ("future members", |s| {
                s.members = Some(Members {
                    epoch: 99,
                    first: Slot(s.slot + 1),
                    ..Members::initial(HOME.cluster, VOTERS)
                });
            }),
            ("too many bytes of replies", |s| s.sessions[0].replies[0].bytes.push(0)),
            ("bytes of a discarded reply", |s| s.sessions[0].replies[0].is_kept = false),
        ];
        const IN_OFFER: [(&str, OfferFlaw); 6] = [
            ("another digest", |offer, _| offer.digest ^= 1),
            ("another slot", |offer, _| offer.name.slot.0 += 1),
            ("another checksum", |offer, _| offer.name.checksum ^= 1),
            ("an unknown encoding", |_, bytes| bytes[0] = 5),
            ("a byte too many", |_, bytes| bytes.push(0)),
            ("its end missing", |offer, bytes| {
                bytes.truncate(1 + (offer.digest % (offer.name.bytes - 1)) as usize)
            }),
        ];
        let mut state =
            ServiceModel { sessions: vec![fullest_session(self.model.limits)], ..self.model.clone() };
        if self.random.below(16) < 10 {
            let (flaw, edit) = self.random.pick(&IN_STATE[..if state.is_legacy { 8 } else { 10 }]);
            edit(&mut state);
            let bytes = state.snapshot();
            return (flaw, offer_of(&state, &bytes), bytes);
        }
        let ((flaw, edit), real) = (self.random.pick(&IN_OFFER), state.snapshot());
        let (mut offer, mut bytes) = (offer_of(&state, &real), real.clone());
        edit(&mut offer, &mut bytes);
        (flaw, if bytes == real { offer } else { offer_of(&state, &bytes) }, bytes)
    }

    /// Confronts the replica with something that only another build can read.
    fn halt(mut self) -> CaseVerdict {
        let newer = DrawnSettings::new(NEWEST_VERSION + 1, self.model.limits);
        let command = [DrawnRequest::plain(Verb::Once, 0)];
        let cause = match self.random.below(3) {
            0 => {
                self.model.adopt(&newer);
                self.lone.learn(&[batch(0, &[], Some(&newer)), batch(0, &command, None)]);
                same("the last state", self.lone.replica.machine().encode(), self.model.machine.encode())?;
                "a log of a newer version"
            }
            1 => {
                self.model.adopt(&newer);
                self.model.slot += 1;
                let bytes = self.model.snapshot();
                self.supply(offer_of(&self.model, &bytes), &bytes);
                "a snapshot of a newer version"
            }
            _ => {
                self.lone.control("snapshot");
                self.lone.settle();
                self.lone.initial.padding = self.random.pick(&[0, self.lone.initial.padding + 1]);
                self.lone.restart();
                "a snapshot of an unknown format"
            }
        };
        same(format_args!("whether {cause} halts the replica"), self.lone.outputs.is_halted, true)?;
        same("the response of a halted replica", self.lone.control("drain"), None)
    }
}
