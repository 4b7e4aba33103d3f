//! A leader whose commands change the size of its state by what they say, so that the true size is always known.

use super::driver::{HOME, LoneReplica};
use super::machine::{HashMachine, SizeReports};
use super::peers::{BOTH, three_voters};
use super::values::DrawnRequest;
use super::{CaseVerdict, REPLICA, broken, same, takes};
use seedfast_core::SessionId;
use seedfast_core::client::{OVER_QUOTA, Status, Verb};
use seedfast_core::journal::{DeviceOrigin, Layout, Options};
use seedfast_core::paxos::wire::{Accepted, Entry, Message};
use seedfast_core::paxos::{Config, QuotaStatus};
use seedfast_sim::Violation;

/// The length of a command that is presumed to be a removal if its effect is unknown.
pub(super) const SHORT: u64 = 64;
/// Number of heartbeat intervals after which a refusal or an alarm must no longer wait for a measurement.
const MEASURED_WITHIN: u64 = 40;

/// Returns a command of `len` bytes that adds `growth` bytes to the state.
pub(super) fn resize(len: u64, growth: i64) -> DrawnRequest {
    let mut request = DrawnRequest::plain(Verb::Once, 0);
    request.payload.extend((growth as i32).to_le_bytes());
    request.payload.resize(request.payload.len().max(len as usize), 0);
    request
}

/// Returns a command of `len` bytes that removes everything.
pub(super) fn clear(len: u64) -> DrawnRequest {
    resize(len, i32::MIN.into())
}

pub(super) fn opening() -> DrawnRequest {
    DrawnRequest { payload: Vec::new(), ..DrawnRequest::plain(Verb::OpenSession, 0) }
}

pub(super) fn query_in_log(len: u64) -> DrawnRequest {
    DrawnRequest { verb: Verb::QueryInLog, ..resize(len, 0) }
}

/// Returns a configuration whose pieces fill whole sectors, so that an area holds the same on every device.
pub(super) fn sized_config() -> Config {
    Config { batch_bytes: 4 << 10, piece_bytes: 1_944, ..three_voters() }
}

pub(super) struct SizedLeader {
    pub(super) lone: LoneReplica,
    /// The length of the longest snapshot that fits its area.
    pub(super) capacity: u64,
    /// The session in the last response.
    pub(super) session: SessionId,
}

impl SizedLeader {
    pub(super) fn new(config: Config, format: Options, reports: SizeReports) -> Self {
        let mut lone = LoneReplica::new(config, HashMachine::default(), format, DeviceOrigin::Founding);
        lone.initial.sizes = Some(reports);
        let layout = Layout::new(&lone.start.devices[0], &format).expect("the journal fits its device");
        let capacity = layout.area_capacity(lone.config.piece_bytes);
        let mut leader = SizedLeader { lone, capacity, session: SessionId::NONE };
        leader.restart();
        leader.commit();
        leader
    }

    /// Restarts the replica and elects it. What it proposes again stays undecided.
    pub(super) fn restart(&mut self) {
        self.lone.restart();
        self.lone.elect(&[]);
    }

    /// The true length of the machine's snapshot.
    pub(super) fn len(&self) -> u64 {
        self.lone.replica.machine().encoded_len()
    }

    pub(super) fn quota(&self) -> QuotaStatus {
        self.lone.replica.quota().expect("a replica with snapshot areas has a quota")
    }

    /// Sends a request, and returns the payload of its refusal.
    pub(super) fn send(&mut self, request: &DrawnRequest) -> Option<Vec<u8>> {
        self.lone.outputs.responses.clear();
        self.lone.outputs.observed.clear();
        self.lone.request(HOME.group, 0, request);
        self.lone.take_responses(|response| response.payload.to_vec()).pop()
    }

    /// Lets both peers vote for the proposals so far, and returns whether there were any.
    fn vote(&mut self) -> bool {
        let proposals = self.lone.proposals();
        for &Entry { ballot, slot: first, .. } in &proposals {
            let vote = Message::Accepted(Accepted { ballot, first, count: 1 });
            BOTH.iter().for_each(|peer| self.lone.receive_from(*peer, &vote));
        }
        !proposals.is_empty()
    }

    /// Decides all commands, and lets the device finish.
    pub(super) fn commit(&mut self) {
        self.lone.settle();
        while self.vote() {
            self.lone.settle();
        }
    }

    /// Decides a batch while a snapshot gets only about one piece further.
    pub(super) fn hurry(&mut self) {
        self.lone.step();
        self.vote();
        self.lone.step();
    }

    /// Repeats a request until it is executed or over quota, and returns whether it was executed.
    pub(super) fn call(&mut self, request: &DrawnRequest) -> Result<bool, Violation> {
        self.commit();
        for attempt in 0..MEASURED_WITHIN {
            let refusal = self.send(request);
            self.commit();
            if let [(Status::Done, session)] =
                self.lone.take_responses(|found| (found.status, found.session))[..]
            {
                self.session = session;
                return Ok(true);
            }
            if refusal.as_deref() == Some(OVER_QUOTA) {
                return Ok(false);
            }
            self.lone.follow(attempt.min(1), BOTH, BOTH);
        }
        let (verb, bytes, len) = (request.verb, request.payload.len(), self.len());
        Err(broken(
            REPLICA,
            format!("{verb:?} of {bytes} bytes gets no final response from a state of {len}"),
        ))
    }

    pub(super) fn expect(&mut self, what: &str, request: &DrawnRequest, is_admitted: bool) -> CaseVerdict {
        let (len, quota) = (self.len(), self.quota());
        let found = self.call(request)?;
        same(format_args!("whether {what} is admitted at {len} bytes with {quota:?}"), found, is_admitted)
    }

    /// Waits without any request until the status is as wanted.
    pub(super) fn await_status(
        &mut self,
        what: &str,
        is_wanted: impl Fn(QuotaStatus) -> bool,
    ) -> CaseVerdict {
        takes(&format!("the intervals until {what}"), 1..=MEASURED_WITHIN, || {
            self.lone.follow(1, BOTH, BOTH);
            is_wanted(self.quota())
        })
    }

    /// Checks that a snapshot of the present state can be taken.
    pub(super) fn check_fit(&mut self) -> CaseVerdict {
        self.lone.control("snapshot");
        self.lone.settle();
        let status = self.lone.status();
        same(format_args!("the slot of a snapshot of {} bytes", self.len()), status.snapshot, status.applied)
    }

    /// Checks that neither an alarm nor a refusal outlasts the removal of everything.
    pub(super) fn check_recovery(&mut self, is_idle: bool) -> CaseVerdict {
        if !is_idle {
            self.expect("growth after a removal", &resize(1_000, 1_000), true)?;
        }
        self.await_status("the alarms end", |quota| !quota.is_near() && !quota.is_oversized)?;
        self.expect("growth after the alarms", &resize(1_000, 1_000), true)
    }
}
