//! Recovers the kind of a stored verdict that has no identity.
//!
//! Formats up to 5 have only the printed name and the sentence of a failure. Formats 6 to 9 left out an identity that
//! this reader finds in those. The bundle in a printed test of any format has none either.

use crate::run::failure_kind::FailureKind;
use seedfast_sim::{FailureName, FailureRecord, Violation};

/// Reads the rule of `.. [rule NAME]`, and the message and the file of the panic `n0: message (file.rs:12)`.
pub(super) fn kind(invariant: &str, what: &str) -> FailureKind {
    let violation = Violation { invariant: invariant.to_owned(), what: what.to_owned() };
    let mut identity = FailureRecord::of_violation(&violation).identity;
    identity.invariant = match FailureName::of_stored(invariant) {
        _ if is_mistaken_contract(invariant, what) => FailureName::Panic,
        name if name.is_built_in() => name,
        _ => identity.invariant,
    };
    if identity.invariant == FailureName::Panic
        && identity.rule.is_none()
        && let Some((message, file)) = panic_parts(what)
    {
        identity.set_panic(message, file, None);
    }
    FailureKind::coarse(identity).unmarked()
}

/// Releases up to 0.2.0 took each panic that began with `contract ` for one, and named it after the next word.
fn is_mistaken_contract(invariant: &str, what: &str) -> bool {
    let Some((_, message)) = what.split_once(": ") else { return false };
    let has_form = |form: &&str| message.contains(&format!(" ({form}): "));
    message.starts_with(&format!("contract {invariant}"))
        && message.contains(".rs:")
        && !["requires", "ensures", "invariant"].iter().any(has_form)
}

fn panic_parts(what: &str) -> Option<(&str, &str)> {
    let (message, place) = what.split_once(": ")?.1.strip_suffix(')')?.rsplit_once(" (")?;
    Some((message, place.rsplit_once(':')?.0))
}

#[cfg(test)]
mod tests {
    fn name(invariant: &str, what: &str) -> String {
        super::kind(invariant, what).name
    }

    #[test]
    fn the_rules_of_one_invariant_are_different_kinds() {
        assert_eq!(name("I43", "n0: slot 7 is sent again to [1] [rule copy-rate]"), "I43 (copy-rate)");
        assert_eq!(name("I43", "n0: slot 7 is sent again to [1]"), "I43");
    }

    #[test]
    fn panics_differ_by_file_and_words_but_not_by_numbers_or_lines() {
        let kind = name("panic", "n0: slot 7 (of n1) is not in [1, 0x2f] (log.rs:12)");
        assert_eq!(kind, "panic: slot # (of #) is not in # at log.rs");
        assert_eq!(kind, name("panic", "n2: slot 80 (of n0) is not in [3]\n  left: a (log.rs:13)"));
        assert_ne!(kind, name("panic", "n0: slot 7 (of n1) is not in [1] (vote.rs:12)"));
        assert_ne!(kind, name("panic", "n0: term 7 (of n1) is not in [1] (log.rs:12)"));
        assert_eq!(name("I4", "n0: a promise was lost (in slot 3)"), "I4");
    }

    #[test]
    fn a_panic_that_was_taken_for_a_contract_is_a_panic() {
        assert_eq!(
            name("17", "n0: contract 17 has no owner (main.rs:38)"),
            "panic: contract # has no owner at main.rs"
        );
        assert_eq!(name("I7", "n0: contract I7 (ensures): it went back (log.rs:12)"), "I7");
    }
}
