//! Finds the command that creates a project's tables.

use super::databases::ProjectDatabase;
use super::sources::{ProjectFile, ProjectFolder, collect, mentions, pattern};
use seedfast_campaign::text::shell_word;
use seedfast_languages::__private::projects::ProjectKind;
use std::path::Path;

/// Returns the command, unless the code that will run creates the tables itself.
pub(super) fn command(
    project: &Path,
    code: &[ProjectFile],
    database: &ProjectDatabase<'_>,
    is_for_tests: bool,
) -> Option<String> {
    let client = database.sql_client()?;
    let scripts = database.init_scripts(project);
    let initial = (!scripts.is_empty()).then(|| format!("cat {} | {client}", scripts.join(" ")));
    let steps =
        Vec::from_iter(initial.into_iter().chain(migration(project, code, &client, &scripts, is_for_tests)));
    (!steps.is_empty()).then(|| steps.join(" && "))
}

/// Returns the command that follows the `applied` files of SQL.
fn migration(
    project: &Path,
    code: &[ProjectFile],
    client: &str,
    applied: &[String],
    is_for_tests: bool,
) -> Option<String> {
    // Each test runs alone, so a test of the migrations prepares no other.
    let migrates = |file: &ProjectFile| {
        let always_runs =
            if is_for_tests { file.is_test() && file.prepares_tests() } else { !file.is_test() };
        (always_runs && mentions(&file.text, "migrate|Migrate|create_all|.upgrade(|.sql\"|.sql'"))
            || (is_for_tests && mentions(&file.text, "sqlx::test|django.test|django_db"))
    };
    if code.iter().any(migrates) {
        return None;
    }
    if let Some(command) = ProjectKind::all().find_map(|kind| (kind.migration)(&ProjectFolder(project))) {
        return Some(command);
    }
    let mut files = collect(project, &[".sql"]);
    // The code applies a file that it names or embeds, perhaps as a template.
    let is_in_code = |path: &str| {
        let name = path.rsplit('/').next().unwrap_or(path);
        code.iter().any(|file| !file.is_test() && file.text.contains(name))
    };
    files.retain(|file| !applied.contains(&shell_word(&file.path)) && !is_in_code(&file.path));
    if let Some(schema) =
        files.iter().find(|file| pattern!(r"(^|/)(schema|structure|init)\.sql$").is_match(&file.path))
    {
        return Some(format!("{client} <{}", shell_word(&schema.path)));
    }
    files.retain(|file| file.path.contains("migrations/"));
    let (parent, _) = files.first()?.path.split_once("migrations/")?;
    // The files of goose, dbmate and sql-migrate also have the way back.
    Some(format!(
        "find {} -name '*.sql' ! -name '*down.sql' -print0 | sort -zV | xargs -0 sed -sE '/^-- *(.goose |.migrate |migrate:)down/I,$d' | {client}",
        shell_word(&format!("./{parent}migrations"))
    ))
}
