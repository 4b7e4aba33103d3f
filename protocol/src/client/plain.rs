//! The credentials of a build without `serve`. Only seeds run its client, and they have neither TLS nor passwords.

pub(super) use self::{NoCredentials as Access, PlainCipher as ClientCipher};
use std::io;

#[derive(Clone, Default)]
pub(crate) struct NoCredentials {}

pub(super) struct PlainCipher;

pub(super) fn spellings(_: &NoCredentials) -> &[String] {
    &[]
}

impl PlainCipher {
    pub(super) fn new(_: &NoCredentials, _address: &str) -> io::Result<Self> {
        Ok(PlainCipher)
    }

    pub(super) fn encrypt(&mut self, plain: Vec<u8>) -> io::Result<Vec<u8>> {
        Ok(plain)
    }

    pub(super) fn decrypt(&mut self, received: &[u8], plain: &mut Vec<u8>) -> io::Result<()> {
        plain.extend_from_slice(received);
        Ok(())
    }
}
