//! A shard's part of the REST proxy. Tasks own these values, because they refer to the shard.

use std::cell::RefCell;
use std::rc::{Rc, Weak};

use ringlane_registry::Registry;
use ringlane_rest::Proxy;

#[derive(Default)]
pub(crate) struct RestState {
    pub(crate) proxy: RefCell<Weak<Proxy>>,
    /// On the controller's shard: the registry in which all proxies find schemas.
    pub(crate) registry: RefCell<Weak<Registry>>,
    /// On the controller's shard: where this broker serves webhook endpoints, once it does.
    pub(crate) endpoints_url: RefCell<Option<String>>,
}

impl RestState {
    /// Returns the shard's proxy, if it is on.
    pub(crate) fn proxy(&self) -> Option<Rc<Proxy>> {
        self.proxy.borrow().upgrade()
    }
}
