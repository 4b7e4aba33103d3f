//! The values that programs may take from a `.env` file, all of which have to be masked.
//!
//! Compose, `docker --env-file`, shells and the libraries of each language disagree on where a value ends, on quotes, on
//! escapes, on `$`, and on which of two definitions counts. So this tries each choice with each other.

use seedfast_campaign::is_secret_name;
use seedfast_containers::compose::values_of_env_file;

const QUOTES: [char; 3] = ['"', '\'', '`'];

/// Returns the name of each variable with each of its readings.
pub(super) fn readings(text: &str) -> Vec<(String, String)> {
    let mut all: Vec<_> = values_of_env_file(text).into_iter().collect();
    let mut end = 0;
    for line in text.split_inclusive('\n') {
        let (earlier, rest) = text.split_at(end);
        end += line.len();
        let Some((left, _)) = line.split_once(['=', ':']) else { continue };
        // A word such as `export` may precede the name.
        let Some(name) = left.split_whitespace().last().filter(|_| !left.contains('#')) else { continue };
        let is_secret = is_secret_name(name);
        let mut values = extents(&rest[left.len() + 1..], is_secret);
        let choices: [&dyn Fn(&str) -> String; 6] = [
            &|value| value.replace(r"'\''", "'"),
            &|value| value.replace(QUOTES, ""),
            &|value| value.replace("\\n", "\n").replace("\\r", "\r").replace("\\t", "\t"),
            &without_backslashes,
            &|value| expanded(earlier, &value.replace('$', "$$").replace("$${", "${")),
            &|value| expanded(earlier, value),
        ];
        for choice in choices {
            for changed in values.clone().iter().map(|value| choice(value)) {
                if !values.contains(&changed) {
                    values.push(changed);
                }
            }
        }
        // A Compose file may repeat such a reference, and is no secret for that.
        let is_reference = |value: &str| {
            value.strip_prefix('$').is_some_and(|rest| {
                (rest.starts_with('{') && rest.ends_with('}'))
                    || rest.chars().all(|c| c.is_ascii_uppercase() || c == '_')
            })
        };
        values.retain(|value| if is_secret { !is_reference(value) } else { !value.contains("${") });
        all.extend(values.into_iter().map(|value| (name.to_owned(), value)));
    }
    all
}

/// Returns the value with which a text begins, up to each place at which a reader ends it.
fn extents(text: &str, is_secret: bool) -> Vec<String> {
    let line = text.lines().next().unwrap_or_default();
    let before = |mark| line.split(mark).next().unwrap_or_default().trim().trim_matches(QUOTES);
    let text = text.trim_start_matches([' ', '\t']);
    let mut values = vec![before(" #")];
    if let Some(quote) = text.chars().next().filter(|first| QUOTES.contains(first)) {
        let inner = &text[1..];
        let mut ends = inner.match_indices(quote).map(|(end, _)| &inner[..end]);
        values.extend(
            ends.find(|value| {
                value.bytes().rev().take_while(|byte| *byte == b'\\').count().is_multiple_of(2)
            }),
        );
    } else if is_secret && !before(" #").is_empty() {
        values.extend([line, before("#"), before(";")]);
        // A backslash continues the line.
        let continued = text.lines().take_while(|line| line.ends_with('\\')).count();
        values.extend(text.lines().skip(1).take(continued));
    }
    values.into_iter().map(str::to_owned).collect()
}

fn without_backslashes(value: &str) -> String {
    value.split(r"\\").map(|part| part.replace('\\', "")).collect::<Vec<_>>().join("\\")
}

/// Replaces the variables in a value by those of the `earlier` lines.
fn expanded(earlier: &str, value: &str) -> String {
    if !value.contains('$') {
        return value.to_owned();
    }
    values_of_env_file(&format!("{earlier}_={value}")).remove("_").unwrap_or_default()
}
