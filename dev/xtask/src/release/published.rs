//! Packs the published crates, and checks without compiling them that a registry and its users could use each.

use crate::{TaskResult, failed, shell};
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The limit of crates.io.
const MAX_ARCHIVE_BYTES: u64 = 10 << 20;
const REQUIRED_FILES: [&str; 3] = ["README.md", "LICENSE-APACHE", "LICENSE-MIT"];
/// What precedes the name of a file that the compiler reads.
const INCLUSIONS: [&str; 4] = ["include_str!(", "include_bytes!(", "include!(", "#[path ="];

#[derive(Deserialize)]
struct WorkspaceListing {
    packages: Vec<ListedPackage>,
}

/// A crate as `cargo metadata` describes it.
#[derive(Default, Deserialize)]
struct ListedPackage {
    name: String,
    version: String,
    description: Option<String>,
    license: Option<String>,
    /// `None` permits every registry.
    publish: Option<Vec<String>>,
    features: BTreeMap<String, Vec<String>>,
    metadata: Value,
}

/// Packs the published crates of `workspace`, unpacks each into a new directory of its name in `place`, and checks it.
/// Returns a configuration file with which cargo takes these for the crates of the registry.
pub(crate) fn unpack(workspace: &Path, place: &Path) -> TaskResult<PathBuf> {
    let arguments = ["metadata", "--format-version=1", "--no-deps", "--locked"];
    let listing = shell::text(shell::cargo().args(arguments).current_dir(workspace))?;
    let WorkspaceListing { mut packages } = serde_json::from_str(&listing).expect("cargo prints JSON");
    packages.retain(|package| package.publish.is_none());

    // Cargo adds the packages to a temporary registry in the order of publishing. So this fails if there is no such order,
    // or if a dependency is not published.
    let mut cargo = shell::cargo();
    cargo.args(["package", "--quiet", "--locked", "--no-verify", "--allow-dirty"]).current_dir(workspace);
    cargo.arg("--target-dir").arg(shell::target());
    shell::run(cargo.args(packages.iter().flat_map(|package| ["-p", &package.name])))?;

    let mut patches = String::from("[patch.crates-io]\n");
    for package in &packages {
        let ListedPackage { name, version, .. } = package;
        let archive = shell::target().join(format!("package/{name}-{version}.crate"));
        if archive.metadata().is_ok_and(|file| file.len() > MAX_ARCHIVE_BYTES) {
            return failed(format!(
                "the package `{name}` is too large for crates.io: exclude its largest files"
            ));
        }
        let directory = place.join(name);
        shell::text(shell::command("mkdir").arg(&directory))?;
        // The files of a package have a fixed date. Without `-m`, cargo would reuse the build of earlier contents.
        let mut tar = shell::command("tar");
        let files =
            shell::text(tar.args(["--strip-components=1", "-xvzmf"]).arg(archive).current_dir(&directory))?;
        let files: Vec<&str> = files.lines().filter_map(|file| Some(file.split_once('/')?.1)).collect();
        if let Some(defect) = package.defect(&files, &|file| shell::read(&directory.join(file)))? {
            return failed(format!("the package `{name}` {defect}"));
        }
        patches += &format!("{name}.path = {}\n", toml::Value::from(directory.display().to_string()));
    }
    println!("{} packages are complete", packages.len());
    let file = place.join("patches.toml");
    shell::write(&file, patches)?;
    Ok(file)
}

impl ListedPackage {
    /// Returns the first reason against publishing the package with these files.
    fn defect(
        &self,
        files: &[&str],
        read: &dyn Fn(&str) -> TaskResult<String>,
    ) -> TaskResult<Option<String>> {
        if self.description.is_none() || self.license.is_none() {
            return Ok(Some("lacks `description` or `license`: add it to its manifest".into()));
        }
        if !self.features.is_empty() && self.metadata["docs"]["rs"].is_null() {
            return Ok(Some("has features: select those to document in [package.metadata.docs.rs]".into()));
        }
        if let Some(file) = REQUIRED_FILES.iter().find(|file| !files.contains(file)) {
            return Ok(Some(format!(
                "lacks {file}: inherit `readme`, and link to the licences from its folder"
            )));
        }
        let readme = read("README.md")?;
        if !readme.contains(&self.name) {
            return Ok(Some("is missing from its README: add it to a table there".into()));
        }
        if readme.split("](").skip(1).any(|target| !target.starts_with("https://")) {
            return Ok(Some("has a relative link in its README: write a whole URL".into()));
        }
        for file in files.iter().filter(|file| file.ends_with(".rs") && !is_unit_test(file)) {
            // `#[path]` can also name a directory.
            let exists = |path: String| files.iter().any(|packed| Path::new(packed).starts_with(&path));
            let is_packed = |name: &&str| resolve(file, name).is_some_and(exists);
            if let Some(name) = included_files(&compiled_code(&read(file)?)).find(|name| !is_packed(name)) {
                return Ok(Some(format!("lacks {name}, which {file} includes: move it into the package")));
            }
        }
        Ok(None)
    }
}

/// No user of a package compiles its unit tests, so they may read the repository.
fn is_unit_test(file: &str) -> bool {
    file.starts_with("src/") && (file.ends_with("tests.rs") || file.contains("/tests/"))
}

/// Returns a source without its unit tests and its lines of comment.
fn compiled_code(source: &str) -> String {
    let code = source.split_once("#[cfg(test)]\nmod tests {").map_or(source, |(code, _)| code);
    code.split_inclusive('\n').filter(|line| !line.trim_start().starts_with("//")).collect()
}

fn included_files(code: &str) -> impl Iterator<Item = &str> {
    let arguments = INCLUSIONS.into_iter().flat_map(move |inclusion| code.split(inclusion).skip(1));
    arguments.filter_map(|argument| argument.trim_start().strip_prefix('"')?.split('"').next())
}

/// Returns the path in the package of a name that is relative to `file`, unless it leaves the package.
fn resolve(file: &str, name: &str) -> Option<String> {
    let mut path: Vec<&str> = file.split('/').collect();
    path.pop();
    for part in name.split('/').filter(|part| *part != ".") {
        if part == ".." {
            path.pop()?;
        } else {
            path.push(part);
        }
    }
    Some(path.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILES: [&str; 5] = ["LICENSE-MIT", "LICENSE-APACHE", "README.md", "src/lib.rs", "assets/a.css"];

    fn complete() -> ListedPackage {
        let text = Some("text".to_owned());
        ListedPackage { name: "ours".into(), description: text.clone(), license: text, ..Default::default() }
    }

    fn defect(package: &ListedPackage, files: &[&str], readme: &str, source: &str) -> String {
        let read = |file: &str| Ok(if file == "README.md" { readme } else { source }.to_owned());
        package.defect(files, &read).unwrap().unwrap_or_default()
    }

    #[test]
    fn an_incomplete_package_is_refused() {
        assert_eq!(defect(&complete(), &FILES, "[ours](https://docs.rs)", ""), "");
        assert!(defect(&complete(), &FILES, "[ours](docs/a.md)", "").contains("relative link"));
        assert!(defect(&complete(), &FILES, "other", "").contains("missing from its README"));
        assert!(defect(&complete(), &FILES[1..], "ours", "").contains("lacks LICENSE-MIT"));
        let undescribed = ListedPackage { description: None, ..complete() };
        assert!(defect(&undescribed, &FILES, "ours", "").contains("description"));
        let with_feature = ListedPackage { features: [("tls".into(), Vec::new())].into(), ..complete() };
        assert!(defect(&with_feature, &FILES, "ours", "").contains("docs.rs"));
    }

    #[test]
    fn only_a_unit_test_may_include_a_file_that_is_not_packed() {
        let of = |source: &str| defect(&complete(), &FILES, "ours", source);
        assert_eq!(of("include_str!(\"../assets/a.css\")"), "");
        assert_eq!(of("/// include_str!(\"yours.repro\")"), "");
        assert_eq!(of("#[path = \".\"]"), "");
        for name in ["../../assets/a.css", "../tests/a.css", "../../ours/assets/a.css"] {
            let source = format!("include_bytes!(\n    \"{name}\"\n)");
            assert!(of(&source).contains(name));
            assert_eq!(of(&format!("#[cfg(test)]\nmod tests {{ {source} }}")), "");
        }
    }
}
