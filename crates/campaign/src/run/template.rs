//! Reduces a program's message to what it has in common with those of the same bug in other runs.

/// Maximum number of characters that count. Long messages end in data.
const LONGEST: usize = 160;
/// The words of dates, as loggers print them.
const CALENDAR: &str =
    "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec Mon Tue Wed Thu Fri Sat Sun AM PM UTC GMT";
/// Names that have digits and are no values.
const TERMS: &str = "base64 crc32 crc32c crc64 http2 ipv4 ipv6 md5 python3 sha1 sha256 sha512 sqlite3 utf8";
/// The values without digits that a failed comparison shows.
const LITERALS: &str = "None True False null nil undefined true false NaN";
/// The fields of a structured line or a dictionary that say what has happened.
const MESSAGE_FIELDS: [&str; 8] = ["msg", "message", "event", "error", "err", "reason", "code", "exception"];

/// Returns a message with `#` for its numbers, ids, dates, lists and temporary paths.
pub fn template(message: &str) -> String {
    let message = without_context(message);
    let compares =
        message.starts_with("Assert") || message.starts_with("assert") || message.contains(" want");
    let message = Vec::from_iter(message.split_whitespace()).join(" ");
    let mut rest = message.as_str();
    let mut text = String::new();
    while let Some(first) = rest.chars().next() {
        let value = list(rest)
            .or_else(|| temporary_path(rest))
            .or_else(|| quoted_word(rest).filter(|_| compares))
            .or_else(|| random_token(rest));
        let word = rest.find(|c: char| !c.is_alphanumeric()).unwrap_or(rest.len()).max(first.len_utf8());
        let (piece, after) = rest.split_at(value.unwrap_or(word));
        let is_literal = compares && LITERALS.split(' ').any(|literal| literal == piece);
        if value.is_some() || is_literal || is_value(piece, text.ends_with("#-")) {
            push_placeholder(&mut text);
        } else {
            text += piece;
        }
        rest = after;
    }
    text.trim_start_matches(['#', ' ', ':']).chars().take(LONGEST).collect()
}

/// Reduces structured lines to their messages. A server's error may be followed by `; ` and its last line.
fn without_context(text: &str) -> String {
    let reduced = |line: &str| logged_message(line).unwrap_or_else(|| line.to_owned());
    let is_balanced = |part: &str| part.replace("\\\"", "").matches('"').count().is_multiple_of(2);
    let mut splits = text.match_indices("; ").map(|(at, _)| (&text[..at], &text[at + 2..]));
    // Either line may be cut within its quotes.
    let lines = splits.find(|(first, last)| {
        let in_single_quotes =
            first.rsplit_once('\'').is_some_and(|(key, _)| key.ends_with('=') || key.ends_with("': "));
        !in_single_quotes && (is_balanced(first) || is_balanced(last))
    });
    lines.map_or_else(|| reduced(text), |(first, last)| format!("{}; {}", reduced(first), reduced(last)))
}

/// Returns the message of a line of JSON or logfmt, whose other fields are context. The line may be cut.
fn logged_message(line: &str) -> Option<String> {
    let key_quote = line.strip_prefix('{').and_then(opening_quote);
    if key_quote.is_none() && !line.contains("level=") {
        return None;
    }
    let line = format!(" {}", line.replace("\\\"", "'"));
    let values = Vec::from_iter(MESSAGE_FIELDS.iter().filter_map(|field| {
        let key = key_quote.map_or_else(|| format!(" {field}="), |quote| format!("{quote}{field}{quote}:"));
        let value = line.split_once(&key)?.1.trim_start();
        match opening_quote(value) {
            Some(quote) => value[1..].split(quote).next(),
            None => value.split(' ').next().filter(|_| key_quote.is_none()),
        }
    }));
    Some(values.join(": ")).filter(|message| message.contains(char::is_alphabetic))
}

fn opening_quote(text: &str) -> Option<char> {
    text.chars().next().filter(|first| matches!(first, '\'' | '"'))
}

/// Returns the length of the id with which a text begins, if its case changes more often than that of a name.
fn random_token(text: &str) -> Option<usize> {
    let token = text.split(|c: char| !c.is_ascii_alphanumeric() && !"_-".contains(c)).next()?;
    let capitals = token.bytes().filter(|byte| byte.is_ascii_uppercase() || byte.is_ascii_digit()).count();
    let humps = token
        .as_bytes()
        .windows(2)
        .filter(|pair| {
            (pair[0].is_ascii_lowercase() || pair[0].is_ascii_digit()) && pair[1].is_ascii_uppercase()
        })
        .count();
    let has_word = token.split(|c: char| !c.is_ascii_lowercase()).any(|run| run.len() >= 4);
    let is_dense =
        capitals * 3 > token.len() || (capitals * 5 > token.len() && token.contains(char::is_numeric));
    let is_irregular = is_dense && humps >= if has_word { 3 } else { 1 };
    (token.len() >= 8 && is_irregular && token.contains(char::is_lowercase) && !is_name(token))
        .then_some(token.len())
}

/// Whether a word is the class of an exception, a code such as `E1001`, or a technical term.
fn is_name(word: &str) -> bool {
    word.ends_with("Error")
        || word.ends_with("Exception")
        || word
            .strip_prefix('E')
            .is_some_and(|code| matches!(code.len(), 4 | 5) && code.parse::<u32>().is_ok())
        || TERMS.split(' ').any(|term| term.eq_ignore_ascii_case(word))
}

fn is_value(word: &str, continues_id: bool) -> bool {
    if is_name(word) {
        return false;
    }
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
    let is_word = |word: &str| word.chars().all(char::is_alphabetic) && !is_value(word, false);
    let words = Vec::from_iter(
        text[..length].trim_end_matches(']').split(' ').map(|word| is_word(word.trim_end_matches(':'))),
    );
    let has_words = words.windows(2).any(|pair| pair[0] && pair[1]);
    let has_message = MESSAGE_FIELDS.iter().any(|field| text[..length].contains(&format!("'{field}': '")));
    (!has_sentence && !has_words && !has_message).then_some(length)
}

fn temporary_path(text: &str) -> Option<usize> {
    let is_temporary =
        ["/tmp/", "/var/tmp/", "/dev/shm/"].iter().any(|directory| text.starts_with(directory));
    is_temporary.then(|| text.find([' ', '\'', '"', ':', ',', ')']).unwrap_or(text.len()))
}

fn quoted_word(text: &str) -> Option<usize> {
    let prefix = usize::from(text.starts_with('b'));
    let text = &text[prefix..];
    let quote = opening_quote(text)?;
    let (word, _) = text[1..].split_once(quote)?;
    (!word.contains(' ')).then_some(prefix + word.len() + 2)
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
            (r#"{"at":1,"msg":"torn"}"#, r#"{"at":2,"msg":"torn"}"#, "torn"),
            ("level=error user=ann msg=torn", r#"level=error msg="torn" user=bob"#, "torn"),
            (
                r#"msg="paid twice" level=error code=500"#,
                "level=error msg='paid twice' code=1",
                "paid twice: #",
            ),
            ("torn level=error code=1", "torn level=error code=2", "torn level=error code=#"),
            ("{'msg': 'a; b', 'user': 'ann'}", "level=error msg='a; b' user=bob", "a; b"),
            (r#"{"msg":"a; b","user":"ann"}; torn"#, r#"{"msg":"a; b"}; {"msg":"torn"}"#, "a; b; torn"),
            ("[12:01 order lost]", "[13:02 order lost]", "[# order lost]"),
            ("1 {'code': 'lost'}", "2 {'code': 'lost'}", "{'code': 'lost'}"),
            ("S3Error: crc32 E1001 n1", "S3Error: crc32 E1001 n2", "S3Error: crc32 E1001 #"),
            ("getUserById VomT-x9QbLk_brw", "getUserById qZxKpWma", "getUserById #"),
            ("assert None != 7", "assert b'x' != True", "assert # != #"),
            (r#"[1] ["torn log"]"#, r#"[2] ["torn log"]"#, r#"["torn log"]"#),
        ] {
            assert_eq!([template(one), template(other)], [expected; 2]);
        }
    }
}
