//! The traces of stored bundles contain the name of this file and the line of its assertion, so neither may change.

pub(super) fn run(fails: bool) {
    assert!(!fails, "the task has failed");
}
