//! Runs the shell scripts that were written against each release: its cluster files, the lines that programs print for
//! the judges, and the lines and exit codes that scripts rely on.

use super::{RELEASES, file, scratch};
use crate::{TaskResult, lines, shell};
use std::path::Path;

/// Fails unless every script in `dev/xtask/interface/VERSION/` succeeds with these binaries.
pub(super) fn check(binaries: &Path) -> TaskResult {
    let path = format!("{}:{}", binaries.display(), std::env::var("PATH").unwrap_or_default());
    for release in &RELEASES {
        let folder = file(release.version);
        for script in lines::files(&folder, "sh") {
            let directory = scratch("scripts")?;
            shell::text(shell::command("cp").arg("-R").arg(folder.join(".")).arg(&directory))?;
            let mut sh = shell::command("sh");
            sh.arg(file("expect.sh")).arg(&script).current_dir(directory);
            // In GitHub Actions, a campaign would also print annotations.
            shell::text(sh.env("PATH", &path).env_remove("GITHUB_ACTIONS"))?;
            println!("{} holds", shell::name(&script));
        }
    }
    Ok(())
}
