//! Converts the lines of an exported history into the EDN that Elle reads.

use seedfast_harness::checkers::Datum;
use std::fmt::Write as _;

/// Converts an exported history into EDN, one map on each line. If it has only reads, writes and appends of keys, each
/// value becomes a transaction of one step, because Elle has no other notion of a key.
///
/// # Errors
/// If a line is not a JSON object.
pub fn json_lines_to_edn(lines: &str) -> Result<String, String> {
    let has_only_steps =
        lines.lines().all(|line| line.parse().is_ok_and(|entry| as_transaction(&entry).is_some()));
    let mut edn = String::new();
    for (number, line) in (1..).zip(lines.lines()) {
        let entry: Datum = line.parse().map_err(|why| format!("line {number}: {why}"))?;
        let Datum::Map(fields) = &entry else { return Err(format!("line {number} is not a JSON object")) };
        let transaction = if has_only_steps { as_transaction(&entry) } else { None };
        let has_steps = has_only_steps || entry.get("f").and_then(Datum::as_text) == Some("txn");
        let fields = fields.iter().map(|(name, value)| {
            let value = match name.as_text() {
                Some("type" | "f") => edn_name(value),
                Some("value") if has_steps => edn_steps(transaction.as_ref().unwrap_or(value)),
                _ => edn_value(value),
            };
            format!("{} {value}", edn_name(name))
        });
        let _ = writeln!(edn, "{{{}}}", Vec::from_iter(fields).join(", "));
    }
    Ok(edn)
}

fn as_transaction(entry: &Datum) -> Option<Datum> {
    let f = match entry.get("f")?.as_text()? {
        "read" | "list" => "r",
        "write" => "w",
        "append" => "append",
        _ => return None,
    };
    Some(Datum::list([Datum::list([f.into(), entry.get("key")?.clone(), entry.get("value")?.clone()])]))
}

fn edn_steps(transaction: &Datum) -> String {
    let Some(steps) = transaction.as_list() else { return edn_value(transaction) };
    let steps = steps.iter().map(|step| match step.as_list() {
        Some([f, key, value]) => format!("[{} {} {}]", edn_name(f), edn_value(key), edn_value(value)),
        _ => edn_value(step),
    });
    format!("[{}]", Vec::from_iter(steps).join(" "))
}

/// Formats a name as a keyword, or as the integer that JSON had to quote, where it can be one.
fn edn_name(name: &Datum) -> String {
    let text = name.as_text().unwrap_or_default();
    if text.parse::<i64>().is_ok_and(|number| number.to_string() == text) {
        return text.into();
    }
    let is_keyword = text.starts_with(|letter: char| letter.is_ascii_alphabetic())
        && text.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_?".contains(letter));
    if is_keyword { format!(":{text}") } else { edn_value(name) }
}

fn edn_value(value: &Datum) -> String {
    match value {
        Datum::Null => "nil".into(),
        Datum::List(elements) => format!("[{}]", Vec::from_iter(elements.iter().map(edn_value)).join(" ")),
        Datum::Map(entries) => {
            let entries =
                entries.iter().map(|(key, value)| format!("{} {}", edn_name(key), edn_value(value)));
            format!("{{{}}}", Vec::from_iter(entries).join(", "))
        }
        _ => value.to_string(),
    }
}
