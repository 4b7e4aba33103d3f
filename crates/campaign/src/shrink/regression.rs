//! Runs a bundle as a test, which fails as long as the bundle's plan breaks an invariant.

use super::Shrunk;
use crate::base::identity::BuildIdentity;
use crate::base::stack::Nesting;
use crate::base::user_error::UserError;
use crate::run::execute;
use crate::store::bundle::Bundle;
use crate::store::scenarios;
use seedfast_harness::inert;
use seedfast_sim::trace::NoTrace;
use seedfast_sim::{Broken, Outcome, Scenario, World};
use std::fmt::Write as _;
use std::io::Write as _;

/// Replays the text of a bundle in a test. The bundle's scenario must be one of `scenarios`.
///
/// ```
/// # use seedfast_campaign as seedfast;
/// # let scenario = &seedfast_scenarios::toy::TOY;
/// # let plan = seedfast_sim::Scenario::plan(scenario, 7);
/// # let text = seedfast::bundle::Bundle::new("toy", 7, plan, None).unwrap().to_text().unwrap();
/// // let text = include_str!("toy-7-shrunk.repro");
/// seedfast::replay_bundle(&seedfast_scenarios::all(), &text);
/// ```
///
/// # Panics
/// If an invariant breaks, with a description of what was seen; or if the text is not a bundle of one of these
/// scenarios.
pub fn replay_bundle(scenarios: &[&'static dyn Scenario], text: &str) {
    let failure = match judge_bundle(scenarios, text).map(|outcome| outcome.broken) {
        Ok(None) => return note_vanished_failure(text),
        Ok(Some(Broken { violation, at, event })) => {
            format!("{} broke at {}, event {event}: {}", violation.invariant, super::time(at), violation.what)
        }
        Err(problem) => problem.without_advice(),
    };
    panic!("{}", inert::text(&failure));
}

/// Reports that a run without a failure shows no fix, if another release has recorded a failure in its bundle.
fn note_vanished_failure(text: &str) {
    if let Ok(bundle) = Bundle::from_text(text, "the bundle")
        && !bundle.is_edited()
        && let Some(release) = bundle.other_release()
        && let Some(invariant) = bundle.verdict.as_ref().and_then(|verdict| verdict.invariant.as_deref())
    {
        let note = format!(
            "note: seed {} no longer shows the failure ({invariant}) that release {release} recorded, but its run may \
             differ in this release; check the fix with `fixed`",
            bundle.seed
        );
        // The test runner discards the `eprintln!` of a test that passes, but not this.
        let _ = std::io::stderr().write_all(format!("\n{}\n", inert::text(&note)).as_bytes());
    }
}

/// Replays the text of a bundle and returns the outcome, whatever build wrote the bundle.
///
/// # Errors
/// If the text is not a bundle of this format, if its scenario is not one of these, or if its plan cannot be run.
pub fn judge_bundle(scenarios: &[&'static dyn Scenario], text: &str) -> Result<Outcome, UserError> {
    let bundle = Bundle::from_text(text, "the bundle")?;
    let scenario = scenarios::find(scenarios, &bundle.scenario)?;
    bundle.plan.schedule.check().map_err(|why| {
        UserError::new(format!("the bundle's plan cannot be run: {why}; correct it by hand"))
    })?;
    Nesting::Ordinary
        .enter(|| execute::execute(&mut World::new(), scenario, bundle.seed, &bundle.plan, &mut NoTrace))
}

/// Returns the source text of a test that contains the bundle.
///
/// # Errors
/// If the bundle cannot be written.
pub(crate) fn test(shrunk: &Shrunk) -> Result<String, UserError> {
    // The test needs only what is run, because it compares no events.
    let mut bundle = Bundle { events: None, ..shrunk.bundle.clone() };
    if let Some(inputs) = &mut bundle.inputs {
        inputs.machine = None;
        inputs.shrunk_from.take_if(|seed| *seed == bundle.seed);
    }
    bundle.inputs.take_if(|inputs| *inputs == Default::default());
    if let Some(verdict) = &mut bundle.verdict {
        // Escaping the printed test instead would leave a bundle that cannot be parsed.
        verdict.what = verdict.what.as_deref().map(inert::text);
        verdict.failure = None;
    }
    let text = bundle.to_text()?;
    let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let body: String = lines.flat_map(|line| [line, "\n"]).collect();
    let mut fence = "#".to_owned();
    while body.contains(&format!("\"{fence}")) {
        fence.push('#');
    }
    let mut test = String::new();
    for line in std::iter::once(shrunk.headline()).chain(shrunk.faults.iter().cloned()) {
        let _ = writeln!(test, "// {line}");
    }
    let known = if BuildIdentity::current().is_ours() {
        "&seedfast_scenarios::all()"
    } else {
        test.push_str("// SCENARIOS: the scenarios that this program passes to `seedfast::cli::main`.\n");
        "SCENARIOS"
    };
    let name = function_name(&shrunk.bundle.scenario, shrunk.seed, shrunk.signature.invariant.as_str());
    let _ = write!(
        test,
        "#[test]\nfn {name}() {{\n    seedfast::replay_bundle(\n        {known},\n        r{fence}\"\n{body}\"{fence},\n    );\n}}\n"
    );
    Ok(test)
}

/// Returns a name for the test that consists of the scenario, the seed and the invariant, in characters that Rust
/// allows.
fn function_name(scenario: &str, seed: u64, invariant: &str) -> String {
    let text = format!("{scenario}_{seed}_{invariant}").to_lowercase();
    let name: String = text.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect();
    if name.starts_with(|c: char| c.is_ascii_digit()) { format!("seed_{name}") } else { name }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn test_names_are_valid_rust_identifiers() {
        assert_eq!(function_name("toy-double-vote", 7, "T1"), "toy_double_vote_7_t1");
        assert_eq!(function_name("3 nodes", 7, "A/B"), "seed_3_nodes_7_a_b");
    }
}
