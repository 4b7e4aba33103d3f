//! Interpolation, and the syntax of `.env` files.

use super::{ComposePlace, ComposeResult};
use std::collections::{BTreeMap, BTreeSet};

/// The depth of defaults within defaults.
const MAX_NESTING: usize = 32;
/// The length of an interpolated text. Each line of a file can double that of a variable.
const MAX_LENGTH: usize = 16 << 20;

pub(super) type VariableMap = BTreeMap<String, String>;

/// Replaces `$NAME` and `${NAME}` with its modifiers.
pub(super) struct Interpolator<'a> {
    pub(super) lookup: &'a mut dyn FnMut(&str) -> Option<String>,
    /// Receives the names that have neither a value nor a default.
    pub(super) unset: &'a mut BTreeSet<String>,
}

fn split_name(text: &str) -> (&str, &str) {
    let length = text.bytes().take_while(|byte| byte.is_ascii_alphanumeric() || *byte == b'_').count();
    text.split_at(if text.starts_with(|first: char| first.is_ascii_digit()) { 0 } else { length })
}

/// Splits a text that follows a `{` at the matching `}`, or else at the last.
fn split_braces(text: &str) -> Option<(&str, &str)> {
    let mut depth = 1;
    for (at, brace) in text.match_indices(['{', '}']) {
        depth = if brace == "{" { depth + 1 } else { depth - 1 };
        if depth == 0 {
            return Some((&text[..at], &text[at + 1..]));
        }
    }
    text.rsplit_once('}')
}

fn malformed() -> String {
    "a `${` is not followed by a variable, as in ${NAME} or ${NAME:-default}: write `$$` for a dollar sign"
        .into()
}

impl Interpolator<'_> {
    pub(super) fn expand(&mut self, text: &str) -> Result<String, String> {
        self.expand_nested(text, 0)
    }

    fn expand_nested(&mut self, mut text: &str, depth: usize) -> Result<String, String> {
        let mut expanded = String::new();
        while let Some((before, after)) = text.split_once('$') {
            let (expression, rest) = match after.strip_prefix('{') {
                Some(braced) => split_braces(braced).ok_or_else(malformed)?,
                None => split_name(after),
            };
            expanded += before;
            if rest.len() == after.len() {
                expanded.push('$');
                text = rest.strip_prefix('$').unwrap_or(rest);
            } else if depth > MAX_NESTING || expanded.len() > MAX_LENGTH {
                return Err("variables are nested too deeply: simplify them".into());
            } else {
                expanded += &self.evaluate(expression, depth + 1)?;
                text = rest;
            }
        }
        Ok(expanded + text)
    }

    fn evaluate(&mut self, expression: &str, depth: usize) -> Result<String, String> {
        let (name, modifier) = split_name(expression);
        if name.is_empty() {
            return Err(malformed());
        }
        let value = (self.lookup)(name).filter(|value| !(modifier.starts_with(':') && value.is_empty()));
        if modifier.is_empty() {
            self.unset.extend(value.is_none().then(|| name.to_owned()));
            return Ok(value.unwrap_or_default());
        }
        let operation = modifier.strip_prefix(':').unwrap_or(modifier);
        let (operator, operand) = operation.split_at_checked(1).ok_or_else(malformed)?;
        match (operator, value) {
            ("-" | "?", Some(value)) => Ok(value),
            ("-", None) | ("+", Some(_)) => self.expand_nested(operand, depth),
            ("+", None) => Ok(String::new()),
            ("?", None) => {
                let reason = if operand.is_empty() { String::new() } else { format!(" ({operand})") };
                Err(format!("the variable {name} has no value{reason}: set it in .env or in the shell"))
            }
            _ => Err(malformed()),
        }
    }

    /// Adds the variables of a file. Its values can refer to those that are `defined`, after those of the lookup.
    pub(super) fn read_env_file(
        &mut self,
        file: &str,
        text: &str,
        defined: &mut VariableMap,
    ) -> ComposeResult<()> {
        let mut rest = text.trim_start();
        while !rest.is_empty() {
            let after = self.statement(rest, defined).map_err(|what| {
                let line = 1 + text[..text.len() - rest.len()].matches('\n').count();
                ComposePlace { file: file.into(), line }.error(what)
            })?;
            rest = after.trim_start();
        }
        Ok(())
    }

    /// Reads a comment or a definition, and returns what follows it. No error quotes it, because it may be a secret.
    fn statement<'t>(&mut self, text: &'t str, defined: &mut VariableMap) -> Result<&'t str, String> {
        if text.starts_with('#') {
            return Ok(split_line(text).1);
        }
        let text = text.strip_prefix("export").filter(|rest| rest.starts_with([' ', '\t'])).unwrap_or(text);
        let (name, rest) = text.split_at(text.find(['=', ':', '\n']).unwrap_or(text.len()));
        let name = name.trim();
        if name.is_empty() || !name.chars().all(|letter| letter.is_alphanumeric() || "_.-[]".contains(letter))
        {
            return Err("this defines no variable: write NAME=value, or begin a comment with #".into());
        }
        let Some(value) = rest.strip_prefix(['=', ':']) else {
            defined.extend((self.lookup)(name).map(|value| (name.to_owned(), value)));
            return Ok(rest);
        };
        let value = value.trim_start_matches([' ', '\t', '\u{a0}']);
        let (template, rest) = match value.chars().next() {
            Some(quote @ ('"' | '\'')) => {
                unquote(&value[1..], quote).ok_or("this quote does not end: close it")?
            }
            _ => {
                let (line, rest) = split_line(value);
                (line.split(" #").next().unwrap_or(line).trim_end().to_owned(), rest)
            }
        };
        let lookup = &mut |name: &str| (self.lookup)(name).or_else(|| defined.get(name).cloned());
        // What looks like an unset variable here is often the part of a password after a `$`, so it is not reported.
        let value = Interpolator { lookup, unset: &mut BTreeSet::new() }.expand(&template)?;
        defined.insert(name.to_owned(), value);
        Ok(rest)
    }
}

fn split_line(text: &str) -> (&str, &str) {
    text.split_once('\n').unwrap_or((text, ""))
}

/// Returns the text up to the closing quote, with `$$` for each literal dollar sign, and what follows it.
fn unquote(text: &str, quote: char) -> Option<(String, &str)> {
    let mut value = String::new();
    let mut letters = text.chars();
    loop {
        match letters.next()? {
            '\'' if quote == '\'' => return Some((value.replace('$', "$$"), letters.as_str())),
            '"' if quote == '"' => return Some((value, letters.as_str())),
            '\\' => match letters.next()? {
                letter if letter == quote => value.push(letter),
                '$' if quote == '"' => value.push_str("$$"),
                letter => match "abfnrtv\\".find(letter).filter(|_| quote == '"') {
                    Some(index) => value.push(b"\x07\x08\x0c\n\r\t\x0b\\"[index].into()),
                    None => value.extend(['\\', letter]),
                },
            },
            letter => value.push(letter),
        }
    }
}

/// Returns the variables of a file in the syntax of `.env`, and passes over the lines that have another.
pub fn values_of_env_file(text: &str) -> BTreeMap<String, String> {
    let mut defined = VariableMap::new();
    let mut reader = Interpolator { lookup: &mut |_| None, unset: &mut BTreeSet::new() };
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        rest = reader.statement(rest, &mut defined).unwrap_or(split_line(rest).1).trim_start();
    }
    defined
}
