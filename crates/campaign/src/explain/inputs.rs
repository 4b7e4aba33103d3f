//! What changes a run from outside: the variables that a replay passes on, and inputs that a test generates anew in
//! each process.

use super::seconds;
use crate::base::secrets;
use crate::model::records;
use crate::store::inputs::SECRET_DIGITS;
use seedfast_sim::Scenario;
use seedfast_sim::sorting::CollectTree;
use seedfast_sim::trace::EventKind;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::SystemTime;
use twox_hash::XxHash3_128;

/// Returns the variables of this process that reach programs in a replay.
pub(crate) fn passed_variables() -> Vec<(String, String)> {
    let with_value = |name: &str| Some((name.to_owned(), std::env::var(name).ok()?));
    ["RUST_LOG", "RUST_BACKTRACE"].into_iter().filter_map(with_value).collect()
}

/// Returns the time from which two traces differ in more than their logs.
pub(super) fn divergence(without: &[u8], with: &[u8]) -> Option<u64> {
    let behaviour = |trace| {
        let events = records(trace).filter(|event| !matches!(event.what, EventKind::Observe { .. }));
        events.map(|event| (event.at.as_nanos(), event.who, event.what))
    };
    let (one, other) = behaviour(without).zip(behaviour(with)).find(|(one, other)| one != other)?;
    Some(one.0.min(other.0))
}

/// Describes the effect of `variables`, given the traces without and with them.
pub(crate) fn effect(variables: &[(String, String)], without: &[u8], with: &[u8]) -> String {
    let effect = match divergence(without, with) {
        None if without == with => "changed nothing".to_owned(),
        None => "changed only what they logged".to_owned(),
        Some(at) => {
            let verdict = match records(with).last().map(|event| event.what) {
                Some(EventKind::Verdict { invariant, .. }) if !invariant.is_empty() => {
                    format!("breaks `{invariant}`")
                }
                _ => "holds".to_owned(),
            };
            format!(
                "CHANGED THE RUN from {} on; that run {verdict}, and only --verbose lists its actions",
                seconds(at)
            )
        }
    };
    let names: Vec<&str> = variables.iter().map(|(name, _)| name.as_str()).collect();
    format!("{} reached the programs, and {effect}", names.join(" and "))
}

/// When the executable was built, and the hash of each input.
type InputRecord = (SystemTime, BTreeMap<String, u128>);

/// Returns a hash, which for a secret is too short to confirm a guess.
fn hash_of_input(bytes: &[u8]) -> u128 {
    let hash = XxHash3_128::oneshot(bytes);
    let is_secret = str::from_utf8(bytes).is_ok_and(secrets::has_credential);
    if is_secret { hash % 16_u128.pow(SECRET_DIGITS as u32) } else { hash }
}

/// Stores the hashes of the scenario's inputs in `directory`. Returns a warning if they were different when the same
/// executable last ran.
pub(crate) fn check(scenario: &dyn Scenario, directory: &Path) -> Option<String> {
    let inputs = Some(scenario.executor()?.inputs()).filter(|inputs| !inputs.is_empty())?;
    let built = std::env::current_exe().and_then(|path| path.metadata()?.modified()).ok()?;
    let record: InputRecord =
        (built, inputs.into_iter().map(|(name, bytes)| (name, hash_of_input(&bytes))).collect_map());
    let path = directory.join("inputs.json");
    let former =
        std::fs::read(&path).ok().and_then(|bytes| serde_json::from_slice::<InputRecord>(&bytes).ok());
    // A directory that cannot be written costs only the warning.
    let _ =
        std::fs::create_dir_all(directory).and_then(|()| std::fs::write(&path, serde_json::to_vec(&record)?));
    let (_, former) = former.filter(|(then, _)| *then == built)?;
    let (name, _) =
        record.1.iter().find(|(name, hash)| former.get(*name).is_some_and(|former| former != *hash))?;
    Some(format!(
        "warning: {name} was different when this test last ran, so that a seed is another run in each process; use \
         fixed contents, or generate them inside a program\n"
    ))
}
