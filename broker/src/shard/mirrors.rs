//! How handlers and the role changes of a shard reach its mirror service.

use std::cell::RefCell;
use std::rc::{Rc, Weak};

use ringlane_mirror::{Error, Service};

/// The service's task owns it, because it refers to the shard.
#[derive(Default)]
pub(crate) struct Mirrors(pub(crate) RefCell<Weak<Service>>);

impl Mirrors {
    pub(crate) fn service(&self) -> Result<Rc<Service>, Error> {
        self.0.borrow().upgrade().ok_or_else(|| Error::unavailable("this node serves no mirrors"))
    }
}
