//! Recognises private keys by their contents and files of credentials by their names, and finds the secrets in them.

use base64::prelude::{BASE64_STANDARD_NO_PAD, Engine};
use seedfast_campaign::secrets::{self, Secrecy, is_secret_name, looks_generated};
use std::path::{Path, PathBuf};

/// What ends the first line of a key in PEM, OpenSSH, PGP, SSH2 and OpenVPN, and what begins one of PuTTY and age.
const KEY_MARKS: [&str; 7] = [
    "PRIVATE KEY-----",
    "PRIVATE KEY BLOCK-----",
    "SECRET KEY BLOCK-----",
    "PRIVATE KEY ----",
    "Static key V1-----",
    "PuTTY-User-Key-File-",
    "AGE-SECRET-KEY-",
];
/// `-----BEGIN` in base64, as Kubernetes stores keys.
const ENCODED_PEM: &str = "LS0tLS1CRUdJT";
/// The length from which a run of base64 is masked as a part of a key.
const SHORTEST_KEY_LINE: usize = 16;
/// The length from which a run of base64 is no identifier.
const SHORTEST_FULL_LINE: usize = 40;

const FILE_NAMES: &str = ".boto .dockercfg .dockerconfigjson .git-credentials .htpasswd .my.cnf .mylogin.cnf .netrc \
    .npmrc .pg_service.conf .pgpass .pypirc .s3cfg .secrets .terraformrc .vault-token .yarnrc.yml _netrc \
    application_default_credentials.json auth.json credentials htpasswd kubeconfig password passwords \
    pgpass.conf rclone.conf secret";
/// Names that mean credentials with the extension of a format for settings.
const STEMS: &str = ".secrets client_secret credentials secret secrets";
const SETTINGS_EXTENSIONS: &str = "cfg conf csv ini json properties toml txt xml yaml yml";
const EXTENSIONS: &str = "key kubeconfig secret tfstate tfvars token";
const DIRECTORIES: &str = ".aws .azure .git .gnupg .idea .kube .secrets .ssh";
const PATH_ENDS: [&str; 3] = [".docker/config.json", ".m2/settings.xml", "gh/hosts.yml"];

/// The extensions of the code and the output that builds and runs leave behind. What follows `token:` there is no secret.
const GENERATED_EXTENSIONS: &str = "c cjs css go h html java js log map md mjs out py rb repro rs ts";
/// The extensions that a list of passwords may have.
const LIST_EXTENSIONS: &str = "list lst txt";
const QUOTES: [char; 2] = ['"', '\''];
/// The length up to which an unshared file may be one of settings.
pub(crate) const LONGEST_SETTINGS: u64 = 16 << 10;

fn is_among(word: Option<&std::ffi::OsStr>, list: &str) -> bool {
    word.is_some_and(|word| list.split(' ').any(|listed| word.eq_ignore_ascii_case(listed)))
}

fn base64_runs(text: &str) -> impl Iterator<Item = &str> {
    // In JSON, the lines of a key are separated by escapes.
    let lines = text.split("\\n");
    lines.flat_map(|line| {
        line.split(|letter: char| !letter.is_ascii_alphanumeric() && !"+/-_".contains(letter))
    })
}

/// Whether what follows the mark of a key is one, instead of code that only mentions the mark.
fn is_key_body(body: &str) -> bool {
    let is_base64 = |letter: char| letter.is_ascii_alphanumeric() || "+/=".contains(letter);
    let unescaped = body.replace("\\n", "\n").replace("\\r", "\n");
    let first = unescaped.trim_start().split(['\n', '"', '\'', '-']).next().unwrap_or_default().trim_end();
    // Headers may precede the lines, and code may join them from strings.
    let has_full_line = unescaped
        .split(|letter| !is_base64(letter))
        .any(|run| run.len() >= SHORTEST_FULL_LINE && run.contains(|letter: char| letter.is_ascii_digit()));
    has_full_line
        || (!first.is_empty() && first.chars().all(is_base64))
        || unescaped.contains("\nPrivate-Lines: ")
}

/// Whether a text has a JSON Web Key with its private part, which is under `d` or `k`.
fn has_web_key(text: &str) -> bool {
    let has_value = |(at, name): (usize, &str)| {
        let value = text[at + name.len()..].trim_start().strip_prefix(':').map(str::trim_start);
        value.and_then(|value| value.strip_prefix('"')?.split('"').next()).is_some_and(looks_generated)
    };
    text.contains("\"kty\"")
        && ["\"d\"", "\"k\""].iter().flat_map(|name| text.match_indices(name)).any(has_value)
}

/// Returns whether a text has a private key, and adds the lines of each to the secrets.
pub(super) fn add_private_keys(text: &str) -> bool {
    let mut keys = Vec::new();
    for (at, mark) in KEY_MARKS.iter().flat_map(|mark| text.match_indices(mark)) {
        let line_start = text[..at].rsplit("--").next().unwrap_or_default().trim_start();
        if !line_start.starts_with("END") {
            let rest = &text[at + mark.len()..];
            keys.push(match rest.find("END ") {
                Some(end) => &rest[..end],
                None if mark.ends_with("--") => rest.split("\n\n").next().unwrap_or(rest),
                None => rest,
            });
        }
    }
    keys.retain(|body| is_key_body(body));
    if has_web_key(text) {
        keys.push(text);
    }
    if text.contains(ENCODED_PEM) {
        let has_key = |run: &&str| {
            let whole_groups = &run[..run.len() - run.len() % 4];
            BASE64_STANDARD_NO_PAD
                .decode(whole_groups)
                .is_ok_and(|pem| add_private_keys(&String::from_utf8_lossy(&pem)))
        };
        keys.extend(base64_runs(text).filter(|run| run.starts_with(ENCODED_PEM)).filter(has_key));
    }
    for key in &keys {
        let lines = Vec::from_iter(base64_runs(key).filter(|run| looks_generated(run)));
        // Short lines count only in an armour that holds nothing else, because an identifier in code looks alike.
        let is_pure = !key.replace("\\n", " ").contains(['"', '\'', '(']);
        for line in lines.into_iter().filter(|line| is_pure || line.len() >= SHORTEST_KEY_LINE) {
            let is_identifier = !is_pure && !line.contains(|letter: char| letter.is_ascii_digit());
            secrets::add_value(line, if is_identifier { Secrecy::Suspected } else { Secrecy::Credential });
        }
    }
    !keys.is_empty()
}

/// Returns the path of the file that an editor's backup or swap file is a copy of, or else `path`.
fn original_of(path: &Path) -> PathBuf {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let stem = [".bak", ".orig", ".swo", ".swp"].iter().find_map(|end| name.strip_suffix(end));
    path.with_file_name(stem.unwrap_or(&name).trim_matches(['~', '#']))
}

/// Whether tools keep credentials in a file with such a path.
pub(super) fn is_well_known(path: &Path) -> bool {
    let path = original_of(path);
    is_among(path.file_name(), FILE_NAMES)
        || is_among(path.extension(), EXTENSIONS)
        || (is_among(path.file_stem(), STEMS) && is_among(path.extension(), SETTINGS_EXTENSIONS))
        || path.parent().into_iter().flatten().any(|step| is_among(Some(step), DIRECTORIES))
        || PATH_ENDS.iter().any(|end| path.ends_with(end))
}

/// Adds the secrets in such a file.
pub(super) fn add_well_known(path: &Path, text: &str) {
    let path = &original_of(path);
    add_secrets(path, text, Secrecy::Credential, is_among(path.file_name(), "password passwords secret"));
    let words = Vec::from_iter(text.split_whitespace());
    if is_among(path.file_name(), ".netrc _netrc") {
        let passwords = words.windows(2).filter(|pair| pair[0] == "password");
        passwords.for_each(|pair| secrets::add_value(pair[1], Secrecy::Credential));
    } else if is_among(path.file_name(), ".pgpass pgpass.conf") {
        let passwords = text.lines().filter_map(|line| line.splitn(5, ':').nth(4));
        passwords.for_each(|password| secrets::add_value(password, Secrecy::Credential));
    }
}

/// Adds what looks like a secret in a file that git does not share, or that `is_closed` to other users.
pub(super) fn add_suspected(path: &Path, contents: &[u8], is_closed: bool) {
    if contents.len() as u64 > LONGEST_SETTINGS {
        return;
    }
    let text = super::settings_text(contents);
    let add_settings = |line: &str| secrets::add_settings(line.trim(), Secrecy::Suspected);
    if !is_among(path.extension(), GENERATED_EXTENSIONS) {
        add_secrets(path, &text, Secrecy::Suspected, is_closed);
    } else if is_closed {
        // In code, only a literal is a password.
        let lines = text
            .lines()
            .map(|line| line.split(" #").next().unwrap_or(line).trim_end_matches([' ', ',', ';']));
        lines.filter(|line| line.ends_with(QUOTES)).for_each(add_settings);
    }
    if is_among(path.extension(), "toml") {
        // The strings of a cluster file are commands and whole files.
        text.split(QUOTES).flat_map(str::lines).flat_map(|line| line.split("\\n")).for_each(add_settings);
    }
}

/// Adds the passwords among the settings of a file, or its only word. If it `may_be_list`, each line can be a password.
fn add_secrets(path: &Path, text: &str, secrecy: Secrecy, may_be_list: bool) {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let words: Vec<_> = text.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    if (may_be_list || words.len() == 1) && !words.iter().any(|word| word.contains(char::is_whitespace)) {
        let passwords = words.iter().filter(|word| looks_generated(word) || is_secret_name(&name));
        passwords.for_each(|password| secrets::add_value(password, secrecy));
    }
    let is_plain_text = path.extension().is_none() || is_among(path.extension(), LIST_EXTENSIONS);
    // With a umask of 077 these lists of packages are closed too, and their words are in many errors.
    let is_of_pip = name.starts_with("requirements") || name.starts_with("constraints");
    if may_be_list && is_plain_text && !is_of_pip && !text.starts_with("#!") {
        add_list(&words, is_secret_name(&name), secrecy);
    }
    text.lines().for_each(|line| secrets::add_settings(line.trim(), secrecy));
}

/// Adds the passwords in lines such as `password`, `user:password` and `user password`.
///
/// With a umask of 077 every file is closed, so prose and the plain words of a table such as `hosts` must stay readable.
fn add_list(lines: &[&str], has_secret_name: bool, secrecy: Secrecy) {
    let entries = lines.iter().filter(|line| !line.starts_with("# "));
    let is_short = |line: &&&str| line.split_whitespace().count() <= 2;
    let is_list = has_secret_name || entries.clone().all(|line| is_short(&line));
    if has_secret_name {
        entries.clone().for_each(|line| secrets::add_value(line, secrecy));
    }
    for line in entries.filter(is_short) {
        let last = line.split_whitespace().next_back().unwrap_or(line);
        let password = last.split_once(':').map_or(last, |(_, password)| password);
        let is_certain = has_secret_name || (is_list && last == *line);
        if (is_certain || looks_generated(password)) && !password.starts_with("//") {
            secrets::add_entry(password, secrecy);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_of_credentials_has_credentials() {
        for name in ["a/.pgpass~", "#secrets.yml#", ".netrc.swp", "tls.key.bak", ".idea/dataSources.xml"] {
            assert!(is_well_known(Path::new(name)), "{name}");
        }
        assert!(!is_well_known(Path::new("main.py~")));
    }
}
