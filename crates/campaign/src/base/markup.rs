//! Escapes text for XML, HTML and JSON.

/// Escapes text between elements, or in an attribute where white space does not matter. Characters that XML 1.0 cannot
/// represent (a zero byte, the escape character of colours) are replaced.
pub(crate) fn content(text: &str) -> String {
    let mut safe = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            '&' => safe.push_str("&amp;"),
            '<' => safe.push_str("&lt;"),
            '>' => safe.push_str("&gt;"),
            '"' => safe.push_str("&quot;"),
            '\'' => safe.push_str("&#39;"),
            '\r' => safe.push_str("&#13;"),
            '\t' | '\n' => safe.push(letter),
            '\0'..='\u{1f}' | '\u{7f}' | '\u{fffe}' | '\u{ffff}' => safe.push('\u{fffd}'),
            letter => safe.push(letter),
        }
    }
    safe
}

/// Escapes an attribute's text. Line breaks and tabs are written as numbers, because a reader replaces them with spaces
/// otherwise.
pub(crate) fn attribute(text: &str) -> String {
    content(text).replace('\n', "&#10;").replace('\t', "&#9;")
}

/// A string with the quotes and the escapes of JSON.
#[cfg_attr(test, derive(Debug, PartialEq))]
pub(crate) struct JsonString(pub(crate) String);

impl JsonString {
    pub(crate) fn new(text: &str) -> Self {
        JsonString(serde_json::to_string(text).expect("every string has a JSON form"))
    }
}
