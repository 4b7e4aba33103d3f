//! Classic BPF programs on sockets. Source: `socket(7)`.
//!
//! Frames have no headers of IP or TCP for a program to read. So any program can be attached, those that ignore the
//! packet are modelled, and the first packet that another would have judged is refused.

use super::{OptionValue, SocketOptions};
use crate::kernel::CallResult;
use crate::kernel::CallStop::{Errno, Refused};
use crate::kernel::base::ObjectId;
use crate::kernel::sockets::SocketCall;
use libc::*;

const RETURN_CONSTANT: u32 = BPF_RET | BPF_K;
const LOAD_WORD: u32 = BPF_LD | BPF_W | BPF_ABS;
/// A filter that keeps this many bytes keeps every packet whole.
const WHOLE_PACKET: u32 = u16::MAX as u32;
/// The values by which a program may choose a socket of its group as arbitrarily as the model does.
const ARBITRARY_INPUTS: [i32; 4] = [SKF_AD_CPU, SKF_AD_QUEUE, SKF_AD_RXHASH, SKF_AD_RANDOM];

/// What the value of an option holds for an attached program.
enum FilterEffect {
    Harmless = 1,
    DropsAll,
    Unknown,
}

impl SocketOptions {
    pub(in crate::kernel) fn drops_all(&self) -> bool {
        self.value(SOL_SOCKET, SO_ATTACH_FILTER) == Some(FilterEffect::DropsAll as i32)
    }

    /// Fails if the socket might not have received what it just has.
    #[inline]
    pub(super) fn check_filters(&self) -> CallResult<()> {
        let is_unknown = |name| self.value(SOL_SOCKET, name) == Some(FilterEffect::Unknown as i32);
        if is_unknown(SO_ATTACH_FILTER) {
            return Err(Refused("a verdict of a program of `SO_ATTACH_FILTER`"));
        }
        if is_unknown(SO_ATTACH_REUSEPORT_CBPF) {
            return Err(Refused("a choice by a program of `SO_ATTACH_REUSEPORT_CBPF`"));
        }
        Ok(())
    }
}

impl SocketCall<'_> {
    /// Attaches a `sock_fprog`, which its first instruction classifies.
    pub(super) fn attach_filter(
        &mut self,
        id: ObjectId,
        name: i32,
        value: OptionValue<'_>,
    ) -> CallResult<()> {
        let program: sock_fprog = value.get()?;
        if program.filter.is_null() || !(1..=BPF_MAXINSNS).contains(&program.len.into()) {
            return Err(Errno(EINVAL));
        }
        let sock_filter { code, k: operand, .. } = self.caller.get(program.filter as usize)?;
        let options = self.socket_options(id)?;
        let is_arbitrary = ARBITRARY_INPUTS.iter().any(|input| operand as i32 == SKF_AD_OFF + input);
        let effect = match (name, code.into(), operand) {
            (SO_ATTACH_FILTER, RETURN_CONSTANT, WHOLE_PACKET..) => FilterEffect::Harmless,
            (SO_ATTACH_FILTER, RETURN_CONSTANT, 0) if options.protocol == IPPROTO_UDP => {
                FilterEffect::DropsAll
            }
            (SO_ATTACH_FILTER, ..) => FilterEffect::Unknown,
            _ if !options.is_on(SOL_SOCKET, SO_REUSEPORT) => return Err(Errno(EINVAL)),
            (_, LOAD_WORD, _) if is_arbitrary => FilterEffect::Harmless,
            _ => FilterEffect::Unknown,
        };
        options.store(SOL_SOCKET, name, effect as i32);
        Ok(())
    }
}
