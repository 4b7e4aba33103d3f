//! Java, and the other languages of the JVM.

mod errors;

use crate::Language;
use crate::frames::{FrameOwner, LibraryPaths};
use crate::text::begins_with_any;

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
    ..Language::NONE
};

fn is_standard(function: &str, path: &str) -> bool {
    (path.is_empty() || [".java", ".kt", ".scala"].iter().any(|end| path.ends_with(end)))
        && begins_with_any(function, "java. javax. jdk. sun. com.sun. kotlin. scala.")
}
