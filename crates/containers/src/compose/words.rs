//! The syntax of a command that is one text.

/// Splits a command as Compose does: quotes group, nothing is expanded, and an operator of the shell ends it.
pub(super) fn split_command(text: &str) -> Option<Vec<String>> {
    let mut words = Vec::new();
    let mut word = None::<String>;
    let mut closing = None;
    let mut letters = text.chars();
    while let Some(letter) = letters.next() {
        match (closing, letter) {
            (None | Some('"' | '`' | ')'), '\\') => {
                word.get_or_insert_default().push(match letters.next()? {
                    'n' => '\n',
                    't' => '\t',
                    other => other,
                })
            }
            (Some('"' | '\''), _) if closing == Some(letter) => closing = None,
            (None, '"' | '\'') => {
                closing = Some(letter);
                word.get_or_insert_default();
            }
            (None, ' ' | '\t' | '\r' | '\n') => words.extend(word.take()),
            (None, ';' | '&' | '|' | '<' | '>') => {
                word.take_if(|word| letter == '>' && word.starts_with(|first: char| first.is_ascii_digit()));
                break;
            }
            _ => {
                let word = word.get_or_insert_default();
                // A substitution is not executed, but stays one word.
                closing = match (closing, letter) {
                    (None, '`') => Some('`'),
                    (None, '(') if word.ends_with('$') => Some(')'),
                    (None, '(' | ')') => return None,
                    _ => closing.filter(|closing| *closing != letter),
                };
                word.push(letter);
            }
        }
    }
    words.extend(word);
    closing.is_none().then_some(words)
}
