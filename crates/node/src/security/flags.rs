//! The security flags of a replica, for the commands that it advises.

use super::SecurityOptions;
use crate::shell::quoted;
use std::path::{Path, absolute};

impl SecurityOptions {
    /// Returns the words with which another replica is served in the same way.
    pub fn for_serve(&self) -> Vec<String> {
        let files = [
            ("--peer-ca", &self.peer_ca),
            ("--peer-cert", &self.peer_cert),
            ("--peer-key", &self.peer_key),
            ("--peer-secret-file", &self.peer_secret_file),
            ("--tls-cert", &self.tls_cert),
            ("--tls-key", &self.tls_key),
            ("--password-file", &self.password_file),
            ("--admin-password-file", &self.admin_password_file),
        ];
        let given = files.into_iter().filter_map(|(flag, path)| Some([flag.into(), text(path.as_ref()?)]));
        let switches = [
            self.credentials_from_launcher.then_some("--credentials-from-launcher"),
            self.plain_text.then_some("--plain-text"),
            self.insecure.then_some("--insecure"),
        ];
        given.flatten().chain(switches.into_iter().flatten().map(String::from)).collect()
    }

    /// Returns the flags with which a tool is admitted as an administrator, each after a space.
    pub fn for_tools(&self) -> String {
        let file = |path: &Path| quoted(&text(path));
        // A replica needs no authority of its own certificate for clients, but that of its peers is usually the same.
        let authority = self.tls_cert.as_ref().map(|_| self.peer_ca.as_deref().map_or("PEM".into(), file));
        let admins = || self.admin_password_file.as_deref().map_or("ADMIN-PASSWORD-FILE".into(), file);
        let flags = [("--tls-ca", authority), ("--password-file", self.password_file.is_some().then(admins))];
        flags.into_iter().filter_map(|(flag, value)| Some(format!(" {flag} {}", value?))).collect()
    }
}

/// The advised command may be run in another working directory.
fn text(path: &Path) -> String {
    absolute(path).as_deref().unwrap_or(path).display().to_string()
}
