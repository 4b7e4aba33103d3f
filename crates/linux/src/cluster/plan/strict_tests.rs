//! Keeps a test or a judge from passing although one of its checks has failed, or none has run.
//!
//! A shell gives a script the status of its last command, so an inline script gets `set -e`. Dash has neither `LINENO` nor
//! a trap for errors. To name the failed line, a marker therefore records the number of each line that begins a command.

use crate::cluster::ProgramSpec;
use crate::kernel::{ProgramRole, ReadySign};
use crate::platform::ProgramMain;
use seedfast_languages::suites::verbose_option;
use seedfast_sim::{FailureRecord, KernelNotice, NOTICE};
use std::collections::VecDeque;

const SHELLS: [&str; 4] = ["sh", "bash", "dash", "ash"];
/// The reserved words before which no command can stand, or that continue a compound command.
const INNER_WORDS: [&str; 8] = ["do", "done", "elif", "else", "esac", "fi", "in", "then"];
/// The ends of a line after which the next one continues its command, or begins a function's body or a pattern of `case`.
const OPEN_ENDS: [&str; 7] = ["\\", "|", "&&", "()", "( )", ";;", ";&"];
/// Reports the last marker if the script fails, and lets the script's own cleanup fail. Like a marker it keeps `$?`, and
/// `&& :` exempts it from `set -e`.
const ON_EXIT: &str = "seedfast_exit && :";
const ADVICE: &str = "it runs with `sh -e`: append `|| true` to a command that may fail";

impl ProgramSpec {
    /// Returns the script among its arguments, if it is a test, a judge or a final check.
    pub(crate) fn inline_script(&self) -> Option<&String> {
        self.arguments.get(self.script_position()?)
    }

    fn script_position(&self) -> Option<usize> {
        let is_check = self.runs_once || self.role == ProgramRole::AfterHeal;
        let is_suite = matches!(self.ready, Some(ReadySign::Driver));
        let (ProgramMain::Executable(program), mut words) = self.entry() else { return None };
        words.insert(0, program);
        let before_arguments = words.len();
        words.extend_from_slice(&self.arguments);
        find_script(&words).filter(|_| is_check && !is_suite)?.checked_sub(before_arguments)
    }

    /// Returns the arguments with which a test or a judge hides no failure, if they differ from its own.
    pub(super) fn strict_arguments(&self) -> Option<Vec<String>> {
        if let Some(position) = self.script_position() {
            let script = &self.arguments[position];
            let mut arguments = self.arguments.clone();
            arguments[position] = format!("set -e; {}", with_markers(script).as_ref().unwrap_or(script));
            return Some(arguments);
        }
        let ProgramMain::Executable(program) = &self.main else { return None };
        let is_script = self.own_file(program.as_ref()).is_some_and(|file| file.starts_with(b"#!"));
        // The driver of a suite chooses the options itself.
        let is_plain_test = self.runs_once && self.ready.is_none() && !is_script;
        let option = verbose_option(program, &self.arguments).filter(|_| is_plain_test)?;
        Some([&[option.to_owned()], &self.arguments[..]].concat())
    }
}

/// Returns the position of the word that a shell runs because of `-c`. A wrapper such as `timeout` may precede the shell.
fn find_script(words: &[String]) -> Option<usize> {
    let shell = words.iter().position(|word| SHELLS.contains(&word.rsplit('/').next().unwrap_or(word)))?;
    let mut has_script = false;
    let mut rest = words.iter().enumerate().skip(shell + 1);
    while let Some((position, word)) = rest.next() {
        if !word.starts_with(['-', '+']) {
            return has_script.then_some(position);
        }
        if !word.starts_with("--") {
            has_script |= word.contains('c');
            // These take a value, as in `-o pipefail`.
            if word.contains(['o', 'O']) {
                rest.next();
            }
        }
    }
    None
}

/// Follows the quotes, the brackets and the here-documents of a script.
#[derive(Default)]
struct ShellScanner {
    /// The characters that have opened them, the innermost last.
    open: Vec<char>,
    /// The words that end the pending here-documents.
    delimiters: VecDeque<String>,
}

impl ShellScanner {
    fn is_outermost(&self) -> bool {
        self.open.is_empty() && self.delimiters.is_empty()
    }

    /// Follows a line, and returns its code without a comment.
    fn code_of<'a>(&mut self, line: &'a str) -> &'a str {
        if let Some(delimiter) = self.delimiters.front() {
            if line.trim_start_matches('\t') == delimiter {
                self.delimiters.pop_front();
            }
            return "";
        }
        let mut letters = line.char_indices();
        let mut previous = ' ';
        while let Some((at, letter)) = letters.next() {
            match (self.open.last().copied(), letter) {
                (Some('\''), '\'')
                | (Some('"'), '"')
                | (Some('`'), '`')
                | (Some('('), ')')
                | (Some('{'), '}') => {
                    self.open.pop();
                }
                (Some('\''), _) => {}
                (_, '\\') => _ = letters.next(),
                (_, '`') => self.open.push(letter),
                (Some('"'), '(' | '{') if previous == '$' => self.open.push(letter),
                (Some('"'), _) => {}
                (_, '\'' | '"' | '(' | '{') => self.open.push(letter),
                (_, '#') if previous.is_whitespace() || previous == ';' => return line[..at].trim(),
                // In arithmetic, it is a shift.
                (_, '<') if previous == '<' && !self.open.ends_with(&['(', '(']) => {
                    let rest = line[at + 1..].trim_start_matches('-').trim_start();
                    let word = rest.split([' ', '\t', ';', '|', '&', '>', ')']).next().unwrap_or_default();
                    self.delimiters.push_back(word.replace(['\'', '"', '\\'], ""));
                }
                _ => {}
            }
            previous = letter;
        }
        line.trim()
    }
}

fn begins_command(code: &str, previous: &str) -> bool {
    let word =
        code.split(|letter: char| !letter.is_alphanumeric() && letter != '_').next().unwrap_or_default();
    let is_continued = OPEN_ENDS.iter().any(|end| previous.ends_with(end))
        || previous == "in"
        || (previous.contains("case ") && previous.split_whitespace().next_back() == Some("in"));
    !(is_continued
        || matches!(code, "" | "{")
        || code.starts_with([';', '&', '|', ')'])
        || INNER_WORDS.contains(&word))
}

/// Returns a script that reports the line in which it fails. One of a single line needs no markers, and one that the
/// scanner does not understand gets none. Functions have none either, so that the line of the caller is named.
fn with_markers(script: &str) -> Option<String> {
    script.trim().contains('\n').then_some(())?;
    // All of this precedes the first line, so that the shell's own messages keep their numbers.
    let mut marked = format!(
        "seedfast_at() {{ set -- $? $1; seedfast_line=$2; return $1; }}; \
         seedfast_exit() {{ set -- $?; set +e; [ $1 = 0 ] || echo \"{NOTICE}{}\" >&2; return $1; }}; trap '{ON_EXIT}' EXIT; ",
        KernelNotice::ScriptFailed("${seedfast_line-}")
    );
    let mut scanner = ShellScanner::default();
    let mut previous = "";
    for (mut line, number) in script.split('\n').zip(1..) {
        let is_outermost = scanner.is_outermost();
        let code = scanner.code_of(line);
        // A marker cannot keep the statuses of a whole pipeline.
        if is_outermost && begins_command(code, previous) && !code.contains("PIPESTATUS") {
            marked += &format!("seedfast_at {number} && :; ");
            // The script's own trap replaces ours, so it has to begin with that. Adjacent words join.
            if let Some(action) = line.trim_start().strip_prefix("trap ").map(str::trim_start)
                && (code.contains(" EXIT") || code.ends_with(" 0"))
                && !["-", "''", "\"\"", "EXIT", "0"].iter().any(|reset| action.starts_with(reset))
            {
                marked += &format!("trap '{ON_EXIT}; '");
                line = action;
            }
        }
        marked.extend([line, "\n"]);
        if !code.is_empty() {
            previous = code;
        }
    }
    scanner.is_outermost().then_some(marked)
}

/// Adds to the failure of a script the line in which it has ended with `status`. `number` is the one that it has reported.
pub(crate) fn name_failed_line(
    failure: &mut FailureRecord,
    script: &str,
    number: Option<usize>,
    status: i32,
) {
    let only_line = Some(script).filter(|script| script.contains(';') && !script.trim().contains('\n'));
    let reported = number.and_then(|number| script.lines().nth(number.checked_sub(1)?));
    // The script has reset the trap, or has no markers.
    if reported.is_none() && script.trim().contains('\n') {
        failure.what += &format!("\n    {ADVICE}");
    }
    // A script that chooses its status has explained itself.
    let Some(line) = reported.or(only_line).filter(|line| !line.contains(&format!("exit {status}"))) else {
        return;
    };
    let place = format!("line {} of its script failed: {}", number.unwrap_or(1), line.trim());
    failure.headline = Some(format!("{}; {place}", failure.headline.as_ref().unwrap_or(&failure.what)));
    failure.what += &format!("\n    {place}\n    {ADVICE}");
}
