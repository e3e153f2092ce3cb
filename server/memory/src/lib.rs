//! The memory budget of a process: `millstream.memory.bytes`.
//!
//! Code that holds much memory keeps a [`Charge`] for it, in the [`Account`] of its [`Purpose`]. The budget allocates and frees
//! nothing. When memory is short, each holder decides whether it takes less, waits, gives memory back or refuses its work.

mod budget;
mod charge;
mod purpose;
mod turns;

pub use budget::{Account, Budget};
pub use charge::{Charge, Overdraft, Shortage};
pub use purpose::Purpose;
pub use turns::{SubjectLimit, Turn, Turns};
