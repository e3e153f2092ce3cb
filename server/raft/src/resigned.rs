//! The resigned role: the node led this epoch and resigned at shutdown. It appends no more records. The next startup
//! increments the epoch.

use model::ControllerEpoch;

#[derive(Clone, Debug)]
pub(crate) struct Resigned {
    pub(crate) epoch: ControllerEpoch,
}
