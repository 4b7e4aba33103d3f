//! Makes text inert for the programs that interpret a log: CI runners and terminals. Reports contain text of the tested
//! program, such as log lines and panic messages, which must not become their commands.
//!
//! | reader | interprets | is printed as |
//! |---|---|---|
//! | GitHub | `::` at the start of a line, after blanks | `\::` |
//! | GitHub, Azure, TeamCity | `##[`, `##vso[`, `##teamcity[` anywhere | `#\#[` |
//! | GitLab | `section_start:`, `section_end:` | `section_start\:` |
//! | Buildkite | `--- `, `+++ `, `~~~ `, `^^^ ` at the start of a line | `\--- ` |
//! | terminals, and all of the above | control characters, except for line feed and tab | `\r`, `\u{1b}` |

use std::fmt::Write as _;

/// Returns `text` for a log. Text that is inert already is not changed.
pub fn text(text: &str) -> String {
    escaped(text, |to, letter| match letter.is_ascii_graphic() {
        true => to.extend(['\\', letter]),
        false => to.extend(letter.escape_default()),
    })
}

/// Returns JSON with the same value.
pub fn json(json: &str) -> String {
    // All of these characters can occur only in strings.
    escaped(json, |to, letter| _ = write!(to, "\\u{:04x}", u32::from(letter)))
}

/// Returns XML with the same value, if it has only elements, attributes and characters that XML allows.
pub fn xml(xml: &str) -> String {
    escaped(xml, |to, letter| _ = write!(to, "&#{};", u32::from(letter)))
}

/// Escapes one character of each command.
fn escaped(text: &str, escape: impl Fn(&mut String, char)) -> String {
    let mut inert = String::with_capacity(text.len());
    // The last character of this line that is neither blank nor ignorable.
    let mut previous = None;
    for (at, letter) in text.char_indices() {
        let (before, rest) = text.split_at(at);
        let after = || rest.chars().skip(1).filter(|letter| !is_ignorable(*letter));
        let is_command = match letter {
            '\n' | '\t' => false,
            ':' if previous.is_none() => after().next() == Some(':'),
            ':' => before.ends_with("section_start") || before.ends_with("section_end"),
            '#' if previous == Some('#') && before.trim_end_matches(is_ignorable).ends_with('#') => {
                // Azure's agent also reacts to its keyword without a bracket.
                after().find(|letter| !letter.is_ascii_alphabetic()) == Some('[')
                    || after().take(3).map(|letter| letter.to_ascii_lowercase()).eq("vso".chars())
            }
            '-' | '+' | '~' | '^' if before.is_empty() || before.ends_with('\n') => {
                rest.chars().take(4).eq([letter, letter, letter, ' '])
            }
            _ => letter.is_control() || matches!(letter, '\u{2028}' | '\u{2029}'),
        };
        if is_command {
            escape(&mut inert, letter);
        } else {
            inert.push(letter);
        }
        if letter == '\n' {
            previous = None;
        } else if is_command || !(letter.is_whitespace() || is_ignorable(letter)) {
            previous = Some(letter);
        }
    }
    inert
}

/// Whether a comparison of strings may skip the character. Runners are written in .NET, whose comparisons by culture
/// skip characters without a width.
fn is_ignorable(letter: char) -> bool {
    !letter.is_ascii() && !letter.is_alphanumeric()
}

#[cfg(test)]
mod tests {
    use super::*;

    const COMMANDS: [(&str, &str); 13] = [
        ("::error::x", r"\::error::x"),
        ("a\n \t\u{a0}::stop-commands::x", "a\n \t\u{a0}\\::stop-commands::x"),
        ("\u{feff}:\u{200b}:add-mask::x", "\u{feff}\\:\u{200b}:add-mask::x"),
        ("a\r::error::x\r\n", "a\\r::error::x\\r\n"),
        ("a\u{85}::b\u{2028}::c", r"a\u{85}::b\u{2028}::c"),
        ("a ###[error]x", r"a ##\#[error]x"),
        ("#\u{200b}#\u{ad}[group]", "#\u{200b}\\#\u{ad}[group]"),
        ("##vso[task.complete] ##VSO", r"#\#vso[task.complete] #\#VSO"),
        ("##teamcity[buildStop]", r"#\#teamcity[buildStop]"),
        ("\x1b[0Ksection_start:1:a\r\x1b[0K", r"\u{1b}[0Ksection_start\:1:a\r\u{1b}[0K"),
        ("section_end:1:a", r"section_end\:1:a"),
        ("\x1b]0;title\x07\u{9b}2J\0\x7f", r"\u{1b}]0;title\u{7}\u{9b}2J\u{0}\u{7f}"),
        ("--- group\n^^^ +++", "\\--- group\n\\^^^ +++"),
    ];

    #[test]
    fn commands_are_escaped_once() {
        for (command, expected) in COMMANDS {
            assert_eq!(text(command), expected);
            assert_eq!(text(expected), expected);
        }
    }

    #[test]
    fn other_text_is_not_changed() {
        let plain = "mine::tests::a\n  #14 to [::1]:80\t# #[test] r##\"a\"## ## Title\n: :\n---\n a --- b \\ größe हिन्दी";
        assert_eq!(text(plain), plain);
    }

    #[test]
    fn json_is_inert_and_keeps_its_value() {
        for (command, _) in COMMANDS {
            let value = serde_json::json!({ command: [command, -1] });
            let written = json(&value.to_string());
            assert_eq!(text(&written), written);
            assert_eq!(serde_json::from_str::<serde_json::Value>(&written).expect("it is JSON"), value);
        }
    }
}
