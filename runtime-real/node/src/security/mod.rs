//! Who may connect: certificates or a secret for peers, TLS and passwords for clients (`docs/operating/security.md`).
//!
//! `stream` puts TLS around a stream, and `runtime` around all streams of a runtime, so that neither the transport
//! nor the connections of clients depend on it.

mod expiry;
mod flags;
mod peer_transport;
mod runtime;
mod secret;
mod stream;
#[cfg(feature = "tls")]
mod tls;

use crate::access::{LONGEST_PASSWORD, PasswordFile, check_tls_feature, read_bytes};
use crate::exit_error::ExitError;
use clap::Args;
use expiry::CertificateDates;
pub use peer_transport::RdmaUse;
pub use runtime::{ObservationSink, SecureListener, SecureRuntime};
use secret::SHORTEST_SECRET;
use seedfast_runtime::runtime::{Stream, read, write_all};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
pub use stream::SecureStream;
use subtle::ConstantTimeEq;
use tracing::{info, warn};

/// The interval at which the files are checked for changes.
const RELOAD: Duration = Duration::from_secs(1);

/// The files with certificates, keys and passwords.
#[derive(Args, Clone)]
#[command(next_help_heading = "Security (changed files are reloaded)")]
pub struct SecurityOptions {
    /// The authority of the peers' certificates; everything that it has signed counts as a replica
    #[arg(long, value_name = "PEM", requires_all = ["peer_cert", "peer_key"])]
    peer_ca: Option<PathBuf>,
    /// This replica's certificate for its peers, valid for its host in --cluster
    #[arg(long, value_name = "PEM", requires = "peer_ca")]
    peer_cert: Option<PathBuf>,
    /// The private key of --peer-cert
    #[arg(long, value_name = "PEM", requires = "peer_ca")]
    peer_key: Option<PathBuf>,
    /// Instead of certificates: peers prove that they know a secret in this file, and send their data unencrypted
    #[arg(long, value_name = "FILE", conflicts_with = "peer_ca")]
    peer_secret_file: Option<PathBuf>,
    /// This replica's certificate for clients, which must use TLS then
    #[arg(long, value_name = "PEM", requires = "tls_key")]
    tls_cert: Option<PathBuf>,
    /// The private key of --tls-cert
    #[arg(long, value_name = "PEM", requires = "tls_cert")]
    tls_key: Option<PathBuf>,
    /// Clients must send one of the passwords in this file, which has one on each line
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// The passwords of administrators. Only the servers of protocols have a flag for it.
    #[arg(skip)]
    pub admin_password_file: Option<PathBuf>,
    /// Listen beyond loopback without authentication: anyone who reaches a port can read and change all data
    #[arg(long)]
    insecure: bool,
}

/// Who connects to a port.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Audience {
    Peers,
    Clients,
    /// Monitoring gets no keys or values, and is not authenticated.
    Monitoring,
}

/// The requests that an admitted client may send.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ClientRights {
    /// All but the administrative ones.
    Ordinary,
    All,
}

/// The contents of the files.
struct Secrets {
    #[cfg(feature = "tls")]
    tls: tls::TlsConfigs,
    certificates: Vec<CertificateDates>,
    passwords: Option<PasswordFile>,
    admin_passwords: Option<PasswordFile>,
    peer_secrets: Option<PasswordFile>,
    /// For each address of a peer, the index of the first secret's spelling that the next connection proves.
    spelling_for: BTreeMap<String, usize>,
    /// Why the present contents of the files were not loaded.
    reload_failure: Option<String>,
}

impl Secrets {
    fn log_warnings(&self) {
        let files = self.passwords.iter().chain(&self.admin_passwords).chain(&self.peer_secrets);
        files.flat_map(|file| &file.warnings).for_each(|warning| warn!("{warning}"));
        if let (Some(ordinary), Some(admins)) = (&self.passwords, &self.admin_passwords)
            && ordinary.all().any(|password| admins.all().any(|admin| admin == password))
        {
            warn!(
                "a password of --password-file is also in --admin-password-file, so its clients are administrators: keep it in only one"
            );
        }
    }
}

/// The last valid contents of the files. Connections that are open keep those with which they began.
#[derive(Clone)]
pub struct Credentials(Arc<Mutex<Secrets>>);

impl SecurityOptions {
    /// Reads the files, and from then on again whenever they change.
    ///
    /// # Errors
    /// A file cannot be used.
    pub fn watch(&self) -> Result<Credentials, ExitError> {
        let (options, mut loaded) = (self.clone(), self.contents());
        let credentials = Credentials(Arc::new(Mutex::new(self.load().map_err(ExitError::usage)?)));
        credentials.current().log_warnings();
        let (shared, has_files) = (Arc::downgrade(&credentials.0), !loaded.is_empty());
        // A file system that hangs must not stop the replica, so this has a thread of its own.
        let reload = move || {
            let (mut seen, mut refused) = (loaded.clone(), Vec::new());
            loop {
                std::thread::sleep(RELOAD);
                // The process of an application outlasts its nodes.
                let Some(shared) = shared.upgrade().map(Credentials) else { return };
                // Files that are still changing are not used: half of a password would be a valid one.
                if std::mem::replace(&mut seen, options.contents()) != seen {
                    continue;
                }
                if seen == loaded {
                    shared.current().reload_failure = None;
                    refused.clear();
                    continue;
                }
                match options.load() {
                    Ok(secrets) if options.contents() == seen => {
                        secrets.log_warnings();
                        (*shared.current(), loaded, refused) = (secrets, seen.clone(), Vec::new());
                        info!("certificates and passwords were reloaded");
                    }
                    // The attempt is repeated, because the reason may pass, but not the warning.
                    Err(why) if seen != refused => {
                        warn!("the previous certificates and passwords stay in use: {why}");
                        refused.clone_from(&seen);
                        shared.current().reload_failure = Some(why);
                    }
                    _ => {}
                }
            }
        };
        if has_files {
            let started = std::thread::Builder::new().name("reload".into()).spawn(reload);
            started.map_err(|why| {
                ExitError::usage(format!("the thread that reloads certificates cannot start: {why}"))
            })?;
        }
        Ok(credentials)
    }

    pub fn has_peer_tls(&self) -> bool {
        self.peer_ca.is_some()
    }

    fn contents(&self) -> Vec<Option<Vec<u8>>> {
        let SecurityOptions {
            peer_ca,
            peer_cert,
            peer_key,
            peer_secret_file,
            tls_cert,
            tls_key,
            password_file,
            admin_password_file,
            insecure: _,
        } = self;
        let files = [
            peer_ca,
            peer_cert,
            peer_key,
            peer_secret_file,
            tls_cert,
            tls_key,
            password_file,
            admin_password_file,
        ];
        files.into_iter().flatten().map(|path| read_bytes(path).ok()).collect()
    }

    fn load(&self) -> Result<Secrets, String> {
        check_tls_feature(self.peer_ca.is_some() || self.tls_cert.is_some())?;
        let passwords = self.password_file.as_deref().map(PasswordFile::read).transpose()?;
        let admin_passwords = self.admin_password_file.as_deref().map(PasswordFile::read).transpose()?;
        let read_secrets = |path| PasswordFile::read_secrets(path, SHORTEST_SECRET);
        let peer_secrets = self.peer_secret_file.as_deref().map(read_secrets).transpose()?;
        #[cfg(feature = "tls")]
        let (tls, certificates) = self.load_tls()?;
        #[cfg(not(feature = "tls"))]
        let certificates = Vec::new();
        Ok(Secrets {
            #[cfg(feature = "tls")]
            tls,
            certificates,
            passwords,
            admin_passwords,
            peer_secrets,
            spelling_for: BTreeMap::new(),
            reload_failure: None,
        })
    }

    /// Checks that a port with the bound `address` may be served.
    ///
    /// # Errors
    /// Other machines can reach it without authentication, and the operator has not asked for that.
    pub fn check(&self, audience: Audience, address: &str) -> Result<(), ExitError> {
        if address.parse::<SocketAddr>().is_ok_and(|address| address.ip().to_canonical().is_loopback()) {
            return Ok(());
        }
        let (whom, flags) = match audience {
            Audience::Peers if self.peer_ca.is_none() && self.peer_secret_file.is_none() => {
                ("peers", "--peer-secret-file, or --peer-ca, --peer-cert and --peer-key")
            }
            Audience::Clients if self.password_file.is_none() => ("clients", "--password-file"),
            Audience::Clients if self.tls_cert.is_none() => {
                warn!(
                    address,
                    "passwords and data of clients are not encrypted: add --tls-cert and --tls-key"
                );
                return Ok(());
            }
            _ => return Ok(()),
        };
        let danger = format!(
            "{whom} at {address} are not authenticated, so anyone who reaches it can change all data"
        );
        if !self.insecure {
            return Err(ExitError::usage(format!(
                "{danger}: add {flags}, or --insecure on a trusted network"
            )));
        }
        warn!("INSECURE, as requested: {danger}");
        Ok(())
    }
}

impl Credentials {
    fn current(&self) -> MutexGuard<'_, Secrets> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the secret to prove to the peer at `address`, if peers have one, and what to call when the peer has
    /// accepted it. A refusal is only a closed connection, so each attempt takes the next spelling until one succeeds.
    fn secret_for(&self, address: &str) -> Option<(String, impl FnOnce() + use<>)> {
        let Secrets { peer_secrets, spelling_for, .. } = &mut *self.current();
        let spellings = peer_secrets.as_ref()?.first();
        let index = spelling_for.get(address).map_or(0, |index| index % spellings.len());
        spelling_for.insert(address.to_owned(), index + 1);
        let (credentials, address) = (self.clone(), address.to_owned());
        Some((spellings[index].clone(), move || {
            _ = credentials.current().spelling_for.insert(address, index)
        }))
    }

    /// Returns why the files as they are now cannot be used, although their earlier contents still are.
    pub(crate) fn reload_failure(&self) -> Option<String> {
        self.current().reload_failure.clone()
    }

    /// Returns the dates of the certificates in use.
    pub(crate) fn certificates(&self) -> Vec<CertificateDates> {
        self.current().certificates.clone()
    }

    /// Whether clients need a password.
    pub fn has_password(&self) -> bool {
        self.current().passwords.is_some()
    }

    /// Whether this is one of the passwords. The time that it takes does not show how much of one is right.
    pub fn accepts(&self, password: &[u8]) -> bool {
        self.rights_of(password).is_some()
    }

    fn rights_of(&self, password: &[u8]) -> Option<ClientRights> {
        let Secrets { passwords, admin_passwords, .. } = &*self.current();
        let is_in = |file: &PasswordFile| file.all().any(|known| known.as_bytes().ct_eq(password).into());
        match (passwords.as_ref().is_some_and(is_in), admin_passwords.as_ref().map(is_in)) {
            (_, Some(true)) | (true, None) => Some(ClientRights::All),
            (true, Some(false)) => Some(ClientRights::Ordinary),
            (false, _) => None,
        }
    }

    /// Returns what a native client may send. If there are passwords, its stream begins with one, after a length in four
    /// bytes, and the reply is one byte: 1 if it is right.
    pub(crate) async fn authenticate(&self, stream: &mut impl Stream) -> Option<ClientRights> {
        if !self.has_password() {
            return Some(ClientRights::All);
        }
        let mut bytes = Vec::new();
        loop {
            let length = bytes.first_chunk().map_or(0, |length| u32::from_le_bytes(*length) as usize);
            let missing = 4 + length - bytes.len();
            if missing == 0 {
                let rights = self.rights_of(&bytes[4..]);
                return write_all(stream, &[rights.is_some().into()]).await.ok().and(rights);
            }
            if length > LONGEST_PASSWORD || !matches!(read(stream, &mut bytes, missing).await, Ok(1..)) {
                return None;
            }
        }
    }
}
