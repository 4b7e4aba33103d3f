//! What release 0.1.0 offered under other names or in other forms. Everything here is deprecated and hidden, and
//! nothing else in the crate uses it. `docs/simulating/upgrading.md` lists what has no alias.

#![allow(deprecated)]

use crate::{AsyncClient, SimRuntime};
use seedfast_runtime::transport::Mesh;

#[doc(hidden)]
#[deprecated = "use `<SimRuntime as Runtime>::Endpoint`"]
pub type SimEndpoint = Mesh<SimRuntime>;

impl AsyncClient {
    #[doc(hidden)]
    #[deprecated = "set a flag at the end of `main`"]
    pub fn is_finished(&self) -> bool {
        self.finished.get()
    }
}
