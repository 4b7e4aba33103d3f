//! What the protocols of SQL databases share: statements with their parameters, and rows.

use super::printable;
use crate::base::text::count;

/// Returns a statement as one line, with the values in place of `$1` or of `?`, whichever `marker` is.
pub(super) fn statement(sql: &[u8], marker: char, values: &[String]) -> String {
    let sql = String::from_utf8_lossy(sql);
    let mut characters = sql.trim().chars().peekable();
    let mut text = String::new();
    let mut quote = None;
    let mut unused = values.iter();
    while let Some(c) = characters.next() {
        match c {
            '\\' if quote.is_some() && marker == '?' => text.extend([c].into_iter().chain(characters.next())),
            _ if quote.is_some() => {
                quote.take_if(|quote| *quote == c);
                text.push(c);
            }
            '-' if characters.peek() == Some(&'-') => while characters.next_if(|c| *c != '\n').is_some() {},
            '/' if characters.next_if_eq(&'*').is_some() => {
                // A comment may have a lone quote or a marker.
                text += "/*";
                while !text.ends_with("*/")
                    && let Some(c) = characters.next()
                {
                    text.push(c);
                }
            }
            '?' if c == marker => text += unused.next().map_or("?", String::as_str),
            '$' if c == marker => {
                let digits =
                    String::from_iter(std::iter::from_fn(|| characters.next_if(char::is_ascii_digit)));
                let value =
                    digits.parse::<usize>().ok().and_then(|number| values.get(number.checked_sub(1)?));
                text += value.unwrap_or(&format!("${digits}"));
            }
            _ if c.is_whitespace() => text.extend((!text.ends_with(' ')).then_some(' ')),
            _ => {
                quote = Some(c).filter(|c| "'\"`".contains(*c));
                text.push(c);
            }
        }
    }
    printable(text.trim().as_bytes())
}

pub(super) fn literal(bytes: &[u8]) -> String {
    format!("'{}'", printable(bytes))
}

/// Formats a result: `2 rows: (1, a), (2, b)`.
pub(super) fn rows(rows: &[Vec<String>]) -> String {
    let row = |values: &Vec<String>| {
        let bare = values.iter().map(|value| {
            value
                .strip_prefix('\'')
                .and_then(|rest| rest.strip_suffix('\''))
                .filter(|bare| !bare.is_empty())
                .unwrap_or(value)
        });
        let text = Vec::from_iter(bare).join(", ");
        if values.len() == 1 { text } else { format!("({text})") }
    };
    let separator = if rows.is_empty() { "" } else { ": " };
    count(rows.len() as u64, "row") + separator + &Vec::from_iter(rows.iter().map(row)).join(", ")
}

/// Whether drivers send such a statement by themselves.
pub(super) fn is_routine(statement: &str) -> bool {
    let upper = statement.to_ascii_uppercase();
    let is_setting = upper.starts_with("SET ")
        && !["ISOLATION", "AUTOCOMMIT", "SYNCHRONOUS", "TIMEOUT"].iter().any(|word| upper.contains(word));
    is_setting
        || matches!(&*upper, "" | ";" | "SELECT 1")
        || upper.starts_with("DEALLOCATE")
        || upper.starts_with("SELECT @@")
}
