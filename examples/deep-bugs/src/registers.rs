//! The requests of a store of registers, with their workload.

use seedfast_protocol::prelude::*;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum RegisterRequest {
    Put(u64, u64),
    Get(u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum RegisterResponse {
    Written,
    Value(Option<u64>),
    Refused(Option<u8>),
    InDoubt,
}

#[derive(Default)]
pub struct RegisterMap(BTreeMap<u64, u64>);

impl RegisterMap {
    pub fn apply(&mut self, request: RegisterRequest) -> RegisterResponse {
        match request {
            RegisterRequest::Get(key) => RegisterResponse::Value(self.0.get(&key).copied()),
            RegisterRequest::Put(key, value) => {
                self.0.insert(key, value);
                RegisterResponse::Written
            }
        }
    }
}

pub fn workload() -> ClientWorkload<RegisterRequest, RegisterResponse> {
    workload_of(RegisterRequest::Put, RegisterRequest::Get)
}

pub fn workload_of<Q: 'static>(
    put: fn(u64, u64) -> Q,
    get: fn(u64) -> Q,
) -> ClientWorkload<Q, RegisterResponse> {
    ClientWorkload::registers(put, get, |response| match response {
        RegisterResponse::Value(value) => Returned::Value(*value),
        _ => Returned::Done,
    })
}

/// Defines the types and the rules of retries in an implementation of `TypedService`.
macro_rules! service {
    ($request:ident) => {
        type Request = $request;
        type Response = RegisterResponse;

        fn disposition(response: &RegisterResponse) -> Disposition {
            match response {
                RegisterResponse::Refused(leader) => Disposition::Redirect(leader.map(NodeId)),
                RegisterResponse::InDoubt => Disposition::InDoubt,
                _ => Disposition::Completed,
            }
        }

        fn is_idempotent(request: &$request) -> bool {
            matches!(request, $request::Get(_))
        }
    };
}

pub(crate) use service;
