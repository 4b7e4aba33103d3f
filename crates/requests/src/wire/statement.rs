//! Finds the verb and the table of SQL, given its words without comments. A string is at most one word.

use super::request::{DataAccess, RequestSubject, TypedRequest, is_among};

/// The functions of SQL that health checks and drivers call. Any other may write.
const READING_FUNCTIONS: &str = "CLOCK_TIMESTAMP CURRENT_DATABASE CURRENT_SCHEMA CURRENT_SETTING NOW PG_BACKEND_PID \
    PG_IS_IN_RECOVERY TO_REGCLASS VERSION";
/// Parts of the names of the settings that an application changes on purpose.
const DELIBERATE_SETTINGS: [&str; 4] = ["ISOLATION", "AUTOCOMMIT", "SYNCHRONOUS", "TIMEOUT"];

/// Reads a query of one or more statements.
pub(super) fn typed(words: &[String]) -> TypedRequest {
    let mut statements = words.split_inclusive(|word| word.ends_with(';')).map(unterminated);
    if words.first().is_some_and(|first| is_among(first, "BEGIN;")) {
        let parts = statements.map(|words| one(&words)).collect();
        return TypedRequest::new("BEGIN", RequestSubject::Statements(parts));
    }
    let mut request = one(&unterminated(words));
    if statements.all(|words| is_routine(&words)) {
        request.access = DataAccess::Routine;
    }
    request
}

fn unterminated(words: &[String]) -> Vec<String> {
    let mut words = words.to_vec();
    let last = words.pop().map(|last| last.trim_end_matches(';').to_owned());
    words.extend(last.filter(|last| !last.is_empty()));
    words
}

/// Whether drivers send such a statement by themselves.
fn is_routine(words: &[String]) -> bool {
    let [verb, operands @ ..] = words else { return true };
    let is_deliberate =
        |word: &String| DELIBERATE_SETTINGS.iter().any(|part| word.to_ascii_uppercase().contains(part));
    // A further statement may follow without a space.
    let mut joined = operands.iter().filter_map(|word| word.split_once(';'));
    match &*verb.to_ascii_uppercase() {
        _ if joined.any(|(_, next)| !is_among(next, verb)) => false,
        "SET" => !operands.iter().any(is_deliberate),
        "SELECT" => operands == ["1"] || operands.first().is_some_and(|first| first.starts_with("@@")),
        other => other == "DEALLOCATE",
    }
}

fn one(words: &[String]) -> TypedRequest {
    let word = |index: usize| words.get(index).cloned().unwrap_or_default();
    on_table(words).unwrap_or_else(|| TypedRequest::new(&word(0), RequestSubject::Operand(word(1))))
}

/// Reads a statement that selects or changes rows.
pub(super) fn on_table(words: &[String]) -> Option<TypedRequest> {
    let word = |index: usize| words.get(index).map_or("", |word| word.trim_start_matches('('));
    if !is_among(words.first()?, "SELECT INSERT UPDATE DELETE WITH") {
        return None;
    }
    let find = |list: &str| {
        (0..words.len())
            .find(|at| is_among(word(*at), list) && !is_among(word(at.wrapping_sub(1)), "FOR KEY"))
    };
    let (verb, table, access) = match find("INSERT UPDATE DELETE") {
        Some(at) if is_among(word(at), "UPDATE") => {
            find("SET")?;
            let adds = find("+ -").is_some();
            ("UPDATE", word(at + 1), if adds { DataAccess::Cumulative } else { DataAccess::Write })
        }
        Some(at) if is_among(word(at), "INSERT") => {
            let adds = find("CONFLICT DUPLICATE IGNORE EXISTS").is_none();
            (
                "INSERT INTO",
                word(find("INTO")? + 1),
                if adds { DataAccess::Cumulative } else { DataAccess::Write },
            )
        }
        Some(at) if is_among(word(at + 1), "FROM") => ("DELETE FROM", word(at + 2), DataAccess::Write),
        Some(_) => return None,
        None => {
            // `EXTRACT` and `TRIM` have a `FROM` of their own.
            let mut depth = 0;
            let outer = words.iter().position(|word| {
                depth += word.matches('(').count() as isize - word.matches(')').count() as isize;
                depth == 0 && is_among(word, "FROM")
            });
            // The outer source of a `WITH` would hide a function that writes.
            let outer = outer.filter(|_| is_among(word(0), "SELECT"));
            let (verb, source) =
                outer.or(find("FROM")).map_or(("SELECT", word(1)), |at| ("SELECT FROM", word(at + 1)));
            let calls = words.concat().matches('(').count();
            let may_write = source
                .split_once('(')
                .is_some_and(|(name, _)| calls > 1 || !is_among(name, READING_FUNCTIONS));
            (verb, source, if may_write { DataAccess::Write } else { DataAccess::Read })
        }
    };
    let table = table.split('(').next().unwrap_or_default().replace(['"', '`'], "");
    let assignment = find("SET").filter(|_| verb == "UPDATE").map_or("", |at| word(at + 1));
    let column = assignment.split(['=', ',']).next().unwrap_or_default().replace(['"', '`'], "");
    // The text between quotes is data.
    let code: String = words.join(" ").split('\'').step_by(2).collect();
    let identifiers = code.split(|c: char| !c.is_alphanumeric()).map(str::to_owned).collect();
    Some(TypedRequest {
        verb: verb.to_owned(),
        subject: RequestSubject::Table { table, column, identifiers },
        access,
        ..TypedRequest::default()
    })
}
