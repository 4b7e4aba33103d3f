//! What `seedfast init` detects in a project of PHP.

use crate::projects::{
    ProjectFile, ProjectKind, ProjectNeeds, ProjectSuite, ProjectView, interpreter, mentions, names_in,
    tool_command,
};
use std::collections::BTreeMap;
use std::path::Path;

/// The file by which each tool for migrations is recognised, and its command.
const MIGRATIONS: &[(&str, &str)] = &[
    ("artisan", "php artisan migrate --force"),
    ("bin/console", "php bin/console doctrine:migrations:migrate --no-interaction --env=test"),
];
/// Distributions load the extensions from these.
const SETTINGS: [&str; 3] = ["/etc/php", "/etc/php.d", "/etc/php.ini"];
/// The dots in the class of a report match the backslashes of its namespace.
const KEYS: &str = "junit = \"/tmp/junit.xml\"\nselect = ['--filter', '/{class}::\\Q{test}\\E$/']\n";

pub(super) const KIND: ProjectKind = ProjectKind {
    name: "PHP",
    manifests: &["composer.json"],
    tools: "php phpunit pest composer",
    endings: &[".php"],
    needs_manifest: true,
    environment,
    suite,
    suites_for,
    migration: |project| tool_command(project, MIGRATIONS),
    ..ProjectKind::NONE
};

fn environment(project: &dyn ProjectView, needs: &mut ProjectNeeds) -> BTreeMap<String, String> {
    if !project.join("vendor").is_dir() {
        needs.lacks.push("there is no vendor: run `composer install`".to_owned());
    }
    needs
        .machine_paths
        .extend(SETTINGS.into_iter().filter(|path| Path::new(path).exists()).map(str::to_owned));
    interpreter("php", "include/php", "php-cli", needs)
}

fn with_report(command: &str) -> ProjectSuite {
    ProjectSuite {
        keys: KEYS.to_owned(),
        ..ProjectSuite::new(format!("{command} --log-junit /tmp/junit.xml"))
    }
}

fn suite(project: &dyn ProjectView, files: &[ProjectFile]) -> Option<ProjectSuite> {
    let first = files.iter().find(|file| file.path.ends_with("Test.php"))?;
    let is_global = project.join("vendor").is_dir() && !project.join("vendor/bin/phpunit").exists();
    let mut command = if is_global { "phpunit" } else { "php vendor/bin/phpunit" }.to_owned();
    if !names_in(project).iter().any(|name| name.starts_with("phpunit.")) {
        command +=
            &format!(" {}", project.shell_word(first.path.split_once('/').map_or(".", |(top, _)| top)));
    }
    Some(with_report(&command))
}

fn suites_for(project: &dyn ProjectView, files: &[ProjectFile], command: &str) -> Vec<ProjectSuite> {
    if mentions(command, "phpunit|pest|artisan test") {
        return vec![with_report(command)];
    }
    // A script of Composer or `make` does not pass the selection of a test on.
    [ProjectSuite::new(command)].into_iter().chain(suite(project, files)).collect()
}
