//! Finds the words that can be values.

/// Returns the words of a text, without times of day, addresses and numbers of rows.
pub(super) fn words<'a>(text: &'a str) -> Vec<&'a str> {
    let mut words = Vec::new();
    let without_escape = |(index, part): (usize, &'a str)| match part.as_bytes() {
        [b'n' | b'r' | b't', ..] if index > 0 => &part[1..],
        [b'x', ..] if index > 0 => part.get(3..).unwrap_or(part),
        _ => part,
    };
    let is_separator = |c: char| !c.is_alphanumeric() && !matches!(c, '-' | '_' | '.' | ':');
    for chunk in text.split('\\').enumerate().map(without_escape).flat_map(|line| line.split(is_separator)) {
        let chunk = chunk.trim_end_matches(['.', ':']);
        let is_numeric = chunk.starts_with(|c: char| c.is_ascii_digit());
        if matches!(chunk, "row" | "rows") && words.len() == 1 {
            words.clear();
        } else if is_numeric && chunk.parse::<f64>().is_ok() {
            words.push(chunk);
        } else if !is_numeric || chunk.matches(['.', ':']).count() < 2 {
            words.extend(chunk.split(['.', ':']).filter(|word| word.contains(char::is_alphanumeric)));
        }
    }
    words
}

/// Returns the words of a failure's values, without places in the code and without long lists, which are only context.
pub(super) fn value_words(values: &[String]) -> Vec<&str> {
    let is_place =
        |part: &&str| part.split_once(':').is_some_and(|(file, line)| file.contains('.') && has_digit(line));
    let parts =
        values.iter().flat_map(|text| text.split(['[', ']'])).filter(|part| part.matches(',').count() <= 4);
    parts.flat_map(|part| part.split(' ')).filter(|part| !is_place(part)).flat_map(words).collect()
}

/// Removes the date and the time of day with which a logger begins a line.
pub(super) fn without_timestamp(line: &str) -> &str {
    let is_time =
        |bytes: &[u8]| matches!(bytes, [b'0'..=b'9', b':', b'0'..=b'5', b'0'..=b'9', b':', b'0'..=b'5']);
    let at = line.as_bytes().windows(6).take(32).position(is_time);
    let is_prefix =
        |at: &usize| line[..*at].matches(char::is_alphabetic).count() <= 4 && !line.starts_with('{');
    let rest = at.filter(is_prefix).and_then(|at| line[at..].split_once(' '));
    rest.filter(|(time, _)| !line.starts_with('[') || time.contains(']'))
        .map_or(line, |(_, rest)| rest.trim_start_matches("UTC "))
}

pub(super) fn has_digit(word: &str) -> bool {
    word.bytes().any(|byte| byte.is_ascii_digit())
}

/// Returns what a text has in common with those that differ from it only in their values.
pub(super) fn shape(text: &str) -> String {
    const WORDS: usize = 16;
    let words = words(&text[..text.floor_char_boundary(20 * WORDS)]);
    Vec::from_iter(words.into_iter().filter(|word| !has_digit(word)).take(WORDS)).join(" ")
}

/// Whether a line seems to announce a new leader.
pub(super) fn announces_leader(line: &str) -> bool {
    const ROLES: [&str; 4] = ["leader", "leading", "master", "primary"];
    const CHANGES: [&str; 8] =
        ["became", "changed", "elected", "new", "promoted", "switch", "term", "transition"];
    let has = |list: &[&str]| {
        line.split(|c: char| !c.is_alphabetic())
            .any(|word| list.iter().any(|listed| listed.eq_ignore_ascii_case(word)))
    };
    has(&ROLES) && has(&CHANGES) && !has(&["key"])
}
