//! Peers prove to each other that they know a shared secret, without sending it. This costs nothing once a connection
//! is open, because its bytes are neither encrypted nor signed.
//!
//! ```text
//! listener:   "SFSECRET" | its nonce
//! connector:  its nonce | HMAC-SHA-256(secret, "connect" | both nonces)
//! listener:   HMAC-SHA-256(secret, "accept" | both nonces)
//! ```
//! The connector proves first, so a stranger who connects receives nothing with which to test guesses.

use ring::hmac::{self, HMAC_SHA256, Key};

const MAGIC: &[u8; 8] = b"SFSECRET";
/// Length of a nonce, and of a proof, in bytes.
const LENGTH: usize = 32;
/// Minimum length of a secret in bytes.
pub(super) const SHORTEST_SECRET: usize = 16;

/// What one end waits for.
enum AwaitedMessage {
    Challenge,
    ConnectorProof,
    /// The proof of the listener, whose nonce is known.
    ListenerProof(Vec<u8>),
}

/// One end of the exchange.
pub(super) struct SecretHandshake {
    /// A connector uses the first one, and a listener accepts each.
    secrets: Vec<Key>,
    nonce: [u8; LENGTH],
    awaited: AwaitedMessage,
}

/// The other end does not know the secret, or does not use one.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct WrongSecret;

impl SecretHandshake {
    /// Begins the exchange, and returns the bytes to send first.
    pub(super) fn new(secrets: &[String], nonce: [u8; LENGTH], is_listener: bool) -> (Self, Vec<u8>) {
        let secrets = secrets.iter().map(|secret| Key::new(HMAC_SHA256, secret.as_bytes())).collect();
        let (awaited, first) = match is_listener {
            true => (AwaitedMessage::ConnectorProof, [MAGIC, &nonce[..]].concat()),
            false => (AwaitedMessage::Challenge, Vec::new()),
        };
        (SecretHandshake { secrets, nonce, awaited }, first)
    }

    /// Length of the next message in bytes.
    pub(super) fn expected(&self) -> usize {
        match self.awaited {
            AwaitedMessage::Challenge => MAGIC.len() + LENGTH,
            AwaitedMessage::ConnectorProof => 2 * LENGTH,
            AwaitedMessage::ListenerProof(_) => LENGTH,
        }
    }

    /// Whether this end has connected and sent its proof. A listener refuses that by closing the connection.
    pub(super) fn has_sent_proof(&self) -> bool {
        matches!(self.awaited, AwaitedMessage::ListenerProof(_))
    }

    /// Processes a message of the expected length. Returns the reply, and whether the other end has proven itself.
    pub(super) fn receive(&mut self, message: &[u8]) -> Result<(Vec<u8>, bool), WrongSecret> {
        let text =
            |role: &str, listener: &[u8], connector: &[u8]| [role.as_bytes(), listener, connector].concat();
        match &self.awaited {
            AwaitedMessage::Challenge => {
                let theirs = message.strip_prefix(MAGIC).ok_or(WrongSecret)?;
                let proof = hmac::sign(&self.secrets[0], &text("connect", theirs, &self.nonce));
                self.awaited = AwaitedMessage::ListenerProof(theirs.to_vec());
                Ok(([&self.nonce, proof.as_ref()].concat(), false))
            }
            AwaitedMessage::ConnectorProof => {
                let (theirs, proof) = message.split_at(LENGTH);
                let fits = |secret: &&Key| {
                    hmac::verify(secret, &text("connect", &self.nonce, theirs), proof).is_ok()
                };
                let secret = self.secrets.iter().find(fits).ok_or(WrongSecret)?;
                Ok((hmac::sign(secret, &text("accept", &self.nonce, theirs)).as_ref().to_vec(), true))
            }
            AwaitedMessage::ListenerProof(theirs) => {
                let verified = hmac::verify(&self.secrets[0], &text("accept", theirs, &self.nonce), message);
                verified.map(|()| (Vec::new(), true)).map_err(|_| WrongSecret)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn end(secrets: &[&str], nonce: u8, is_listener: bool) -> (SecretHandshake, Vec<u8>) {
        let secrets: Vec<String> = secrets.iter().map(|secret| (*secret).into()).collect();
        SecretHandshake::new(&secrets, [nonce; LENGTH], is_listener)
    }

    #[test]
    fn ends_with_a_common_secret_accept_each_other() {
        let ((mut listener, challenge), (mut connector, _)) =
            (end(&["new", "old"], 1, true), end(&["old"], 2, false));
        let (proof, is_done) = connector.receive(&challenge).expect("it is a challenge");
        assert!(!is_done && proof.len() == listener.expected());
        let (reply, is_done) = listener.receive(&proof).expect("the secret is known");
        assert!(is_done && reply.len() == connector.expected());
        assert_eq!(connector.receive(&reply), Ok((Vec::new(), true)));
    }

    #[test]
    fn a_wrong_replayed_reflected_or_changed_proof_is_refused() {
        let ((mut listener, challenge), (mut connector, _)) =
            (end(&["right"], 1, true), end(&["right"], 2, false));
        let (proof, _) = connector.receive(&challenge).expect("it is a challenge");
        let (wrong, _) = end(&["wrong"], 2, false).0.receive(&challenge).expect("it is a challenge");
        assert_eq!(listener.receive(&wrong), Err(WrongSecret));
        assert_eq!(end(&["right"], 3, true).0.receive(&proof), Err(WrongSecret));
        assert_eq!(connector.receive(&proof[LENGTH..]), Err(WrongSecret));
        for bit in 0..8 * proof.len() {
            let mut changed = proof.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(listener.receive(&changed), Err(WrongSecret));
        }
    }
}
