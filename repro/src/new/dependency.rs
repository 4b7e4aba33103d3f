//! How a new crate and its workflow find Seedfast, which is in no registry.

use super::quoted;
use seedfast_campaign::user_error::UserError;
use std::path::{Path, PathBuf};
use std::process::Command;

const VERSION: &str = env!("CARGO_PKG_VERSION");

#[derive(Default)]
pub(super) struct SeedfastDependency {
    /// The keys of the dependency in the manifest.
    pub(super) keys: String,
    /// The step of the workflow that makes them valid on a runner, if they need one.
    pub(super) fetch_step: String,
    /// The versions with which Seedfast is tested. Cargo removes those that the crate does not need.
    pub(super) lock_file: Option<String>,
    /// Where the manual of that version is.
    pub(super) manual: String,
    pub(super) advice: String,
}

impl SeedfastDependency {
    pub(super) fn of_git(url: &str) -> Result<Self, UserError> {
        let has_scheme =
            url.split_once("://").is_some_and(|(scheme, rest)| !scheme.is_empty() && !rest.is_empty());
        if !has_scheme || url.contains(char::is_whitespace) {
            return Err(UserError::new(
                "--git needs a URL that cargo reads: begin it with https://, ssh:// or file://",
            ));
        }
        let revision = own_revision();
        Ok(SeedfastDependency {
            keys: format!("git = {}, rev = {}", quoted(url), quoted(&revision)),
            manual: format!(
                "`docs/` of cargo's checkout of revision {revision}, which `cargo metadata` locates"
            ),
            advice: format!("It depends on Seedfast at {revision}, which that repository must have.\n"),
            ..Self::default()
        })
    }

    /// Refers to a checkout from the crate in `directory`. Both of the last paths are canonical.
    pub(super) fn of_checkout(
        given: Option<&Path>,
        directory: &Path,
        repository: &Path,
    ) -> Result<Self, UserError> {
        let checkout = find_checkout(given, directory)?;
        // A checkout in or beside the repository can have that place on other machines too.
        let is_near = checkout.starts_with(repository) || checkout.parent() == repository.parent();
        let path = if is_near { relative(directory, &checkout) } else { checkout.clone() };
        let path = path.to_str().ok_or_else(|| {
            UserError::new(format!(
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
            fetch_step: include_str!("../../template/fetch.yml")
                .replace("@REVISION@", &head_of(&checkout).unwrap_or_else(own_revision))
                .replace("\"@CHECKOUT@\"", &quoted(path)),
            lock_file: std::fs::read_to_string(checkout.join("Cargo.lock")).ok(),
            manual: format!("`{path}/docs/`"),
            advice,
        })
    }
}

fn find_checkout(given: Option<&Path>, directory: &Path) -> Result<PathBuf, UserError> {
    let found = match given {
        Some(path) => usable_checkout(path),
        None => {
            let near = directory.ancestors().flat_map(|above| [above.to_owned(), above.join("seedfast")]);
            near.chain([Path::new(env!("CARGO_MANIFEST_DIR")).join("..")])
                .find_map(|path| usable_checkout(&path))
        }
    };
    found.ok_or_else(|| {
        UserError::new(match given {
            Some(path) => format!(
                "{} is no checkout of Seedfast {VERSION}: name one of that version, or run `cargo sim new` in a checkout of another",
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
    let manifest: toml::Table = std::fs::read_to_string(path.join("Cargo.toml")).ok()?.parse().ok()?;
    let protocol = manifest.get("workspace")?.get("dependencies")?.get("seedfast-protocol")?;
    let is_usable = protocol.get("version")?.as_str()?.strip_prefix('=')? == VERSION
        && protocol.get("path")?.as_str()? == "protocol";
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

/// Returns the commit of this program, or else the tag of its release.
fn own_revision() -> String {
    match env!("SEEDFAST_COMMIT") {
        "unknown" => format!("v{VERSION}"),
        commit => commit.to_owned(),
    }
}
