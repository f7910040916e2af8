//! A Kerberos security context, as initiator or acceptor.

use std::ffi::{CStr, CString, c_int};
use std::ptr::null_mut;
use std::sync::{Mutex, PoisonError};

use super::library::{Error, Handle, Input, Library, Oid, OidSet, Output, Raw, Store};

const USAGE_INITIATE: c_int = 1;
const USAGE_ACCEPT: c_int = 2;
const FLAG_MUTUAL: u32 = 2;
const FLAG_INTEGRITY: u32 = 32;
const FLAG_ANONYMOUS: u32 = 64;
const INDEFINITE: u32 = u32::MAX;

/// Who this process is, and where its keys are. What is `None` has the library's default.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Identity {
    /// Such as `kafka/host@REALM`.
    pub principal: Option<String>,
    /// The path of a keytab. An initiator gets and renews its tickets with it.
    pub keytab: Option<String>,
    /// The ticket cache of an initiator without a keytab.
    pub ticket_cache: Option<String>,
}

/// One side of a security context.
pub struct Context {
    library: &'static Library,
    raw: Raw,
    credential: Handle,
    /// An initiator's target. An acceptor learns it from the ticket.
    peer: Handle,
    is_initiator: bool,
    is_established: bool,
}

// SAFETY: MIT's objects are not bound to a thread. The type is not `Sync`, so calls never overlap.
unsafe impl Send for Context {}

impl Context {
    /// Returns a context that accepts tickets for `identity`.
    ///
    /// # Errors
    /// If the library is missing, or the keytab has no key for the principal.
    pub fn acceptor(identity: &Identity) -> Result<Self, Error> {
        let store: Vec<_> = identity.keytab.iter().map(|path| (c"keytab", path.clone())).collect();
        Self::new(identity, USAGE_ACCEPT, &store)
    }

    /// Gets a ticket for `service` on `host`, and returns a context and its first token.
    ///
    /// # Errors
    /// If the library is missing, or the KDC issues no ticket.
    pub fn initiator(
        identity: &Identity,
        service: &str,
        host: &str,
    ) -> Result<(Self, Vec<u8>), Error> {
        // Renewing a ticket reinitializes the cache, which another thread may be reading.
        static CACHE: Mutex<()> = Mutex::new(());
        let _guard = CACHE.lock().unwrap_or_else(PoisonError::into_inner);
        let store = match &identity.keytab {
            // A private cache leaves the tickets of the operating system's user alone.
            Some(path) => {
                let name = identity.principal.as_ref().unwrap_or(path);
                vec![(c"client_keytab", path.clone()), (c"ccache", format!("MEMORY:{name}"))]
            }
            None => identity.ticket_cache.iter().map(|path| (c"ccache", path.clone())).collect(),
        };
        let mut context = Self::new(identity, USAGE_INITIATE, &store)?;
        context.peer = import_name(context.library, &format!("{service}@{host}"), Oid::SERVICE)?;
        let token = context.step(&[])?;
        Ok((context, token))
    }

    fn new(identity: &Identity, usage: c_int, store: &[(&CStr, String)]) -> Result<Self, Error> {
        let library = Library::get()?;
        let name = match &identity.principal {
            Some(principal) => import_name(library, principal, Oid::PRINCIPAL)?,
            None => Handle::name(library),
        };
        Ok(Self {
            library,
            raw: null_mut(),
            credential: acquire(library, &name, usage, store)?,
            peer: Handle::name(library),
            is_initiator: usage == USAGE_INITIATE,
            is_established: false,
        })
    }

    /// Returns whether the peer is authenticated.
    pub fn is_established(&self) -> bool {
        self.is_established
    }

    /// Processes the peer's token, and returns the next one to send, which may be empty.
    ///
    /// # Errors
    /// If the token is invalid, expired, replayed or anonymous.
    pub fn step(&mut self, token: &[u8]) -> Result<Vec<u8>, Error> {
        let (input, mut output, mut flags) = (Input::new(token), Output::new(), 0);
        let step = if self.is_initiator { Self::initiate } else { Self::accept };
        let is_complete = step(self, &input, &mut output, &mut flags)?;
        if flags & FLAG_ANONYMOUS != 0 {
            return Err(Error::new("anonymous tickets are not accepted"));
        }
        self.is_established = is_complete;
        Ok(output.bytes().to_vec())
    }

    fn initiate(
        &mut self,
        input: &Input<'_>,
        output: &mut Output,
        flags: &mut u32,
    ) -> Result<bool, Error> {
        let library = self.library;
        // SAFETY: `self` owns the handles. The null arguments are optional.
        library.call(|minor| unsafe {
            (library.gss_init_sec_context)(
                minor,
                self.credential.raw,
                &mut self.raw,
                self.peer.raw,
                Oid::KERBEROS,
                FLAG_MUTUAL | FLAG_INTEGRITY,
                0,
                null_mut(),
                input,
                null_mut(),
                output,
                flags,
                null_mut(),
            )
        })
    }

    fn accept(
        &mut self,
        input: &Input<'_>,
        output: &mut Output,
        flags: &mut u32,
    ) -> Result<bool, Error> {
        let library = self.library;
        self.peer = Handle::name(library);
        // SAFETY: `self` owns the handles. The null arguments are optional.
        library.call(|minor| unsafe {
            (library.gss_accept_sec_context)(
                minor,
                &mut self.raw,
                self.credential.raw,
                input,
                null_mut(),
                &mut self.peer.raw,
                null_mut(),
                output,
                flags,
                null_mut(),
                null_mut(),
            )
        })
    }

    /// Signs `message`.
    ///
    /// # Errors
    /// If the context is not established.
    pub fn wrap(&mut self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let (input, mut output) = (Input::new(message), Output::new());
        // SAFETY: the context is valid or null, which the library reports as an error.
        self.library.call(|minor| unsafe {
            (self.library.gss_wrap)(minor, self.raw, 0, 0, &input, null_mut(), &mut output)
        })?;
        Ok(output.bytes().to_vec())
    }

    /// Returns the message in a token that the peer has wrapped.
    ///
    /// # Errors
    /// If the context is not established, or the signature is invalid.
    pub fn unwrap(&mut self, token: &[u8]) -> Result<Vec<u8>, Error> {
        // The library may rotate a token in place, although its interface promises not to.
        let mut token = token.to_vec();
        let (input, mut output) = (Input::writable(&mut token), Output::new());
        // SAFETY: the context is valid or null, which the library reports as an error.
        self.library.call(|minor| unsafe {
            (self.library.gss_unwrap)(minor, self.raw, &input, &mut output, null_mut(), null_mut())
        })?;
        Ok(output.bytes().to_vec())
    }

    /// Returns the principal that an acceptor has authenticated.
    ///
    /// # Errors
    /// If there is none, or it is not UTF-8.
    pub fn initiator_name(&self) -> Result<String, Error> {
        if self.is_initiator || !self.is_established {
            return Err(Error::new("no client is authenticated"));
        }
        display_name(self.library, &self.peer)
    }
}

impl Drop for Context {
    fn drop(&mut self) {
        if !self.raw.is_null() {
            // SAFETY: the library created the context. The output token is optional.
            unsafe { (self.library.gss_delete_sec_context)(&mut 0, &mut self.raw, null_mut()) };
        }
    }
}

/// Returns `default_realm` of krb5.conf.
///
/// # Errors
/// If the library is missing, or no default realm is configured.
pub fn default_realm() -> Result<String, Error> {
    // GSS-API has no call for this, but it completes a name that lacks a realm.
    let library = Library::get()?;
    let (name, mut full) = (import_name(library, "x", Oid::PRINCIPAL)?, Handle::name(library));
    // SAFETY: `name` is a valid name, and `full` takes ownership of the result.
    library.call(|minor| unsafe {
        (library.gss_canonicalize_name)(minor, name.raw, Oid::KERBEROS, &mut full.raw)
    })?;
    Ok(display_name(library, &full)?.trim_start_matches("x@").to_owned())
}

fn acquire(
    library: &Library,
    name: &Handle,
    usage: c_int,
    store: &[(&CStr, String)],
) -> Result<Handle, Error> {
    let values = store.iter().map(|(_, value)| CString::new(value.as_str()));
    let values: Vec<_> =
        values.collect::<Result<_, _>>().map_err(|_| Error::new("a path contains NUL"))?;
    let pairs = store.iter().zip(&values).map(|((key, _), value)| [key.as_ptr(), value.as_ptr()]);
    let pairs: Vec<_> = pairs.collect();
    let store = (!pairs.is_empty()).then_some(Store(pairs.len() as u32, pairs.as_ptr()));
    // Only Kerberos: SPNEGO could negotiate another mechanism, with names of another meaning.
    let mechanisms = OidSet(1, Oid::KERBEROS);
    let mut credential = Handle::credential(library);
    // SAFETY: `values` and `pairs` outlive the call. The null arguments are optional.
    library.call(|minor| unsafe {
        (library.gss_acquire_cred_from)(
            minor,
            name.raw,
            INDEFINITE,
            &mechanisms,
            usage,
            store.as_ref(),
            &mut credential.raw,
            null_mut(),
            null_mut(),
        )
    })?;
    Ok(credential)
}

fn import_name(library: &Library, text: &str, kind: &Oid) -> Result<Handle, Error> {
    let (text, mut name) = (Input::new(text.as_bytes()), Handle::name(library));
    library.call(|minor| {
        // SAFETY: all pointers are references, and `name` takes ownership of the result.
        unsafe { (library.gss_import_name)(minor, &text, kind, &mut name.raw) }
    })?;
    Ok(name)
}

fn display_name(library: &Library, name: &Handle) -> Result<String, Error> {
    let mut text = Output::new();
    let display = |minor: &mut u32| {
        // SAFETY: the name is valid or null, which the library reports as an error.
        unsafe { (library.gss_display_name)(minor, name.raw, &mut text, null_mut()) }
    };
    library.call(display)?;
    String::from_utf8(text.bytes().to_vec()).map_err(|_| Error::new("a principal is not UTF-8"))
}
