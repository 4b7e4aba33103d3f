//! The cluster files of the benchmark. Comments such as `# needs: beanstalkd` at the head of each describe its bug.

use crate::benchmark_files::{self, BenchmarkFile};
use crate::{TaskResult, cannot, executables, shell};
use std::path::Path;

pub(super) const DIRECTORY: &str = "examples/known-bugs";

/// Returns all files, in the order of their names.
pub(super) fn read() -> TaskResult<Vec<BenchmarkFile>> {
    benchmark_files::read(DIRECTORY)
}

impl BenchmarkFile {
    pub(super) fn is_kept_out(&self) -> bool {
        self.header("tuning") == Some("kept out")
    }

    pub(super) fn broken_invariants(&self) -> Vec<&str> {
        self.header("breaks").into_iter().flat_map(|names| names.split(" | ")).collect()
    }

    pub(super) fn has_default_draws(&self) -> bool {
        !self.table.contains_key("rules")
    }

    pub(super) fn is_called(&self, name: &str) -> bool {
        let group = if self.is_kept_out() { "kept-out" } else { "tuning" };
        self.name.starts_with(name)
            || name == "files"
            || name == group
            || (name == "without-rules" && self.has_default_draws())
    }

    pub(super) fn is_of_repository(&self) -> bool {
        Path::new(&self.path()).parent() == Some(Path::new(DIRECTORY))
    }

    /// Provides what the file needs: `NAME=VERSION` of conda-forge, a program in C, or a package of Debian.
    pub(super) fn install(&self) -> TaskResult {
        let installed = shell::root().join(DIRECTORY).join("installed");
        std::fs::create_dir_all(&installed)
            .or_else(|error| cannot(format!("{DIRECTORY} cannot be written: {error}")))?;
        for need in self.required("needs")?.split(' ') {
            if let Some((name, version)) = need.split_once('=') {
                executables::conda_package(name, version, &installed.join(format!("{name}-{version}")))?;
            } else if let Some(name) = need.strip_prefix("planted/").and_then(|file| file.strip_suffix(".c"))
            {
                let source = Path::new(DIRECTORY).join(need);
                shell::text(
                    shell::command("cc").args(["-O1", "-static", "-o"]).arg(installed.join(name)).arg(source),
                )?;
            } else {
                benchmark_files::debian_package(need)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{DIRECTORY, read, shell};

    #[test]
    fn each_file_is_described_and_its_control_changes_a_parameter() {
        let page = shell::read(&shell::root().join(DIRECTORY).join("README.md")).unwrap();
        for file in read().unwrap() {
            assert!(page.contains(&format!("({}.toml)", file.name)), "the README lacks {}", file.name);
            file.required("needs").and(file.required("breaks")).unwrap();
            let setting = file.required("control").unwrap().strip_prefix("--set ").unwrap();
            let (name, value) = setting.split_once('=').unwrap();
            assert_ne!(file.table["parameters"][name].as_str(), Some(value), "{}", file.name);
            assert!(file.text.contains(&format!("{{{name}}}")), "{}", file.name);
        }
    }
}
