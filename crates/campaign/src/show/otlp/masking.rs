//! Masks the secrets in a described value.

use crate::base::secrets::{is_secret_field, mask_data};

/// What precedes a string in the `Debug` form of a field.
const STRING_STARTS: [&str; 2] = ["\"", "Some(\""];

/// Masks what a report masks in a program's data, and also the string in a field such as `password: "x"`.
pub fn mask_value(text: &str) -> String {
    let mut masked = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, after)) = rest.split_once(": ") {
        masked.extend([before, ": "]);
        rest = after;
        let Some(start) = STRING_STARTS.iter().find(|start| after.starts_with(**start)) else { continue };
        let name = before.rsplit(|letter: char| !letter.is_alphanumeric() && letter != '_').next();
        let (value, behind) = split_string(&after[start.len()..]);
        if name.is_some_and(|name| is_secret_field(name, value)) {
            masked.extend([start, "***"]);
            rest = behind;
        }
    }
    mask_data(&(masked + rest))
}

/// Splits a text before its first quote that is not escaped. A text that was cut may have none.
fn split_string(text: &str) -> (&str, &str) {
    let mut is_escaped = false;
    let end = text.find(|letter| {
        let is_end = letter == '"' && !is_escaped;
        is_escaped = letter == '\\' && !is_escaped;
        is_end
    });
    text.split_at(end.unwrap_or(text.len()))
}
