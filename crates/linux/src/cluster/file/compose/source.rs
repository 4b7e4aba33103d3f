//! The files of a Compose project, on the disk or in a bundle.

use crate::cluster::file::secrets::{conceal_env_file, conceal_secret};
use crate::cluster::file::source::ScenarioSource;
use seedfast_campaign::{decode, decode_allowing_latin_1};
use seedfast_containers::compose::{ComposeFiles, join_path};
use std::path::Path;

pub(super) struct ProjectSource<'a>(pub(super) &'a mut ScenarioSource);

/// Returns a path without `~`, and relative to the cluster file if it lies below that, as one with `$PWD` does.
pub(super) fn portable(path: &str, source: &ScenarioSource) -> String {
    let path = Path::new(path);
    match (path.strip_prefix("~"), path.strip_prefix(source.directory())) {
        (Ok(below), _) => std::env::home_dir().unwrap_or_default().join(below).display().to_string(),
        (_, below) => join_path(".", &below.unwrap_or(path).to_string_lossy()),
    }
}

impl ComposeFiles for ProjectSource<'_> {
    fn exists(&self, path: &str) -> bool {
        self.0.has_file(&portable(path, self.0))
    }

    fn has_path(&self, path: &str) -> bool {
        // A replay does not need the secrets that its run has not read.
        self.0.is_bundle() || self.0.directory().join(portable(path, self.0)).exists()
    }

    fn project_path(&self, path: &str) -> String {
        portable(path, self.0)
    }

    fn text(&mut self, path: &str) -> Result<String, String> {
        let path = portable(path, self.0);
        decode(&self.0.read(&path)?).map_err(|why| why.to_string())
    }

    fn private_text(&mut self, path: &str) -> Result<String, String> {
        let path = portable(path, self.0);
        self.0.conceal_file(&path);
        decode_allowing_latin_1(&self.0.read(&path)?).map_err(|why| why.to_string())
    }

    fn conceal(&mut self, name: &str, value: &str) {
        self.0.conceal(Some(name), value);
    }

    fn declare_secret(&mut self, path: &str) {
        conceal_secret(&portable(path, self.0), self.0);
    }

    fn declare_env_file(&mut self, path: &str) {
        conceal_env_file(&portable(path, self.0), self.0);
    }

    fn declare_service(&mut self, name: &str) {
        self.0.add_name(name);
    }

    fn variable(&mut self, name: &str) -> Option<String> {
        // A campaign must not depend on the directory in which it is started.
        if name == "PWD" { Some(self.0.directory().display().to_string()) } else { self.0.variable(name) }
    }

    fn directory_name(&mut self, path: &str) -> String {
        let whole = join_path(&self.0.directory().to_string_lossy(), path);
        self.0.answer("project", Vec::from_iter(whole.rsplit('/').next().map(str::to_owned))).concat()
    }
}
