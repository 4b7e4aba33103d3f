//! Finds the regressions that a campaign tries.
//!
//! A program keeps regressions in the directory of their scenario, and a test in its own. Each also tries those of the other,
//! because CI may run only one of them. Tests do not share theirs, since they often vary a scenario without renaming it.

use crate::base::files;
use crate::base::user_error::UserError;
use crate::store::regression::{self, DIRECTORY, Regression};
use crate::store::scenario_files;
use seedfast_sim::Scenario;
use seedfast_sim::sorting::SharedSort;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// The directories with the regressions of one scenario.
pub(crate) struct RegressionDirectories {
    /// The one into which `keep` writes.
    own: PathBuf,
    /// Those of which only the files that name the scenario count.
    others: Vec<PathBuf>,
    /// Whether `others` may belong to any scenario, so that a file which cannot be read need not concern this one.
    may_be_unrelated: bool,
}

impl RegressionDirectories {
    /// Returns those of a program: the scenario's, and those of the tests beside it.
    pub(crate) fn of_program(scenario: &dyn Scenario) -> Self {
        let own = regression::directory_of(scenario.name());
        if scenario_files::stem(scenario.name()).is_some() {
            return RegressionDirectories { own, others: Vec::new(), may_be_unrelated: false };
        }
        let entries = Path::new(DIRECTORY).read_dir().into_iter().flatten().flatten();
        let mut others: Vec<PathBuf> =
            entries.map(|entry| entry.path()).filter(|path| path.is_dir() && *path != own).collect();
        others.shared_sort();
        RegressionDirectories { own, others, may_be_unrelated: true }
    }

    /// Returns those of a test: its `own`, and the scenario's in its package or in a workspace around that.
    pub(crate) fn of_test(scenario: &dyn Scenario, own: &Path) -> Self {
        let roots = own.ancestors().filter(|directory| directory.join("Cargo.toml").exists());
        let others = roots.map(|root| root.join(regression::directory_of(scenario.name())));
        RegressionDirectories {
            own: own.to_owned(),
            others: others.filter(|path| path != own).collect(),
            may_be_unrelated: false,
        }
    }

    /// Reads the regressions. One that was kept in two directories is returned once. `skip` gets what cannot be read in
    /// a directory that may be unrelated.
    pub(crate) fn read(
        &self,
        scenario: &dyn Scenario,
        skip: &mut dyn FnMut(UserError),
    ) -> Result<Vec<(PathBuf, Regression)>, UserError> {
        let own = visible_files(&self.own)?;
        // A bundle here was meant to be tried. In another directory, it may only be stored.
        if let Some(bundle) = own.iter().find(|path| path.extension().unwrap_or_default() == "repro") {
            return Err(UserError::new(format!(
                "{}: a bundle is no regression; convert it with `keep`, and remove it from here",
                bundle.display()
            )));
        }
        let mut all = Regression::read_all(own)?;
        let mut tolerate = |error| {
            if !self.may_be_unrelated {
                return Err(error);
            }
            skip(error);
            Ok(())
        };
        for directory in &self.others {
            let mut shared = Vec::new();
            for file in visible_files(directory).or_else(|error| tolerate(error).map(|()| Vec::new()))? {
                match Regression::read_all(vec![file]) {
                    Ok(read) => shared.extend(read),
                    Err(error) => tolerate(error)?,
                }
            }
            shared.retain(|(path, regression)| {
                regression.names(scenario)
                    && all.iter().all(|(other, _)| other.file_name() != path.file_name())
            });
            all.extend(shared);
        }
        Ok(all)
    }

    /// Whether this campaign would have kept a file where it is.
    pub(crate) fn owns(&self, file: &Path) -> bool {
        file.parent() == Some(&self.own)
    }
}

/// Lists a directory without its hidden files, in the order of their names. A missing directory is empty.
fn visible_files(directory: &Path) -> Result<Vec<PathBuf>, UserError> {
    let mut paths: Vec<PathBuf> = match directory.read_dir() {
        Ok(entries) => entries.flatten().map(|entry| entry.path()).collect(),
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        Err(error) => {
            let why = files::plain(&error);
            return Err(UserError::new(format!("cannot list {}: {why}", directory.display())));
        }
    };
    paths.retain(|path| !path.file_name().unwrap_or_default().to_string_lossy().starts_with('.'));
    paths.shared_sort();
    Ok(paths)
}
