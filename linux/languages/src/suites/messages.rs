//! What the hooks of a suite send to its driver: lines of the standard output that begin with `[suite]`.
//!
//! The driver responds on the standard input, with one line that selects a test.

use seedfast_sim::__private::TestEnding;
use serde::Deserialize;

/// A test that can be selected.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct ListedTest {
    pub name: String,
    /// The number of the program that has to be started for it. Without one, its runner waits for the selection.
    pub program: Option<usize>,
    /// Whether it stands for a file that could not be loaded.
    pub is_unloaded: bool,
}

/// The result of a test, as its runner reports it.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct RunnerVerdict {
    pub ending: TestEnding,
    pub error: String,
    /// The innermost place of the error in the project, as `PATH:LINE`.
    pub line: String,
    /// The source code at that place.
    pub statement: Option<String>,
}

pub enum HookMessage<'a> {
    /// The directory in `/proc` through which hooks reach the driver.
    Descriptors(&'a str),
    /// The program with this number runs in this directory.
    Program(usize, &'a str),
    /// The test binary with this number has printed this line of its list.
    Listed(usize, &'a str),
    Test(ListedTest),
    /// The runner waits for the selection.
    Ready,
    /// The fixtures are set up. A second such message is more exact than the first.
    Begin,
    /// The fixtures are about to be torn down.
    End,
    Verdict(RunnerVerdict),
    /// A file of JUnit XML follows.
    Report,
    /// The command or the selected program has ended with this status.
    Exit(i32),
}

impl<'a> HookMessage<'a> {
    pub fn parse(line: &'a str) -> Option<Self> {
        let message = line.strip_prefix("[suite] ")?;
        let (word, value) = message.split_once(' ').unwrap_or((message, ""));
        let (number, rest) = value.split_once(' ').unwrap_or((value, ""));
        Some(match word {
            "descriptors" => Self::Descriptors(value),
            "program" => Self::Program(number.parse().ok()?, rest),
            "listed" => Self::Listed(number.parse().ok()?, rest),
            "test" => Self::Test(serde_json::from_str(value).ok()?),
            "ready" => Self::Ready,
            "begin" => Self::Begin,
            "end" => Self::End,
            "verdict" => Self::Verdict(serde_json::from_str(value).unwrap_or_else(|why| RunnerVerdict {
                ending: TestEnding::Crashed,
                error: format!("its verdict cannot be read: {why}"),
                ..RunnerVerdict::default()
            })),
            "report" => Self::Report,
            "exit" => Self::Exit(value.parse().ok()?),
            _ => return None,
        })
    }
}
