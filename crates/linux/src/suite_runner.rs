//! The test runners that a suite can have.

/// The program that finds and runs the tests of a [suite](crate::Cluster::suite).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SuiteRunner {
    /// pytest.
    Pytest,
    /// Python's `unittest`, also under Django.
    Unittest,
    /// `go test`, or a binary that it has compiled.
    Go,
    /// Jest.
    Jest,
    /// Vitest.
    Vitest,
    /// `node --test`.
    Node,
    /// `cargo test`, or a binary that it has compiled.
    Cargo,
    /// Any runner that writes [JUnit XML](crate::Cluster::junit_report).
    Junit,
    /// Mocha.
    Mocha,
    /// AVA 4 or later.
    Ava,
    /// tape.
    Tape,
}

#[cfg(has_model)]
impl SuiteRunner {
    /// Returns its name in a cluster file.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Pytest => "pytest",
            Self::Unittest => "unittest",
            Self::Go => "go",
            Self::Jest => "jest",
            Self::Vitest => "vitest",
            Self::Node => "node",
            Self::Cargo => "cargo",
            Self::Junit => "junit",
            Self::Mocha => "mocha",
            Self::Ava => "ava",
            Self::Tape => "tape",
        }
    }
}
