//! Reads a Compose project as `docker compose config` does. All input comes through [`ComposeFiles`].
//!
//! `yaml` parses a file, `variables` interpolates it, `long_form` gives each key one spelling, `project` merges the files,
//! `keys` refuses what cannot be simulated, and `service` and `mounts` convert the rest. `problems` collects the refusals.
//!
//! # Keys
//!
//! Interpolation from the shell and `.env`, anchors, `include`, `extends`, `!reset` and `!override` follow the Compose
//! specification. `$PWD` is the directory of the cluster file. An unknown key is an error.
//!
//! | | keys of a service |
//! |---|---|
//! | honoured | `image`, `build` (only to name the image `PROJECT-SERVICE`, or podman's `PROJECT_SERVICE`), `command`, `entrypoint`, `environment`, `env_file`, `user`, `group_add`, `init`, `working_dir`, `profiles`, `depends_on`, `healthcheck`, `restart`, `stop_signal`, `stop_grace_period`, `scale`, `deploy.replicas`, `deploy.restart_policy`, `volumes`, `volumes_from`, `read_only`, `tmpfs`, `secrets`, `configs`, `hostname`, `domainname`, `container_name`, `links`, `extra_hosts`, the `aliases` of `networks` |
//! | refused, with the line number | another `platform` or `runtime`, `privileged`, a `cap_add` such as `NET_ADMIN`, `devices`, `gpus`, shared namespaces, `network_mode: none`, fixed addresses, hooks, `external_links`, `provider`, `models`, `use_api_socket`, external secrets, mounts of sockets, images and devices |
//! | ignored, which a run reports | all others, such as `ports`, `labels`, `logging`, `tty`, `sysctls` and limits of resources |
//!
//! If a service has no health check, `warm_up` is 10 s by default. `strict_loopback` is on unless a service has
//! `network_mode: host`. As under Docker, a service without `restart` stays down once it has exited by itself.
//!
//! # Differences from Compose
//!
//! - Volumes are new in each run, even external ones.
//! - A bind mount never changes your machine. Its files and all secrets belong to the service's user, and all users can
//!   read them.
//! - Seedfast leaves an unquoted date as it is, reads the default in `${A:-{x}}` as `{x}`, and lets the `env_file` of
//!   an included project use that project's `.env`.

mod keys;
mod long_form;
mod mounts;
pub(crate) mod outline;
mod problems;
mod project;
mod service;
mod variables;
mod words;
mod yaml;

pub use long_form::join_path;
pub use mounts::{ServiceMount, ServiceMountSource};
pub use problems::{ComposeProblem, ServiceOmission, omissions};
pub use project::{examine, load, named_files};
pub use service::{ComposeService, ServiceHealthCheck, ServiceLifecycle, ServiceNames, ServiceProcess};
pub use variables::values_of_env_file;

use std::collections::BTreeSet;
use std::fmt;
use std::rc::Rc;

/// The files and variables of a project. A path is absolute, or relative as those in [`ComposeRequest`] are.
pub trait ComposeFiles {
    /// Whether there is a file at this path.
    fn exists(&self, path: &str) -> bool;

    /// Whether there is a file or a directory at a path that a service mounts.
    fn has_path(&self, _path: &str) -> bool {
        true
    }

    /// Returns a path relative to the project if it lies below that, as one with `$PWD` does.
    fn project_path(&self, path: &str) -> String {
        path.to_owned()
    }

    /// Reads a text, with `\n` as its line break.
    fn text(&mut self, path: &str) -> Result<String, String>;

    /// Reads a file of variables, which must not be stored.
    fn private_text(&mut self, path: &str) -> Result<String, String>;

    /// Receives each variable that such a file defines.
    fn conceal(&mut self, name: &str, value: &str);

    /// Receives the path of each secret that any file declares, whether a service uses it or not.
    fn declare_secret(&mut self, _path: &str) {}

    /// Receives the path of each `env_file` in the same way.
    fn declare_env_file(&mut self, _path: &str) {}

    /// Receives the name of each service, before an error can mention it.
    fn declare_service(&mut self, _name: &str) {}

    /// Returns a variable of the user's shell.
    fn variable(&mut self, name: &str) -> Option<String>;

    /// Returns the last component of a directory's absolute path.
    fn directory_name(&mut self, path: &str) -> String;
}

/// What the command line of Compose would select, and what to leave out.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct ComposeRequest {
    /// The files, each of which overrides those before it.
    pub files: Vec<String>,
    /// Whether a file with a default name is followed by its override file, as without `--file`.
    pub finds_override: bool,
    /// The files that take the place of `.env`.
    pub env_files: Vec<String>,
    /// The active profiles.
    pub profiles: Vec<String>,
    /// The name of the project.
    pub name: Option<String>,
    /// The services to leave out.
    pub without: Vec<String>,
    /// The keys to pass over instead of refusing them.
    pub ignored_keys: Vec<String>,
    /// What to leave out of single services.
    pub omissions: Vec<ServiceOmission>,
}

/// What `docker compose up` would start.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct ComposeProject {
    /// The services, in the order of the files.
    pub services: Vec<ComposeService>,
    /// The keys of those services that have no effect in a simulation.
    pub irrelevant_keys: BTreeSet<String>,
    /// The variables that were replaced by nothing, because they have neither a value nor a default.
    pub unset_variables: BTreeSet<String>,
    /// What keeps it from being simulated. A service that is invalid is missing from `services`.
    pub problems: Vec<ComposeProblem>,
}

/// A line of a file. The default stands for the request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ComposePlace {
    file: Rc<str>,
    line: usize,
}

impl ComposePlace {
    /// Returns the path of its file.
    pub fn file(&self) -> &str {
        &self.file
    }

    /// Returns an error at this place.
    pub fn error(&self, what: impl Into<String>) -> ComposeError {
        ComposeError { place: self.clone(), what: what.into() }
    }
}

/// Why a project cannot be read or simulated.
#[derive(Debug)]
#[non_exhaustive]
pub struct ComposeError {
    /// Where the cause is.
    pub place: ComposePlace,
    /// The cause and its remedy.
    pub what: String,
}

impl fmt::Display for ComposeError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.place {
            ComposePlace { line: 0, .. } => out.write_str(&self.what),
            ComposePlace { file, line } => write!(out, "{file}, line {line}: {}", self.what),
        }
    }
}

impl std::error::Error for ComposeError {}

type ComposeResult<T> = Result<T, ComposeError>;
