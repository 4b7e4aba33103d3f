//! Scenarios for tests of the harness: three nodes that ping each other, with one flaw of every kind that the harness
//! must distinguish.

use seedfast::cli;
use seedfast::cli::Console;
use seedfast_core::random::Random;
use seedfast_core::{
    Duration, GroupId, Input, Instant, Kind, NodeId, Now, ObservationKind, Outbox, PeerSet, Process, TimerId,
};
use seedfast_sim::{Fault, Network, Plan, Probe, Scenario, Scene, Schedule, Seen, Target, Timed, Violation};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

/// The flaw of a scenario.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Flaw {
    None,
    /// The judge reports a violation in some seeds.
    Broken,
    /// A process sends the value of a static counter.
    OwnRandomness,
    /// A process panics in some seeds.
    Panics,
    /// A turn never ends.
    Loops,
    /// The scenario cannot draw its plan.
    PlanPanics,
    /// The scenario refuses its own plan.
    Refuses,
    /// The scenario panics when it creates its scene in some seeds.
    ScenePanics,
    /// A process sends the value of a static counter, and the judge reports a violation later.
    BrokenAndOwnRandomness,
    /// The judge reports the value of a static counter.
    OwnJudge,
    /// The judge reports a violation at the end.
    BrokenAtTheEnd,
    /// The judge reports a violation in some seeds, and then a process panics when it describes a frame.
    DescriptionPanics,
    /// A process halts, and the judge reports a violation later.
    Halts,
    /// The judge reports a violation, and from the fourth ping on a process sends the value of [`BUILD`].
    AnotherBuild,
}

struct Pings {
    name: &'static str,
    flaw: Flaw,
}

static ALL: [Pings; 15] = [
    Pings { name: "pings", flaw: Flaw::None },
    Pings { name: "more-pings", flaw: Flaw::None },
    Pings { name: "broken", flaw: Flaw::Broken },
    Pings { name: "own-randomness", flaw: Flaw::OwnRandomness },
    Pings { name: "panics", flaw: Flaw::Panics },
    Pings { name: "loops", flaw: Flaw::Loops },
    Pings { name: "plan-panics", flaw: Flaw::PlanPanics },
    Pings { name: "refuses", flaw: Flaw::Refuses },
    Pings { name: "scene-panics", flaw: Flaw::ScenePanics },
    Pings { name: "both", flaw: Flaw::BrokenAndOwnRandomness },
    Pings { name: "own-judge", flaw: Flaw::OwnJudge },
    Pings { name: "at-the-end", flaw: Flaw::BrokenAtTheEnd },
    Pings { name: "description-panics", flaw: Flaw::DescriptionPanics },
    Pings { name: "halts", flaw: Flaw::Halts },
    Pings { name: "another-build", flaw: Flaw::AnotherBuild },
];

/// Simulates the difference between two builds.
pub(crate) static BUILD: AtomicU64 = AtomicU64::new(0);

pub(crate) fn all() -> Vec<&'static dyn Scenario> {
    ALL.iter().map(|pings| pings as &dyn Scenario).collect()
}

const MILLIS: u64 = 1_000_000;
const PING: ObservationKind = ObservationKind(1);

impl Scenario for Pings {
    fn name(&self) -> &'static str {
        self.name
    }

    fn about(&self) -> &'static str {
        "three nodes ping each other"
    }

    fn planted(&self) -> Option<&'static str> {
        (self.flaw != Flaw::None).then_some("a flaw for the tests of the harness")
    }

    fn probes(&self) -> Vec<Probe> {
        vec![
            Probe { name: "a second ping arrived", meaning: "A node received two pings." },
            Probe { name: "a ping without a sender arrived", meaning: "A received ping was never sent." },
        ]
    }

    fn plan(&self, seed: u64) -> Plan {
        assert!(self.flaw != Flaw::PlanPanics, "this scenario cannot draw a plan");
        let mut entropy = [1; 32];
        entropy[..8].copy_from_slice(&seed.to_le_bytes());
        let mut random = Random::new(&entropy);
        let mut plan = Plan::default();
        // Every fifth seed is one in which the flaw shows.
        plan.workload.insert("flawed".into(), u64::from(seed % 5 == 3));
        plan.schedule = Schedule {
            nodes: 3,
            end: 200 * MILLIS,
            network: Network {
                latency_min: 1000,
                latency_max: 3 * MILLIS,
                loss: 100_000,
                ..Network::default()
            },
            faults: vec![Timed {
                at: random.below(100 * MILLIS),
                fault: Fault::Pause { target: Target::Node(1), lasts: 20 * MILLIS, sampled: false },
            }],
            ..Schedule::default()
        };
        plan
    }

    fn scene(&self, plan: &Plan, _seed: u64) -> Result<Box<dyn Scene>, String> {
        if self.flaw == Flaw::Refuses {
            return Err("it refuses every plan".to_owned());
        }
        assert!(self.flaw != Flaw::ScenePanics, "this scenario cannot create a scene");
        let flawed = plan.workload.get(&"flawed".into()).ok_or("the workload has no setting `flawed`")?;
        Ok(Box::new(Judge { flaw: if *flawed == 1 { self.flaw } else { Flaw::None }, seen: 0 }))
    }
}

struct Judge {
    flaw: Flaw,
    seen: u64,
}

impl Scene for Judge {
    fn process(&mut self, _node: NodeId) -> Box<dyn Process> {
        Box::new(Node { flaw: self.flaw, node: NodeId(0), pings: 0 })
    }

    fn observe(&mut self, _seen: Seen<'_>) -> Result<(), Violation> {
        self.seen += 1;
        let what = match (self.flaw, self.seen) {
            (Flaw::Broken | Flaw::DescriptionPanics, 10) => {
                "the tenth ping arrived, which must never happen".to_owned()
            }
            (Flaw::BrokenAndOwnRandomness | Flaw::Halts | Flaw::AnotherBuild, 50) => {
                "the fiftieth ping arrived".to_owned()
            }
            (Flaw::OwnJudge, 10) => format!("ping {} arrived", OUTSIDE.fetch_add(1, Ordering::Relaxed)),
            _ => return Ok(()),
        };
        Err(Violation { invariant: "F1".to_owned(), what })
    }

    fn finish(&mut self, _at: Instant) -> Result<(), Violation> {
        if self.flaw != Flaw::BrokenAtTheEnd {
            return Ok(());
        }
        Err(Violation { invariant: "F2".to_owned(), what: "the pings never stopped".to_owned() })
    }

    fn history(&self) -> String {
        format!("{{\"pings\":{}}}\n", self.seen)
    }
}

struct Node {
    flaw: Flaw,
    node: NodeId,
    pings: u64,
}

/// State that survives a run, which no process may have.
static OUTSIDE: AtomicU64 = AtomicU64::new(0);

impl Process for Node {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        let again = now.monotonic + Duration::from_millis(5);
        match input {
            Input::Start(start) => {
                self.node = start.node;
                out.timer(TimerId(1), Some(again));
            }
            Input::Timer { .. } => {
                self.pings += 1;
                match self.flaw {
                    Flaw::Panics if self.pings == 7 => panic!("the seventh ping is one too many"),
                    Flaw::Halts if self.node == NodeId(1) && self.pings == 2 => {
                        out.halt("the device is gone");
                        return;
                    }
                    Flaw::Loops => loop {
                        std::thread::sleep(std::time::Duration::from_secs(1));
                    },
                    _ => {}
                }
                let mut payload = self.pings;
                let is_own = matches!(self.flaw, Flaw::OwnRandomness | Flaw::BrokenAndOwnRandomness);
                if is_own && self.pings == 4 {
                    payload += OUTSIDE.fetch_add(1, Ordering::Relaxed);
                }
                if self.flaw == Flaw::AnotherBuild && self.pings >= 4 {
                    payload += BUILD.load(Ordering::Relaxed);
                }
                let mut frame = out.buffer();
                frame.extend_from_slice(&payload.to_le_bytes());
                out.send(PeerSet::first(3).without(self.node), Kind(9), GroupId(0), frame.freeze());
                out.timer(TimerId(1), Some(again));
            }
            Input::Receive { frame, .. } => {
                out.observe(PING, |bytes| bytes.extend_from_slice(&frame));
                out.sometimes(frame.first() == Some(&2), "a second ping arrived");
            }
            _ => {}
        }
    }

    fn describe(&self, _kind: Kind, _frame: &[u8]) -> Option<String> {
        assert!(self.flaw != Flaw::DescriptionPanics, "this process cannot describe a frame");
        None
    }
}

/// Writes the bundle of a seed whose faults are replaced, and returns its path.
pub(crate) fn bundle_with(
    scratch: &Scratch,
    scenario: &dyn Scenario,
    seed: u64,
    faults: Vec<Timed>,
) -> String {
    let mut plan = scenario.plan(seed);
    plan.schedule.faults = faults;
    bundle_of(scratch, scenario, seed, plan)
}

pub(crate) fn bundle_of(scratch: &Scratch, scenario: &dyn Scenario, seed: u64, plan: Plan) -> String {
    let bundle = seedfast::bundle::Bundle::new(scenario.name(), seed, plan, None).expect("it has a form");
    scratch.put("edited.repro", bundle.to_text().expect("it has a text"))
}

pub(crate) fn named(name: &str) -> &'static dyn Scenario {
    ALL.iter().find(|pings| pings.name == name).expect("there is such a scenario")
}

/// The output and the exit code of a command.
#[derive(Debug)]
pub(crate) struct Ran {
    pub(crate) code: u8,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl Ran {
    /// Asserts the exit code.
    #[track_caller]
    pub(crate) fn exits(self, code: u8) -> Self {
        assert_eq!(self.code, code, "{self:?}");
        self
    }

    /// Asserts that the results contain `text`.
    #[track_caller]
    pub(crate) fn prints(&self, text: &str) -> &Self {
        assert!(self.out.contains(text), "{text:?} is missing in:\n{}", self.out);
        self
    }

    /// Asserts that the error stream contains `text`.
    #[track_caller]
    pub(crate) fn notes(&self, text: &str) -> &Self {
        assert!(self.err.contains(text), "{text:?} is missing in:\n{}", self.err);
        self
    }

    /// Parses the results of a command with `--json`.
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.out).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }
}

/// Runs the command line over the scenarios of this file.
pub(crate) fn seedfast(arguments: &[&str]) -> Ran {
    seedfast_over(&all(), arguments)
}

/// Runs the command line over some scenarios.
pub(crate) fn seedfast_over(scenarios: &[&'static dyn Scenario], arguments: &[&str]) -> Ran {
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let mut console = Console { out: &mut out, err: &mut err, colour: false, live: false };
    let arguments = std::iter::once("seedfast").chain(arguments.iter().copied());
    let code = cli::run_with(scenarios, arguments, &mut console);
    let text = |bytes| String::from_utf8(bytes).expect("output is text");
    Ran { code, out: text(out), err: text(err) }
}

/// A temporary directory for one test, which is removed at the end.
pub(crate) struct Scratch(
    pub(crate) PathBuf,
    #[expect(dead_code, reason = "its drop removes the directory")] tempfile::TempDir,
);

impl Scratch {
    pub(crate) fn new(name: &str) -> Self {
        let directory =
            tempfile::TempDir::with_prefix(format!("seedfast-{name}-")).expect("a temporary directory");
        Scratch(directory.path().into(), directory)
    }

    pub(crate) fn file(&self, name: &str) -> String {
        self.0.join(name).to_str().expect("a temporary path is text").to_owned()
    }

    /// Writes a file into the directory and returns its path.
    pub(crate) fn put(&self, name: &str, bytes: impl AsRef<[u8]>) -> String {
        let path = self.file(name);
        std::fs::write(&path, bytes).expect("a writable directory");
        path
    }

    pub(crate) fn path(&self) -> &str {
        self.0.to_str().expect("a temporary path is text")
    }

    pub(crate) fn names(&self) -> Vec<String> {
        let entries = std::fs::read_dir(&self.0).expect("it exists");
        let mut names: Vec<String> = entries
            .map(|entry| entry.expect("it can be read").file_name().to_string_lossy().into_owned())
            .collect();
        names.sort();
        names
    }
}

pub(crate) fn read(path: impl AsRef<Path>) -> Vec<u8> {
    std::fs::read(path).expect("it was just written")
}

pub(crate) fn read_text(path: impl AsRef<Path>) -> String {
    String::from_utf8(read(path)).expect("it is text")
}

/// Returns the file that a campaign saved in `directory`, without its duration.
pub(crate) fn saved_campaign(directory: &str) -> Value {
    let mut saved = serde_json::from_slice(&read(format!("{directory}/campaign.json"))).expect("it is JSON");
    remove_fields(&mut saved, &["wall_nanos"]);
    saved
}

/// Removes the fields with these names at every depth.
pub(crate) fn remove_fields(value: &mut Value, names: &[&str]) {
    match value {
        Value::Object(fields) => {
            fields.retain(|name, _| !names.contains(&name.as_str()));
            fields.values_mut().for_each(|field| remove_fields(field, names));
        }
        Value::Array(items) => items.iter_mut().for_each(|item| remove_fields(item, names)),
        _ => {}
    }
}
