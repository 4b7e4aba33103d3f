//! How a new crate and its workflow find Seedfast, which is in no registry.

use crate::NewCrateError;
use crate::surroundings::parse_manifest;
use crate::text::quoted;
use std::path::{Path, PathBuf};
use std::process::Command;

const VERSION: &str = env!("CARGO_PKG_VERSION");

#[derive(Default)]
pub(crate) struct SeedfastDependency {
    /// The keys of the dependency in the manifest.
    pub(crate) keys: String,
    /// The step of the workflow that makes them valid on a runner, if they need one.
    pub(crate) fetch_step: String,
    /// The versions with which Seedfast is tested. Cargo removes those that the crate does not need.
    pub(crate) lock_file: Option<String>,
    /// Where the manual of that version is.
    pub(crate) manual: String,
    pub(crate) advice: String,
}

impl SeedfastDependency {
    pub(crate) fn of_git(url: &str, commit: Option<&str>) -> Result<Self, NewCrateError> {
        let has_scheme =
            url.split_once("://").is_some_and(|(scheme, rest)| !scheme.is_empty() && !rest.is_empty());
        if !has_scheme || url.contains(char::is_whitespace) {
            return Err(NewCrateError(
                "--git needs a URL that cargo reads: begin it with https://, ssh:// or file://".to_owned(),
            ));
        }
        let revision = revision_of(commit);
        Ok(SeedfastDependency {
            keys: format!("git = {}, rev = {}", quoted(url), quoted(&revision)),
            manual: format!(
                "`docs/` of cargo's checkout of revision {revision}, which `cargo metadata` locates"
            ),
            advice: format!("It depends on Seedfast at {revision}, which that repository must have.\n"),
            ..Self::default()
        })
    }

    /// Refers to a checkout from the crate in `directory`. That path and `repository` are canonical.
    pub(crate) fn of_checkout(
        given: Option<&Path>,
        directory: &Path,
        repository: &Path,
        commit: Option<&str>,
    ) -> Result<Self, NewCrateError> {
        let checkout = find_checkout(given, directory)?;
        // A checkout in or beside the repository can have that place on other machines too.
        let is_near = checkout.starts_with(repository) || checkout.parent() == repository.parent();
        let path = if is_near { relative(directory, &checkout) } else { checkout.clone() };
        let path = path.to_str().ok_or_else(|| {
            NewCrateError(format!(
                "the path {} is not UTF-8, which cargo needs: rename it",
                checkout.display()
            ))
        })?;
        let mut advice = format!("It depends on the Seedfast in {path}. ");
        advice += match checkout.join(".cargo-ok").exists() {
            true => "Cargo may delete that copy, so `--git URL` is better for a crate that you keep.\n",
            false => "For CI, set the variable SEEDFAST_GIT of your repository to a URL of it.\n",
        };
        Ok(SeedfastDependency {
            keys: format!("path = {}", quoted(&format!("{path}/protocol"))),
            fetch_step: include_str!("../template/fetch.yml")
                .replace("@REVISION@", &head_of(&checkout).unwrap_or_else(|| revision_of(commit)))
                .replace("\"@CHECKOUT@\"", &quoted(path)),
            lock_file: std::fs::read_to_string(checkout.join("Cargo.lock")).ok(),
            manual: format!("`{path}/docs/`"),
            advice,
        })
    }
}

fn find_checkout(given: Option<&Path>, directory: &Path) -> Result<PathBuf, NewCrateError> {
    let found = match given {
        Some(path) => usable_checkout(path),
        None => {
            let near = directory.ancestors().flat_map(|above| [above.to_owned(), above.join("seedfast")]);
            near.chain([own_checkout()]).find_map(|path| usable_checkout(&path))
        }
    };
    found.ok_or_else(|| {
        NewCrateError(match given {
            Some(path) => format!(
                "{} is no checkout of Seedfast {VERSION}: name one of that version, or run `cargo new-protocol` in a checkout of another",
                path.display()
            ),
            None => format!(
                "there is no checkout of Seedfast {VERSION} near the crate: name one with --checkout DIR, or a repository with --git URL"
            ),
        })
    })
}

/// Returns the canonical path of a checkout of this version. An earlier one may lack what the template uses.
fn usable_checkout(path: &Path) -> Option<PathBuf> {
    let text = std::fs::read_to_string(path.join("Cargo.toml")).ok()?;
    let manifest = parse_manifest(&text)?;
    let dependencies = manifest.get("workspace")?.get_ref().get("dependencies")?.get_ref();
    let protocol = dependencies.get("seedfast-protocol")?.get_ref();
    let is_usable = protocol.get("version")?.get_ref().as_str()?.strip_prefix('=')? == VERSION
        && protocol.get("path")?.get_ref().as_str()? == "protocol";
    path.canonicalize().ok().filter(|_| is_usable)
}

fn relative(from: &Path, to: &Path) -> PathBuf {
    let shared = from.iter().zip(to).take_while(|(one, other)| one == other).count();
    from.iter().skip(shared).map(|_| "..".as_ref()).chain(to.iter().skip(shared)).collect()
}

fn head_of(checkout: &Path) -> Option<String> {
    // With `-C`, git would report the repository around a plain copy.
    let git = Command::new("git")
        .arg("--git-dir")
        .arg(checkout.join(".git"))
        .args(["rev-parse", "HEAD"])
        .output()
        .ok()?;
    git.status.success().then(|| String::from_utf8_lossy(&git.stdout).trim().to_owned())
}

/// Returns the root of the checkout in which this crate was built, if it was built in one.
fn own_checkout() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Returns the current commit of the checkout in which this crate was built.
pub fn commit_of_own_checkout() -> Option<String> {
    head_of(&usable_checkout(&own_checkout())?)
}

/// Returns the commit of this program, or else the tag of its release.
fn revision_of(commit: Option<&str>) -> String {
    commit.map_or_else(|| format!("v{VERSION}"), str::to_owned)
}
