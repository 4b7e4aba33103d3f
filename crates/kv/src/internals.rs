//! What the other crates need of private state. As methods, these would show on the types that users see.

use crate::server::RespService;
use alloc::rc::Rc;
use seedfast_core::GroupId;
use seedfast_core::runtime::Stream;
use seedfast_core::runtime::clients::Connection;
use seedfast_runtime::PasswordVerdict;

/// Makes the service name no leader of a group any more, whatever responses are still queued.
pub fn withdraw_group(service: &RespService, group: GroupId) {
    service.withdraw(group);
}

/// Serves a RESP client whose passwords `check` decides on, if it needs one.
pub fn serve_resp(
    service: RespService,
    stream: impl Stream,
    connection: Connection,
    check: Option<impl Fn(&[u8]) -> PasswordVerdict + 'static>,
) -> impl Future<Output = ()> {
    let check = check.map(|check| Rc::new(check) as _);
    crate::server::connection::serve_with_passwords(service, stream, connection, check)
}
