//! Makes well-formed XML of what test runners write. They copy messages and output into it with little escaping.

use seedfast_campaign::decode_leniently;

const ENTITIES: [&str; 5] = ["amp;", "lt;", "gt;", "quot;", "apos;"];
/// What Surefire, in CDATA and in attributes, and the libraries of Go and Ruby make of the beginning of a colour.
const COLOUR_STARTS: [&str; 3] = ["&amp#27;[", "&amp;#27;[", "\u{fffd}["];
const ESCAPE: char = '\x1b';

/// Parses a report. One that is cut short is an error, because it lacks results.
pub(super) fn read<T>(report: &[u8], examine: fn(roxmltree::Document<'_>) -> T) -> Result<T, String> {
    let text =
        COLOUR_STARTS.iter().fold(decode_leniently(report), |text, start| text.replace(start, "\x1b["));
    let text = without_controls(&with_valid_references(&text));
    let parse = |text: &str| roxmltree::Document::parse(text).map(examine);
    parse(&text)
        .or_else(|why| joined_suites(&text).and_then(|suites| parse(&suites).ok()).ok_or(why))
        .map_err(|why| format!("the report is not XML: {why}"))
}

/// Returns the suites as one document. Redirected output may have several, with other lines around them.
fn joined_suites(mut text: &str) -> Option<String> {
    let mut suites = String::new();
    while let Some(start) = text.find("<testsuite") {
        let rest = &text[start..];
        let end = match rest.starts_with("<testsuites") {
            true => rest.find("</testsuites>")? + "</testsuites>".len(),
            // These may nest.
            false => rest.rfind("</testsuite>")? + "</testsuite>".len(),
        };
        suites += &rest[..end].replace("<?xml ", "<?next ");
        text = &rest[end..];
    }
    (!suites.is_empty()).then(|| format!("<all>{suites}</all>"))
}

fn is_allowed(letter: char) -> bool {
    matches!(letter, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..)
}

/// Reads `#27;` or `#x1B;`, and returns what follows too.
fn numeric_reference(text: &str) -> Option<(u32, &str)> {
    let (digits, rest) = text.strip_prefix('#')?.split_once(';')?;
    let number = digits.strip_prefix('x').map_or_else(|| digits.parse(), |hex| u32::from_str_radix(hex, 16));
    Some((number.ok()?, rest))
}

/// Escapes each `&` that begins no reference, and resolves the references to characters that XML forbids.
fn with_valid_references(text: &str) -> String {
    let mut parts = text.split('&');
    let mut previous = parts.next().unwrap_or_default();
    let mut valid = previous.to_owned();
    let mut is_cdata = false;
    for part in parts {
        let [opened, closed] = ["<![CDATA[", "]]>"].map(|mark| previous.rfind(mark));
        is_cdata = opened > closed || (is_cdata && closed.is_none());
        match numeric_reference(part) {
            Some((number, rest)) if !char::from_u32(number).is_some_and(is_allowed) => {
                valid.extend(char::from_u32(number));
                valid += rest;
            }
            None if !is_cdata && !ENTITIES.iter().any(|name| part.starts_with(name)) => {
                valid.extend(["&amp;", part])
            }
            _ => valid.extend(["&", part]),
        }
        previous = part;
    }
    valid
}

/// Removes colours, and the characters that XML forbids.
fn without_controls(text: &str) -> String {
    let mut parts = text.split(ESCAPE);
    let mut plain = parts.next().unwrap_or_default().trim_start().to_owned();
    for part in parts {
        let end = part
            .strip_prefix('[')
            .map(|rest| rest.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';'));
        plain += end.and_then(|end| end.strip_prefix(['m', 'K'])).unwrap_or(part);
    }
    plain.retain(is_allowed);
    plain
}
