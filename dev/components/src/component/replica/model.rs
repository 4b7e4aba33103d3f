//! The replicated state as plain lists: what decided values do to it, and its encoding in a snapshot.

use super::EdgeDraws;
use super::driver::{HOME, config};
use super::machine::{HashMachine, payload};
use super::values::{DrawnRequest, DrawnSettings};
use seedfast_core::client::{Status, Verb};
use seedfast_core::codec::Write;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::observe::CommandSeen;
use seedfast_core::paxos::{Config, Members};
use seedfast_core::random::{Random, mix};
use seedfast_core::{PeerSet, SessionId};
use seedfast_sim::sorting::SharedSort;

/// The status, the session and the payload of a response.
pub(super) type ModelResponse = (Status, SessionId, Vec<u8>);

#[derive(Clone)]
pub(super) struct ModelReply {
    pub(super) sequence: u64,
    pub(super) is_kept: bool,
    pub(super) bytes: Vec<u8>,
}

#[derive(Clone, Default)]
pub(super) struct ModelSession {
    pub(super) generation: u32,
    pub(super) acknowledged_below: u64,
    pub(super) last_used: u64,
    /// The commands that took effect and are not acknowledged, in ascending order.
    pub(super) replies: Vec<ModelReply>,
    /// Bytes after the last field, which only a forged session has.
    pub(super) trailer: Vec<u8>,
}

impl ModelSession {
    pub(super) fn new(generation: u32, last_used: u64) -> Self {
        ModelSession { generation, acknowledged_below: 1, last_used, ..ModelSession::default() }
    }

    fn bytes(&self) -> usize {
        self.replies.iter().map(|reply| reply.bytes.len()).sum()
    }
}

#[derive(Clone, Default)]
pub(super) struct ServiceModel {
    /// The slot that is applied next.
    pub(super) slot: u64,
    pub(super) machine: HashMachine,
    pub(super) sessions: Vec<ModelSession>,
    /// See [`DrawnSettings::limits`].
    pub(super) limits: [u32; 3],
    /// Whether the table still has the rules and the layout of release 0.1.0.
    pub(super) is_legacy: bool,
    pub(super) settings: Option<DrawnSettings>,
    /// The settings with the highest version, of any cluster.
    pub(super) inherited: Option<DrawnSettings>,
    pub(super) members: Option<Members>,
    /// The id and the end of each run of batches with commands.
    pub(super) terms: Vec<(u32, u64)>,
    /// The digest of the table. It does not follow from the contents, so it is taken from the replica.
    pub(super) table_digest: u64,
    /// The number of sessions that were opened and of their commands that took effect.
    pub(super) table_changes: u64,
    pub(super) executed: Vec<CommandSeen>,
    /// One command in this many is careless about its session, its number or its acknowledgement.
    pub(super) care: u64,
}

impl ServiceModel {
    /// Draws an initial state with limits that a few dozen commands reach.
    pub(super) fn draw(random: &mut Random) -> Self {
        let (is_legacy, mut machine) = (random.one_in(3), HashMachine::default());
        machine.reports_len = true;
        (machine.is_legacy, machine.padding) = (is_legacy, 1 + random.below(40) as usize);
        let limits = [[1, 3, 4, 6], [1, 5, 8, 12], [16, 32, 50, 1_100]].map(|limits| random.pick(&limits));
        ServiceModel {
            machine,
            limits,
            is_legacy,
            care: random.pick(&[4, 12, 40]),
            ..ServiceModel::default()
        }
    }

    pub(super) fn config(&self, voters: PeerSet) -> Config {
        let [sessions, session_window, session_bytes] = self.limits;
        Config { sessions, session_window, session_bytes, ..config(voters) }
    }

    /// Draws a request for the log. Most fill their session's window, because only then replies are evicted.
    pub(super) fn draw_command(&self, random: &mut Random) -> DrawnRequest {
        let (window, longest) = (u64::from(self.limits[1]), self.limits[2] / 16);
        let has_room = self.sessions.len() < self.limits[0] as usize;
        if self.sessions.is_empty() || random.one_in(if has_room { 3 } else { 3 * self.care }) {
            return DrawnRequest::plain(Verb::OpenSession, 0);
        }
        let place = random.below(self.sessions.len() as u64) as usize;
        let (mut session, below) = (self.id(place).0, self.sessions[place].acknowledged_below);
        let mut sequence = self.sessions[place].replies.last().map_or(below, |last| last.sequence + 1);
        let mut acknowledged_below = (sequence + 1).saturating_sub(window);
        if random.one_in(self.care) {
            session = random.pick(&[0, session - (1 << 32), session + (1 << 32), session + 1]);
        }
        if random.one_in(self.care / 2) {
            let near = below + random.below(window);
            sequence = random.pick(&[0, below - 1, below, near, near, below + window, near + (1 << 40)]);
        }
        if random.one_in(self.care / 2) {
            acknowledged_below = random.pick(&[0, below + 1, sequence.saturating_sub(1), sequence, u64::MAX]);
        }
        let verb =
            if random.one_in(10) { random.pick(&[Verb::Once, Verb::QueryInLog]) } else { Verb::Command };
        let length = if random.one_in(4) { random.pick(&[0, 1, longest + 1, 65]) } else { longest };
        let (session, payload) = (SessionId(session), payload(length, 1));
        DrawnRequest { verb, session, sequence, acknowledged_below, payload }
    }

    fn id(&self, place: usize) -> SessionId {
        SessionId(u64::from(self.sessions[place].generation) << 32 | place as u64)
    }

    fn place(&self, session: SessionId) -> Option<usize> {
        (0..self.sessions.len()).find(|place| self.id(*place) == session)
    }

    /// Returns the record of a command that took effect and is not acknowledged.
    pub(super) fn reply(&self, command: &DrawnRequest) -> Option<&ModelReply> {
        let session = &self.sessions[self.place(command.session)?];
        session.replies.iter().find(|reply| reply.sequence == command.sequence)
    }

    pub(super) fn execute(&mut self, command: &DrawnRequest) -> ModelResponse {
        let (mut session, mut reply) = (command.session, Vec::new());
        match command.verb {
            Verb::OpenSession => session = self.open(),
            Verb::Once => reply = self.take_effect(command),
            Verb::Command => match self.execute_in_session(command) {
                Ok(bytes) => reply = bytes,
                Err(status) => return (status, session, reply),
            },
            Verb::Query | Verb::QueryInLog => self.machine.query(&command.payload, &mut reply),
            Verb::QueryAnywhere => {
                reply.u64(0); // The state of a leader is not stale.
                self.machine.query(&command.payload, &mut reply);
            }
        }
        (Status::Done, session, reply)
    }

    fn take_effect(&mut self, command: &DrawnRequest) -> Vec<u8> {
        let (DrawnRequest { session, sequence, .. }, mut reply) = (command, Vec::new());
        self.machine.apply(self.machine.time, &command.payload, &mut reply);
        if *session != SessionId::NONE {
            self.executed.push(CommandSeen { session: *session, sequence: *sequence });
        }
        reply
    }

    fn open(&mut self) -> SessionId {
        let mut place = self.sessions.len();
        if place < self.limits[0] as usize {
            self.sessions.push(ModelSession::default());
        } else {
            place =
                (0..place).min_by_key(|place| self.sessions[*place].last_used).expect("the table is full");
        }
        self.sessions[place] = ModelSession::new(self.sessions[place].generation + 1, self.slot);
        self.table_changes += 1;
        self.id(place)
    }

    fn execute_in_session(&mut self, command: &DrawnRequest) -> Result<Vec<u8>, Status> {
        let (place, sequence) =
            (self.place(command.session).ok_or(Status::SessionUnknown)?, command.sequence);
        let session = &mut self.sessions[place];
        let below = session.acknowledged_below.max(command.acknowledged_below.min(sequence));
        (session.last_used, session.acknowledged_below) = (self.slot, below);
        session.replies.retain(|reply| reply.sequence >= below);
        if sequence.checked_sub(below).ok_or(Status::Stale)? >= self.limits[1].into() {
            return Err(Status::Malformed);
        }
        if let Some(earlier) = self.reply(command) {
            return earlier.is_kept.then(|| earlier.bytes.clone()).ok_or(Status::Stale);
        }
        let reply = self.take_effect(command);
        let is_kept = self.is_legacy || reply.len() <= self.limits[2] as usize / 16;
        let bytes = if is_kept { reply.clone() } else { Vec::new() };
        self.make_room(bytes.len());
        self.sessions[place].replies.push(ModelReply { sequence, is_kept, bytes });
        self.sessions[place].replies.shared_sort_by_key(|reply| reply.sequence);
        self.table_changes += 1;
        Ok(reply)
    }

    /// Discards the replies of the least recently used sessions until `bytes` more fit.
    fn make_room(&mut self, bytes: usize) {
        let most = if self.is_legacy { usize::MAX } else { self.limits[2] as usize - bytes };
        while self.sessions.iter().map(ModelSession::bytes).sum::<usize>() > most {
            let holders = self.sessions.iter_mut().filter(|session| session.bytes() > 0);
            for reply in &mut holders.min_by_key(|session| session.last_used).expect("one has bytes").replies
            {
                (reply.is_kept, reply.bytes) = (false, Vec::new());
            }
        }
    }

    /// Applies decided settings. Any settings migrate the state, but only the first ones of this cluster set limits.
    pub(super) fn adopt(&mut self, decided: &DrawnSettings) {
        self.is_legacy = false;
        self.make_room(0);
        self.machine.migrate();
        if self.inherited.as_ref().is_none_or(|known| known.version < decided.version) {
            self.inherited = Some(decided.clone());
        }
        if decided.cluster == HOME.cluster {
            let settings = self.settings.get_or_insert_with(|| decided.clone());
            settings.version = settings.version.max(decided.version);
            self.limits = settings.limits;
            self.machine.configure(&settings.machine);
        }
    }

    /// Records that the present slot has commands and this timestamp.
    pub(super) fn extend_term(&mut self, time: i64) {
        if self.settings.as_ref().or(self.inherited.as_ref()).is_none_or(|settings| settings.version < 5) {
            return;
        }
        let continued = self.terms.pop_if(|(_, end)| *end == self.slot);
        let id = continued.map_or(mix(mix(self.slot) ^ time as u64) as u32, |(id, _)| id);
        self.terms.push((id, self.slot + 1));
        if self.terms.len() > 16 {
            self.terms.remove(0);
        }
    }

    pub(super) fn version(&self) -> u8 {
        self.settings.as_ref().map_or(1, |settings| settings.version)
    }

    pub(super) fn digest(&self) -> u64 {
        self.machine.digest() ^ self.table_digest ^ mix(self.machine.time.0 as u64)
    }

    pub(super) fn snapshot(&self) -> Vec<u8> {
        let mut group = Vec::new();
        let has_terms = !self.terms.is_empty();
        if has_terms {
            // The machine counts no elapsed time, so the prefix has no hash.
            group.u64(0);
            group.u8(self.terms.len() as u8);
            for (id, end) in &self.terms {
                group.u32(*id);
                group.u64(*end);
            }
        }
        let settings = self.settings.as_ref().or(self.inherited.as_ref());
        settings.iter().for_each(|settings| group.block(&settings.encode()));
        self.members.iter().for_each(|members| group.bytes(&members.encode()));
        // In a group of release 0.1.0, the first encoding stands for the legacy layout.
        let is_first = group.is_empty() && self.is_legacy == self.machine.is_legacy;
        let mut bytes =
            vec![if is_first { 1 } else { 2 + u8::from(settings.is_some()) + u8::from(has_terms) }];
        [self.slot, self.machine.time.0 as u64, self.digest()].iter().for_each(|word| bytes.u64(*word));
        if !is_first {
            bytes.block(&group);
        }
        bytes.u32(self.sessions.len() as u32);
        bytes.u64(self.table_digest);
        for session in &self.sessions {
            let mut block = Vec::from(session.generation.to_le_bytes());
            block.u64(session.acknowledged_below);
            block.u64(session.last_used);
            block.u32(session.replies.len() as u32);
            for reply in &session.replies {
                block.u64(reply.sequence);
                block.extend((!self.is_legacy).then_some(u8::from(reply.is_kept)));
                block.block(&reply.bytes);
            }
            block.bytes(&session.trailer);
            bytes.block(&block);
        }
        bytes.bytes(&self.machine.encode());
        bytes
    }
}
