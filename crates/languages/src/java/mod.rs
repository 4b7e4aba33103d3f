//! Java, and the other languages of the JVM.

mod dump;
mod errors;
mod options;
#[cfg(feature = "projects")]
mod project;

use crate::Language;
use crate::frames::{FrameOwner, LibraryPaths};
use crate::runtimes::{CodeKind, RuntimeHooks};
use crate::starts::StartHooks;
use crate::suites::TestRunners;
use crate::suites::results::{RunnerResults, TestCounts, number_after};
use crate::text::begins_with_any;

const LIBRARY: &str = "libjvm.so";
/// The packages of common libraries. A frame has no path that would show whose it is.
const DEPENDENCIES: &str = "jakarta. junit. org.apache. org.assertj. org.eclipse. org.gradle. org.hamcrest. org.hibernate. \
    org.junit. org.mariadb. org.postgresql. org.springframework. org.sqlite. org.testng. com.fasterxml. com.google. \
    com.mysql. com.zaxxer. io.grpc. io.lettuce. io.netty. redis.clients.";

pub(crate) const LANGUAGE: Language = Language {
    errors: errors::FORMAT,
    libraries: LibraryPaths {
        dependency_functions: DEPENDENCIES,
        is_standard,
        of_object: |name| name.starts_with("libjvm").then_some(FrameOwner::Dependency),
        ..LibraryPaths::NONE
    },
    tests: TestRunners { summary, ..TestRunners::NONE },
    start: StartHooks {
        options: options::default_options,
        cache_directories: "hsperfdata_",
        ..StartHooks::NONE
    },
    runtime: RuntimeHooks {
        dump: Some(dump::DUMP),
        code_kind: |name, _| (name == LIBRARY).then_some(CodeKind::Generator),
        ..RuntimeHooks::NONE
    },
    #[cfg(feature = "projects")]
    project: Some(project::KIND),
};

fn is_standard(function: &str, path: &str) -> bool {
    (path.is_empty() || [".java", ".kt", ".scala"].iter().any(|end| path.ends_with(end)))
        && begins_with_any(function, "java. javax. jdk. sun. com.sun. kotlin. scala.")
}

fn summary(_: &mut RunnerResults, line: &str) -> Option<TestCounts> {
    let begins = |texts: &[&str]| texts.iter().any(|text| line.starts_with(text));
    if !begins(&["Tests run: ", "[INFO] Tests run: ", "[WARNING] Tests run: ", "[ERROR] Tests run: "]) {
        return begins(&["[INFO] No tests to run.", "[INFO] Tests are skipped.", "OK (0 tests)"])
            .then_some((0, 0));
    }
    let after = |marker| number_after(line, marker).unwrap_or(0);
    let failed = after("Failures: ").saturating_add(after("Errors: "));
    let passed = after("run: ").saturating_sub(failed).saturating_sub(after("Skipped: "));
    // Maven also prints such a line for each class, with its name after its time.
    let is_of_class = line.contains(" in ") || line.contains(" sec");
    (!is_of_class).then_some((passed, failed))
}
