//! The C interface of GSS-API (RFC 2744), and owners for what it allocates.

use std::ffi::{CStr, c_char, c_int, c_void};
use std::marker::PhantomData;
use std::ptr::{null, null_mut};
use std::sync::OnceLock;

const FILE_NAME: &CStr = c"libgssapi_krb5.so.2";

/// `KRB5_KDC_UNREACH`.
const KDC_UNREACHABLE: u32 = (-1_765_328_228_i32).cast_unsigned();

/// Why a GSS-API call failed, in the library's words.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{text}")]
pub struct Error {
    text: String,
    minor: u32,
}

impl Error {
    pub(super) fn new(text: impl Into<String>) -> Self {
        Self { text: text.into(), minor: 0 }
    }

    /// Returns whether no KDC responded.
    pub fn is_kdc_unreachable(&self) -> bool {
        self.minor == KDC_UNREACHABLE
    }
}

/// A name, credential or context. Null stands for none, or for the default.
pub(super) type Raw = *mut c_void;

/// `gss_buffer_desc` over borrowed bytes.
#[repr(C)]
pub(super) struct Input<'a>(usize, *const u8, PhantomData<&'a [u8]>);

impl<'a> Input<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        Self(bytes.len(), bytes.as_ptr(), PhantomData)
    }

    pub(super) fn writable(bytes: &'a mut [u8]) -> Self {
        Self(bytes.len(), bytes.as_mut_ptr(), PhantomData)
    }
}

/// `gss_buffer_desc` that the library fills.
#[repr(C)]
pub(super) struct Output(usize, *mut u8);

impl Output {
    pub(super) fn new() -> Self {
        Self(0, null_mut())
    }

    pub(super) fn bytes(&self) -> &[u8] {
        if self.1.is_null() {
            return &[];
        }
        // SAFETY: only the library sets the fields, to an allocation that lives until `drop`.
        unsafe { std::slice::from_raw_parts(self.1, self.0) }
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        if let Ok(library) = Library::get() {
            // SAFETY: the buffer is empty, or the library allocated it.
            unsafe { (library.gss_release_buffer)(&mut 0, self) };
        }
    }
}

/// `gss_OID_desc`.
#[repr(C)]
pub(super) struct Oid(u32, *const u8);

impl Oid {
    /// 1.2.840.113554.1.2.2, the Kerberos V5 mechanism.
    pub(super) const KERBEROS: &Self = &Self::new(b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02");
    /// 1.2.840.113554.1.2.2.1, names of the form `name/host@REALM`.
    pub(super) const PRINCIPAL: &Self = &Self::new(b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x01");
    /// 1.2.840.113554.1.2.1.4, names of the form `service@host`.
    pub(super) const SERVICE: &Self = &Self::new(b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x01\x04");

    const fn new(der: &'static [u8]) -> Self {
        Self(der.len() as u32, der.as_ptr())
    }
}

/// `gss_OID_set_desc`: a count and an array.
#[repr(C)]
pub(super) struct OidSet(pub(super) usize, pub(super) *const Oid);

/// `gss_key_value_set_desc`: a count and an array of pairs.
#[repr(C)]
pub(super) struct Store(pub(super) u32, pub(super) *const [*const c_char; 2]);

/// Owns a name or a credential.
pub(super) struct Handle {
    pub(super) raw: Raw,
    release: unsafe extern "C" fn(&mut u32, &mut Raw) -> u32,
}

impl Handle {
    pub(super) fn name(library: &Library) -> Self {
        Self { raw: null_mut(), release: library.gss_release_name }
    }

    pub(super) fn credential(library: &Library) -> Self {
        Self { raw: null_mut(), release: library.gss_release_cred }
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        if !self.raw.is_null() {
            // SAFETY: the library created the object, and `release` is the function for its type.
            unsafe { (self.release)(&mut 0, &mut self.raw) };
        }
    }
}

/// Declares the functions. Each also takes the minor status first, and returns the major status.
macro_rules! functions {
    ($($name:ident($($argument:ident: $type:ty),*);)+) => {
        pub(super) struct Library {
            $(pub(super) $name: unsafe extern "C" fn(&mut u32, $($argument: $type),*) -> u32,)+
        }

        fn load() -> Result<Library, Error> {
            // SAFETY: the name ends in NUL. The library is never unloaded.
            let file = loaded(unsafe { libc::dlopen(FILE_NAME.as_ptr(), libc::RTLD_NOW) })?;
            Ok(Library {$($name: {
                type Function = unsafe extern "C" fn(&mut u32, $($type),*) -> u32;
                let name = concat!(stringify!($name), "\0").as_ptr().cast();
                // SAFETY: `file` is open, and the name ends in NUL.
                let address = loaded(unsafe { libc::dlsym(file, name) })?;
                // SAFETY: the address is not null, and the signature is that of the C headers.
                unsafe { std::mem::transmute::<Raw, Function>(address) }
            },)+})
        }
    };
}

functions! {
    gss_import_name(text: &Input<'_>, kind: &Oid, name: &mut Raw);
    gss_canonicalize_name(name: Raw, mechanism: &Oid, canonical: &mut Raw);
    gss_display_name(name: Raw, text: &mut Output, kind: *mut Raw);
    gss_display_status(
        status: u32, kind: c_int, mechanism: *const Oid, position: &mut u32, text: &mut Output
    );
    gss_acquire_cred_from(
        name: Raw, seconds: u32, mechanisms: &OidSet, usage: c_int, store: Option<&Store>,
        credential: &mut Raw, actual_mechanisms: *mut Raw, actual_seconds: *mut u32
    );
    gss_init_sec_context(
        credential: Raw, context: &mut Raw, target: Raw, mechanism: &Oid, flags: u32, seconds: u32,
        bindings: Raw, input: &Input<'_>, actual_mechanism: *mut Raw, output: &mut Output,
        actual_flags: &mut u32, actual_seconds: *mut u32
    );
    gss_accept_sec_context(
        context: &mut Raw, credential: Raw, input: &Input<'_>, bindings: Raw, initiator: &mut Raw,
        mechanism: *mut Raw, output: &mut Output, flags: &mut u32, seconds: *mut u32,
        delegated: *mut Raw
    );
    gss_wrap(
        context: Raw, encrypt: c_int, quality: u32, input: &Input<'_>, encrypted: *mut c_int,
        output: &mut Output
    );
    gss_unwrap(
        context: Raw, input: &Input<'_>, output: &mut Output, encrypted: *mut c_int,
        quality: *mut u32
    );
    gss_delete_sec_context(context: &mut Raw, output: *mut Output);
    gss_release_name(name: &mut Raw);
    gss_release_cred(credential: &mut Raw);
    gss_release_buffer(buffer: &mut Output);
}

fn loaded(address: Raw) -> Result<Raw, Error> {
    if address.is_null() {
        return Err(Error::new(format!(
            "cannot load {}: install MIT Kerberos (libgssapi-krb5-2 on Debian, krb5-libs on RHEL)",
            FILE_NAME.to_string_lossy()
        )));
    }
    Ok(address)
}

impl Library {
    pub(super) fn get() -> Result<&'static Self, Error> {
        static LIBRARY: OnceLock<Result<Library, Error>> = OnceLock::new();
        LIBRARY.get_or_init(load).as_ref().map_err(Error::clone)
    }

    /// Calls a function with a place for its minor status. Returns whether it is complete, or
    /// needs another token.
    pub(super) fn call(&self, function: impl FnOnce(&mut u32) -> u32) -> Result<bool, Error> {
        const COMPLETE: u32 = 0;
        const CONTINUE_NEEDED: u32 = 1;
        const MAJOR: c_int = 1;
        const MINOR: c_int = 2;
        let mut minor = 0;
        let major = function(&mut minor);
        if matches!(major, COMPLETE | CONTINUE_NEEDED) {
            return Ok(major == COMPLETE);
        }
        let (status, kind) = if minor == 0 { (major, MAJOR) } else { (minor, MINOR) };
        let mut text = Output::new();
        // SAFETY: a null mechanism means the default. The other pointers are references.
        unsafe { (self.gss_display_status)(&mut 0, status, kind, null(), &mut 0, &mut text) };
        Err(Error { text: String::from_utf8_lossy(text.bytes()).into_owned(), minor })
    }
}
