//! Matches the known lines in which 0.1.4 took a frame of a Java library for the user's.

/// The packages whose frames are no part of a kind since 0.1.5.
const LIBRARIES: &str = "jakarta. junit. org.assertj. org.gradle. org.hamcrest. org.junit. org.mariadb. org.sqlite. \
    org.testng. com.fasterxml. io.grpc. io.lettuce.";

/// Whether `pattern` is such a line, and a kind has its error and its remaining frames.
pub(super) fn covers(pattern: &str, kind: &str) -> bool {
    let line = pattern.strip_prefix('^').and_then(|line| line.strip_suffix('$'));
    let Some((error, frames)) = line.and_then(|line| line.rsplit_once(" at ")) else { return false };
    let is_of_library = |function: &&str| LIBRARIES.split(' ').any(|package| function.starts_with(package));
    let (dropped, own): (Vec<_>, Vec<_>) = functions(frames).partition(is_of_library);
    // Without an exception or a function of the user, the rest would cover every hang of its program.
    let is_specific = !own.is_empty() || error.contains("Error") || error.contains("Exception");
    let present = kind.strip_prefix(error).filter(|rest| rest.is_empty() || rest.starts_with(" at "));
    let has_own = |frames: &str| own.iter().all(|wanted| functions(frames).any(|one| one == *wanted));
    !dropped.is_empty() && is_specific && present.is_some_and(has_own)
}

fn functions(frames: &str) -> impl Iterator<Item = &str> {
    frames.split([' ', ',']).filter(|word| !["", "<"].contains(word))
}
