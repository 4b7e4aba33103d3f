//! Who may connect: certificates or a secret for peers, TLS and passwords for clients (`docs/operating/security.md`).
//!
//! `stream` puts TLS around a stream, and `runtime` around all streams of a runtime, so that neither the transport
//! nor the connections of clients depend on it. `gate` checks the passwords of clients, and `guesses` slows wrong ones.
//! `waiting` decides which files a start waits for.

mod expiry;
mod flags;
mod gate;
mod guesses;
mod peer_transport;
mod runtime;
mod secret;
mod stream;
#[cfg(feature = "tls")]
mod tls;
mod waiting;

use crate::access::{CredentialError, CredentialFault, CredentialFile, PasswordFile, check_tls_feature};
use crate::exit_error::ExitError;
use clap::Args;
use expiry::CertificateDates;
pub use gate::{ClientAuthenticator, ClientGate, authenticate_native};
pub use peer_transport::RdmaUse;
pub use runtime::{ObservationSink, SecureListener, SecureRuntime};
use secret::SHORTEST_SECRET;
pub use seedfast_runtime::ClientRights;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
pub use stream::SecureStream;
use subtle::ConstantTimeEq;
use tracing::{info, warn};

/// The interval at which the files are checked for changes.
const RELOAD: Duration = Duration::from_secs(1);
/// Number of checks for which a file that has lost its final line break has to stay the same before it is used.
const CHECKS_OF_CUT_FILE: u32 = 10;

/// The result of reading each file of the options.
type FilesAsRead = BTreeMap<PathBuf, Result<CredentialFile, CredentialError>>;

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
    /// Administrative requests, such as changes of members, need one of the passwords in this file; without it,
    /// --password-file forbids them to all clients
    #[arg(long, value_name = "FILE", requires = "password_file")]
    pub admin_password_file: Option<PathBuf>,
    /// A launcher supplies these files for each start, and may remove them afterwards: a missing one keeps its last
    /// contents, and does not fail /stoppable
    #[arg(long)]
    credentials_from_launcher: bool,
    /// Listen beyond loopback without TLS: anyone who intercepts the traffic can read and change it, passwords included
    #[arg(long)]
    plain_text: bool,
    /// Listen beyond loopback without authentication or TLS: anyone who reaches a port can read and change all data
    #[arg(long)]
    insecure: bool,
}

/// Who connects to a port.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Audience {
    /// The other nodes of the cluster.
    Peers,
    /// Applications and operators.
    Clients,
    /// Monitoring gets no keys or values, and is not authenticated.
    Monitoring,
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
    /// The files that did not exist at the last check.
    missing: Vec<PathBuf>,
    /// How often the files were reloaded.
    reloads: u64,
}

impl Secrets {
    fn log_warnings(&self) {
        let files = self.passwords.iter().chain(&self.admin_passwords).chain(&self.peer_secrets);
        files.flat_map(|file| &file.warnings).for_each(|warning| warn!("{warning}"));
        if let (Some(ordinary), Some(admins)) = (&self.passwords, &self.admin_passwords)
            && ordinary.all().any(|password| admins.all().any(|admin| admin == password))
        {
            warn!(
                "a password of --admin-password-file is also in --password-file, so it permits no administrative requests: keep it in only one"
            );
        }
    }
}

/// The last valid contents of the files. Open connections keep the certificates and the peers' secret with which they began.
#[derive(Clone)]
pub struct Credentials(Arc<Mutex<Secrets>>);

impl SecurityOptions {
    /// Whether a port for administrators alone has a password, or else admits only those that could already act as a peer.
    pub(crate) fn permits_admin_port(&self) -> bool {
        let has_open_peers = self.peer_ca.is_none() && self.peer_secret_file.is_none();
        self.admin_password_file.is_some() || (self.password_file.is_none() && has_open_peers)
    }

    /// Begins with `secrets`, which are those of `loaded`, and reads the files again whenever they change.
    fn watch(&self, mut loaded: FilesAsRead, secrets: Secrets) -> Result<Credentials, ExitError> {
        let options = self.clone();
        let credentials = Credentials(Arc::new(Mutex::new(secrets)));
        credentials.current().log_warnings();
        let (shared, has_files) = (Arc::downgrade(&credentials.0), !loaded.is_empty());
        // A file system that hangs must not stop the replica, so this has a thread of its own.
        let reload = move || {
            let (mut seen, mut refused) = (loaded.clone(), FilesAsRead::new());
            let mut stable_checks: u32 = 0;
            loop {
                std::thread::sleep(RELOAD);
                // The process of an application outlasts its nodes.
                let Some(shared) = shared.upgrade().map(Credentials) else { return };
                let mut contents = options.contents();
                let missing = options.missing();
                if options.credentials_from_launcher {
                    contents.extend(missing.iter().map(|path| (path.clone(), loaded[path].clone())));
                }
                shared.current().missing.clone_from(&missing);
                // Files that are still changing are not used: half of a password would be a valid one.
                if std::mem::replace(&mut seen, contents) != seen {
                    stable_checks = 0;
                    continue;
                }
                stable_checks = stable_checks.saturating_add(1);
                if seen == loaded {
                    shared.current().reload_failure = None;
                    refused.clear();
                    continue;
                }
                match options.load(&seen) {
                    // Its writer has probably stalled, and the passwords that it has yet to write must not be revoked.
                    Ok(_) if stable_checks < CHECKS_OF_CUT_FILE && is_any_cut(&loaded, &seen) => {}
                    Ok(mut secrets) => {
                        secrets.log_warnings();
                        secrets.reloads = shared.reloads() + 1;
                        secrets.missing = missing;
                        *shared.current() = secrets;
                        loaded.clone_from(&seen);
                        refused.clear();
                        info!("certificates and passwords were reloaded");
                    }
                    // The attempt is repeated, because the reason may pass, but not the warning.
                    Err(why) if seen != refused => {
                        warn!("the previous certificates and passwords stay in use: {why}");
                        refused.clone_from(&seen);
                        let advice = match missing.is_empty() || options.credentials_from_launcher {
                            true => "",
                            false => {
                                "; if a launcher supplies missing files, add --credentials-from-launcher"
                            }
                        };
                        shared.current().reload_failure = Some(format!("{why}{advice}"));
                    }
                    Err(_) => {}
                }
            }
        };
        if has_files {
            let started = std::thread::Builder::new().name("reload".into()).spawn(reload);
            started.map_err(|why| {
                ExitError::transient(format!("the thread that reloads certificates cannot start: {why}"))
            })?;
        }
        Ok(credentials)
    }

    /// Whether connections between nodes use TLS.
    pub fn has_peer_tls(&self) -> bool {
        self.peer_ca.is_some()
    }

    fn paths(&self) -> impl Iterator<Item = &PathBuf> {
        let SecurityOptions {
            peer_ca,
            peer_cert,
            peer_key,
            peer_secret_file,
            tls_cert,
            tls_key,
            password_file,
            admin_password_file,
            credentials_from_launcher: _,
            plain_text: _,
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
        files.into_iter().flatten()
    }

    fn contents(&self) -> FilesAsRead {
        self.paths().map(|path| (path.clone(), CredentialFile::read(path))).collect()
    }

    fn missing(&self) -> Vec<PathBuf> {
        self.paths().filter(|path| matches!(path.try_exists(), Ok(false))).cloned().collect()
    }

    fn load(&self, files: &FilesAsRead) -> Result<Secrets, CredentialError> {
        check_tls_feature(self.peer_ca.is_some() || self.tls_cert.is_some())
            .map_err(|why| CredentialFault::Invalid.because(why))?;
        let parse_passwords = |path| parse_file(files, path, PasswordFile::parse);
        let passwords = self.password_file.as_deref().map(parse_passwords).transpose()?;
        let admin_passwords = self.admin_password_file.as_deref().map(parse_passwords).transpose()?;
        let parse_secrets =
            |path| parse_file(files, path, |file| PasswordFile::parse_secrets(file, SHORTEST_SECRET));
        let peer_secrets = self.peer_secret_file.as_deref().map(parse_secrets).transpose()?;
        #[cfg(feature = "tls")]
        let (tls, certificates) = self.load_tls(files)?;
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
            missing: Vec::new(),
            reloads: 0,
        })
    }

    /// Checks that a port with the bound `address` may be served.
    ///
    /// # Errors
    /// Other machines can reach it without authentication or without TLS, and the operator has not asked for that.
    pub fn check(&self, audience: Audience, address: &str) -> Result<(), ExitError> {
        if address.parse::<SocketAddr>().is_ok_and(|address| address.ip().to_canonical().is_loopback()) {
            return Ok(());
        }
        let (whom, authentication, tls) = match audience {
            Audience::Peers if self.peer_ca.is_some() => return Ok(()),
            Audience::Peers => {
                let authentication =
                    "--peer-ca, --peer-cert and --peer-key, or --peer-secret-file and --plain-text";
                let tls = "replace --peer-secret-file with --peer-ca, --peer-cert and --peer-key";
                ("peers", self.peer_secret_file.is_none().then_some(authentication), Some(tls))
            }
            Audience::Clients => (
                "clients",
                self.password_file.is_none().then_some("--password-file"),
                self.tls_cert.is_none().then_some("add --tls-cert and --tls-key"),
            ),
            Audience::Monitoring => return Ok(()),
        };
        if let Some(flags) = authentication {
            let danger = format!(
                "{whom} at {address} are not authenticated, so anyone who reaches it can change all data"
            );
            if !self.insecure {
                return Err(ExitError::usage(format!(
                    "{danger}: add {flags}, or --insecure on a trusted network"
                )));
            }
            warn!("INSECURE, as requested: {danger}");
        } else if let Some(remedy) = tls {
            let danger = format!("the traffic of {whom} at {address} is not encrypted");
            if !self.plain_text && !self.insecure {
                let build = if cfg!(feature = "tls") { "" } else { " in a build with the feature `tls`" };
                return Err(ExitError::usage(format!(
                    "{danger}: {remedy}{build}, or add --plain-text where it cannot be intercepted"
                )));
            }
            info!("as requested, {danger}");
        }
        Ok(())
    }
}

fn parse_file<T>(
    files: &FilesAsRead,
    path: &Path,
    parse: fn(&CredentialFile) -> Result<T, String>,
) -> Result<T, CredentialError> {
    let file = files[path].as_ref().map_err(CredentialError::clone)?;
    parse(file).map_err(|why| match file.is_unfinished() {
        true => CredentialFault::Incomplete.because(why),
        false => CredentialFault::Invalid.because(why),
    })
}

/// Whether a file that ended with a line break no longer does.
fn is_any_cut(before: &FilesAsRead, after: &FilesAsRead) -> bool {
    let is_whole =
        |file: &Result<CredentialFile, _>| file.as_ref().is_ok_and(|file| file.bytes.ends_with(b"\n"));
    before.values().zip(after.values()).any(|(before, after)| is_whole(before) && !is_whole(after))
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

    /// Whether one of the files did not exist at the last check.
    pub(crate) fn is_missing(&self, file: &Path) -> bool {
        self.current().missing.iter().any(|missing| missing == file)
    }

    /// Returns the dates of the certificates in use.
    pub(crate) fn certificates(&self) -> Vec<CertificateDates> {
        self.current().certificates.clone()
    }

    fn reloads(&self) -> u64 {
        self.current().reloads
    }

    /// Whether clients need a password.
    pub fn has_password(&self) -> bool {
        self.current().passwords.is_some()
    }

    /// Returns the rights of a password. The time that it takes does not show how much of one is right.
    fn rights_of(&self, password: &[u8]) -> Option<ClientRights> {
        let Secrets { passwords, admin_passwords, .. } = &*self.current();
        let is_in = |file: &PasswordFile| file.all().any(|known| known.as_bytes().ct_eq(password).into());
        match (passwords.as_ref().is_some_and(is_in), admin_passwords.as_ref().is_some_and(is_in)) {
            // Applications may have a password that is in both files.
            (true, _) => Some(ClientRights::Ordinary),
            (false, true) => Some(ClientRights::All),
            (false, false) => None,
        }
    }
}
