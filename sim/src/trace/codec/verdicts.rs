//! The verdict at the end of a trace, which stores a failure only as its printed name and its sentence.

use crate::failure::FailureName;

/// Whether a verdict has the form in which the world reports a panic, a contract, a livelock or a misused device.
///
/// Only the advice about two traces that differ needs this, because their runs may be gone. Everything else reads the
/// record of the failure.
pub fn is_verdict_on_process(invariant: &str, what: &str) -> bool {
    let (first, rest) = what.split_once(' ').unwrap_or_default();
    let number = first.trim_end_matches([':', ',']).strip_prefix(['n', 'c']);
    let begins_with_endpoint = number.is_some_and(|number| number.parse::<u8>().is_ok());
    let of_scene = what.strip_prefix("the scene: ");
    match FailureName::of_stored(invariant) {
        // The name of a program's node may be any word.
        FailureName::Panic => first.ends_with(':') || begins_with_endpoint || of_scene.is_some(),
        FailureName::Livelock | FailureName::Storage => begins_with_endpoint,
        _ => {
            let message = if begins_with_endpoint { Some(rest) } else { of_scene };
            let after_name =
                message.and_then(|message| message.strip_prefix("contract ")?.strip_prefix(invariant));
            after_name.is_some_and(|rest| rest.starts_with([' ', ':']))
        }
    }
}
