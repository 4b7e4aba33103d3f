//! Finds a field in a line of a structured logger.
//!
//! It scans the line instead of parsing it, because loggers mix a prefix, prose, logfmt and JSON in one line.

/// Returns the length of the string with which `text` begins, including both quotes.
fn string_length(text: &str) -> Option<usize> {
    let mut bytes = text.bytes().enumerate();
    let (_, quote) = bytes.next().filter(|(_, first)| matches!(first, b'"' | b'\''))?;
    while let Some((at, byte)) = bytes.next() {
        match byte {
            b'\\' => _ = bytes.next(),
            _ if byte == quote => return Some(at + 1),
            _ => {}
        }
    }
    None
}

/// Returns the value with which `text` begins.
fn value(text: &str, is_in_object: bool) -> &str {
    if let Some(length) = string_length(text) {
        return &text[1..length - 1];
    }
    let mut depth = 0;
    let mut end = 0;
    while let Some(byte) = text.as_bytes().get(end) {
        match byte {
            b'"' if depth > 0 => end += string_length(&text[end..]).map_or(0, |length| length - 1),
            b'[' | b'{' | b'(' => depth += 1,
            b']' | b'}' | b')' if depth > 0 => depth -= 1,
            b']' | b'}' | b')' | b' ' | b'\t' if depth == 0 => break,
            b',' if depth == 0 && is_in_object => break,
            _ => {}
        }
        end += 1;
    }
    text[..end].trim_end_matches([',', ';'])
}

/// Whether `name` is `key`, after the names of any number of the innermost objects around it.
fn is_named(name: &str, objects: &[&str], key: &str) -> bool {
    let Some(outer) = name.strip_suffix(key) else { return false };
    match (outer.strip_suffix('.'), objects) {
        (Some(outer), [objects @ .., innermost]) => is_named(outer, objects, innermost),
        _ => outer.is_empty(),
    }
}

/// Returns the value of the outermost field with this name.
pub fn find<'a>(line: &'a str, name: &str) -> Option<&'a str> {
    let is_in_name = |letter: char| letter.is_alphanumeric() || matches!(letter, '_' | '-' | '.' | '@');
    let mut objects = Vec::new();
    let mut found: Option<(usize, &str)> = None;
    // The name of the field whose value comes next.
    let mut field = None;
    let mut rest = line;
    while let Some(first) = rest.chars().next() {
        let is_in_object = !objects.is_empty();
        // In prose, a single quote is an apostrophe.
        let may_be_string = first == '"' || is_in_object || field.is_some();
        let (token, length) = match may_be_string.then(|| string_length(rest)).flatten() {
            Some(length) => (&rest[1..length - 1], length),
            None => {
                let length = rest.find(|letter| !is_in_name(letter)).unwrap_or(rest.len());
                (&rest[..length], length.max(first.len_utf8()))
            }
        };
        rest = &rest[length..];
        match (first, field.take()) {
            ('{', field) => objects.push(field.unwrap_or_default()),
            ('}', _) => _ = objects.pop(),
            (_, None) if !token.is_empty() => {
                let after_colon = rest.trim_start().strip_prefix(':').filter(|_| is_in_object);
                let Some(after) = after_colon.map(str::trim_start).or(rest.strip_prefix('=')) else {
                    continue;
                };
                if is_named(name, &objects, token) && found.is_none_or(|(depth, _)| objects.len() < depth) {
                    found = Some((objects.len(), value(after, is_in_object)));
                }
                field = Some(token);
                rest = after;
                // A value such as `/pay?order=7` has no fields.
                if !rest.starts_with(['"', '\'', '{', '[']) {
                    rest = rest.trim_start_matches(|letter| !" \t,{}".contains(letter));
                }
            }
            _ => {}
        }
    }
    found.map(|(_, value)| value)
}
