//! Trace records of clients.

use super::{Trace, tag};

impl Trace {
    /// A client starts.
    pub(crate) fn client_start(&mut self, at: u64, client: u8, entropy: &[u8; 32]) {
        let mut fields = self.record::<48>(tag::CLIENT_START);
        fields.u64(at);
        fields.u8(client);
        fields.put(*entropy);
        fields.end();
    }

    /// A client receives a response.
    pub(crate) fn client_response(&mut self, at: u64, client: u8, connection: u64, id: u64) {
        let mut fields = self.record::<32>(tag::CLIENT_RESPONSE);
        fields.u64(at);
        fields.u8(client);
        fields.u64(connection);
        fields.u64(id);
        fields.end();
    }

    /// A client is notified that a connection broke.
    pub(crate) fn client_closed(&mut self, at: u64, client: u8, connection: u64) {
        let mut fields = self.record::<24>(tag::CLIENT_CLOSED);
        fields.u64(at);
        fields.u8(client);
        fields.u64(connection);
        fields.end();
    }

    /// A client's timer is due.
    pub(crate) fn client_timer(&mut self, at: u64, client: u8, id: u16) {
        let mut fields = self.record::<16>(tag::CLIENT_TIMER);
        fields.u64(at);
        fields.u8(client);
        fields.u16(id);
        fields.end();
    }

    /// A client sends a request; one fate follows.
    #[expect(clippy::too_many_arguments, reason = "one per field of the record")]
    pub(crate) fn client_request(
        &mut self,
        at: u64,
        client: u8,
        to: u8,
        connection: u64,
        session: u64,
        sequence: u64,
        id: u64,
        bytes: &[u8],
    ) {
        let mut fields = self.record::<48>(tag::CLIENT_REQUEST);
        fields.u64(at);
        fields.u8(client);
        fields.u8(to);
        fields.u64(connection);
        fields.u64(session);
        fields.u64(sequence);
        fields.u64(id);
        fields.end();
        self.block(bytes);
    }

    /// A client drops its connection; one fate follows.
    pub(crate) fn client_close(&mut self, at: u64, client: u8, to: u8, connection: u64, id: u64) {
        let mut fields = self.record::<32>(tag::CLIENT_CLOSE);
        fields.u64(at);
        fields.u8(client);
        fields.u8(to);
        fields.u64(connection);
        fields.u64(id);
        fields.end();
    }

    /// A client sets or cancels (`due` = `u64::MAX`) a timer.
    pub(crate) fn client_set_timer(&mut self, at: u64, client: u8, id: u16, due: u64) {
        let mut fields = self.record::<24>(tag::CLIENT_SET_TIMER);
        fields.u64(at);
        fields.u8(client);
        fields.u16(id);
        fields.u64(due);
        fields.end();
    }
}
