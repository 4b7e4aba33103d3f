//! The commands that may create a project's tables.

use super::machine;
use super::servers::ProjectServer;
use super::sources::{ProjectFile, ProjectFolder, collect, mentions, names_in, pattern, prepares_tests};
use seedfast_campaign::text::shell_word;
use seedfast_languages::projects::ProjectKind;
use std::path::Path;

/// Returns the command that executes the SQL on its standard input.
fn client(server: &ProjectServer<'_>) -> String {
    let ProjectServer { name, port, .. } = server;
    if server.scheme() == "mysql" {
        return format!("mariadb --no-defaults -h {name} -P {port} {}", server.database());
    }
    // Debian's `/usr/bin/psql` is a script that needs files in `/etc`.
    let program =
        machine::postgres_directory().map_or("psql".to_owned(), |bin| shell_word(&format!("{bin}/psql")));
    format!("{program} -q -v ON_ERROR_STOP=1 -h {name} -p {port} -U {} {}", server.user(), server.database())
}

/// Returns the command for the files of SQL with which Compose initialises a database.
pub(super) fn initial(project: &Path, server: &ProjectServer<'_>) -> Option<String> {
    let mut scripts = Vec::new();
    for path in &server.service?.init_scripts {
        scripts.extend(names_in(&project.join(path)).iter().map(|name| format!("{path}/{name}")));
        scripts.push(path.clone());
    }
    scripts.retain(|path| path.ends_with(".sql") && !path.starts_with("..") && project.join(path).is_file());
    let words: Vec<_> = scripts.iter().map(|path| shell_word(path)).collect();
    (!words.is_empty()).then(|| format!("cat {} | {}", words.join(" "), client(server)))
}

fn of_tools(project: &Path) -> Vec<String> {
    ProjectKind::all().filter_map(|kind| (kind.migration)(&ProjectFolder(project))).collect()
}

/// Returns the commands for a draft that no test has corrected. Files of SQL count unless something else may apply them.
pub(super) fn guess(project: &Path, code: &[ProjectFile], server: &ProjectServer<'_>) -> Vec<String> {
    let applies_files = |file: &ProjectFile| {
        // Each test runs alone, so a test of the migrations prepares no other.
        let always_runs = !file.is_test() || prepares_tests(file);
        (always_runs && pattern!(r"[mM]igrate|create_all|\.sql\b").is_match(&file.text))
            || mentions(&file.text, "sqlx::test|django.test|django_db")
    };
    if initial(project, server).is_some() || code.iter().any(applies_files) {
        of_tools(project)
    } else {
        candidates(project, server)
    }
}

/// Returns the commands to try when a table is missing, the most likely first.
pub(super) fn candidates(project: &Path, server: &ProjectServer<'_>) -> Vec<String> {
    let client = client(server);
    let files = collect(project, &[".sql"]);
    let mut commands = of_tools(project);
    let schema =
        files.iter().find(|file| pattern!(r"(^|/)(schema|structure|init)\.sql$").is_match(&file.path));
    commands.extend(schema.map(|schema| format!("{client} <{}", shell_word(&schema.path))));
    if let Some((parent, _)) = files.iter().find_map(|file| file.path.split_once("migrations/")) {
        // The files of goose, dbmate and sql-migrate also have the way back.
        commands.push(format!(
            "find {} -name '*.sql' ! -name '*down.sql' -print0 | sort -zV | xargs -0 sed -sE '/^-- *(.goose |.migrate |migrate:)down/I,$d' | {client}",
            shell_word(&format!("./{parent}migrations"))
        ));
    }
    commands
}
