//! Writes a history as lines of JSON.

use super::{ClientHistory, Datum};
use std::fmt::Write as _;

impl ClientHistory {
    /// Exports one JSON object for each entry, in Jepsen's format. A null key is left out.
    pub fn json_lines(&self) -> String {
        let mut lines = String::new();
        for (operation, is_completion) in self.entries() {
            let stamp = operation.completed.filter(|_| is_completion).unwrap_or(operation.invoked);
            let kind = if is_completion { operation.outcome.name() } else { "invoke" };
            let f = Datum::from(&*operation.f);
            let _ = write!(
                lines,
                "{{\"index\":{},\"time\":{},\"process\":{},\"type\":\"{kind}\",\"f\":{f}",
                stamp.index, stamp.time, operation.process
            );
            if !operation.key.is_null() {
                let _ = write!(lines, ",\"key\":{}", operation.key);
            }
            // Jepsen's checkers take the argument of a mutation from its completion.
            let is_mutation =
                matches!(&*operation.f, "write" | "put" | "cas" | "append" | "add" | "enqueue" | "transfer");
            let repeats_argument = operation.result.is_null() && (is_mutation || !operation.is_ok());
            let value =
                if is_completion && !repeats_argument { &operation.result } else { &operation.argument };
            let _ = write!(lines, ",\"value\":{value}");
            if let Some(error) = operation.error.as_deref().filter(|_| is_completion) {
                let _ = write!(lines, ",\"why\":{}", Datum::from(error));
            }
            lines.push_str("}\n");
        }
        lines
    }
}
