//! TLS and passwords for the clients of real nodes.

use seedfast_node::access::{Access, ClientCipher, spellings};
use seedfast_protocol_core::client::ConnectionCipher;
use std::io;

pub(crate) struct RealCipher(ClientCipher);

impl ConnectionCipher for RealCipher {
    type Access = Access;

    fn passwords(access: &Access) -> &[String] {
        spellings(access)
    }

    fn new(access: &Access, address: &str) -> io::Result<Self> {
        ClientCipher::new(access, address).map(RealCipher)
    }

    fn encrypt(&mut self, plain: Vec<u8>) -> io::Result<Vec<u8>> {
        self.0.encrypt(plain)
    }

    fn decrypt(&mut self, received: &[u8], plain: &mut Vec<u8>) -> io::Result<()> {
        self.0.decrypt(received, plain)
    }
}
