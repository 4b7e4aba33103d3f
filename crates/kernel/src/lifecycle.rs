//! The settings for when a program counts as ready, and when it is restarted. They follow the Compose specification.

use std::str::FromStr;
use std::time::Duration;

/// A command that runs on a server's node until it succeeds, which shows that the server is ready.
#[derive(Clone, Debug)]
#[must_use]
#[cfg_attr(not(has_model), allow(dead_code, reason = "only the model runs it"))]
pub struct HealthCheck {
    pub(crate) command: Vec<String>,
    pub(crate) interval: Duration,
    pub(crate) timeout: Duration,
    pub(crate) retries: u32,
    pub(crate) start_period: Duration,
    pub(crate) start_interval: Option<Duration>,
}

impl HealthCheck {
    /// Creates a check that is attempted every 100 ms, with a timeout of 30 s and no limit of attempts.
    ///
    /// # Panics
    /// If the command is empty.
    #[track_caller]
    pub fn new(command: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let command: Vec<String> = command.into_iter().map(Into::into).collect();
        assert!(!command.is_empty(), "a command begins with its program");
        HealthCheck {
            command,
            interval: Duration::from_millis(100),
            timeout: Duration::from_secs(30),
            retries: u32::MAX,
            start_period: Duration::ZERO,
            start_interval: None,
        }
    }

    /// Like [`new`](Self::new), with Docker's defaults: three attempts 30 s apart, and 5 s within a start period.
    #[track_caller]
    pub fn docker(command: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self::new(command).interval(Duration::from_secs(30)).retries(3).start_interval(Duration::from_secs(5))
    }

    /// Replaces the command, and keeps the times.
    ///
    /// # Panics
    /// If the command is empty.
    #[track_caller]
    pub fn with_command(self, command: impl IntoIterator<Item = impl Into<String>>) -> Self {
        HealthCheck { command: Self::new(command).command, ..self }
    }

    /// Sets the time from the start of the server, or from the end of an attempt, to the next attempt.
    pub fn interval(self, interval: Duration) -> Self {
        HealthCheck { interval, ..self }
    }

    /// Sets the time after which an attempt is killed and has failed.
    pub fn timeout(self, timeout: Duration) -> Self {
        HealthCheck { timeout, ..self }
    }

    /// Sets the number of failed attempts at which a boot without faults has failed. As in Docker, the check of a
    /// container goes on unless another server waits for it to be ready.
    pub fn retries(self, retries: u32) -> Self {
        HealthCheck { retries, ..self }
    }

    /// Sets the time after the start of the server in which failed attempts do not count.
    pub fn start_period(self, start_period: Duration) -> Self {
        HealthCheck { start_period, ..self }
    }

    /// Sets another interval for the start period.
    pub fn start_interval(self, interval: Duration) -> Self {
        HealthCheck { start_interval: Some(interval), ..self }
    }
}

/// Whether a server that ends by itself is restarted. One that a fault has ended always is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RestartPolicy {
    /// It stays down.
    Never,
    /// It is restarted, also after the status 0.
    Always,
    /// It is restarted after a failure.
    OnFailure,
    /// It is restarted after this number of failures, and stays down after the next.
    OnFailureAtMost(u32),
}

impl FromStr for RestartPolicy {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let name = text.to_lowercase().replace('_', "-");
        match (name.as_str(), name.strip_prefix("on-failure:").map(str::parse)) {
            ("no" | "never" | "false", _) => Ok(Self::Never),
            ("always" | "unless-stopped", _) => Ok(Self::Always),
            ("on-failure", _) | (_, Some(Ok(0))) => Ok(Self::OnFailure),
            (_, Some(Ok(most))) => Ok(Self::OnFailureAtMost(most)),
            _ => Err(format!(
                "`{text}` is no restart policy; write no, always, unless-stopped, on-failure or on-failure:3"
            )),
        }
    }
}
