//! The client's end of TLS.

use rustls::client::WantsClientCert;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, ConfigBuilder, RootCertStore};
use std::sync::Arc;

/// Returns the cryptographic library.
#[expect(
    deprecated,
    reason = "`ring` has no post-quantum key exchange; docs/internals/dependencies.md explains the choice"
)]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

/// Begins the configuration of a client that trusts these authorities.
pub fn trusting(roots: RootCertStore) -> ConfigBuilder<ClientConfig, WantsClientCert> {
    let builder = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    builder.expect("the default provider has the default versions").with_root_certificates(roots)
}

/// Begins a TLS connection that accepts only a certificate for the host in `host:port`.
///
/// # Errors
/// The host is neither a name nor an IP address.
pub fn client_of(config: Arc<ClientConfig>, address: &str) -> Result<ClientConnection, String> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
    let name = ServerName::try_from(host.to_owned()).map_err(|why| format!("{host}: {why}"))?;
    ClientConnection::new(config, name).map_err(|why| why.to_string())
}
