//! Reduces a program's message to what it has in common with those of the same bug in other runs.

/// Maximum number of characters that count. Long messages end in data.
const LONGEST: usize = 160;
/// The words of dates, as loggers print them.
const CALENDAR: &str =
    "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec Mon Tue Wed Thu Fri Sat Sun AM PM UTC GMT";

/// Returns a message with `#` for its numbers, ids, dates, lists and temporary paths.
pub(super) fn template(message: &str) -> String {
    let compares =
        message.starts_with("Assert") || message.starts_with("assert") || message.contains(" want");
    let message = Vec::from_iter(message.split_whitespace()).join(" ");
    let mut rest = message.as_str();
    let mut text = String::new();
    while let Some(first) = rest.chars().next() {
        let value =
            list(rest).or_else(|| temporary_path(rest)).or_else(|| quoted_word(rest).filter(|_| compares));
        let word = rest.find(|c: char| !c.is_alphanumeric()).unwrap_or(rest.len()).max(first.len_utf8());
        let (piece, after) = rest.split_at(value.unwrap_or(word));
        if value.is_some() || is_value(piece, text.ends_with("#-")) {
            push_placeholder(&mut text);
        } else {
            text += piece;
        }
        rest = after;
    }
    text.trim_start_matches(['#', ' ', ':']).chars().take(LONGEST).collect()
}

fn is_value(word: &str, continues_id: bool) -> bool {
    // A group of a UUID, or a short hash, may happen to have no digit.
    let is_hex =
        word.len() >= if continues_id { 4 } else { 6 } && word.chars().all(|c| c.is_ascii_hexdigit());
    let is_temporary = word.starts_with("tmp") && word.len() > 8;
    word.contains(|c: char| c.is_ascii_digit())
        || is_hex
        || is_temporary
        || CALENDAR.split(' ').any(|name| name == word)
}

/// Appends `#`. It absorbs a sign, and adjacent values, because their number varies too.
fn push_placeholder(text: &mut String) {
    let joined = text.trim_end_matches([' ', ',', '.', ':', '-', '+', '/', '_']);
    if joined.ends_with('#') {
        return text.truncate(joined.len());
    }
    if text.strip_suffix('-').is_some_and(|before| !before.ends_with(char::is_alphanumeric)) {
        text.pop();
    }
    text.push('#');
}

/// Returns the length of the list or the set with which a text begins. Tags such as `[ERROR]` and lines of JSON are none.
fn list(text: &str) -> Option<usize> {
    let inner = text.strip_prefix(['[', '{'])?;
    let is_tag =
        inner.starts_with(char::is_alphabetic) && !inner.starts_with("b'") && !inner.starts_with("None");
    if is_tag || text.starts_with("{\"") {
        return None;
    }
    let mut depth = 0;
    let end = text.find(|c| {
        depth += i32::from(matches!(c, '[' | '{')) - i32::from(matches!(c, ']' | '}'));
        depth == 0
    });
    let length = end.map_or(text.len(), |end| end + 1);
    // Some loggers put their message in brackets and quotes, and an exception may carry it in a dictionary.
    let has_sentence =
        text[..length].split(['"', '\'']).skip(1).step_by(2).any(|quoted| quoted.contains(' '));
    (!has_sentence).then_some(length)
}

fn temporary_path(text: &str) -> Option<usize> {
    let is_temporary =
        ["/tmp/", "/var/tmp/", "/dev/shm/"].iter().any(|directory| text.starts_with(directory));
    is_temporary.then(|| text.find([' ', '\'', '"', ':', ',', ')']).unwrap_or(text.len()))
}

fn quoted_word(text: &str) -> Option<usize> {
    let quote = text.chars().next().filter(|first| matches!(first, '\'' | '"'))?;
    let (word, _) = text[1..].split_once(quote)?;
    (!word.contains(' ')).then_some(word.len() + 2)
}

#[cfg(test)]
mod tests {
    use super::template;

    #[test]
    fn values_are_replaced_and_words_stay() {
        for (one, other, expected) in [
            ("db-0 owes -1.5", "db-12  owes 3", "db-# owes #"),
            ("Dec 31 23:59:59 [ERROR] é", "Jan  1 00:00:00 [ERROR] é", "[ERROR] é"),
            ("job 0a1b2c3d-face-4bad lost", "job deadbeef-12ab-4000 lost", "job # lost"),
            ("lost [] of {1}", "lost ['a', ['b']] of {2, 3}", "lost # of #"),
            ("open /tmp/abc/x: gone", "open /tmp/q_z/x: gone", "open #: gone"),
            ("assert 'ann' == 'bob'", "assert '' == 'eve'", "assert # == #"),
            (r#"{"at":1,"msg":"torn"}"#, r#"{"at":2,"msg":"torn"}"#, r#"{"at":#,"msg":"torn"}"#),
            (r#"[1] ["torn log"]"#, r#"[2] ["torn log"]"#, r#"["torn log"]"#),
        ] {
            assert_eq!([template(one), template(other)], [expected; 2]);
        }
    }
}
