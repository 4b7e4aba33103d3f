//! Writes the files of a draft, and reports what was found, what is missing, and the next command.

use super::project::ProjectSurvey;
use super::settings::ProjectSettings;
use super::sources::{ProjectFolder, mentions, read};
use super::trial::{self, TrialReport};
use super::{CLUSTER_FILE, ClusterDraft, SCHEMA_FILE, compose};
use seedfast_campaign::cli::Console;
use seedfast_campaign::text::{shell_path, shell_word};
use seedfast_campaign::user_error::UserError;
use seedfast_campaign::{files, mask};
use seedfast_languages::projects::ProjectView;
use std::fs::File;
use std::io::{ErrorKind, Write};
use std::path::Path;

/// The first line of the file during the trials, which an interrupted command leaves behind.
const UNFINISHED: &str = "# An unfinished draft. While it has this line, `seedfast init` replaces it.\n";
/// Maximum number of boots for the corrections of one suite.
const MAX_TRIALS: usize = 16;
/// Maximum number of commands that are tried.
const MAX_SUITES: usize = 3;

/// What the arguments ask of the command.
#[derive(Clone, Copy)]
pub struct InitSteps<'a> {
    /// The words of the command that runs the tests. Without any, it is guessed.
    pub command: &'a [String],
    /// Whether the project's own tests are drafted.
    pub uses_suite: bool,
    /// Whether the draft is run.
    pub tries_draft: bool,
}

/// Formats texts below a label. They may quote the project, so they lose their control characters.
fn labelled(label: &str, texts: &[String]) -> String {
    let entry = |text: &String| {
        let lines = Vec::from_iter(mask(text).lines().map(|line| line.replace(char::is_control, " ")));
        format!("  {label:5}  {}\n", lines.join("\n         "))
    };
    texts.iter().map(entry).collect()
}

fn write_error(path: &Path, error: &std::io::Error) -> UserError {
    UserError::new(format!("cannot write {}: {}", path.display(), files::plain(error)))
}

/// Creates a file, and returns false if its name is taken.
fn create(path: &Path, text: &str) -> Result<bool, UserError> {
    match File::create_new(path).and_then(|mut file| file.write_all(text.as_bytes())) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(false),
        Err(error) => Err(write_error(path, &error)),
    }
}

/// Joins the words of a command for a shell. A single word already is such a line.
fn command_line(words: &[String]) -> Option<String> {
    let quote = |word: &String| match word.split_once('=') {
        _ if words.len() == 1 => word.clone(),
        Some((name, value)) => format!("{}={}", shell_word(name), shell_word(value)),
        None => shell_word(word),
    };
    Some(words.iter().map(quote).collect::<Vec<_>>().join(" ")).filter(|line| !line.trim().is_empty())
}

/// Writes the drafts of one command to the cluster file that it has created, and tries them.
struct DraftWriter<'a> {
    path: &'a Path,
    steps: InitSteps<'a>,
    progress: &'a mut dyn Write,
    /// The further files that it has created.
    created: Vec<&'static str>,
}

impl DraftWriter<'_> {
    fn write(&mut self, draft: &ClusterDraft, header: &str) -> Result<(), UserError> {
        for (name, text) in &draft.files {
            self.created.extend(create(&self.path.with_file_name(name), text)?.then_some(name));
        }
        std::fs::write(self.path, header.to_owned() + &draft.text())
            .map_err(|error| write_error(self.path, &error))
    }

    /// Tries a project until a trial shows nothing new.
    fn converge(&mut self, survey: &mut ProjectSurvey<'_>) -> Result<TrialReport, UserError> {
        let mut report = TrialReport::default();
        for _ in 0..MAX_TRIALS {
            survey.spare.unset.clear();
            let draft = survey.draft(true);
            self.write(&draft, UNFINISHED)?;
            _ = writeln!(
                self.progress,
                "trying {}",
                mask(&draft.found[1..].join("; ")).replace(char::is_control, " ")
            );
            let is_outdated = |survey: &ProjectSurvey<'_>| survey.draft(true).text() != draft.text();
            report = trial::run(self.path, &draft, &mut |run| {
                survey.correct(run);
                is_outdated(survey)
            });
            survey.leave_out_unstarted(&report);
            if is_outdated(survey) {
                report.failure = Some(format!("the last of {MAX_TRIALS} corrections is untried"));
                continue;
            }
            let Some(commands) =
                survey.migrations.as_mut().filter(|all| report.unstarted == "migrate" && !all.is_empty())
            else {
                break;
            };
            let note = format!(
                "`{}` is left out: {}",
                commands.remove(0),
                report.failure.as_deref().unwrap_or_default()
            );
            survey.note(note);
        }
        Ok(report)
    }

    /// Tries the suites in order. The first stays, unless it fails or uses mocks, and a later one does better.
    fn try_suites(&mut self, survey: &mut ProjectSurvey<'_>) -> Result<TrialReport, UserError> {
        let first = self.converge(survey)?;
        let has_started = first.failure.is_none() || first.requests > 0;
        let is_final = match has_started {
            true => first.requests > 0 || !self.steps.command.is_empty(),
            false => first.is_abandoned || !["", "tests"].contains(&first.unstarted.as_str()),
        };
        for index in (1..survey.suites.len().min(MAX_SUITES)).filter(|_| !is_final) {
            survey.suites.swap(0, index);
            let report = self.converge(survey)?;
            if report.requests > 0 || (!has_started && report.failure.is_none()) {
                let former = &survey.suites[index].command;
                let why = if has_started { "reaches no server" } else { "lists no test on a node" };
                if *former != survey.suites[0].command {
                    survey.note(format!("`{former}` {why}, so the draft has another command"));
                }
                return Ok(report);
            }
            survey.suites.swap(0, index);
        }
        Ok(first)
    }

    fn of_project(
        &mut self,
        mut survey: ProjectSurvey<'_>,
    ) -> Result<(ClusterDraft, Option<TrialReport>), UserError> {
        if survey.suites.is_empty() {
            survey.guess_servers();
        }
        // The user's command may work without what seems to be missing.
        let can_run = !self.steps.command.is_empty() || survey.draft(true).lacks.is_empty();
        let report = (self.steps.tries_draft && can_run).then(|| self.try_suites(&mut survey)).transpose()?;
        if let Some(report) = report.as_ref().filter(|report| report.requests > 0 || report.is_complete()) {
            survey.leave_out_missing(report);
            survey.needs.lacks.clear();
        } else if !survey.suites.is_empty() && survey.servers.iter().all(|server| !server.is_used) {
            survey.guess_servers();
            let remedy = format!(
                "after correcting the project or the command, delete {CLUSTER_FILE} and run `init` again"
            );
            survey.note(format!("no trial has shown the servers, so they are a guess: {remedy}"));
        }
        survey.may_need_junit =
            report.as_ref().map_or(survey.may_need_junit, |report| report.unstarted == "tests");
        let unused = survey.servers.iter().filter(|server| !server.is_used && server.service.is_some());
        let unused = unused.map(|server| server.name.as_str()).collect::<Vec<_>>().join(", ");
        if !unused.is_empty() && !report.as_ref().is_some_and(TrialReport::is_complete) {
            survey.note(format!(
                "CI or Compose also starts {unused}: add a [server.NAME] for each that is needed"
            ));
        }
        Ok((survey.draft(false), report))
    }

    /// Prefers the project's tests to its Compose file, and that to its program.
    fn of_directory(&mut self, directory: &Path) -> Result<(ClusterDraft, Option<TrialReport>), UserError> {
        let settings = ProjectSettings::read(directory);
        let command = command_line(self.steps.command);
        let tests = ProjectSurvey::of(directory, &settings, self.steps.uses_suite, command.as_deref());
        let program = ProjectSurvey::of(directory, &settings, false, None);
        let compose = compose::draft(directory).filter(|_| command.is_none());
        let mut note = "no tests were found";
        if let Some(mut survey) = tests.filter(|survey| !survey.suites.is_empty()) {
            note = "the tests are not drafted";
            if command.as_ref().is_some_and(|command| ProjectFolder(directory).may_hold_secret(command)) {
                survey.note("the command is written as it is: check that it has no secret".to_owned());
            }
            if let Some(command) =
                command.as_ref().filter(|own| mentions(own, "mvn|rake") && **own != survey.suites[0].command)
            {
                survey.note(format!("the runner's default tests replace `{command}`: name any others, such as Failsafe's, in `command`"));
            }
            if compose.is_none() || (compose::archives(directory).is_empty() && !survey.may_need_junit) {
                let has_service =
                    compose.is_some() || program.as_ref().is_some_and(|program| program.service.is_some());
                let (draft, report) = self.of_project(survey)?;
                let is_offline = match &report {
                    Some(report) => report.is_complete() && report.requests == 0,
                    None => !self.steps.tries_draft && compose.is_some() && !draft.has_servers,
                };
                if command.is_some() || !is_offline || !has_service {
                    return Ok((draft, report));
                }
                if report.is_some() {
                    note = "the tests reach no server, so they are not drafted";
                }
            }
        }
        let (mut draft, report) = match (compose, program) {
            (None, Some(program)) => self.of_project(program)?,
            (compose, _) => {
                let draft = compose
                    .unwrap_or_else(|| ClusterDraft::new("no known kind of project, so this is a sample"));
                self.write(&draft, UNFINISHED)?;
                let can_run = self.steps.tries_draft && draft.lacks.is_empty();
                let report = can_run.then(|| trial::run(self.path, &draft, &mut |_| false));
                (draft, report)
            }
        };
        draft.notes.extend(
            self.steps.uses_suite.then(|| format!("{note}: `init -- COMMAND` takes your test command")),
        );
        Ok((draft, report))
    }
}

/// Runs the command. Its exit code is 0 once the draft is written, whatever the trial shows.
///
/// # Errors
/// If the directory has a cluster file, or cannot be written.
pub fn run_with(
    directory: &Path,
    schema: &str,
    steps: InitSteps<'_>,
    console: &mut Console<'_>,
) -> Result<u8, UserError> {
    if !steps.command.is_empty() && (!steps.uses_suite || command_line(steps.command).is_none()) {
        return Err(UserError::new(
            "`--` needs the command of the tests, and no --no-suite: seedfast init -- pytest",
        ));
    }
    files::prepare_directory(directory)?;
    let path = directory.join(CLUSTER_FILE);
    let path = path.strip_prefix(".").unwrap_or(&path);
    let typed = shell_path(path);
    if !create(path, UNFINISHED)? && !read(path).starts_with(UNFINISHED) {
        return Err(UserError::new(format!(
            "{typed} exists, so nothing was written: use that file, or move it away first"
        )));
    }
    let created = create(&directory.join(SCHEMA_FILE), schema)?.then_some(SCHEMA_FILE).into_iter().collect();
    let mut writer = DraftWriter { path, steps, progress: &mut *console.err, created };
    let (mut draft, trial) = writer.of_directory(directory)?;
    writer.write(&draft, "")?;
    let mut report = format!("{}  wrote  {CLUSTER_FILE}\n", labelled("found", &draft.found));
    for name in draft.files.iter().map(|(name, _)| name).chain([&SCHEMA_FILE]) {
        report += &format!("  {}  {name}\n", if writer.created.contains(name) { "wrote" } else { "kept " });
    }
    report += &labelled("note", &draft.notes);
    match trial.map(|trial| trial.summary()) {
        Some(Ok(summary)) => report += &labelled("tried", &[summary]),
        Some(Err(why)) => draft.lacks.push(why),
        None if steps.tries_draft => draft.lacks.extend(trial::refusal_of_machine()),
        None => {}
    }
    let next = if draft.has_suite {
        format!("seedfast explore {typed} --for 2m")
    } else {
        format!("seedfast run {typed}")
    };
    let advice = if draft.lacks.is_empty() {
        format!("Read the file, and then run:  {next}")
    } else if !draft.has_suite {
        format!("After that, run:  {next}")
    } else {
        format!("After that, try it without faults:  seedfast explore {typed} --bound 0\nThen run:  {next}")
    };
    console.print(&format!("{report}{}\n{advice}\n", labelled("to do", &draft.lacks))).map(|()| 0)
}
