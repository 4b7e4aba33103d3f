//! Reads as much of Python's syntax as distinguishes imports and definitions from all other top-level statements.
//!
//! What it does not recognise counts as an effect, which only makes a template import less.

/// The functions that a definition may call beside classes, because they change nothing that an import could notice.
const PURE_FUNCTIONS: &str = "abspath bool compile dict dirname field float frozenset get getLogger getenv int join len list \
    lower namedtuple object range resolve set split str strip timedelta tuple";

pub(super) enum PythonStatement {
    /// `import module`, or `from module import names`. A relative module begins with dots.
    Import { module: String, names: Vec<String> },
    /// `if __name__ == "__main__":`
    MainGuard,
    /// Anything but these and definitions.
    Effect,
}

fn is_in_name(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

/// Returns what follows the string with which `text` begins.
fn after_string(text: &str) -> &str {
    let quote = if text.starts_with("'''") || text.starts_with("\"\"\"") { &text[..3] } else { &text[..1] };
    let mut at = quote.len();
    while let Some(rest) = text.as_bytes().get(at..).filter(|rest| !rest.is_empty()) {
        if rest[0] == quote.as_bytes()[0] && rest.starts_with(quote.as_bytes()) {
            return &text[at + quote.len()..];
        }
        at += if rest[0] == b'\\' { 2 } else { 1 };
    }
    ""
}

/// Returns a text with one logical line on each line, without comments, and with `"` in place of each string.
fn logical_lines(mut text: &str) -> String {
    let (mut lines, mut depth) = (String::new(), 0_usize);
    while let Some(character) = text.chars().next() {
        let mut rest = &text[character.len_utf8()..];
        match character {
            '#' => rest = rest.trim_start_matches(|own| own != '\n'),
            '\\' => rest = rest.trim_start_matches(['\r', '\n']),
            '"' | '\'' => {
                rest = after_string(text);
                lines.push('"');
            }
            '\n' if depth > 0 => lines.push(' '),
            _ => lines.push(character),
        }
        match character {
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth = depth.saturating_sub(1),
            _ => {}
        }
        text = rest;
    }
    lines
}

/// Whether a simple statement is a string, or gives a name a value that is computed without an effect.
fn is_definition(statement: &str) -> bool {
    let is_pure = |(at, _)| {
        let callee = statement[..at].trim_end();
        if callee.ends_with([')', ']']) {
            return false;
        }
        let name = callee.rsplit(|own| !is_in_name(own)).next().unwrap_or_default();
        name.chars().next().is_none_or(char::is_uppercase) || PURE_FUNCTIONS.split(' ').any(|own| own == name)
    };
    if matches!(statement, "" | "\"" | "r\"" | "pass" | "...") {
        return true;
    }
    let rest = statement.trim_start_matches(|own| is_in_name(own) || own == ',' || own == ' ');
    let target = statement[..statement.len() - rest.len()].trim();
    let is_name =
        |name: &str| !name.trim().contains(' ') && !matches!(name, "try" | "else" | "except" | "finally");
    // A further `=` outside a call could assign to an attribute or an item.
    let assignments = rest.split('(').next().unwrap_or(rest).matches('=').count();
    target.split(',').all(is_name)
        && rest.starts_with(['=', ':'])
        && assignments <= 1
        && statement.match_indices('(').all(is_pure)
}

fn add_simple(statement: &str, to: &mut Vec<PythonStatement>) {
    let listed = |list: &str| {
        let items = list.trim_matches([' ', '(', ')']).split(',');
        Vec::from_iter(items.filter_map(|item| item.split_whitespace().next()).map(str::to_owned))
    };
    if let Some(modules) = statement.strip_prefix("import ") {
        to.extend(
            listed(modules).into_iter().map(|module| PythonStatement::Import { module, names: Vec::new() }),
        );
    } else if let Some((module, names)) =
        statement.strip_prefix("from ").and_then(|rest| rest.split_once(" import "))
    {
        to.push(PythonStatement::Import { module: module.trim().to_owned(), names: listed(names) });
    } else if !is_definition(statement) {
        to.push(PythonStatement::Effect);
    }
}

/// Returns the statements that importing a module executes, without its definitions.
pub(super) fn statements(text: &str) -> Vec<PythonStatement> {
    let mut found = Vec::new();
    // The indentation of the statement whose block is not executed.
    let mut skipped = None;
    for line in logical_lines(text).lines().filter(|line| !line.trim().is_empty()) {
        let indentation = line.len() - line.trim_start().len();
        if skipped.is_some_and(|outer| indentation > outer) {
            continue;
        }
        skipped = Some(indentation);
        match line.trim() {
            "if TYPE_CHECKING:" | "if typing.TYPE_CHECKING:" => {}
            "if __name__ == \":" => found.push(PythonStatement::MainGuard),
            line if ["def ", "async def ", "@"].iter().any(|start| line.starts_with(start)) => {}
            line if line.starts_with("class ")
                && [":", ": pass", ": ..."].iter().any(|end| line.ends_with(end)) =>
            {
                skipped = None
            }
            line => line.split(';').for_each(|statement| add_simple(statement.trim(), &mut found)),
        }
    }
    found
}
