//! The register under crashes and a bad network: one scenario, one judge, two tests.
//!
//! `cargo test -p example-register`, or `cargo nextest run -p example-register`. The second test enables a bug and must
//! fail; remove its `#[should_panic]` to see the report of a failure.

use example_register::{Answer, BACKUP, PRIMARY, Register};
use seedfast_boundary::{Duration, Instant, NodeId, Process, SessionId};
use seedfast_sim::draw::KeyedDraws;
use seedfast_sim::{
    ClientId, ClientInput, ClientOutbox, Cut, Fault, Loss, Network, Plan, Progress, Scenario, Scene,
    Schedule, Target, Timed, Violation,
};

const MS: u64 = 1_000_000;
/// Number of operations of the client.
const OPERATIONS: u64 = 60;

/// The register, correct or with its bug.
struct Cluster(Answer);

impl Scenario for Cluster {
    fn name(&self) -> &'static str {
        match self.0 {
            Answer::OnceCopied => "register",
            Answer::AtOnce => "register-early-answer",
        }
    }

    fn about(&self) -> &'static str {
        "a primary and a backup, crashed one at a time"
    }

    fn plan(&self, seed: u64) -> Plan {
        let draws = KeyedDraws::of(seed, 0);
        let network = Network {
            loss: draws.below(0, 100_000) as u32,
            duplication: draws.below(1, 100_000) as u32,
            reordering: draws.below(2, 100_000) as u32,
            // Long enough to reach a later incarnation.
            tail: draws.below(3, 100_000) as u32,
            tail_max: 200 * MS,
            ..Network::lan()
        };
        // Every 100 ms one of the two nodes crashes, and restarts within 20 ms. The protocol survives one crash at a
        // time.
        let crash = |number: u64| {
            let draws = KeyedDraws::of(seed, 1).part(number);
            let node = if draws.chance(0, 700_000) { PRIMARY } else { BACKUP };
            let fault = Fault::Crash {
                target: Target::Node(node.0),
                loss: Loss::Power,
                cut: Cut::Drawn,
                restart_after: Some(draws.between(1, MS, 20 * MS)),
            };
            Timed { at: number * 100 * MS + draws.below(2, 20 * MS), fault }
        };
        let mut faults: Vec<Timed> = (1..=5).map(crash).collect();
        faults.push(Timed { at: 600 * MS, fault: Fault::Heal });
        let schedule =
            Schedule { nodes: 2, clients: 1, end: 1_000 * MS, network, faults, ..Schedule::default() };
        Plan { schedule, ..Plan::default() }
    }

    fn scene(&self, _plan: &Plan, _seed: u64) -> Result<Box<dyn Scene>, String> {
        Ok(Box::new(Stage { answer: self.0, begun: 0, write: None, highest: 0, broken: None }))
    }
}

/// Both nodes, the client and the judge. The client writes 1, 2, 3 ... and reads after every third write.
struct Stage {
    answer: Answer,
    /// Number of operations begun.
    begun: u64,
    /// The current write, or `None` for a read.
    write: Option<u64>,
    /// The highest number that was acknowledged or read. A later read must not return a lower one.
    highest: u64,
    broken: Option<Violation>,
}

const RETRY: u16 = 1;

impl Stage {
    /// Sends the current operation, and sets the timer for a retry. A repeated write has no effect.
    fn send(&self, now: Instant, out: &mut dyn ClientOutbox) {
        let mut bytes = out.buffer();
        if let Some(write) = self.write {
            bytes.extend(write.to_le_bytes());
        }
        // Each attempt has its own connection, so that a late response to an earlier one is not mistaken for this one.
        out.close(PRIMARY);
        out.request(PRIMARY, SessionId::NONE, 0, bytes.freeze());
        out.timer(RETRY, Some(now + Duration::from_millis(15)));
    }

    fn next(&mut self, now: Instant, out: &mut dyn ClientOutbox) {
        self.begun += 1;
        self.write = (!self.begun.is_multiple_of(4)).then_some(self.begun);
        if self.begun <= OPERATIONS {
            self.send(now, out);
        } else {
            out.timer(RETRY, None);
        }
    }

    /// Checks a response.
    fn check(&mut self, number: u64) {
        if self.write.is_none() && number < self.highest {
            let what = format!("{} was read after {} had been acknowledged", number, self.highest);
            self.broken = Some(Violation { invariant: "R1".into(), what });
        }
        self.highest = self.highest.max(number);
    }
}

impl Scene for Stage {
    fn process(&mut self, _node: NodeId) -> Box<dyn Process> {
        Box::new(Register::new(self.answer))
    }

    fn client(&mut self, _client: ClientId, now: Instant, input: ClientInput, out: &mut dyn ClientOutbox) {
        match input {
            ClientInput::Start { .. } => self.next(now, out),
            ClientInput::Response { bytes, .. } => {
                self.check(u64::from_le_bytes(bytes[..].try_into().expect("a response has eight bytes")));
                self.next(now, out);
            }
            ClientInput::Timer { .. } => self.send(now, out),
            // The node is down. The timer triggers a retry.
            ClientInput::Closed { .. } => {}
        }
    }

    fn progress(&self) -> Progress {
        if self.begun > OPERATIONS || self.broken.is_some() { Progress::Done } else { Progress::Continue }
    }

    fn finish(&mut self, _at: Instant) -> Result<(), Violation> {
        self.broken.take().map_or(Ok(()), Err)
    }
}

/// R1: a read never returns an older value than one that was acknowledged or read before.
#[seedfast::test(seeds = 500)]
fn nothing_acknowledged_is_lost() -> impl Scenario {
    Cluster(Answer::OnceCopied)
}

/// Shows that the judge detects the bug.
#[seedfast::test(seeds = 500)]
#[should_panic(expected = "R1  ")]
fn an_early_response_is_detected() -> impl Scenario {
    Cluster(Answer::AtOnce)
}
