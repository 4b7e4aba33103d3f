//! The entries that consist of words, such as `a cas 1 2 x` and `a ok`.

use seedfast_harness::checkers::{CompletionType, Datum};

/// Maximum depth of lists in a value.
const DEEPEST: usize = 16;

/// Each function with the form of its arguments.
const FUNCTIONS: [(&str, &str); 20] = [
    ("read", "-"),
    ("write", "VALUE"),
    ("cas", "OLD NEW"),
    ("delete", "-"),
    ("append", "VALUE"),
    ("list", "-"),
    ("get", "-"),
    ("put", "VALUE"),
    ("add", "VALUE"),
    ("enqueue", "VALUE"),
    ("dequeue", "-"),
    ("drain", "AFTER"),
    ("generate", "-"),
    ("transfer", "FROM TO AMOUNT"),
    ("acquire", "-"),
    ("release", "-"),
    ("send", "VALUE"),
    ("poll", "AFTER"),
    ("watch", "-"),
    ("txn", "STEPS"),
];

pub(super) fn is_function(word: &str) -> bool {
    FUNCTIONS.iter().any(|(name, _)| *name == word)
}

pub(super) fn completion(word: &str) -> Option<CompletionType> {
    match word {
        "ok" => Some(CompletionType::Ok),
        "failed" | "fail" => Some(CompletionType::Fail),
        "info" => Some(CompletionType::Info),
        _ => None,
    }
}

/// Whether a word is a variable that was not expanded, such as `{value}`, `$n` or `%d`.
pub(super) fn is_placeholder(word: &str) -> bool {
    let name = word.trim_start_matches(['$', '%', '{']);
    let is_name = !name.starts_with(char::is_numeric)
        && name.trim_end_matches('}').bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    is_name && !matches!(name, "" | "}") && name.len() < word.len()
}

/// Returns the first word and the rest.
pub(super) fn split_word(text: &str) -> (&str, &str) {
    text.split_once([' ', '\t']).map_or((text, ""), |(word, rest)| (word, rest.trim_start()))
}

/// Returns a number if the text is one, because many stores return as a string what was written as a number.
fn number_or_text(text: &str) -> Datum {
    let number = text.parse::<i64>().map(Datum::from).or_else(|_| text.parse::<u64>().map(Datum::from));
    number.unwrap_or_else(|_| text.into())
}

/// Takes the values up to a closing bracket, or up to the end.
fn take_all(text: &mut &str, closing: Option<char>, depth: usize) -> Option<Vec<Datum>> {
    let mut values = Vec::new();
    loop {
        *text = text.trim_start_matches([' ', '\t', ',', ':']);
        if text.chars().next() == closing {
            *text = text.get(1..).unwrap_or_default();
            return Some(values);
        }
        values.push(take(text, closing == Some('}'), depth)?);
    }
}

/// Takes a value as JSON, Python, Go, Rust or a shell prints it.
fn take(text: &mut &str, is_in_braces: bool, depth: usize) -> Option<Datum> {
    let whole = text.trim_start();
    let whole = if whole.starts_with("b'") { &whole[1..] } else { whole };
    let first = whole.chars().next().filter(|_| depth < DEEPEST)?;
    *text = &whole[first.len_utf8()..];
    match first {
        '[' => take_all(text, Some(']'), depth + 1).map(Datum::list),
        // `(nil)` and the row `(7,)` are single values.
        '(' => take_all(text, Some(')'), depth + 1)
            .map(|all| <[Datum; 1]>::try_from(all).map_or_else(Datum::list, |[one]| one)),
        '{' => {
            let mut after_first = *text;
            let is_map = take(&mut after_first, true, DEEPEST - 1).is_some()
                && after_first.trim_start().starts_with(':');
            let values = take_all(text, Some('}'), depth + 1)?;
            match values.as_chunks() {
                _ if !is_map => Some(Datum::list(values)),
                (pairs, []) => {
                    Some(Datum::map(pairs.iter().cloned().map(|[key, value]| (key, value)).collect()))
                }
                _ => None,
            }
        }
        '"' | '\'' => {
            let (string, rest) = text.split_once(first)?;
            *text = rest;
            Some(number_or_text(string))
        }
        _ => {
            let ends = |letter| {
                matches!(letter, ' ' | '\t' | ',' | ']' | ')' | '}') || (is_in_braces && letter == ':')
            };
            let (word, rest) = whole.split_at(whole.find(ends).unwrap_or(whole.len()));
            *text = rest;
            match word {
                "-" | "null" | "nil" | "<nil>" | "None" | "undefined" => Some(Datum::Null),
                "true" | "True" => Some(Datum::Bool(true)),
                "false" | "False" => Some(Datum::Bool(false)),
                _ if word.is_empty()
                    || word.trim_end_matches('=').contains(['=', '"', '\'', '(', '[', '{']) =>
                {
                    None
                }
                _ => Some(number_or_text(word)),
            }
        }
    }
}

/// Returns the elements, whether they were printed in brackets or not.
fn elements(values: Vec<Datum>) -> Datum {
    match <[Datum; 1]>::try_from(values) {
        Ok([all @ (Datum::List(_) | Datum::Map(_))]) => all,
        Ok([Datum::Null]) => Datum::List(Box::default()),
        Ok(one) => Datum::list(one),
        Err(several) => Datum::list(several),
    }
}

/// Returns a list of lists of one width, with whichever of their brackets were printed.
fn rows(values: Vec<Datum>, width: usize) -> Option<Datum> {
    let all = elements(values);
    let cells = all.as_list()?;
    if cells.iter().all(|row| row.as_list().is_some_and(|row| row.len() == width)) {
        return Some(all);
    }
    cells
        .len()
        .is_multiple_of(width)
        .then(|| Datum::list(cells.chunks(width).map(|row| Datum::List(row.into()))))
}

/// Returns the argument and the key of an invocation, from what follows its function.
pub(super) fn invocation<'a>(f: &str, rest: &'a str) -> Result<(Datum, &'a str), String> {
    let Some((_, form)) = FUNCTIONS.iter().find(|(name, _)| *name == f) else {
        let names = FUNCTIONS.map(|(name, _)| name).join(", ");
        return Err(format!("an entry of a history has an ID, and then ok, failed, info or one of {names}"));
    };
    arguments(f, form, rest).ok_or_else(|| match f {
        "txn" => "write three words for each step, as in `ID txn append x 1 r y -`".to_owned(),
        _ => format!("write `ID {f} {form} KEY`, with quotes around a value that is a string"),
    })
}

fn arguments<'a>(f: &str, form: &str, mut rest: &'a str) -> Option<(Datum, &'a str)> {
    let (first, after_first) = split_word(rest);
    let mut next = || take(&mut rest, false, 0);
    let argument = match form {
        // The placeholder may be left out before a key of one word.
        "-" if after_first.is_empty() && first != "-" => return Some((Datum::Null, first)),
        "-" => return Some((Datum::Null, after_first)),
        "AFTER" if first.is_empty() => Datum::Null,
        "AFTER" => match next()? {
            Datum::Text(_) if after_first.is_empty() && first.starts_with(char::is_alphabetic) => {
                return Some((Datum::Null, first));
            }
            offset => offset,
        },
        "VALUE" => next()?,
        "STEPS" => rows(take_all(&mut rest, None, 0).filter(|steps| !steps.is_empty())?, 3)?,
        _ if first.starts_with(['[', '{']) => next()?,
        "OLD NEW" => Datum::list([next()?, next()?]),
        _ => Datum::map(vec![("from".into(), next()?), ("to".into(), next()?), ("amount".into(), next()?)]),
    };
    let key = rest.trim_start();
    // In `write x 7` the key stands first, and in `write x` a variable was empty.
    let is_misplaced = matches!(f, "write" | "put" | "append" | "cas")
        && argument.as_list().and_then(<[_]>::first).unwrap_or(&argument).as_text() == Some(first)
        && key.bytes().all(|byte| byte.is_ascii_digit());
    (!is_misplaced && (key.is_empty() || key.len() < rest.len())).then_some((argument, key))
}

/// What follows the `ok` of an operation.
#[derive(Clone, Copy)]
pub(super) enum ResultForm {
    /// Nothing, or a number that is ignored.
    Nothing,
    /// Whether a compare-and-set swapped, or a deleted value existed.
    Truth,
    One,
    Elements,
    /// The offset of a record that was sent.
    Offset,
    Records,
    Steps,
}

impl ResultForm {
    pub(super) fn read(self, mut text: &str, argument: &Datum) -> Result<Datum, &'static str> {
        let mut values = take_all(&mut text, None, 0).ok_or("write the result as numbers, words or lists")?;
        match (self, &values[..]) {
            (Self::Nothing, _)
                if values.iter().all(|value| matches!(value, Datum::Int(_) | Datum::Number(_))) =>
            {
                Ok(Datum::Null)
            }
            (Self::Nothing, _) => Err("this operation has no result, so end the line after `ok`"),
            (Self::Truth, [Datum::Int(number @ 0..=1)]) => Ok(Datum::Bool(*number == 1)),
            (Self::Truth, [] | [Datum::Bool(_)]) | (Self::One, [] | [_]) | (Self::Offset, []) => {
                Ok(values.pop().into())
            }
            (Self::Truth, _) => Err("write nothing, `true` or `false` as the result"),
            (Self::Offset, [offset]) => Ok(Datum::list([offset.clone(), argument.clone()])),
            (Self::One | Self::Offset, _) => {
                Err("this operation returns at most one value; `list` returns several")
            }
            (Self::Elements, _) => Ok(elements(values)),
            (Self::Records, _) => rows(values, 2).ok_or("write an offset and a value for each record"),
            (Self::Steps, _) => {
                let steps = argument.as_list().unwrap_or_default();
                let reads = steps
                    .iter()
                    .any(|step| step.as_list().and_then(|step| step.first()?.as_text()) == Some("r"));
                let result =
                    if values.is_empty() && !reads { Some(argument.clone()) } else { rows(values, 3) };
                result
                    .filter(|result| result.as_list().is_some_and(|result| result.len() == steps.len()))
                    .ok_or("repeat all steps with what they read, as in `ID ok append x 1 r y [2, 3]`")
            }
        }
    }
}
