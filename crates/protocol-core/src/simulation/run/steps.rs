//! Passes the steps of the nodes to the specifications of a run.

use crate::specification::{BrokenRule, RuleChecker, RuleTally, Specification, StepOrigin};
use seedfast_boundary::{NodeId, Output};
use seedfast_harness::reporting::add_note;
use seedfast_sim::evidence::{Doubt, Evidence, RuleEvidence, WarningKind};
use seedfast_sim::{BTreeSet, FailureName, FailureRecord, FailureRule};
use seedfast_typed::{STEP, decode_step, split_step, step_type_name, step_variants, variant_of_step};

const UNDECODABLE: &str = "use the type of the specification with the same parameters, and without serde's `skip`, `tag` or `flatten`";

/// A specification without its types.
trait StepJudge: Send + Sync {
    /// Returns `None` if the bytes are no step of its type.
    fn step(&mut self, value: &[u8], rules: &mut RuleChecker<'_>) -> Option<Result<(), BrokenRule>>;
    fn decodes(&self, value: &[u8]) -> bool;
    fn describe(&self, value: &[u8]) -> Option<String>;
    fn to_json(&self, value: &[u8]) -> Option<serde_json::Result<String>>;
    fn lose_data(&mut self, node: NodeId);
    fn boxed_clone(&self) -> Box<dyn StepJudge>;
}

impl<S: Specification> StepJudge for S {
    fn step(&mut self, value: &[u8], rules: &mut RuleChecker<'_>) -> Option<Result<(), BrokenRule>> {
        Some(Specification::step(self, decode_step(value)?, rules))
    }

    fn decodes(&self, value: &[u8]) -> bool {
        decode_step::<S::Step>(value).is_some()
    }

    fn describe(&self, value: &[u8]) -> Option<String> {
        decode_step::<S::Step>(value).map(|step| format!("{step:?}"))
    }

    fn to_json(&self, value: &[u8]) -> Option<serde_json::Result<String>> {
        decode_step::<S::Step>(value).map(|step| serde_json::to_string(&step))
    }

    fn lose_data(&mut self, node: NodeId) {
        Specification::lose_data(self, node);
    }

    fn boxed_clone(&self) -> Box<dyn StepJudge> {
        Box::new(self.clone())
    }
}

impl Clone for Box<dyn StepJudge> {
    fn clone(&self) -> Self {
        self.boxed_clone()
    }
}

#[derive(Clone)]
struct StatedSpecification {
    name: &'static str,
    step_type: &'static str,
    judge: Box<dyn StepJudge>,
    rules: Vec<RuleTally>,
    steps: u64,
    /// The variants of its steps, each with whether the run has had it.
    variants: Vec<(&'static str, bool)>,
    required: &'static [&'static str],
    alternatives: &'static [&'static str],
    page: Option<&'static str>,
    /// Whether it judges nothing, because it lacks the steps of old nodes.
    is_off: bool,
}

impl StatedSpecification {
    fn has_seen(&self, variant: &str) -> bool {
        self.variants.contains(&(variant, true))
    }

    /// Returns the line for the report of a broken ready rule. A step that a node fails to report looks like a bug.
    fn advice(&self) -> Option<String> {
        let page = self.page?;
        let has_alternative = self.alternatives.iter().any(|name| self.has_seen(name));
        let is_replaced = |name| has_alternative && self.alternatives.contains(name);
        let unseen = self.variants.iter().filter(|(name, is_seen)| !is_seen && !is_replaced(name));
        let unseen: Vec<_> = unseen.map(|(name, _)| format!("`{name}`")).collect();
        let lacking =
            if unseen.is_empty() { String::new() } else { format!("the run had no {}; ", unseen.join(", ")) };
        Some(format!("\n{lacking}if the nodes are right, check their steps against {page}"))
    }

    fn add_rules(&self, evidence: &mut Evidence) {
        let subject = evidence.of(self.name);
        for &RuleTally { name, is_on, checks } in &self.rules {
            subject.count(if is_on { "checks" } else { "ignored checks" }, checks);
            subject.add_rule(name, RuleEvidence { checks, is_off: !is_on });
        }
        // Without any step, `no-steps` says it all.
        if self.steps == 0 {
            return;
        }
        subject.expect(
            WarningKind::NoChecks,
            self.rules.iter().any(|rule| rule.is_on && rule.checks > 0),
            || {
                Doubt::new(
                    "no rule that is turned on has checked a step",
                    "call `require` for the steps that the nodes report, and check that the run has requests",
                )
            },
        );
        for variant in self.required {
            subject.expect(WarningKind::no_step(variant), self.has_seen(variant), || {
                let remedy = format!("report it, as {} describes", self.page.unwrap_or("the specification"));
                Doubt::new(format!("no node has reported `{variant}`, which its rules need"), remedy)
            });
        }
    }
}

/// The specifications of a protocol. Each run has a clone.
#[derive(Clone, Default)]
pub struct SpecificationSet {
    stated: Vec<StatedSpecification>,
    /// The type of the first step that none of them takes.
    other_type: Option<String>,
}

impl SpecificationSet {
    pub(super) fn is_empty(&self) -> bool {
        self.stated.is_empty()
    }

    pub(in crate::simulation) fn names(&self) -> impl Iterator<Item = &'static str> {
        self.stated.iter().map(|stated| stated.name)
    }

    #[track_caller]
    pub fn add<S: Specification>(&mut self, specification: S) {
        let name = S::NAME;
        let step_type = step_type_name::<S::Step>();
        assert!(
            !step_type.is_empty(),
            "the steps of `{name}` have a type without a name: use an enum or a struct"
        );
        for StatedSpecification { name: other, step_type: taken, .. } in &self.stated {
            assert!(name != *other, "the protocol already has the specification `{name}`: add it once");
            assert!(
                step_type != *taken,
                "`{other}` and `{name}` both take a `{taken}`: give each a type of its own name"
            );
        }
        let variants = step_variants::<S::Step>();
        if let Some(unknown) = S::REQUIRED_STEPS.iter().find(|required| !variants.contains(required)) {
            panic!(
                "`{name}` requires the step `{unknown}`, which `{step_type}` lacks: name one of {variants:?}"
            );
        }
        let judge = Box::new(specification);
        self.stated.push(StatedSpecification {
            name,
            step_type,
            judge,
            rules: RuleTally::all_of::<S>(),
            steps: 0,
            variants: variants.iter().map(|variant| (*variant, false)).collect(),
            required: S::REQUIRED_STEPS,
            alternatives: S::ALTERNATIVE_STEPS,
            page: S::PAGE,
            is_off: false,
        });
    }

    #[track_caller]
    pub fn turn_off(&mut self, rule: &str) {
        let last = self
            .stated
            .last_mut()
            .expect("`without_rule` follows no specification: call `specification` first");
        let Some(tally) = last.rules.iter_mut().find(|tally| tally.name == rule) else {
            let names: Vec<_> = last.rules.iter().map(|tally| tally.name).collect();
            panic!("the specification `{}` has no rule `{rule}`: name one of {names:?}", last.name);
        };
        tally.is_on = false;
    }

    pub(super) fn lose_data(&mut self, node: NodeId) {
        self.stated.iter_mut().for_each(|stated| stated.judge.lose_data(node));
    }

    /// Turns off the specifications whose steps are not among those that an old build reports.
    pub(super) fn keep_only(&mut self, step_types: &BTreeSet<String>) {
        self.stated.iter_mut().for_each(|stated| stated.is_off = !step_types.contains(stated.step_type));
    }

    /// Turns off the specification of an old node's step, if that does not decode.
    pub(super) fn check_old_step(&mut self, bytes: &[u8]) {
        let Some((step_type, value)) = split_step(bytes) else { return };
        for stated in self.stated.iter_mut().filter(|stated| stated.step_type == step_type) {
            stated.is_off |= !stated.judge.decodes(value);
        }
    }

    /// Passes an encoded step to the specification of its type, if there is one.
    pub(super) fn judge(&mut self, origin: StepOrigin, bytes: &[u8]) -> Option<FailureRecord> {
        let (step_type, value) = split_step(bytes)?;
        let Some(stated) = self.stated.iter_mut().find(|stated| stated.step_type == step_type) else {
            self.other_type.get_or_insert_with(|| step_type.to_owned());
            return None;
        };
        if stated.is_off {
            return None;
        }
        stated.steps += 1;
        if let Some((_, is_seen)) = variant_of_step(value).and_then(|number| stated.variants.get_mut(number))
        {
            *is_seen = true;
        }
        let node = origin.node;
        let Some(verdict) = stated.judge.step(value, &mut RuleChecker { origin, rules: &mut stated.rules })
        else {
            let what = format!("{node} reports a `{step_type}` that does not decode: {UNDECODABLE}");
            return Some(FailureRecord::new(FailureName::user(stated.name), what));
        };
        let BrokenRule { rule, what } = verdict.err()?;
        let step = stated.judge.describe(value).unwrap_or_default();
        let message = format!("{step:.200}: {what}");
        let what = format!("{node} breaks the rule `{rule}` with {message}");
        let mut failure = FailureRecord::new(FailureName::user(stated.name), what).quoting(&message);
        failure.identity.rule = FailureRule::other(rule);
        failure.remark.extend(stated.advice());
        Some(failure)
    }

    fn judge_of(&self, step_type: &str) -> Option<&dyn StepJudge> {
        self.stated.iter().find(|stated| stated.step_type == step_type).map(|stated| &*stated.judge)
    }

    /// Returns the `Debug` text of an encoded step. Only a specification knows its type.
    pub(super) fn describe(&self, bytes: &[u8]) -> Option<String> {
        let (step_type, value) = split_step(bytes).filter(|_| !self.is_empty())?;
        let text = self.describe_value(step_type, value);
        Some(text.unwrap_or_else(|| format!("a `{step_type}` that no specification takes")))
    }

    pub(super) fn describe_value(&self, step_type: &str, value: &[u8]) -> Option<String> {
        self.judge_of(step_type)?.describe(value)
    }

    pub(super) fn variant_name(&self, step_type: &str, value: &[u8]) -> Option<&'static str> {
        let stated = self.stated.iter().find(|stated| stated.step_type == step_type)?;
        Some(stated.variants.get(variant_of_step(value)?)?.0)
    }

    /// Returns the names of the types of steps, and of their variants.
    pub(super) fn step_names(&self) -> impl Iterator<Item = &str> {
        self.stated
            .iter()
            .flat_map(|stated| stated.variants.iter().map(|(name, _)| *name).chain([stated.step_type]))
    }

    /// Returns the JSON of an encoded step, or the reason why it has none.
    pub(super) fn to_json(&self, bytes: &[u8]) -> Result<String, String> {
        let json = split_step(bytes).and_then(|(step_type, value)| self.judge_of(step_type)?.to_json(value));
        json.ok_or("no specification takes it")?.map_err(|error| error.to_string())
    }

    pub(super) fn evidence(&self, evidence: &mut Evidence) {
        for stated @ StatedSpecification { name, step_type, steps, is_off, .. } in &self.stated {
            if *is_off {
                let text =
                    format!("not judged, because the old build does not report the same `{step_type}`");
                add_note(evidence, &format!("`{name}`"), &text).count("seeds", 1);
                continue;
            }
            evidence.of(name).count("steps", *steps).expect(WarningKind::NoSteps, *steps > 0, || {
                let remedy = match &self.other_type {
                    Some(other) => format!("it takes a `{step_type}`, but the nodes report a `{other}`"),
                    None => format!(
                        "pass each `{step_type}` to `cx.step` or `step_when_durable`, not to `cx.observe`"
                    ),
                };
                Doubt::new("it has seen no step", remedy)
            });
            stated.add_rules(evidence);
        }
    }
}

/// Moves the steps of a turn before its effects, and keeps their order.
///
/// A crash keeps an observation if it keeps the next effect. So no message or write outlives the step that announces it,
/// in whichever order the node has produced them. A step that outlives its message looks like a loss in the network.
pub(super) fn put_steps_first(outputs: &mut [Output]) {
    let halt = outputs.iter().position(|output| matches!(output, Output::Halt { .. }));
    let end = halt.unwrap_or(outputs.len());
    outputs[..end].sort_by_key(|output| !matches!(output, Output::Observe { kind: STEP, .. }));
}
