//! What the hooks of a suite send to its driver: lines of the standard output that begin with `[suite]`.
//!
//! The driver responds on the standard input, in lines of JSON: to `ready` with the name of a test, or `null` if the runner
//! is to exit; to a verdict with the seconds after which the test runs again, or not at all.

use crate::frames::script_frame;
use seedfast_sim::{ErrorOrigin, ProgramError, TestEnding};
use serde::{Deserialize, Deserializer};

/// A test that can be selected.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct ListedTest {
    pub name: String,
    /// The number of the program that has to be started for it. Without one, its runner waits for the selection.
    pub program: Option<usize>,
    /// Whether it stands for a file that could not be loaded.
    pub is_unloaded: bool,
    /// Whether its runner is the one that waits at the end of the boot.
    #[serde(skip)]
    pub can_run: bool,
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
    #[serde(rename = "chain", deserialize_with = "read_chain")]
    pub exception: Option<ProgramError>,
    pub origin: ErrorOrigin,
}

/// A function, its path and a line.
type HookFrame = (String, String, usize);

/// Reads an error and then its causes, each as its class and its frames.
fn read_chain<'de, D: Deserializer<'de>>(from: D) -> Result<Option<ProgramError>, D::Error> {
    let mut errors =
        Vec::<(String, Vec<HookFrame>)>::deserialize(from)?.into_iter().map(|(class, frames)| {
            let frames =
                frames.iter().map(|(function, path, line)| script_frame(function, path, *line).1).collect();
            ProgramError { class, frames, ..ProgramError::default() }
        });
    Ok(errors.next().map(|error| ProgramError { causes: errors.collect(), ..error }))
}

pub enum HookMessage<'a> {
    /// The directory in `/proc` through which hooks reach the driver.
    Descriptors(&'a str),
    /// The program with this number runs in this directory.
    Program(usize, &'a str),
    /// The test binary with this number has printed this line of its list.
    Listed(usize, &'a str),
    Test(ListedTest),
    /// The hook cannot drive this version of its runner. The sentence names it, and one that works.
    Unsupported(String),
    /// The runner waits for the selection.
    Ready,
    /// The fixtures are set up. A second such message is more exact than the first.
    Begin,
    /// The fixtures are about to be torn down.
    End,
    Verdict(RunnerVerdict),
    /// An assertion has failed where the runner may not notice it.
    StrayAssertion(ProgramError),
    /// The fixtures are torn down, and the test is about to run again.
    Pause {
        is_clean: bool,
    },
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
            "unsupported" => Self::Unsupported(serde_json::from_str(value).ok()?),
            "ready" => Self::Ready,
            "begin" => Self::Begin,
            "end" => Self::End,
            "verdict" => Self::Verdict(serde_json::from_str(value).unwrap_or_else(|why| RunnerVerdict {
                ending: TestEnding::Crashed,
                error: format!("its verdict cannot be read: {why}"),
                ..RunnerVerdict::default()
            })),
            "stray" => {
                let verdict: RunnerVerdict = serde_json::from_str(value).ok()?;
                Self::StrayAssertion(ProgramError { message: verdict.error, ..verdict.exception? })
            }
            "pause" => Self::Pause { is_clean: value.parse().ok()? },
            "report" => Self::Report,
            "exit" => Self::Exit(value.parse().ok()?),
            _ => return None,
        })
    }
}
