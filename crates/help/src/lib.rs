//! Derives a program's help, completions and manual page from the definitions of its flags.
//!
//! This crate is internal to Seedfast, and may change in any release (`docs/simulating/interface.md`).
//!
//! `seedfast` and `seedfast-kv` share this crate. It is no part of their public interface.
#![forbid(unsafe_code)]

mod pages;
mod wrap;

use clap::error::ErrorKind;
use clap::{ArgMatches, Command, FromArgMatches, Subcommand};
use std::ffi::OsString;
use std::io::{self, Write};
use std::process::ExitCode;

const OWN_EXAMPLES: [&str; 2] = ["help --man | man -l -", "completions bash >> ~/.bash_completion"];
/// The heading of the last paragraph of each help.
const EXAMPLES: &str = "Examples:\n";

/// What a program prints instead of running a command.
#[derive(Debug)]
#[non_exhaustive]
pub struct UsageText {
    /// The whole output.
    pub text: String,
    /// Whether it belongs on standard error, with exit code 2.
    pub is_error: bool,
}

impl UsageText {
    /// Prints the text, and returns the exit code.
    pub fn print(&self) -> ExitCode {
        if self.is_error {
            let _ = io::stderr().write_all(self.text.as_bytes());
            return ExitCode::from(2);
        }
        match io::stdout().write_all(self.text.as_bytes()) {
            Err(error) if error.kind() != io::ErrorKind::BrokenPipe => ExitCode::from(2),
            _ => ExitCode::SUCCESS,
        }
    }
}

impl From<clap::Error> for UsageText {
    fn from(error: clap::Error) -> Self {
        let mut text = error.render().to_string();
        if matches!(
            error.kind(),
            ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
        ) {
            text = wrap::fitted(&text);
        }
        UsageText { text, is_error: error.use_stderr() }
    }
}

#[derive(Subcommand)]
enum HelpCommand {
    /// Print a script with which a shell completes commands and flags
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Print the help of a command
    Help {
        /// The command [default: a list of all]
        command: Vec<String>,
        /// Print the manual page, which has all commands
        #[arg(long, conflicts_with = "command")]
        man: bool,
    },
}

/// Parses `arguments`, the program's name first, with the further commands `help` and `completions`.
///
/// Each of `examples` is a command line without that name. It appears in the help of the command with which it begins,
/// and the first two also in that of the program.
///
/// # Errors
/// If the arguments are wrong, or ask only for a text.
pub fn parse(program: Command, examples: &[&str], arguments: Vec<OsString>) -> Result<ArgMatches, UsageText> {
    let name = program.get_name().to_owned();
    let examples = Vec::from_iter(examples.iter().chain(&OWN_EXAMPLES).map(|line| format!("{name} {line}")));
    let program = HelpCommand::augment_subcommands(program).disable_help_subcommand(true);
    let program = with_examples(program, &name, &examples);
    let matches = program.clone().try_get_matches_from(arguments)?;
    if !matches.subcommand_name().is_some_and(HelpCommand::has_subcommand) {
        return Ok(matches);
    }
    let text = match HelpCommand::from_arg_matches(&matches)? {
        HelpCommand::Completions { shell } => {
            let mut program = program;
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut program, name, &mut script);
            String::from_utf8_lossy(&script).into_owned()
        }
        HelpCommand::Help { man: true, .. } => pages::manual(program),
        HelpCommand::Help { command, .. } => return Err(help_of(program, command).into()),
    };
    Err(UsageText { text, is_error: false })
}

/// Returns what `--help` prints after these words.
fn help_of(program: Command, mut words: Vec<String>) -> clap::Error {
    if program.find_subcommand(words.join("-")).is_some() {
        words = vec![words.join("-")];
    }
    words.insert(0, program.get_name().to_owned());
    words.push("--help".to_owned());
    let parsed = program.try_get_matches_from(Vec::from_iter(words.into_iter().map(OsString::from)));
    parsed.err().unwrap_or_else(|| clap::Error::new(ErrorKind::InvalidSubcommand))
}

/// Returns the words that call a command. One such as `explore-journal` is typed as two.
fn path_of(command: &Command, parent: &str) -> String {
    format!("{parent} {}", command.get_name().replace('-', " "))
}

fn with_examples(command: Command, path: &str, examples: &[String]) -> Command {
    let remarks = pages::plain(command.get_after_help());
    let mut end = format!("{remarks}\n\n{EXAMPLES}").trim_start().to_owned();
    let own = examples.iter().filter(|line| format!("{line} ").starts_with(&format!("{path} ")));
    for line in own.take(2) {
        end += &format!("  {}\n", line.replace('\n', " \\\n        "));
    }
    command.after_help(end).mut_subcommands(|inner| {
        let path = path_of(&inner, path);
        with_examples(inner, &path, examples)
    })
}
