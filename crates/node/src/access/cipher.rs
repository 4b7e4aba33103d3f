//! A client's TLS without I/O, so that blocking and async sockets share it.

use super::Access;
use std::io;
#[cfg(feature = "tls")]
use std::io::{Read, Write};

/// Converts between the bytes of an application and those of its socket. Without TLS they are the same.
pub struct ClientCipher {
    #[cfg(feature = "tls")]
    tls: Option<Box<rustls::ClientConnection>>,
}

impl ClientCipher {
    /// Begins a connection to `host:port`.
    #[cfg_attr(not(feature = "tls"), expect(unused_variables))]
    pub fn new(access: &Access, address: &str) -> io::Result<Self> {
        #[cfg(feature = "tls")]
        let begin = |config| super::client_of(config, address).map(Box::new).map_err(io::Error::other);
        Ok(ClientCipher {
            #[cfg(feature = "tls")]
            tls: access.tls.clone().map(begin).transpose()?,
        })
    }

    /// Returns the bytes to send for `plain`. During the handshake there are some even if it is empty.
    pub fn encrypt(&mut self, plain: Vec<u8>) -> io::Result<Vec<u8>> {
        #[cfg(feature = "tls")]
        if let Some(tls) = &mut self.tls {
            tls.set_buffer_limit(None);
            tls.writer().write_all(&plain)?;
            let mut records = Vec::new();
            while tls.wants_write() {
                tls.write_tls(&mut records)?;
            }
            return Ok(records);
        }
        Ok(plain)
    }

    /// Appends what the received bytes complete. A failure of TLS has the kind `InvalidData`.
    pub fn decrypt(&mut self, received: &[u8], plain: &mut Vec<u8>) -> io::Result<()> {
        #[cfg(feature = "tls")]
        if let Some(tls) = &mut self.tls {
            let mut rest = received;
            while !rest.is_empty() && tls.read_tls(&mut rest)? > 0 {
                let state = tls
                    .process_new_packets()
                    .map_err(|why| io::Error::new(io::ErrorKind::InvalidData, why))?;
                tls.reader().take(state.plaintext_bytes_to_read() as u64).read_to_end(plain)?;
            }
            return Ok(());
        }
        plain.extend_from_slice(received);
        Ok(())
    }
}
