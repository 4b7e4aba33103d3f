//! What `replay` prints beside the summary of a run.

use super::faults;
use super::programs::program_views;
use super::{DIAGNOSIS_SLOWDOWN, cut, explain, inputs, section};
use crate::base::interrupt;
use crate::base::user_error::UserError;
use crate::base::watchdog::guarded;
use crate::model::Descriptions;
use crate::model::faults::{FaultWording, RunPeriods};
use crate::options::ReplayArgs;
use crate::run::events::Lane;
use crate::run::replayed::Replayed;
use crate::store::target::ReplayTarget;
use seedfast_boundary::Instant;
use seedfast_sim::RunRequest;
use seedfast_sim::explanation::{ActionKind, Explanation, ExplanationRequest, ProgramAction};
use seedfast_sim::trace::{Actor, Memory, NoTrace, TraceSink};
use std::borrow::Cow;

/// The explanation and the trace of a diagnostic replay, or why there are none.
type DiagnosticRun<'a> = Result<(Option<Explanation>, Cow<'a, [u8]>), String>;

/// Runs a diagnostic replay in which the programs receive `variables`.
fn diagnose<'a>(
    case: &ReplayTarget,
    options: &ReplayArgs,
    replayed: &'a Replayed,
    variables: Vec<(String, String)>,
) -> Result<DiagnosticRun<'a>, UserError> {
    let ReplayTarget { scenario, seed, .. } = *case;
    let plan = case.plan.clone();
    let until = options.until_time()?.map(|until| Instant::from_nanos(until.as_nanos() as u64));
    let diagnosed = guarded(options.watchdog.saturating_mul(DIAGNOSIS_SLOWDOWN), move || {
        let mut trace = Memory::default();
        let mut request = ExplanationRequest::of(RunRequest { until, ..RunRequest::whole(seed, &plan) });
        request.environment = &variables;
        // Without variables, the trace is the one of the first run.
        let sink: &mut dyn TraceSink = if variables.is_empty() { &mut NoTrace } else { &mut trace };
        (explain(scenario, request, sink), trace.0)
    })?;
    let (mut explanation, trace) = match diagnosed {
        Some((Ok(explanation), trace)) => (explanation, trace),
        Some((Err(problem), _)) => return Ok(Err(problem.to_string())),
        None if interrupt::received().is_some() => {
            return Ok(Err("the diagnostic replay was interrupted".into()));
        }
        None => return Ok(Err("the diagnostic replay took too long; use a longer --watchdog".into())),
    };
    let trace = if trace.is_empty() { Cow::from(&replayed.trace) } else { Cow::from(trace) };
    if let Some(explanation) = &mut explanation {
        let schedule = &case.plan.schedule;
        faults::reword(
            explanation,
            &RunPeriods::of(schedule, &trace, &FaultWording::new(scenario, schedule)).faults,
        );
    }
    Ok(Ok((explanation, trace)))
}

/// Formats what the programs did, and the state that `--at` asks for. Also returns the result of the diagnostic replay.
pub(crate) fn details(
    case: &ReplayTarget,
    options: &ReplayArgs,
    replayed: &Replayed,
) -> Result<(String, Option<Explanation>), UserError> {
    let ReplayTarget { scenario, seed, .. } = *case;
    let variables = inputs::passed_variables();
    let has_nothing_to_show = replayed.outcome.broken.is_none() && !options.verbose && options.at.is_none();
    if has_nothing_to_show && variables.is_empty() {
        return Ok((String::new(), None));
    }
    let unexplained = |problem: String| Ok((format!("  unexplained  {problem}\n"), None));
    let (mut explanation, mut trace) = match diagnose(case, options, replayed, variables.clone())? {
        Ok(run) => run,
        Err(problem) => return unexplained(problem),
    };
    let mut lines = Vec::new();
    if let Some(explanation) = &explanation {
        if !variables.is_empty() {
            lines.push(format!("  variables    {}", inputs::effect(&variables, &replayed.trace, &trace)));
        }
        if options.verbose {
            let is_wanted = |action: &&ProgramAction| {
                options.node.is_empty()
                    || action.node.is_none_or(|node| options.node.contains(&Lane(Actor::Node(node))))
            };
            let mut actions: Vec<_> = explanation.actions.iter().filter(is_wanted).collect();
            actions.retain(|action| action.kind != ActionKind::Fault || !action.text.is_empty());
            let mut all = program_views().action_lines(explanation, &actions);
            let words = options.kind.iter().map(|word| if word == "log" { "logs: " } else { word });
            all.retain(|line| options.kind.is_empty() || words.clone().any(|word| line.contains(word)));
            lines.extend(section("all that the programs did", all));
        }
    }
    // Even a variable that no program reads moves addresses, and with them the order of some hash tables. The story and
    // the state must belong to the run whose verdict is printed.
    if trace != replayed.trace && inputs::divergence(&replayed.trace, &trace).is_some() {
        (explanation, trace) = match diagnose(case, options, replayed, Vec::new())? {
            Ok(run) => run,
            Err(problem) => return unexplained(problem),
        };
    }
    if options.at.is_some() {
        lines.extend(cut::lines(
            &trace,
            &Descriptions::of(scenario, seed, &case.plan),
            &replayed.states,
            explanation.as_ref(),
        ));
    }
    Ok((lines.into_iter().map(|line| line + "\n").collect(), explanation))
}
