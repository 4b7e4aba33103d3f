//! The root certificates that the programs of a cluster trust.

use crate::Cluster;

impl Cluster {
    /// Adds certificates in PEM format to the system's roots on every node, where OpenSSL, `native-tls` and
    /// `rustls-native-certs` find them. Programs see none of the machine's own roots.
    ///
    /// # Panics
    /// If the text contains no certificate.
    #[track_caller]
    pub fn root_certificate(mut self, pem: impl AsRef<str>) -> Self {
        assert!(
            pem.as_ref().contains("-----BEGIN CERTIFICATE-----"),
            "`root_certificate` got no `-----BEGIN CERTIFICATE-----`: pass the text of a PEM file, not its path"
        );
        self.root_certificates.extend([pem.as_ref().trim_start_matches('\u{feff}').trim(), "\n"]);
        self.changed()
    }
}
