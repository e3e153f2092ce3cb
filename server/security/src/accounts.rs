//! The ACLs and users that a node has from the cluster's metadata. The quorum replaces them before anything else sees a change.

use std::sync::Arc;

use arc_swap::{ArcSwap, ArcSwapOption};

use crate::acl::Acls;
use crate::users::Users;

/// A shared handle.
#[derive(Clone, Default)]
pub struct Accounts(Arc<Latest>);

#[derive(Default)]
struct Latest {
    /// `None` until the node has caught up, because its stored metadata may allow what has been revoked since.
    acls: ArcSwapOption<Acls>,
    users: ArcSwap<Users>,
}

impl Accounts {
    pub fn set_acls(&self, acls: Arc<Acls>) {
        self.0.acls.store(Some(acls));
    }

    pub fn set_users(&self, users: Arc<Users>) {
        self.0.users.store(users);
    }

    #[must_use]
    pub fn users(&self) -> Arc<Users> {
        self.0.users.load_full()
    }

    #[must_use]
    pub fn has_user(&self, name: &str) -> bool {
        self.users().credentials(name).next().is_some()
    }

    #[must_use]
    pub fn has_acls(&self) -> bool {
        self.with_acls(|acls| acls.iter().next().is_some()) == Some(true)
    }

    pub(crate) fn with_acls<T>(&self, read: impl FnOnce(&Acls) -> T) -> Option<T> {
        self.0.acls.load().as_deref().map(read)
    }
}

impl std::fmt::Debug for Accounts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Accounts")
    }
}
