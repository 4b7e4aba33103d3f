//! A command in a cluster file: an array of words, or a text as it is typed in a shell.

use super::values::{ParseResult, TomlEntry};
use crate::Cluster;
use crate::cluster::file::source::ScenarioSource;
use crate::cluster::shell_words;
use seedfast_campaign::decode;
use std::path::Path;

/// The directory of a node in which the programs appear that a relative path names. Their place on the machine would
/// make a run depend on the directory of the checkout.
const OWN_PROGRAMS: &str = "/opt/cluster";

/// The first words that only a shell understands.
const SHELL_WORDS: [&str; 12] =
    ["!", ".", ":", "cd", "command", "eval", "exec", "exit", "export", "kill", "set", "ulimit"];

/// Splits a text into words; `None` if it has more syntax than quotes, and so needs a shell. Without one, the program
/// itself receives the signals, and its absence is noticed before a run.
fn split(text: &str) -> Option<Vec<String>> {
    let needs_shell = |first: &String| {
        (first.contains('=') && !first.starts_with('-')) || SHELL_WORDS.contains(&first.as_str())
    };
    shell_words::split(text).filter(|words| !words.first().is_some_and(needs_shell))
}

pub(super) fn words_of(entry: TomlEntry<'_>) -> ParseResult<Vec<String>> {
    let words = entry.elements().into_iter().map(TomlEntry::word).collect::<ParseResult<Vec<_>>>()?;
    Ok(entry
        .value
        .as_str()
        .map_or(words, |text| split(text).unwrap_or_else(|| ["sh", "-c", text].map(str::to_owned).into())))
}

/// A program with its arguments.
pub(super) struct ParsedCommand {
    pub(super) words: Vec<String>,
    /// The text of the program, if it is a script beside the cluster file.
    script: Option<String>,
    /// The program's path on the machine, if it is an executable that a relative path names.
    executable: Option<std::path::PathBuf>,
}

impl ParsedCommand {
    /// Parses a command. `is_on_node` returns whether the description puts a file on the node itself.
    pub(super) fn parse(
        entry: TomlEntry<'_>,
        is_on_node: impl Fn(&str) -> bool,
        source: &mut ScenarioSource,
    ) -> ParseResult<Self> {
        let words = words_of(entry)?;
        let program = words.first().filter(|program| !program.is_empty());
        let program =
            program.ok_or_else(|| entry.needs("a program, such as \"redis-server --port 6379\""))?.clone();
        let mut command = ParsedCommand { words, script: None, executable: None };
        if program.starts_with('/') || !program.contains('/') || is_on_node(&program) {
            return Ok(command);
        }
        let path = super::programs::plain(&program);
        let bytes = source.fetch_beginning(path, 4).map_err(|why| {
            entry.mistake(format!(
                "cannot read the program {program} in {}: {why}",
                source.directory().display()
            ))
        })?;
        let name = Path::new(&program).file_name().unwrap_or_default().display();
        if bytes.starts_with(b"\x7fELF") {
            // Two versions of a program have the same name, so the directories stay.
            let steps = program.split('/').filter(|step| !matches!(*step, "" | "."));
            let steps = Vec::from_iter(steps.map(|step| if step == ".." { "up" } else { step }));
            command.words[0] = format!("{OWN_PROGRAMS}/{}", steps.join("/"));
            command.executable = source.directory().join(&program).canonicalize().ok();
        } else {
            let script = decode(&super::programs::read(entry, path, source)?)
                .ok()
                .filter(|text| text.starts_with("#!"));
            let unknown = || {
                entry.mistake(format!("{program} is no executable, and has no first line such as #!/bin/sh"))
            };
            command.script = Some(script.ok_or_else(unknown)?);
            command.words[0] = format!("{}/{name}", crate::kernel::WORKING_DIRECTORY);
        }
        Ok(command)
    }

    /// Puts the program on the nodes of the program that was added last, unless it is there.
    pub(super) fn install(&self, cluster: Cluster) -> Cluster {
        match (&self.script, &self.executable) {
            (Some(script), _) => cluster.file(&self.words[0], script.as_str()),
            (_, Some(path)) => cluster.machine_path_at(path, &self.words[0]),
            _ => cluster,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::split;

    #[test]
    fn only_plain_commands_do_without_a_shell() {
        let words = split(" db --save '' -g \"a 'b';\"c --id={instance} '$1'\n").unwrap();
        assert_eq!(words, ["db", "--save", "", "-g", "a 'b';c", "--id={instance}", "$1"]);
        for text in ["a; b", "a\nb", "a \"$B\"", "A=1 b", "exit 1", "a 'b", "a *", "a > b"] {
            assert_eq!(split(text), None, "{text}");
        }
    }
}
