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

/// Returns the client that has reported `client 2: ..` or `client 2 sent ..`.
pub fn reporting_client(what: &str) -> Option<u8> {
    what.strip_prefix("client ")?.split(|c: char| !c.is_alphanumeric()).next()?.parse().ok()
}

/// Whether a sentence has the name of a node as a word.
pub fn names_node(what: &str, name: &str) -> bool {
    let words = what.split(|c: char| !c.is_alphanumeric() && !"-_.".contains(c));
    !name.is_empty() && words.map(|word| word.trim_end_matches('.')).any(|word| word == name)
}

/// Whether a sentence is `n2: contract I7: ..`, which a process reports about itself.
pub fn is_broken_contract(what: &str) -> bool {
    what.contains(": contract ")
}
