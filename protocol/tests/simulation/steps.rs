//! Steps and specifications, on an election whose votes wait for the log.

use crate::commands::command;
use crate::{run, seeds_with, violation_of, violations, warnings};
use base64::prelude::{BASE64_STANDARD, Engine};
use seedfast_protocol::prelude::*;
use seedfast_protocol::{BrokenRule, NoClients, RuleChecker, Specification};
use seedfast_sim::PlanKey;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

const VOTES_ONCE: &str = "votes once in a term";
const HAS_MAJORITY: &str = "leads with a majority";

#[derive(Clone, Copy, PartialEq)]
enum ElectionBug {
    None,
    ForgetsVote,
    LeadsAlone,
}

#[derive(Debug, Serialize, Deserialize)]
enum ElectionMessage {
    Ask(u64),
    Grant(u64),
}

#[derive(Debug, Serialize, Deserialize)]
enum ElectionStep {
    Votes { term: u64, candidate: NodeId },
    Leads { term: u64 },
}

#[derive(Debug, Serialize, Deserialize)]
struct StartStep;

struct Elector {
    bug: ElectionBug,
    log: TypedLog<u64>,
    voted_in: u64,
    /// The term for which it asks, and the nodes that have granted it.
    campaign: (u64, PeerSet),
}

impl TypedProcess for Elector {
    type Message = ElectionMessage;

    fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>) {
        self.log.open(start, DeviceId(0), cx.out);
        cx.step(|| StartStep);
        cx.observe(|| "an event of its own".to_owned());
    }

    fn input(&mut self, input: Input, cx: &mut Context<'_, Self>) {
        if let Some(event) = self.log.input(&input, cx.out).filter(|event| event.is_recovery) {
            if self.bug != ElectionBug::ForgetsVote {
                self.voted_in = event.records.last().copied().unwrap_or_default();
            }
            self.timer(TimerId(0), cx);
        }
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        self.campaign = (self.voted_in + 1, PeerSet::EMPTY);
        cx.nodes.iter().for_each(|node| cx.send(node, &ElectionMessage::Ask(self.campaign.0)));
        let timeout = Duration::from_millis(50 + cx.random.below(100));
        cx.set_timer(id, timeout);
    }

    fn receive(&mut self, from: NodeId, message: ElectionMessage, cx: &mut Context<'_, Self>) {
        match message {
            ElectionMessage::Ask(term) if term > self.voted_in && self.log.append(term).is_ok() => {
                self.voted_in = term;
                // The step follows its message, and a further effect follows both, so a crash can come between them.
                self.log.send_when_durable(from, &ElectionMessage::Grant(term), cx);
                self.log.step_when_durable(|| ElectionStep::Votes { term, candidate: from }, cx);
                self.log.send_when_durable(from, &ElectionMessage::Grant(term), cx);
            }
            ElectionMessage::Grant(term) if term == self.campaign.0 => {
                self.campaign.1 = self.campaign.1.with(from);
                if self.campaign.1.len() >= cx.nodes.majority() || self.bug == ElectionBug::LeadsAlone {
                    cx.step(|| ElectionStep::Leads { term });
                }
            }
            _ => {}
        }
    }
}

#[derive(Clone, Default)]
struct ElectionRules {
    votes: BTreeMap<(u64, NodeId), NodeId>,
    /// A later vote breaks a rule, also in a run without faults.
    last_term: Option<u64>,
}

impl Specification for ElectionRules {
    type Step = ElectionStep;
    const NAME: &'static str = "Election";
    const RULES: &'static [&'static str] = &[VOTES_ONCE, HAS_MAJORITY, "resigns"];

    fn step(&mut self, step: ElectionStep, rules: &mut RuleChecker<'_>) -> Result<(), BrokenRule> {
        let node = rules.node();
        match step {
            ElectionStep::Votes { term, .. } if self.last_term.is_some_and(|last| term > last) => {
                rules.require("resigns", false, || "the last term is over".into())
            }
            ElectionStep::Votes { term, candidate } => {
                let former = self.votes.insert((term, node), candidate);
                rules.require(VOTES_ONCE, former.is_none(), || "it has voted before".into())
            }
            ElectionStep::Leads { term } => {
                let has_voted = |voter: &NodeId| self.votes.get(&(term, *voter)) == Some(&node);
                let votes = rules.members().iter().filter(has_voted).count();
                rules.require(HAS_MAJORITY, votes >= rules.members().majority(), || {
                    format!("it has {votes} of 3")
                })
            }
        }
    }
}

/// Checks one rule at each start, and knows which nodes have lost their data.
#[derive(Clone)]
struct StartRules {
    rule: &'static str,
    wiped: PeerSet,
}

impl Specification for StartRules {
    type Step = StartStep;
    const NAME: &'static str = "Starts";
    const RULES: &'static [&'static str] = &["keeps its disk"];

    fn step(&mut self, _: StartStep, rules: &mut RuleChecker<'_>) -> Result<(), BrokenRule> {
        let (incarnation, founders) = (rules.incarnation().0, rules.founders().len());
        let is_wiped = self.wiped.contains(rules.node());
        rules.require(self.rule, !is_wiped, || format!("incarnation {incarnation}, {founders} founders"))
    }

    fn lose_data(&mut self, node: NodeId) {
        self.wiped = self.wiped.with(node);
    }
}

const STARTS: StartRules = StartRules { rule: "keeps its disk", wiped: PeerSet::EMPTY };

/// A specification without rules, for steps of any type.
struct NoRules<T>(std::marker::PhantomData<fn() -> T>);

impl<T> Clone for NoRules<T> {
    fn clone(&self) -> Self {
        NoRules(self.0)
    }
}

impl<T: Serialize + serde::de::DeserializeOwned + std::fmt::Debug + 'static> Specification for NoRules<T> {
    type Step = T;
    const NAME: &'static str = "Lax";
    const RULES: &'static [&'static str] = &[];

    fn step(&mut self, _: T, _: &mut RuleChecker<'_>) -> Result<(), BrokenRule> {
        Ok(())
    }
}

fn no_rules<T>() -> NoRules<T> {
    NoRules(std::marker::PhantomData)
}

fn electors(bug: ElectionBug) -> Protocol<NoClients<Elector>> {
    let elector = move |_: &NodeConfig| Elector {
        bug,
        log: TypedLog::default(),
        voted_in: 0,
        campaign: (0, PeerSet::EMPTY),
    };
    Protocol::without_clients("election", 3, elector)
}

fn election(bug: ElectionBug) -> Protocol<NoClients<Elector>> {
    electors(bug).specification(ElectionRules::default())
}

struct OwnEvents;

impl StateJudge for OwnEvents {
    fn observe(&mut self, event: &ObservedEvent<'_>) -> Result<(), String> {
        assert_eq!(event.value::<String>(), "an event of its own");
        Ok(())
    }
}

#[test]
fn no_crash_separates_a_message_from_its_step() {
    let correct = || election(ElectionBug::None).specification(STARTS).judge("events", || OwnEvents);
    assert_eq!(violations(&correct().full_stack_percent(0), 300).next(), None);
    assert_eq!(violations(&correct().full_stack_percent(100), 40).next(), None);
    assert_eq!(violations(&correct().ordered_links(), 40).next(), None);
}

#[test]
fn a_broken_rule_is_found_in_every_world_and_can_be_turned_off() {
    let forgetful = || election(ElectionBug::ForgetsVote);
    for protocol in [forgetful(), forgetful().full_stack_percent(100), forgetful().ordered_links()] {
        let what = violation_of(&protocol, "Election");
        assert!(what.contains("breaks the rule `votes once in a term` with Votes { term: "), "{what}");
    }
    assert_eq!(violations(&election(ElectionBug::LeadsAlone).without_rule(HAS_MAJORITY), 10).next(), None);

    let folder = tempfile::tempdir().unwrap();
    let report = command(
        election(ElectionBug::LeadsAlone),
        "explore election --out",
        folder.path().to_str().unwrap(),
        1,
    );
    assert!(report.contains(HAS_MAJORITY), "{report}");
}

#[test]
fn a_directed_test_reports_a_lost_disk_to_the_specification() {
    let protocol = electors(ElectionBug::None).recovers_lost_data().specification(STARTS);
    let message = panic_of(|| {
        protocol.directed().run(|cluster| {
            cluster.run_for(Duration::from_millis(10));
            cluster.lose_disk(1);
            cluster.restart(1);
        })
    });
    assert!(
        message.contains("n1 breaks the rule `keeps its disk` with StartStep: incarnation 2, 3 founders"),
        "{message}"
    );
}

#[test]
fn the_rule_is_part_of_the_kind() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().to_str().unwrap();
    let known = |bug| election(bug).known("it is being fixed", "Election (votes once in a term)");
    command(known(ElectionBug::ForgetsVote).allow_warning("mostly-known"), "run --seeds 0..20 --out", out, 0);
    let report = command(known(ElectionBug::LeadsAlone), "run --seeds 0..20 --no-shrink --out", out, 1);
    assert!(report.contains("Election (leads with a majority)"), "{report}");
}

#[test]
fn shrinking_and_fixed_keep_to_the_rule() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().to_str().unwrap();
    let bundle = format!("{out}/small.repro");
    let limited = |last| {
        let rules = ElectionRules { last_term: Some(last), ..ElectionRules::default() };
        electors(ElectionBug::ForgetsVote).specification(rules)
    };
    let forgetful = || limited(20);
    assert!(violation_of(&forgetful().faults(&[]), "Election").contains("`resigns`"));
    let votes_twice = |seed: &u64| {
        run(&forgetful(), *seed).broken.is_some_and(|broken| broken.violation.what.contains(VOTES_ONCE))
    };
    let seed = (0..100).find(votes_twice).unwrap();

    command(forgetful(), &format!("shrink election {seed} --out"), &bundle, 0);
    let report = command(forgetful(), "replay", &bundle, 1);
    assert!(report.contains("breaks the rule `votes once in a term`"), "{report}");

    // The bundle itself fails both times, so the limit decides nothing.
    let fixed = |last| command(limited(last), &format!("fixed {bundle} --for 1ms --jobs 1 --out"), out, 1);
    let report = fixed(0);
    assert!(report.contains("resigns") && !report.contains("-unfixed.repro"), "{report}");
    let report = fixed(20);
    assert!(report.contains("-unfixed.repro"), "{report}");
}

#[test]
fn without_a_specification_no_observation_is_moved_or_shown_as_a_step() {
    struct OwnKind;

    impl TypedProcess for OwnKind {
        type Message = ();

        fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
            cx.log(format_args!("logs first"));
            cx.out.observe(seedfast_boundary::ObservationKind(250), |bytes| bytes.extend(b"\x03own"));
        }

        fn receive(&mut self, _: NodeId, (): (), _: &mut Context<'_, Self>) {}
    }

    let own = || Protocol::without_clients("own", 1, |_: &NodeConfig| OwnKind).faults(&[]);
    let trace = command(own(), "replay --verbose own", "0", 0);
    assert!(!trace.contains("no specification takes"), "{trace}");
    assert!(trace.find("logs first").unwrap() < trace.find("kind 250").expect(&trace), "{trace}");
}

#[test]
fn timelines_traces_pages_and_exports_have_the_steps() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("file").display().to_string();
    for percent in [0, 100] {
        let protocol = || election(ElectionBug::LeadsAlone).full_stack_percent(percent);
        let seed = seeds_with(&protocol(), PlanKey::FullStack).next().unwrap_or_default();
        let report = command(protocol(), &format!("replay election {seed} --events"), &file, 1);
        let (before, _) = report.split_once("THE VIOLATION IS FOUND").expect(&report);
        assert!(before.lines().nth_back(1).unwrap().contains("step: Leads { term: "), "{report}");

        let events = std::fs::read_to_string(&file).unwrap();
        assert!(
            events.contains(r#""type":"step","value":{"Leads":{"term":1}},"text":"Leads { term: 1 }"}"#),
            "{events}"
        );
        assert!(events.contains(r#""type":"event","value":"an event of its own""#), "{events}");

        let trace = command(protocol(), "replay --verbose election", &seed.to_string(), 1);
        assert!(trace.contains("  step        Votes { term: 1, candidate: "), "{trace}");
        assert!(trace.contains("  step        a `StartStep` that no specification takes"), "{trace}");

        command(protocol(), &format!("show election {seed} --out"), &file, 0);
        assert!(
            page_data(&std::fs::read_to_string(&file).unwrap()).contains("step        Votes { term: 1, ")
        );
    }
}

/// Returns the data of a page, which is its longest word.
fn page_data(page: &str) -> String {
    let words = page.split(|letter: char| !letter.is_ascii_alphanumeric() && !"+/=".contains(letter));
    let compressed = BASE64_STANDARD.decode(words.max_by_key(|word| word.len()).unwrap()).unwrap();
    String::from_utf8(miniz_oxide::inflate::decompress_to_vec(&compressed).unwrap()).unwrap()
}

#[test]
fn a_report_counts_the_checks_of_each_rule() {
    let evidence = run(&election(ElectionBug::None).without_rule(HAS_MAJORITY), 0).evidence;
    let subject = &evidence.subjects()["Election"];
    let [votes, leads, resigns] = [VOTES_ONCE, HAS_MAJORITY, "resigns"].map(|rule| subject.rules()[rule]);
    assert!(votes.checks > 0 && !votes.is_off && leads.checks > 0 && leads.is_off);
    assert_eq!(subject.counts()["steps"], votes.checks + leads.checks);
    assert_eq!(
        (subject.counts()["checks"], subject.counts()["ignored checks"]),
        (votes.checks, leads.checks)
    );
    assert_eq!(resigns.checks, 0);
    assert_eq!(evidence.warnings().next(), None);
}

#[test]
fn a_campaign_names_only_the_rules_that_no_seed_reached() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().to_str().unwrap();
    let text = command(election(ElectionBug::None), "run --seeds 0..20 --out", out, 0);
    assert!(
        text.contains("not reached  rules of Election: resigns\n") && !text.contains(HAS_MAJORITY),
        "{text}"
    );
    let json = command(election(ElectionBug::None), "run --seeds 0..20 --json --out", out, 0);
    assert!(json.contains(
        r#"{"checks":0,"off":false,"rule":"resigns","scenario":"election","specification":"Election"}"#
    ));
}

#[test]
fn a_specification_that_checks_no_rule_is_doubtful() {
    let all_off = election(ElectionBug::None).without_rule(VOTES_ONCE).without_rule(HAS_MAJORITY);
    assert_eq!(warnings(&all_off, 3), ["no-checks"]);
    assert_eq!(
        warnings(&electors(ElectionBug::None).specification(no_rules::<StartStep>()), 3),
        ["no-checks"]
    );
}

#[test]
fn steps_find_their_specification_by_the_name_of_their_type() {
    #[derive(Debug, Serialize, Deserialize)]
    struct UnusedStep;
    let evidence = run(&electors(ElectionBug::None).specification(no_rules::<UnusedStep>()), 0).evidence;
    let warning = evidence.warnings().next().unwrap();
    assert_eq!((warning.subject, warning.kind.as_str()), ("Lax", "no-steps"));
    assert!(warning.doubt.remedy.contains("`UnusedStep`") && warning.doubt.remedy.contains("`StartStep`"));

    #[derive(Debug, Serialize, Deserialize)]
    #[serde(rename = "StartStep")]
    struct LongerStep(u64);
    let what = violation_of(&electors(ElectionBug::None).specification(no_rules::<LongerStep>()), "Lax");
    assert!(what.contains("reports a `StartStep` that does not decode"), "{what}");
}

#[track_caller]
pub(crate) fn panic_of<T>(work: impl FnOnce() -> T) -> String {
    let panic = catch_unwind(AssertUnwindSafe(work)).err().expect("it has to panic");
    panic.downcast_ref::<String>().cloned().unwrap_or_default()
}

#[test]
fn mistakes_in_the_statements_are_named() {
    let stated = || election(ElectionBug::None);
    for (message, expected) in [
        (panic_of(|| stated().without_rule("votes")), "has no rule `votes`: name one of [\"votes once"),
        (panic_of(|| electors(ElectionBug::None).without_rule("votes")), "follows no specification"),
        (panic_of(|| stated().specification(ElectionRules::default())), "already has the specification"),
        (panic_of(|| stated().specification(no_rules::<ElectionStep>())), "both take a `ElectionStep`"),
        (panic_of(|| stated().specification(no_rules::<(u8, u8)>())), "use an enum or a struct"),
    ] {
        assert!(message.contains(expected), "{message}");
    }
    let misspelt = stated().specification(StartRules { rule: "keeps its desk", ..STARTS });
    let what = violations(&misspelt, 1).next().unwrap().what;
    assert!(what.contains("`keeps its desk`, which it does not list: add it to `RULES`"), "{what}");
}
