//! The coordinators on this node: I/O wrappers around the shards of the `coordinator` crate.

mod coordinator;
mod groups;
mod loading;

pub(crate) use groups::Groups;
