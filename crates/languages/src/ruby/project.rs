//! What `seedfast init` detects in a project of Ruby.

use crate::projects::{
    ProjectFile, ProjectKind, ProjectNeeds, ProjectSuite, ProjectView, interpreter, names_in, pattern,
    tool_command,
};
use std::collections::BTreeMap;

/// The file by which each tool for migrations is recognised, and its command.
const MIGRATIONS: &[(&str, &str)] = &[("db/schema.rb", "bundle exec rake db:schema:load")];

pub(super) const KIND: ProjectKind = ProjectKind {
    name: "Ruby",
    manifests: &["Gemfile"],
    tools: "bundle ruby rspec rake rails",
    endings: &[".rb"],
    needs_manifest: true,
    environment,
    suite,
    suites_for,
    migration: |project| tool_command(project, MIGRATIONS),
    ..ProjectKind::NONE
};

fn environment(project: &dyn ProjectView, needs: &mut ProjectNeeds) -> BTreeMap<String, String> {
    if !project.join("vendor/bundle").is_dir() {
        let command = "bundle config set --local path vendor/bundle && bundle install";
        needs.lacks.push(format!(
            "nodes see only the gems of the system and of the project: if any are elsewhere, run `{command}`"
        ));
    }
    let mut variables = interpreter("ruby", "lib/ruby", "ruby", needs);
    variables.insert("RAILS_ENV".to_owned(), "test".to_owned());
    variables
}

fn suite(project: &dyn ProjectView, files: &[ProjectFile]) -> Option<ProjectSuite> {
    files.iter().find(|file| file.is_test())?;
    let (gem, command, keys) = if names_in(&project.join("spec")).is_empty() {
        (
            "minitest-junit",
            // Minitest would read a name with two slashes as a pattern.
            "bundle exec ruby -Ilib -Itest -e 'ARGV[2] &&= \"/^#{Regexp.escape ARGV[2]}$/\"; \
             Dir[\"./test/**/{test_*,*_test}.rb\"].each { require _1 }' -- --junit",
            "junit = \"report.xml\"\nselect = [\"--name\", \"{class}#{test}\"]\n",
        )
    } else {
        (
            "rspec_junit_formatter",
            "bundle exec rspec --format RspecJunitFormatter --out junit.xml",
            "junit = \"junit.xml\"\nselect = \"--example {test}\"\n",
        )
    };
    let has_gem = ["Gemfile", "Gemfile.lock"].iter().any(|name| project.text(name).contains(gem));
    let lack = (!has_gem)
        .then(|| format!("the verdicts are read from JUnit XML: run `bundle add {gem} --group test`"));
    Some(ProjectSuite { keys: keys.to_owned(), lack, ..ProjectSuite::new(command) })
}

/// Lets RSpec and Rails write JUnit XML. Rake passes no arguments on, so the runner itself takes its place.
fn suites_for(project: &dyn ProjectView, files: &[ProjectFile], command: &str) -> Vec<ProjectSuite> {
    let Some(mut suite) = suite(project, files) else { return vec![ProjectSuite::new(command)] };
    match suite.command.strip_prefix("bundle exec rspec") {
        Some(options) if command.contains("rspec") => suite.command = format!("{command}{options}"),
        None if command.contains("rails test") || command.ends_with(".rb") => {
            suite.command = format!("{command} --junit")
        }
        _ if command.contains("rake") => {
            let variables = pattern!(r"^(\w+=('[^']*'|\S*) )*").find(command);
            suite.command.insert_str(0, variables.map_or("", |found| found.as_str()));
        }
        _ => return vec![ProjectSuite::new(command), suite],
    }
    vec![suite]
}
