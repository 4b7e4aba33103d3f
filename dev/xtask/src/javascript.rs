//! `cargo xtask javascript`: lints JavaScript files with ESLint, and checks their JSDoc types with TypeScript. The tools
//! and their settings are in `.ci/javascript/`.

use crate::{TaskResult, failed, shell};
use std::path::Path;

const TOOLS: &str = ".ci/javascript";

/// The scripts of the picture that have no types. This list only shrinks.
const UNCHECKED: [&str; 13] = [
    "crates/campaign/assets/colours.js",
    "crates/campaign/assets/data.js",
    "crates/campaign/assets/draw.js",
    "crates/campaign/assets/filter.js",
    "crates/campaign/assets/ground.js",
    "crates/campaign/assets/lanes.js",
    "crates/campaign/assets/main.js",
    "crates/campaign/assets/minimap.js",
    "crates/campaign/assets/panel.js",
    "crates/campaign/assets/pick.js",
    "crates/campaign/assets/scale.js",
    "crates/campaign/assets/state.js",
    "crates/campaign/assets/words.js",
];

pub(crate) fn run() -> TaskResult {
    let list = ["ls-files", "-z", "--cached", "--others", "--exclude-standard", "*.js", "*.mjs", "*.cjs"];
    let listed = shell::text(shell::command("git").args(list))?;
    let exists = |name: &&str| shell::root().join(name).is_file();
    let (unchecked, checked): (Vec<&str>, Vec<&str>) =
        listed.split('\0').filter(exists).partition(|name| UNCHECKED.contains(name));
    install(Path::new(TOOLS))?;
    let tool = |name: &str| shell::command(shell::root().join(TOOLS).join("node_modules/.bin").join(name));
    let settings = format!("{TOOLS}/eslint.config.mjs");
    shell::run(tool("eslint").args(["--max-warnings", "0", "--config", &settings]).args(&checked))?;

    let mut tsc = tool("tsc");
    tsc.args(["--noEmit", "--allowJs", "--checkJs", "--strict", "--skipLibCheck", "--pretty", "false"]);
    tsc.args(["--target", "esnext", "--module", "preserve", "--types", "node"]);
    tsc.args(["--typeRoots", &format!("{TOOLS}/node_modules/@types")]);
    // A new script of the picture uses the definitions of the unchecked ones.
    tsc.args(checked.iter().filter(|name| !name.contains("/tests/"))).args(unchecked);
    let output = shell::output(&mut tsc)?;
    let text = String::from_utf8_lossy(&output.stdout);
    let errors = errors_of_checked_files(&text);
    if !errors.is_empty() || !output.stderr.is_empty() || output.status.code().is_none() {
        return failed(format!(
            "tsc ended with {}:\n{errors}{}",
            output.status,
            String::from_utf8_lossy(&output.stderr)
        ));
    }
    println!("checked: {}", checked.join(", "));
    Ok(())
}

/// Installs the packages of a directory's lock file.
pub(crate) fn install(directory: &Path) -> TaskResult {
    let arguments = ["ci", "--ignore-scripts", "--no-audit", "--no-fund", "--prefix"];
    shell::run(shell::command("npm").args(arguments).arg(directory))
}

/// Removes the errors in unchecked files from the output of `tsc`. An error continues on indented lines.
fn errors_of_checked_files(output: &str) -> String {
    let mut is_kept = true;
    let kept = output.split_inclusive('\n').filter(|line| {
        if !line.starts_with(' ') {
            is_kept = !line.split_once('(').is_some_and(|(file, _)| UNCHECKED.contains(&file));
        }
        is_kept
    });
    kept.collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_the_errors_of_unchecked_files_are_ignored() {
        let (old, new) = (
            "crates/campaign/assets/main.js(1,2): error\n  why\n",
            "campaign/assets/new.js(3,4): error\n  how\n",
        );
        let general = "error TS2688: Cannot find type definition file for 'node'.\n";
        assert_eq!(
            super::errors_of_checked_files(&[general, old, new, old].concat()),
            [general, new].concat()
        );
    }
}
