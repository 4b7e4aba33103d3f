//! The configuration of an image, with Docker's additions.

use super::stream::ContentDigest;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use std::collections::BTreeMap;
use std::io;

/// How a container of an image starts. Tools write `null` or an empty value for what is not set.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct ImageConfig {
    /// `USER[:GROUP]`, as names or numbers.
    pub user: Option<String>,
    /// The variables, as `NAME=value`.
    pub env: Option<Vec<String>>,
    /// The words before the command.
    pub entrypoint: Option<Vec<String>>,
    /// The default command.
    pub cmd: Option<Vec<String>>,
    /// The working directory.
    pub working_dir: Option<String>,
    /// The name or the number of the signal that stops it.
    pub stop_signal: Option<String>,
    /// The command that shows whether it is healthy.
    pub healthcheck: Option<ImageHealthCheck>,
    /// The words before a health check that is a text.
    pub shell: Option<Vec<String>>,
    /// The keys are directories that have to exist.
    pub volumes: Option<BTreeMap<String, IgnoredAny>>,
}

/// Docker's `HEALTHCHECK`. Times are in nanoseconds, and 0 stands for the default.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct ImageHealthCheck {
    /// `NONE`, `CMD` with words, or `CMD-SHELL` with a text.
    pub test: Option<Vec<String>>,
    /// The time between two checks.
    pub interval: u64,
    /// The time after which a check has failed.
    pub timeout: u64,
    /// The time after the start in which failures do not count.
    pub start_period: u64,
    /// The time between two checks in that period.
    pub start_interval: u64,
    /// The number of consecutive failures that make a container unhealthy.
    pub retries: u32,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct ConfigDocument {
    pub(super) architecture: String,
    pub(super) os: String,
    pub(super) variant: Option<String>,
    pub(super) config: Option<ImageConfig>,
    rootfs: LayerDigests,
}

#[derive(Default, Deserialize)]
struct LayerDigests {
    diff_ids: Option<Vec<String>>,
}

impl ConfigDocument {
    /// Returns the digests of the uncompressed layers, the lowest first.
    pub(super) fn layers(&self) -> io::Result<Vec<ContentDigest>> {
        self.rootfs.diff_ids.iter().flatten().map(|digest| ContentDigest::parse(digest)).collect()
    }
}

pub(super) fn parse<T: DeserializeOwned>(bytes: &[u8], member: &str) -> io::Result<T> {
    serde_json::from_slice(bytes).map_err(|why| super::damaged(format_args!("{member} is not valid ({why})")))
}
