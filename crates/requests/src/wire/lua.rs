//! Shortens the scripts that clients send to Redis, so that a request shows its keys and arguments.

use seedfast_campaign::mask_data;

/// Maximum number of bytes that are shown of a script.
const LONGEST: usize = 120;

/// Returns the length of the `[[..]]` or `[=[..]=]` with which a text begins.
fn long_bracket(text: &str) -> Option<usize> {
    let level = text.strip_prefix('[')?.bytes().take_while(|byte| *byte == b'=').count();
    let end = format!("]{}]", "=".repeat(level));
    text[1 + level..].starts_with('[').then(|| text.find(&end).map_or(text.len(), |at| at + end.len()))
}

/// Returns the length of the string in quotes with which a text begins.
fn short_string(text: &str) -> Option<usize> {
    let mut bytes = text.bytes().enumerate();
    let (_, quote) = bytes.next().filter(|(_, first)| b"\"'".contains(first))?;
    while let Some((at, byte)) = bytes.next() {
        if byte == quote {
            return Some(at + 1);
        } else if byte == b'\\' {
            bytes.next();
        }
    }
    Some(text.len())
}

/// Returns the beginning of a script as one line, without its comments.
pub(super) fn abridged(script: &[u8]) -> String {
    // A secret that was cut could not be masked later.
    let script = String::from_utf8_lossy(script);
    let script = mask_data(&script);
    let mut rest = &*script;
    let mut code = String::new();
    while let Some(first) = rest.chars().next() {
        if let Some(comment) = rest.strip_prefix("--") {
            rest = &comment[long_bracket(comment).or_else(|| comment.find('\n')).unwrap_or(comment.len())..];
            code.extend((!code.ends_with(' ')).then_some(' '));
        } else if first.is_whitespace() {
            rest = rest.trim_start();
            code.extend((!code.ends_with(' ')).then_some(' '));
        } else {
            let length = long_bracket(rest).or_else(|| short_string(rest)).unwrap_or(first.len_utf8());
            code += &rest[..length];
            rest = &rest[length..];
        }
    }
    let code = super::text::escaped(code.trim().as_bytes());
    if code.len() <= LONGEST {
        format!("'{code}'")
    } else {
        format!("'{} ..'", &code[..code.floor_char_boundary(LONGEST / 3)])
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn comments_go_and_strings_stay() {
        for (script, shown) in [
            ("--[[\n Adds a job.\n]]\nlocal a = b[1] -- it's é\nreturn a", "'local a = b[1] return a'"),
            ("--[=[ ]] ]=]f(\"\\\"--\", [[--]])--[[ open", "'f(\"\\\"--\", [[--]])'"),
        ] {
            assert_eq!(super::abridged(script.as_bytes()), shown);
        }
    }
}
