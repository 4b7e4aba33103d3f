//! What `replay` prints beside the summary of a run.

use super::faults::{self, FaultWording};
use super::{DIAGNOSIS_SLOWDOWN, action_lines, cut, explain, inputs, section};
use crate::base::user_error::UserError;
use crate::base::watchdog::guarded;
use crate::options::ReplayArgs;
use crate::run::events::{Descriptions, Lane};
use crate::run::replayed::Replayed;
use crate::store::target::ReplayTarget;
use seedfast_boundary::Instant;
use seedfast_sim::RunRequest;
use seedfast_sim::explanation::{ActionKind, Explanation, ExplanationRequest, ProgramAction};
use seedfast_sim::trace::{Actor, Memory, NoTrace, TraceSink};

/// Formats what the programs did, and the state that `--at` asks for. Also returns the result of the diagnostic replay.
pub(crate) fn details(
    case: &ReplayTarget,
    options: &ReplayArgs,
    replayed: &Replayed,
) -> Result<(String, Option<Explanation>), UserError> {
    let (scenario, seed, plan) = (case.scenario, case.seed, case.plan.clone());
    let until = options.until_time()?.map(|until| Instant::from_nanos(until.as_nanos() as u64));
    let has_nothing_to_show = replayed.outcome.broken.is_none() && !options.verbose && options.at.is_none();
    if has_nothing_to_show && inputs::passed_variables().is_empty() {
        return Ok((String::new(), None));
    }
    let diagnosed = guarded(options.watchdog.saturating_mul(DIAGNOSIS_SLOWDOWN), move || {
        let (variables, mut trace) = (inputs::passed_variables(), Memory::default());
        let mut request = ExplanationRequest::of(RunRequest { until, ..RunRequest::whole(seed, &plan) });
        request.environment = &variables;
        // Without variables, the trace is the one of the first run.
        let sink: &mut dyn TraceSink = if variables.is_empty() { &mut NoTrace } else { &mut trace };
        (explain(scenario, request, sink), trace.0, variables)
    })?;
    let (mut explanation, trace, variables) = match diagnosed {
        Some((Ok(explanation), trace, variables)) => (explanation, trace, variables),
        Some((Err(problem), ..)) => return Ok((format!("  unexplained  {problem}\n"), None)),
        None => {
            return Ok((
                "  unexplained  the diagnostic replay took too long; use a longer --watchdog\n".into(),
                None,
            ));
        }
    };
    let trace = if trace.is_empty() { &replayed.trace } else { &trace };
    let mut lines = Vec::new();
    if let Some(explanation) = &mut explanation {
        let schedule = &case.plan.schedule;
        faults::reword(
            explanation,
            &faults::injected(schedule, trace, &FaultWording::new(scenario, schedule)),
        );
        if !variables.is_empty() {
            lines.push(format!("  variables    {}", inputs::effect(&variables, &replayed.trace, trace)));
        }
        if options.verbose {
            let is_wanted = |action: &&ProgramAction| {
                options.node.is_empty()
                    || action.node.is_none_or(|node| options.node.contains(&Lane(Actor::Node(node))))
            };
            let mut actions: Vec<_> = explanation.actions.iter().filter(is_wanted).collect();
            actions.retain(|action| action.kind != ActionKind::Fault || !action.text.is_empty());
            let mut all = action_lines(explanation, &actions, usize::MAX);
            all.retain(|line| options.kind.is_empty() || options.kind.iter().any(|word| line.contains(word)));
            lines.extend(section("all that the programs did", all));
        }
    }
    if options.at.is_some() {
        lines.extend(cut::lines(
            trace,
            &Descriptions::of(scenario, seed, &case.plan),
            &replayed.states,
            explanation.as_ref(),
        ));
    }
    Ok((lines.into_iter().map(|line| line + "\n").collect(), explanation))
}
