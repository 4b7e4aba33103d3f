//! Writes the files of a draft, and reports what was found, what is missing, and the next command.

use super::{CLUSTER_FILE, ClusterDraft, trial};
use seedfast_campaign::cli::Console;
use seedfast_campaign::files;
use seedfast_campaign::text::shell_path;
use seedfast_campaign::user_error::UserError;
use seedfast_languages::__private::projects::ProjectKind;
use std::fs::File;
use std::io::{ErrorKind, Write};
use std::path::Path;

const SCHEMA_FILE: &str = "cluster.schema.json";

/// The parts of the command that flags turn off.
#[derive(Clone, Copy)]
pub struct InitSteps {
    /// Whether the project's own tests are drafted.
    pub uses_suite: bool,
    /// Whether the draft is run.
    pub tries_draft: bool,
}

/// Formats texts below a label. They may quote the project, so they lose their control characters.
fn labelled(label: &str, texts: &[String]) -> String {
    let entry = |text: &String| {
        let lines = Vec::from_iter(text.lines().map(|line| line.replace(char::is_control, " ")));
        format!("  {label:5}  {}\n", lines.join("\n         "))
    };
    texts.iter().map(entry).collect()
}

/// Creates a file, and returns false if its name is taken.
fn create(path: &Path, text: &str) -> Result<bool, UserError> {
    match File::create_new(path).and_then(|mut file| file.write_all(text.as_bytes())) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(false),
        Err(error) => {
            Err(UserError::new(format!("cannot write {}: {}", path.display(), files::plain(&error))))
        }
    }
}

/// Runs the command. Its exit code is 0 once the draft is written, whatever the trial shows.
///
/// # Errors
/// If the directory has a cluster file, or cannot be written.
pub fn run_with(
    directory: &Path,
    schema: &str,
    steps: InitSteps,
    console: &mut Console<'_>,
) -> Result<u8, UserError> {
    files::prepare_directory(directory)?;
    let path = directory.join(CLUSTER_FILE);
    let path = path.strip_prefix(".").unwrap_or(&path);
    let typed = shell_path(path);
    let draft = ClusterDraft::of(directory, steps.uses_suite);
    let text = draft.as_ref().map_or_else(|| include_str!("sample.toml").to_owned(), ClusterDraft::text);
    let mut draft = draft.unwrap_or_else(|| {
        let kinds: Vec<&str> = ProjectKind::all().map(|kind| kind.name).collect();
        ClusterDraft::new(format!("no project of {} or Compose, so this is a sample", kinds.join(", ")))
    });
    let next = if draft.has_suite {
        format!("seedfast explore {typed} --for 2m")
    } else {
        format!("seedfast run {typed}")
    };
    if !create(path, &format!("#:schema ./{SCHEMA_FILE}\n{text}"))? {
        return Err(UserError::new(format!(
            "{typed} exists, so nothing was written: run `{next}`, or move it away first"
        )));
    }
    let mut report = format!("{}  wrote  {CLUSTER_FILE}\n", labelled("found", &draft.found));
    for (name, text) in draft.files.into_iter().chain([(SCHEMA_FILE, schema)]) {
        let verb = if create(&directory.join(name), text)? { "wrote" } else { "kept " };
        report += &format!("  {verb}  {name}\n");
    }
    console.print(&(report + &labelled("note", &draft.notes)))?;
    if steps.tries_draft && draft.lacks.is_empty() {
        let _ = writeln!(console.err, "trying the draft, for at most {} minutes", trial::MOST_MINUTES);
        match trial::run(path, draft.has_suite) {
            Ok(summary) => console.print(&labelled("tried", &[summary]))?,
            Err(why) => draft.lacks.push(why),
        }
    } else if steps.tries_draft {
        draft.lacks.extend(trial::refusal_of_machine());
    }
    let advice = if draft.lacks.is_empty() {
        format!("Read the file, and then run:  {next}")
    } else if !draft.has_suite {
        format!("After that, run:  {next}")
    } else {
        format!("After that, try it without faults:  seedfast explore {typed} --bound 0\nThen run:  {next}")
    };
    console.print(&format!("{}\n{advice}\n", labelled("to do", &draft.lacks))).map(|()| 0)
}
