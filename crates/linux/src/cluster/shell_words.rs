//! Splits a command as a shell does.

/// Returns the words of a string; `None` if it has more syntax than quotes.
pub(super) fn split(text: &str) -> Option<Vec<String>> {
    let text = text.trim();
    // `shlex` would take operators, variables and patterns for plain characters.
    let mut quote = None;
    for letter in text.chars() {
        match (quote, letter) {
            (Some(open), _) if letter == open => quote = None,
            (None, '\'' | '"') => quote = Some(letter),
            (None | Some('"'), '$' | '`' | '\\') => return None,
            (None, '\n' | ';' | '&' | '|' | '<' | '>' | '(' | ')' | '*' | '?' | '[' | '#' | '~') => {
                return None;
            }
            _ => {}
        }
    }
    shlex::split(text)
}
