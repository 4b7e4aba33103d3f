//! Completes the evidence in the campaigns of releases up to 0.2.0, in which only its name shows what a subject is.

use seedfast_sim::evidence::{Evidence, SubjectKind};

/// Gives each subject without a kind the one that those releases took from its name.
pub(crate) fn state_kinds(evidence: &mut Evidence) {
    let unstated = evidence.subjects().iter().filter(|(_, subject)| subject.kind() == SubjectKind::Unstated);
    let names: Vec<String> = unstated.map(|(name, _)| name.clone()).collect();
    for name in names {
        evidence.of_kind(kind_of(&name), &name);
    }
}

fn kind_of(name: &str) -> SubjectKind {
    let words: Vec<&str> = name.split(' ').collect();
    match words[..] {
        ["note", "on", _, ..] => SubjectKind::Note,
        ["faults"] => SubjectKind::Faults,
        ["rule" | "role", _, ..] | ["server" | "client" | "workload", _] => SubjectKind::Activity,
        _ => SubjectKind::Property,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_subject_without_a_kind_gets_that_of_its_name() {
        let stored = r#"{"subjects": {
            "client a": {}, "client retries": {"kind": "property"}, "faults": {}, "note on a": {}, "order": {}
        }}"#;
        let mut evidence: Evidence = serde_json::from_str(stored).unwrap();
        state_kinds(&mut evidence);
        let kinds: Vec<_> = evidence.subjects().values().map(|subject| subject.kind()).collect();
        use SubjectKind::{Activity, Faults, Note, Property};
        assert_eq!(kinds, [Activity, Property, Faults, Note, Property]);
    }
}
