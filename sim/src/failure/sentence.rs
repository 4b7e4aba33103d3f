//! Recovers a record from a sentence, which is all that older bundles and the scenes of protocols have.

use super::FailureRecord;

impl FailureRecord {
    /// Reads the rule of `.. [rule NAME]`, and the message and the file of the panic `n0: message (file.rs:12)`.
    pub fn of_sentence(invariant: &str, what: &str) -> Self {
        let mut record = FailureRecord::new(invariant, what);
        record.values.push(what.to_owned());
        if let Some((_, rule)) = what.strip_suffix(']').and_then(|rest| rest.rsplit_once(" [rule ")) {
            record.identity.rule = rule.to_owned();
        } else if invariant == "panic"
            && let Some((message, file)) = panic_parts(what)
        {
            record.identity.set_panic(message, file, None);
        }
        record
    }
}

fn panic_parts(what: &str) -> Option<(&str, &str)> {
    let (message, place) = what.split_once(": ")?.1.strip_suffix(')')?.rsplit_once(" (")?;
    Some((message, place.rsplit_once(':')?.0))
}
