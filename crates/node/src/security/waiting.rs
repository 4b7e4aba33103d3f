//! The first load of the credentials. At boot, an agent may not have written them yet, and the clock may not be set.
//!
//! | the files | the node |
//! |---|---|
//! | are missing, empty, or end within a PEM section | waits |
//! | have a certificate that is not valid yet, or has expired | waits |
//! | do not fit each other, after such a certificate | waits, because a renewal replaces one file after the other |
//! | are wrong otherwise, and no longer change | exits with 2 |

use super::{Credentials, FilesAsRead, Secrets, SecurityOptions};
use crate::access::{CredentialError, CredentialFault};
use crate::exit_error::ExitError;
use crate::file_writer::FileWriter;
use crate::history::seconds_now;
use crate::listeners::{BOOT_RETRY_DELAY, WARNINGS};
use seedfast_boundary::Duration;
use seedfast_runtime::runtime::Runtime;
use seedfast_runtime_real::RealRuntime;
use tracing::warn;

/// The time for which files have to stay the same before they count as complete: half of a password would be a valid one.
const SETTLE_TIME: Duration = Duration::from_secs(1);

impl SecurityOptions {
    /// Loads the files as soon as they can be used, and from then on whenever they change. It logs why it has to wait.
    ///
    /// # Errors
    /// A file is wrong, or still cannot be used after `patience`.
    pub(crate) async fn load_when_possible(
        &self,
        runtime: &RealRuntime,
        files: &FileWriter,
        patience: Option<Duration>,
    ) -> Result<Credentials, ExitError> {
        // The node can be stopped while a file system hangs.
        let read = || {
            let options = self.clone();
            files.run(move || options.contents())
        };
        let mut contents = read().await;
        let mut loaded = self.load_for_start(&contents);
        let began = runtime.now().monotonic;
        let mut changed = began;
        let mut next_warning = began + BOOT_RETRY_DELAY.times(2);
        let mut is_renewing = false;
        let mut is_settled = loaded.is_ok();
        loop {
            let now = runtime.now().monotonic;
            let is_overdue = patience.is_some_and(|patience| now >= began + patience);
            match loaded {
                Ok(secrets) if is_settled || is_overdue => return self.watch(contents, secrets),
                Ok(_) => {}
                Err(why) => {
                    is_renewing |=
                        matches!(why.fault, CredentialFault::NotYetValid | CredentialFault::Expired);
                    match self.final_error(&why, is_renewing) {
                        Some(error) if is_settled || is_overdue => return Err(error),
                        Some(_) => {}
                        None if is_overdue => return Err(ExitError::transient(why.sentence)),
                        None if now >= next_warning => {
                            next_warning = now + WARNINGS;
                            warn!("cannot load the credentials yet, and keeps trying: {why}");
                        }
                        None => {}
                    }
                }
            }
            runtime.sleep(now + BOOT_RETRY_DELAY).await;
            let former = std::mem::replace(&mut contents, read().await);
            let now = runtime.now().monotonic;
            if contents != former {
                changed = now;
                next_warning = next_warning.min(now + SETTLE_TIME);
            }
            is_settled = now >= changed + SETTLE_TIME;
            loaded = self.load_for_start(&contents);
        }
    }

    /// Unlike a reload, this also checks the dates for clients. Those must not keep a password from being revoked.
    fn load_for_start(&self, contents: &FilesAsRead) -> Result<Secrets, CredentialError> {
        let secrets = self.load(contents)?;
        secrets.certificates.iter().try_for_each(|dates| dates.check_start(seconds_now()))?;
        Ok(secrets)
    }

    /// Returns the error with which the node exits, unless waiting may help.
    fn final_error(&self, why: &CredentialError, is_renewing: bool) -> Option<ExitError> {
        match why.fault {
            // A launcher supplies new files only for the next start.
            CredentialFault::Incomplete | CredentialFault::Expired if self.credentials_from_launcher => {
                Some(ExitError::transient(&why.sentence))
            }
            CredentialFault::Incomplete | CredentialFault::NotYetValid | CredentialFault::Expired => None,
            CredentialFault::Mismatch if is_renewing => None,
            CredentialFault::Mismatch | CredentialFault::Invalid => Some(ExitError::usage(&why.sentence)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::{Args, Command, FromArgMatches};
    use seedfast_runtime_real::{Options, run};

    #[test]
    fn the_end_of_the_patience_is_an_error_that_a_restart_may_cure() {
        let directory = tempfile::tempdir().unwrap();
        let flag = format!("--password-file={}", directory.path().join("late").display());
        let matches = SecurityOptions::augment_args(Command::new("serve")).get_matches_from(["serve", &flag]);
        let options = SecurityOptions::from_arg_matches(&matches).unwrap();
        let load = move |runtime| async move {
            options.load_when_possible(&runtime, &FileWriter::start(), Some(BOOT_RETRY_DELAY)).await.err()
        };
        let error = run(Options::new(), load).unwrap().unwrap().for_serve();
        assert!(error.is_halt() && error.to_string().contains("late cannot be read"), "{error}");
    }
}
