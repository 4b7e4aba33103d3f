//! Formats all commands of a program as one manual page, in roff.

use crate::{EXAMPLES, path_of};
use clap::builder::StyledStr;
use clap::{Arg, Command};

/// The help of one command, in parts.
struct CommandSection {
    /// The words after the program's name.
    title: String,
    about: String,
    usage: String,
    /// The spelling and the description of each operand and flag.
    arguments: Vec<(String, String)>,
    remarks: String,
    examples: String,
}

pub(crate) fn plain(text: Option<&StyledStr>) -> String {
    text.map(ToString::to_string).unwrap_or_default()
}

fn describe(argument: &Arg) -> (String, String) {
    let short = argument.get_short().map(|letter| format!("-{letter}, ")).unwrap_or_default();
    let mut text = plain(argument.get_help());
    if argument.get_action().takes_values() {
        for (index, value) in argument.get_possible_values().iter().enumerate() {
            text += &format!("{} `{}`", if index == 0 { ":" } else { "," }, value.get_name());
            text.extend(value.get_help().map(|help| format!(" ({})", help.to_string().to_lowercase())));
        }
        text.extend(
            argument.get_default_values().first().map(|value| format!(" [default: {}]", value.display())),
        );
    }
    let separator = if argument.is_last_set() { "-- " } else { "" };
    (format!("{separator}{short}{argument}").replace(['<', '>'], ""), text)
}

/// Returns the section of a command, followed by those of the commands below it.
fn sections(command: &mut Command, path: &str) -> Vec<CommandSection> {
    let end = plain(command.get_after_help());
    let (remarks, examples) = end.rsplit_once(EXAMPLES).unwrap_or((&end, ""));
    let shown = command.get_arguments().filter(|one| !one.is_hide_set() && one.get_id() != "help");
    let mut all = vec![CommandSection {
        title: path.trim().to_owned(),
        about: plain(command.get_about()),
        arguments: shown.map(describe).collect(),
        usage: command.render_usage().to_string().replace("Usage: ", ""),
        remarks: remarks.trim().to_owned(),
        examples: examples.to_owned(),
    }];
    for inner in command.get_subcommands_mut() {
        let path = path_of(inner, path);
        all.extend(sections(inner, &path));
    }
    all
}

/// Escapes lines of text, so that none is a request of roff.
fn roff(text: &str) -> String {
    let mut escaped = String::new();
    for line in
        text.replace('\\', "\\e").replace('-', "\\-").replace('~', "\\(ti").replace('`', "\\(ga").lines()
    {
        escaped.extend([if line.is_empty() { ".PP" } else { "\\&" }, line, "\n"]);
    }
    escaped
}

pub(crate) fn manual(mut program: Command) -> String {
    program.build();
    let name = program.get_name().to_owned();
    let version = program.get_version().unwrap_or_default();
    // A date would make two builds of one release differ.
    let mut page = format!(".TH {} 1 \"\" \"{name} {version}\"\n.nh\n.ad l\n", name.to_uppercase());
    for section in sections(&mut program, "") {
        let usage = roff(&section.usage);
        page += &match section.title.as_str() {
            "" => {
                format!(".SH NAME\n{name} \\- {}.SH SYNOPSIS\n{usage}.SH DESCRIPTION\n", roff(&section.about))
            }
            title => format!(".SS {title}\n{usage}.PP\n{}", roff(&format!("{}.", section.about))),
        };
        for (spelling, text) in &section.arguments {
            page += &format!(".TP\n.B {}{}", roff(spelling), roff(text));
        }
        if !section.remarks.is_empty() {
            page += &format!(".PP\n{}", roff(&section.remarks));
        }
        page += &format!(".PP\n{EXAMPLES}.nf\n{}.fi\n", roff(&section.examples));
        if section.title.is_empty() {
            page += ".SH COMMANDS\n";
        }
    }
    page
}
