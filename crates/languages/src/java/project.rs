//! What `seedfast init` detects in a project of Maven.

use crate::projects::{
    ProjectFile, ProjectKind, ProjectNeeds, ProjectSuite, ProjectView, any_test, interpreter, lack_of,
    names_in, pattern,
};
use std::collections::BTreeMap;
use std::env;
use std::path::Path;

pub(super) const KIND: ProjectKind = ProjectKind {
    name: "Maven",
    manifests: &["pom.xml"],
    tools: "mvn mvnw",
    endings: &[".java", ".kt"],
    needs_manifest: true,
    environment,
    suite,
    suites_for,
    ..ProjectKind::NONE
};

fn environment(project: &dyn ProjectView, needs: &mut ProjectNeeds) -> BTreeMap<String, String> {
    needs.lacks.extend(lack_of("mvn", "maven"));
    // Debian's Maven needs this directory. The `settings.xml` beside it may have passwords, and stays hidden.
    const LOGGING: &str = "/etc/maven/logging";
    needs.machine_paths.extend(Path::new(LOGGING).is_dir().then(|| LOGGING.to_owned()));
    let has_reports = |module: &str| project.join(module).join("target/surefire-reports").is_dir();
    if !has_reports("") && !names_in(project).iter().any(|name| has_reports(name)) {
        needs
            .lacks
            .push("nodes neither compile nor download: run `mvn test` once, even if tests fail".to_owned());
    }
    let repository = env::home_dir().unwrap_or_default().join(".m2/repository").display().to_string();
    let mut variables = interpreter("java", "lib/jvm.cfg", "default-jdk", needs);
    variables
        .insert("MAVEN_OPTS".to_owned(), format!("-Dmaven.repo.local={repository} -XX:TieredStopAtLevel=1"));
    needs.machine_paths.push(repository);
    variables
}

fn suite(project: &dyn ProjectView, files: &[ProjectFile]) -> Option<ProjectSuite> {
    let top = project.text("pom.xml");
    let modules = String::from_iter(
        names_in(project).iter().map(|name| project.read(&project.join(name).join("pom.xml"))),
    );
    let mut command = "mvn --offline -B -q".to_owned();
    // A second JVM is slow, but only that gets these flags.
    if !top.contains("argLine") && !modules.contains("argLine") {
        command += " -DforkCount=0";
    }
    let keys = if top.contains("<module>") {
        // Modules find each other only in the phase `compile`, and most of them lack the selected test.
        command += " -Dmaven.main.skip -Dmaven.resources.skip -Dmaven.test.failure.ignore -DfailIfNoTests=false \
                    -Dsurefire.failIfNoSpecifiedTests=false compile";
        "junit = \"*/target/surefire-reports/TEST-*.xml\"\nselect = [\"-Dtest={class}#{method}\"]\n"
    } else {
        "junit = \"target/surefire-reports/TEST-*.xml\"\nselect = [\"-Dtest={class}#{method}\"]\n"
    };
    any_test(files, "@Test|@ParameterizedTest")
        .then(|| ProjectSuite { keys: keys.to_owned(), ..ProjectSuite::new(command + " surefire:test") })
}

/// Keeps the options of a call of Maven. Its phases would compile and download in each run.
fn suites_for(project: &dyn ProjectView, files: &[ProjectFile], command: &str) -> Vec<ProjectSuite> {
    let call = pattern!(r"^(.*?)(?:\./mvnw|\bmvn)( .*)").captures(command);
    let Some((call, mut suite)) = call.zip(suite(project, files)) else {
        return vec![ProjectSuite::new(command)];
    };
    let words = pattern!(r"(-P|-pl|-f) +\S+|\S+").find_iter(&call[2]).map(|word| word.as_str());
    let is_kept = |word: &&str| !["clean", "compile", "test", "package", "verify", "install"].contains(word);
    let options: Vec<_> = [""].into_iter().chain(words.filter(is_kept)).collect();
    suite.command = format!("{}{}{}", &call[1], suite.command, options.join(" "));
    vec![suite]
}
