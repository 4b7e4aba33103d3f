//! Formats text for terminals: grouped digits, optional colour, and output that does not panic if a pipe is closed.

use crate::base::user_error::UserError;
use crate::base::{files, secrets};
use seedfast_harness::inert;
use seedfast_sim::FailureName;
use std::io::{self, Write};
use std::path::Path;

pub(crate) use seedfast_harness::reporting::clipped;

/// The streams for results and progress, and the capabilities of the terminal.
pub struct Console<'a> {
    /// The stream for results.
    pub out: &'a mut dyn Write,
    /// The stream for progress, warnings and errors.
    pub err: &'a mut dyn Write,
    /// Whether results may be coloured.
    pub colour: bool,
    /// Whether progress is drawn on a terminal instead of printed in lines.
    pub live: bool,
}

impl Console<'_> {
    /// Prints results. Secrets are masked, and what a CI system or a terminal would take for a command is escaped. A
    /// closed pipe is not an error, because the exit code still contains the verdict.
    ///
    /// # Errors
    /// If writing fails for any other reason, such as a full disk behind a redirection.
    pub fn print(&mut self, text: &str) -> Result<(), UserError> {
        let mut text = inert::text(&secrets::mask(text));
        if self.colour {
            // The text of a program can gain only these few styles, and only on a terminal.
            for style in Paint::STYLES {
                let sequence = format!("\x1b[{style}m");
                text = text.replace(&inert::text(&sequence), &sequence);
            }
        }
        self.print_verbatim(&text)
    }

    /// Prints JSON as the results, escaped in a way that keeps its value.
    pub fn print_json(&mut self, json: &str) -> Result<(), UserError> {
        if secrets::is_active()
            && let Ok(mut data) = serde_json::from_str(json)
            && secrets::mask_json(&mut data)
        {
            return self.print_verbatim(&inert::json(&format!("{data}\n")));
        }
        self.print_verbatim(&inert::json(json))
    }

    /// Prints results that the caller has escaped.
    pub(crate) fn print_verbatim(&mut self, text: &str) -> Result<(), UserError> {
        #[cfg(feature = "commands")]
        let _suspended = crate::base::ticker::suspend();
        match self.out.write_all(text.as_bytes()).and_then(|()| self.out.flush()) {
            Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
                Err(UserError::new(format!("the results cannot be printed: {}", files::plain(&error))))
            }
            _ => Ok(()),
        }
    }

    /// Prints text beside the results, escaped as they are. An error is ignored, because there is no other stream to
    /// report it on.
    pub fn note(&mut self, text: &str) {
        self.note_verbatim(&inert::text(&secrets::mask(text)));
    }

    /// Prints text beside the results that the caller has escaped.
    pub(crate) fn note_verbatim(&mut self, text: &str) {
        #[cfg(feature = "commands")]
        let _suspended = crate::base::ticker::suspend();
        let _ = self.err.write_all(text.as_bytes()).and_then(|()| self.err.flush());
    }

    /// Returns how to emphasise text in results.
    pub fn paint(&self) -> Paint {
        Paint(self.colour)
    }
}

/// Emphasises text, or leaves it unchanged if the output is not a terminal.
#[derive(Clone, Copy, Debug)]
pub struct Paint(pub bool);

impl Paint {
    /// The parameters of all escape sequences below.
    const STYLES: [&str; 5] = ["0", "1", "2", "1;31", "1;32"];

    fn wrap(self, code: &str, text: &str) -> String {
        if self.0 { format!("\x1b[{code}m{text}\x1b[0m") } else { text.to_owned() }
    }

    /// Formats the most important text.
    pub fn bold(self, text: &str) -> String {
        self.wrap("1", text)
    }

    /// Formats less important text.
    pub fn dim(self, text: &str) -> String {
        self.wrap("2", text)
    }

    /// Formats a positive verdict.
    pub fn good(self, text: &str) -> String {
        self.wrap("1;32", text)
    }

    /// Formats a negative verdict.
    pub fn bad(self, text: &str) -> String {
        self.wrap("1;31", text)
    }
}

/// Formats a number with its digits in groups of three: `12,345,678`.
pub fn grouped(number: impl Into<u128>) -> String {
    let digits = number.into().to_string();
    let mut text = String::with_capacity(digits.len() * 4 / 3);
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Formats a number with its noun: `1 seed`, `2,000 seeds`.
pub fn count(number: u64, noun: &str) -> String {
    format!("{} {noun}{}", grouped(number), if number == 1 { "" } else { "s" })
}

/// Formats a number per second, with a decimal if it is small.
pub(crate) fn rate(per_second: f64) -> String {
    if per_second < 10.0 { format!("{per_second:.1}") } else { grouped(per_second as u64) }
}

/// Leaves out the middle of each line that is too long to be read.
pub fn abbreviated(text: &str) -> String {
    const LONGEST: usize = 2_000;
    const KEPT: usize = 200;
    let shorten = |line: &str| {
        if line.len() <= LONGEST {
            return line.to_owned();
        }
        let omitted = line.floor_char_boundary(KEPT)..line.ceil_char_boundary(line.len() - KEPT);
        let length = count(omitted.len() as u64, "byte");
        format!("{}[.. {length} ..]{}", &line[..omitted.start], &line[omitted.end..])
    };
    text.split_inclusive('\n').map(shorten).collect()
}

/// Writes each set of nodes as `{n0, n1}`, because its `Debug` pushes the fields after it out of a line. What stands in
/// quotes, such as the line of a program, stays.
pub(crate) fn with_short_sets(text: &str) -> String {
    let name = |member: &str| {
        let number: u8 = member.strip_prefix("NodeId(")?.strip_suffix(')')?.parse().ok()?;
        Some(format!("n{number}"))
    };
    let mut parts = text.split('{');
    let mut short = parts.next().unwrap_or_default().to_owned();
    let mut quotes = short.matches('"').count();
    for part in parts {
        let (members, rest) = part.split_once('}').unwrap_or_default();
        match members.split(", ").map(name).collect::<Option<Vec<_>>>() {
            Some(names) if quotes.is_multiple_of(2) => short += &format!("{{{}}}{rest}", names.join(", ")),
            _ => short += &format!("{{{part}"),
        }
        quotes += part.matches('"').count();
    }
    short
}

const VIOLATION_LINES: usize = 18;

/// Splits the description of a violation into the lines of a report.
pub(crate) fn violation_lines(what: &str) -> Vec<String> {
    folded(&with_short_sets(what), VIOLATION_LINES)
}

/// Masks the secrets in a violation, and splits it into at most `most` lines that may be indented.
pub(crate) fn masked_violation_lines(invariant: &FailureName, what: &str, most: usize) -> Vec<String> {
    // Indented, a header at the beginning of a line would not be recognised.
    let mut lines = folded(&with_short_sets(&secrets::mask(what)), most);
    if *invariant == FailureName::Panic {
        // The tested code has written these lines, which must not pass for those of the report.
        let further = lines.iter_mut().skip(1).filter(|line| line.starts_with(|first| first != ' '));
        further.for_each(|line| line.insert_str(0, "| "));
    }
    lines
}

/// Formats an invariant and its violation, indented as every command prints them.
pub(crate) fn violation_text(invariant: &FailureName, what: &str, paint: Paint) -> String {
    let lines = masked_violation_lines(invariant, what, VIOLATION_LINES);
    format!("  {}  {}\n", paint.bold(&invariant.as_str().replace('\n', " ")), lines.join("\n  "))
}

/// Splits a text into at most `most` lines. Of too many, those in the middle are left out, because a panic ends with
/// its place and a test with its result.
fn folded(text: &str, most: usize) -> Vec<String> {
    let mut lines = Vec::from_iter(text.split('\n').map(abbreviated));
    if lines.len() > most {
        let middle = most / 2..=lines.len() - most + most / 2;
        let first = &lines[most / 2];
        let margin = &first[..first.len() - first.trim_start().len()];
        let omission = format!("{margin}[.. {} ..]", count(middle.clone().count() as u64, "line"));
        lines.splice(middle, [omission]);
    }
    lines
}

/// Lists items with commas in at most `most` lines, and counts those that do not fit.
pub(crate) fn wrapped(items: &[String], most: usize) -> Vec<String> {
    const WIDTH: usize = 96;
    let mut lines = Vec::from_iter(items.first().cloned());
    for (index, item) in items.iter().enumerate().skip(1) {
        let last = lines.len() - 1;
        if lines[last].len() + item.len() <= WIDTH {
            lines[last] += &format!(", {item}");
        } else if lines.len() < most {
            lines[last].push(',');
            lines.push(item.clone());
        } else {
            lines[last] += &format!(", and {} more", items.len() - index);
            break;
        }
    }
    lines
}

/// Formats one word of a command so that a POSIX shell passes it on unchanged.
pub fn shell_word(word: &str) -> String {
    shlex::Quoter::new().allow_nul(true).quote(word).expect("only NUL can be refused").into_owned()
}

/// Formats a path as an argument of a command, which must not be taken for an option.
pub fn shell_path(path: &Path) -> String {
    let path = path.to_string_lossy();
    shell_word(&format!("{}{path}", if path.starts_with('-') { "./" } else { "" }))
}

/// Formats `part` of `whole` as a percentage with one decimal, never rounded up to 100.
pub fn percent(part: u64, whole: u64) -> String {
    if whole == 0 {
        return "-".to_owned();
    }
    let tenths = u128::from(part) * 1000 / u128::from(whole);
    format!("{}.{} %", tenths / 10, tenths % 10)
}

/// Returns the name among `names` that is nearest to `wrong`, if one is near enough to have been meant.
pub fn nearest<'a>(wrong: &str, names: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    names
        // A much longer word is not near, and its distance is expensive.
        .filter(|name| wrong.len() <= 8 * name.len())
        .map(|name| (strsim::levenshtein(&wrong.to_lowercase(), name), name))
        .filter(|(distance, name)| *distance <= (name.len() / 3).max(2) && *distance < name.len())
        .min()
        .map(|(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_grouped_and_percentages_are_not_rounded_up() {
        assert_eq!(grouped(1_234_567_u64), "1,234,567");
        assert_eq!(grouped(999_u64), "999");
        assert_eq!((count(1, "seed"), count(2000, "seed")), ("1 seed".to_owned(), "2,000 seeds".to_owned()));
        assert_eq!(percent(9_999, 10_000), "99.9 %");
        assert_eq!(percent(5, 5), "100.0 %");
    }

    #[test]
    fn only_sets_of_nodes_outside_quotes_are_shortened() {
        let text = "A { isr: {NodeId(0), NodeId(12)}, old: [{NodeId(1)}, {}], by: NodeId(2) }";
        assert_eq!(with_short_sets(text), "A { isr: {n0, n12}, old: [{n1}, {}], by: NodeId(2) }");
        for text in
            ["logged \"{NodeId(1)}\"", "{NodeId(0): 5}", "{NodeId(0), 5}", "{NodeId(300)}", "{NodeId(1)"]
        {
            assert_eq!(with_short_sets(text), text);
        }
    }

    #[test]
    fn only_the_further_lines_of_a_panic_are_marked() {
        assert_eq!(
            masked_violation_lines(&FailureName::Panic, "a\nHELD\n  at b", 9),
            ["a", "| HELD", "  at b"]
        );
        assert_eq!(masked_violation_lines(&FailureName::user("panic"), "a\nn0: b", 9), ["a", "n0: b"]);
    }

    #[test]
    fn the_nearest_name_is_found_for_a_misspelt_one() {
        let names = ["steady", "partitions", "everything"];
        assert_eq!(nearest("everthing", names.into_iter()), Some("everything"));
        assert_eq!(nearest("Partition", names.into_iter()), Some("partitions"));
        assert_eq!(nearest("qqqq", names.into_iter()), None);
    }
}
