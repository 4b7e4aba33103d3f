//! How a runtime starts.

/// The strings that `execve` passes to a program.
#[derive(Clone, PartialEq, Eq)]
pub struct ProgramStart {
    pub path: Vec<u8>,
    pub arguments: Vec<Vec<u8>>,
    pub variables: Vec<Vec<u8>>,
}

impl ProgramStart {
    pub fn variable(&self, name: &str) -> Option<&str> {
        self.variables
            .iter()
            .find_map(|entry| str::from_utf8(entry).ok()?.strip_prefix(name)?.strip_prefix('='))
    }

    pub fn set_variable(&mut self, name: &str, value: &str) {
        let prefix = format!("{name}=");
        self.variables.retain(|entry| !entry.starts_with(prefix.as_bytes()));
        self.variables.push((prefix + value).into());
    }

    /// Returns the name of the executable, without its directory.
    pub(crate) fn file_name(&self) -> &str {
        str::from_utf8(&self.path).unwrap_or_default().rsplit('/').next().unwrap_or_default()
    }
}
