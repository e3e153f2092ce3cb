//! Compiles the handlers of the gateway's management routes, which a release build does not optimise (docs/decisions/0027).
//!
//! Cargo sets the optimisation level for a whole crate. The source of the handlers stays in `gateway`.

use gateway::ManagementRoutes;

#[must_use]
pub fn compiled() -> ManagementRoutes {
    ManagementRoutes::compile_here()
}
