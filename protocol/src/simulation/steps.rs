//! Passes the steps of the nodes to the specifications of a run.

use crate::specification::{BrokenRule, RuleChecker, RuleTally, Specification, StepOrigin};
use seedfast_boundary::{NodeId, Output};
use seedfast_sim::__private::FailureRecord;
use seedfast_sim::evidence::{Doubt, Evidence};
use seedfast_typed::__private::{STEP, decode_step, split_step, step_type_name};

/// A specification without its types.
trait StepJudge: Send + Sync {
    /// Returns `None` if the bytes are no step of its type.
    fn step(&mut self, value: &[u8], rules: &mut RuleChecker<'_>) -> Option<Result<(), BrokenRule>>;
    fn describe(&self, value: &[u8]) -> Option<String>;
    fn lose_data(&mut self, node: NodeId);
    fn boxed_clone(&self) -> Box<dyn StepJudge>;
}

impl<S: Specification> StepJudge for S {
    fn step(&mut self, value: &[u8], rules: &mut RuleChecker<'_>) -> Option<Result<(), BrokenRule>> {
        Some(Specification::step(self, decode_step(value)?, rules))
    }

    fn describe(&self, value: &[u8]) -> Option<String> {
        decode_step::<S::Step>(value).map(|step| format!("{step:?}"))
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
}

/// The specifications of a protocol. Each run has a clone.
#[derive(Clone, Default)]
pub(super) struct SpecificationSet {
    stated: Vec<StatedSpecification>,
}

impl SpecificationSet {
    pub(super) fn is_empty(&self) -> bool {
        self.stated.is_empty()
    }

    #[track_caller]
    pub(super) fn add<S: Specification>(&mut self, specification: S) {
        let name = S::NAME;
        let step_type = step_type_name::<S::Step>();
        let judge = Box::new(specification);
        self.stated.push(StatedSpecification {
            name,
            step_type,
            judge,
            rules: RuleTally::all_of::<S>(),
            steps: 0,
        });
    }

    #[track_caller]
    pub(super) fn turn_off(&mut self, rule: &str) {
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

    /// Passes an encoded step to the specification of its type, if there is one.
    pub(super) fn judge(&mut self, origin: StepOrigin, bytes: &[u8]) -> Option<FailureRecord> {
        let (step_type, value) = split_step(bytes)?;
        let stated = self.stated.iter_mut().find(|stated| stated.step_type == step_type)?;
        stated.steps += 1;
        let node = origin.node;
        let Some(verdict) = stated.judge.step(value, &mut RuleChecker { origin, rules: &mut stated.rules })
        else {
            let what =
                format!("{node} reports a `{step_type}` that does not decode: use one type of that name");
            return Some(FailureRecord::new(stated.name, what));
        };
        let BrokenRule { rule, what } = verdict.err()?;
        let step = stated.judge.describe(value).unwrap_or_default();
        let mut failure =
            FailureRecord::new(stated.name, format!("{node} breaks the rule `{rule}` with {step}: {what}"));
        failure.identity.rule = rule.to_owned();
        Some(failure)
    }

    pub(super) fn evidence(&self, evidence: &mut Evidence) {
        for stated in &self.stated {
            evidence.of(stated.name).count("steps", stated.steps).expect(
                "no-steps",
                stated.steps > 0,
                || Doubt::new("it has seen no step", format!("pass a `{}` to `cx.step`", stated.step_type)),
            );
        }
    }
}

/// Moves the steps of a turn before its effects, and keeps their order.
///
/// A crash keeps an observation if it keeps the next effect. So no message or write outlives the step that announces it,
/// in whichever order the node has produced them. A step that outlives its message looks like a loss in the network.
pub(super) fn put_steps_first(outputs: &mut [Output]) {
    let mut steps = 0;
    for index in 0..outputs.len() {
        match outputs[index] {
            Output::Observe { kind: STEP, .. } => {
                outputs[steps..=index].rotate_right(1);
                steps += 1;
            }
            Output::Halt { .. } => return,
            _ => {}
        }
    }
}
