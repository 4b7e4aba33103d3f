//! `cargo xtask tutorial`: follows the tutorial in an empty directory, and compares what it shows with what happens.
//!
//! Each fenced block is a step, and the paragraph before it says which. A block that is no known step is an error, so
//! the page cannot show anything that is not run.

use super::{empty_directory, labelled, transcript};
use crate::campaign::{Flavour, build};
use crate::{TaskResult, ci, executables, failed, shell};
use std::path::{Path, PathBuf};
use std::time::Instant;

const PAGE: &str = "docs/tutorial.md";
/// The label of the report's line from which the reader takes the path of the bundle.
const BUNDLE: &str = "its bundle";
/// The block for which [`install`] and the empty directory stand.
const PREPARATION: &str =
    "sudo apt-get update\nsudo apt-get install -y redis-server python3-redis\nmkdir shop && cd shop\n";

#[derive(clap::Args)]
pub(crate) struct TutorialArgs {
    /// Use this `seedfast` instead of building one
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    /// Write the present output into the page
    #[arg(long)]
    update: bool,
}

/// What the reader does with a block.
#[derive(Debug, PartialEq, Eq)]
enum TutorialStep<'a> {
    Prepare,
    Save(&'a str),
    Append(&'a str),
    /// Applies the block as a diff to this file.
    Change(&'a str),
    /// Runs the first line. The others are its output, which also has the phrases of a comment `<!-- prints: a; b -->`.
    Run(Vec<&'a str>),
}

impl<'a> TutorialStep<'a> {
    fn of(prose: &'a str, language: &str, block: &str) -> TaskResult<Self> {
        let paragraph = prose.trim_end().rsplit("\n\n").next().unwrap_or_default();
        let between = |start: &str, end: &str| Some(paragraph.split_once(start)?.1.split_once(end)?.0);
        let step = match language {
            "sh" => (block == PREPARATION).then_some(Self::Prepare),
            "console" => {
                let phrases = between("<!-- prints: ", " -->").into_iter().flat_map(|list| list.split("; "));
                Some(Self::Run(phrases.collect()))
            }
            "diff" => between("Change `", "`").map(Self::Change),
            _ => between("this as `", "`").map(Self::Save).or(between("the end of `", "`").map(Self::Append)),
        };
        step.map_or_else(
            || failed(format!("{PAGE} has a block that {} cannot follow:\n{block}", file!())),
            Ok,
        )
    }
}

fn install() -> TaskResult {
    executables::redis()?;
    executables::package("/usr/lib/python3/dist-packages/redis", "python3-redis", None)
}

pub(crate) fn in_ci(flavour: Flavour) -> TaskResult {
    if let Err(why) = install() {
        ci::leave_out(format!("the tutorial: {why}"));
        return Ok(());
    }
    run(&TutorialArgs { binary: Some(build(flavour)?.path), update: false })
}

pub(crate) fn run(args: &TutorialArgs) -> TaskResult {
    let binary = match &args.binary {
        Some(path) => path.clone(),
        None => build(Flavour::USUAL)?.path,
    };
    let place = empty_directory("tutorial")?;
    // A report names the program as it was started, so that has to be `seedfast` in the `PATH`.
    shell::copy(&binary, &place.path().join("bin/seedfast"))?;
    let directory = place.path().join("shop");
    let page = shell::read(&shell::root().join(PAGE))?;
    let mut updated = page.clone();
    let shown_bundle = labelled(&page, BUNDLE)?;
    let mut own_bundle = shown_bundle.to_owned();
    for (step, block) in steps(&page)? {
        match step {
            TutorialStep::Prepare => install()?,
            TutorialStep::Save(file) => shell::write(&directory.join(file), block)?,
            TutorialStep::Append(file) => {
                let path = directory.join(file);
                shell::write(&path, shell::read(&path)? + block)?;
            }
            TutorialStep::Change(file) => {
                let path = directory.join(file);
                shell::write(&path, changed(&shell::read(&path)?, block)?)?;
            }
            TutorialStep::Run(phrases) => {
                let (line, shown) = block.split_once('\n').unwrap_or_default();
                let line = line.replace(shown_bundle, &own_bundle);
                let printed = execute(&line, transcript::exit_code(shown), &directory)?;
                if let Ok(bundle) = labelled(&printed, BUNDLE) {
                    own_bundle = bundle.to_owned();
                }
                let present = transcript::excerpt(shown, &printed);
                let expected = if args.update { &present } else { shown };
                if let Some(missing) = transcript::first_missing(expected, &phrases, &printed) {
                    return failed(format!(
                        "{PAGE} shows `{missing}`, but the output is:\n{printed}\nIf that is intended, add --update."
                    ));
                }
                updated = updated.replacen(block, &format!("{line}\n{present}"), 1);
            }
        }
    }
    if args.update {
        shell::write(&shell::root().join(PAGE), updated)?;
        println!("{PAGE} is updated: check that its text still fits the output");
    } else if own_bundle != shown_bundle {
        println!("{PAGE} shows {shown_bundle}, and here it is {own_bundle}; --update writes that");
    }
    Ok(())
}

/// Returns each block of the page, with its meaning.
fn steps(page: &str) -> TaskResult<Vec<(TutorialStep<'_>, &str)>> {
    let mut steps = Vec::new();
    let mut parts = page.split("```");
    while let (Some(prose), Some(fenced)) = (parts.next(), parts.next()) {
        let (language, block) = fenced.split_once('\n').unwrap_or_default();
        steps.push((TutorialStep::of(prose, language, block)?, block));
    }
    Ok(steps)
}

/// Runs a line with its prompt in a shell, and returns its standard output.
fn execute(line: &str, exit_code: i32, directory: &Path) -> TaskResult<String> {
    eprintln!("{line}");
    let began = Instant::now();
    let mut command = shell::command("sh");
    command.args(["-c", line.trim_start_matches("$ ")]).current_dir(directory).env_clear();
    command.env("PATH", format!("{}:/usr/bin:/bin", directory.with_file_name("bin").display()));
    let output = shell::output(command.env("SEEDFAST_IMAGE_TOOLS", ""))?;
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    if output.status.code() != Some(exit_code) {
        let errors = String::from_utf8_lossy(&output.stderr);
        return failed(format!(
            "that should exit with {exit_code}, not {}:\n{errors}{printed}",
            output.status
        ));
    }
    eprintln!("  {}, after {:.1?}", output.status, began.elapsed());
    Ok(printed)
}

/// Applies a diff that has one hunk and no header.
pub(super) fn changed(text: &str, diff: &str) -> TaskResult<String> {
    let without = |mark: char| {
        let lines = diff.split_inclusive('\n').filter(|line| !line.starts_with(mark));
        String::from_iter(lines.map(|line| line.strip_prefix(['+', '-', ' ']).unwrap_or(line)))
    };
    let old = without('+');
    match text.matches(&old).count() {
        1 => Ok(text.replace(&old, &without('-'))),
        count => failed(format!("the page changes lines that its file has {count} times:\n{old}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_without_an_instruction_is_an_error() {
        let page = "Save this as `a.py`:\n\n```python\npass\n```\n";
        assert_eq!(steps(page).unwrap(), [(TutorialStep::Save("a.py"), "pass\n")]);
        assert!(steps(&page.replace(":\n", ".\n\nOr else:\n")).is_err());
        assert!(steps("```sh\nmake\n```").is_err());
    }

    #[test]
    fn a_diff_applies_to_exactly_one_place() {
        assert_eq!(changed("a\nb\nb\n", " a\n-b\n+c\n").unwrap(), "a\nc\nb\n");
        assert!(changed("a\nb\nb\n", "-b\n+c\n").is_err());
        assert!(changed("a\n", "-b\n+c\n").is_err());
    }
}
