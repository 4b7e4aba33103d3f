//! The programs by which `ss` selects sockets. Source: `linux/inet_diag.h`.

use super::ALIGNMENT;
use crate::kernel::CallResult;
use crate::kernel::CallStop::Errno;
use crate::kernel::network::ListedSocket;
use crate::kernel::sockets::OptionValue;
use crate::platform::{InetDiagCondition, InetDiagInstruction};
use libc::{AF_INET, AF_INET6, AF_UNSPEC, EINVAL, EPERM};
use std::net::{IpAddr, SocketAddr};

/// The codes `INET_DIAG_BC_*`. `S` stands for the local end, and `D` for the peer.
const NOP: u8 = 0;
const JMP: u8 = 1;
const S_GE: u8 = 2;
const S_LE: u8 = 3;
const D_GE: u8 = 4;
const D_LE: u8 = 5;
const AUTO: u8 = 6;
const S_COND: u8 = 7;
const D_COND: u8 = 8;
const DEV_COND: u8 = 9;
const MARK_COND: u8 = 10;
const S_EQ: u8 = 11;
const D_EQ: u8 = 12;

/// Runs a program. It accepts a socket by reaching its end, and rejects it by jumping beyond that.
pub(super) fn accepts(mut program: &[u8], socket: &ListedSocket<'_>) -> CallResult<bool> {
    while !program.is_empty() {
        let InetDiagInstruction { code, yes, no } = OptionValue(program).get()?;
        let operand = OptionValue(&program[size_of::<InetDiagInstruction>()..]);
        let port = operand.get().map(|next: InetDiagInstruction| next.no);
        let end = if matches!(code, S_GE | S_LE | S_EQ | S_COND) { socket.local } else { socket.peer };
        let holds = match code {
            NOP => true,
            JMP => false,
            S_GE | D_GE => end.port() >= port?,
            S_LE | D_LE => end.port() <= port?,
            S_EQ | D_EQ => end.port() == port?,
            S_COND | D_COND => meets(operand, end)?,
            AUTO => socket.has_ephemeral_port,
            DEV_COND => socket.interface() == operand.get::<u32>()?,
            MARK_COND => return Err(Errno(EPERM)),
            _ => return Err(Errno(EINVAL)),
        };
        let distance = if holds { usize::from(yes) } else { usize::from(no) };
        if distance == 0 || !distance.is_multiple_of(ALIGNMENT) {
            return Err(Errno(EINVAL));
        }
        let Some(rest) = program.get(distance..) else { return Ok(false) };
        program = rest;
    }
    Ok(true)
}

fn meets(condition: OptionValue<'_>, end: SocketAddr) -> CallResult<bool> {
    let InetDiagCondition { family, prefix_length, port, .. } = condition.get()?;
    let prefix = OptionValue(&condition.0[size_of::<InetDiagCondition>()..]);
    let common_bits = match (family.into(), end.ip(), end.ip().to_canonical()) {
        (AF_UNSPEC, ..) => 0,
        (AF_INET, _, IpAddr::V4(ip)) => (ip.to_bits() ^ u32::from_be_bytes(prefix.get()?)).leading_zeros(),
        (AF_INET6, IpAddr::V6(ip), _) => (ip.to_bits() ^ u128::from_be_bytes(prefix.get()?)).leading_zeros(),
        _ => return Ok(false),
    };
    Ok(common_bits >= prefix_length.into() && [-1, end.port().into()].contains(&port))
}
