//! Reads certificates and private keys from PEM files.

use super::text::{CredentialFile, PEM_BEGIN, to_utf8, trim};
use rustls::RootCertStore;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use std::path::Path;

/// The lines from one `BEGIN` line up to the next, without what editors add.
struct PemSection {
    /// The number of its first line, from 1.
    line: usize,
    text: String,
}

fn sections(bytes: &[u8]) -> Vec<PemSection> {
    // Text between the sections, such as OpenSSL's attributes, may have any encoding.
    let text = String::from_utf8_lossy(bytes).replace("\r\n", "\n");
    let mut all: Vec<PemSection> = Vec::new();
    for (text, line) in text.split(['\n', '\r']).map(trim).zip(1..) {
        // `cat` puts two markers on one line if the first file has no final newline.
        let joined = text.find(PEM_BEGIN).filter(|_| text.starts_with("-----END "));
        let (first, second) = text.split_at(joined.unwrap_or(text.len()));
        for part in [trim(first), second].into_iter().filter(|part| !part.is_empty()) {
            if part.starts_with(PEM_BEGIN) {
                all.push(PemSection { line, text: String::new() });
            }
            all.last_mut().into_iter().for_each(|section| section.text.extend([part, "\n"]));
        }
    }
    all
}

/// Returns up to `most` objects of one kind, and at least one. `what` names the kind, and `tool` is OpenSSL's command
/// for it.
fn parse<T: PemObject>(file: &CredentialFile, most: usize, what: &str, tool: &str) -> Result<Vec<T>, String> {
    let (at, bytes, mut all) = (file.path.display(), to_utf8(file.bytes.clone()), Vec::new());
    let mut absent = match &bytes[..] {
        bytes if bytes.contains(&0) && bytes.iter().all(u8::is_ascii) => "save it as UTF-8".to_owned(),
        // DER begins with a sequence.
        [0x30, ..] if str::from_utf8(&bytes).is_err() => {
            format!("convert it to PEM with `openssl {tool} -inform der -in {at} -out NEW-FILE`")
        }
        _ => "name a PEM file with one".to_owned(),
    };
    for PemSection { line, text } in sections(&bytes) {
        let is_encrypted =
            text.starts_with("-----BEGIN ENCRYPTED ") || text.contains("\nProc-Type: 4,ENCRYPTED");
        let fault = match T::from_pem_slice(text.as_bytes()) {
            _ if is_encrypted && tool == "pkey" => {
                absent = format!("decrypt that of line {line} with `openssl pkey -in {at} -out NEW-FILE`");
                continue;
            }
            Ok(object) => {
                all.push(object);
                if all.len() == most {
                    break;
                }
                continue;
            }
            Err(_) if is_encrypted => continue,
            Err(pem::Error::NoItemsFound) => continue,
            Err(pem::Error::MissingSectionEnd { .. }) => "has no matching END line",
            Err(pem::Error::IllegalSectionStart { .. }) => "has more than the BEGIN marker on that line",
            Err(_) => "contains something that is not Base64",
        };
        return Err(format!("{at}, line {line}: the section that begins there {fault}: copy the file again"));
    }
    if all.is_empty() { Err(format!("{at} contains no {what}: {absent}")) } else { Ok(all) }
}

/// Reads the certificates in a PEM file.
///
/// # Errors
/// The file cannot be read, or has none.
pub fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    CredentialFile::load(path, parse_certificates)
}

pub(crate) fn parse_certificates(file: &CredentialFile) -> Result<Vec<CertificateDer<'static>>, String> {
    parse(file, usize::MAX, "certificate", "x509")
}

/// Reads the certificates of authorities from a PEM file.
///
/// # Errors
/// As [`read_certificates`], or one of them is invalid.
pub fn read_authorities(path: &Path) -> Result<RootCertStore, String> {
    CredentialFile::load(path, parse_authorities)
}

pub(crate) fn parse_authorities(file: &CredentialFile) -> Result<RootCertStore, String> {
    let mut roots = RootCertStore::empty();
    for certificate in parse_certificates(file)? {
        roots
            .add(certificate)
            .map_err(|why| format!("{} has an invalid certificate: {why}", file.path.display()))?;
    }
    Ok(roots)
}

/// Returns the first private key in a PEM file.
pub(crate) fn parse_key(file: &CredentialFile) -> Result<PrivateKeyDer<'static>, String> {
    parse(file, 1, "unencrypted private key", "pkey").map(|mut keys| keys.remove(0))
}
