//! Reads and writes histories in the formats of Jepsen: JSON, EDN, and the lines of its log.

mod read;
pub(crate) mod syntax;
#[cfg(test)]
mod tests;
mod write;

pub use read::HistoryFile;
pub use write::json_lines_to_edn;

use super::datum::keyword;
use super::{CompletionType, Datum};

/// One invocation or completion. A field that is absent is null.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct JepsenEntry {
    /// The `type` of a completion, or `None` for `invoke`.
    pub completion: Option<CompletionType>,
    /// The logical client: a number or a name.
    pub process: Datum,
    /// The name of the function.
    pub f: Option<Box<str>>,
    /// The object that the operation applies to.
    pub key: Datum,
    /// The argument or the result.
    pub value: Datum,
    /// The field `error` or `why`, as text.
    pub error: Option<Box<str>>,
    /// The time in nanoseconds, or 0.
    pub time: u64,
    /// The entry's place in its history.
    pub index: Option<i64>,
    /// Maelstrom's `final?`, which marks a read after the replicas had time to converge.
    pub is_final: bool,
}

/// Takes the known fields of a map, and ignores the others.
impl TryFrom<Datum> for JepsenEntry {
    type Error = String;

    fn try_from(map: Datum) -> Result<JepsenEntry, String> {
        let Datum::Map(fields) = map else {
            return Err(format!("{} is not a map with `process`, `type`, `f` and `value`", map.brief()));
        };
        let text = |value: &Datum| keyword(value).map_or_else(|| value.brief().into(), Box::<str>::from);
        let mut entry = JepsenEntry::default();
        let mut kind = Datum::Null;
        for (name, value) in fields {
            match keyword(&name) {
                _ if value.is_null() => {}
                Some("type") => kind = value,
                Some("process") => entry.process = value,
                Some("f") => entry.f = Some(text(&value)),
                Some("key") => entry.key = value,
                Some("value") => entry.value = value,
                Some("error" | "why") => entry.error = Some(text(&value)),
                Some("time") => entry.time = value.as_int().map_or(0, |time| time.max(0) as u64),
                Some("index") => entry.index = value.as_int(),
                Some("final?") => entry.is_final = value == Datum::Bool(true),
                _ => {}
            }
        }
        entry.completion = match keyword(&kind) {
            Some("invoke") => None,
            Some("ok") => Some(CompletionType::Ok),
            Some("fail") => Some(CompletionType::Fail),
            Some("info") => Some(CompletionType::Info),
            _ => {
                let found = if kind.is_null() { "missing".into() } else { kind.brief() };
                return Err(format!("the entry's `type` is {found}: write invoke, ok, fail or info"));
            }
        };
        Ok(entry)
    }
}
