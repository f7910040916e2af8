//! Looks up the users of the host, and lets a process that root started become one of them. These
//! calls block the thread.

use std::ffi::{CStr, CString, c_char, c_int};
use std::mem::MaybeUninit;
use std::{fmt, io, ptr};

use libc::passwd;

use crate::FileOwner;

const ENTRY_BYTES_MAX: usize = 64 << 10;

/// A user and its primary group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Account {
    ids: FileOwner,
    /// `None` if the user database lacks it, as is usual in a container.
    name: Option<CString>,
}

impl Account {
    /// Returns the user with this name or number.
    pub fn named(text: &str) -> Option<Self> {
        if let Ok(user) = text.parse() {
            return Some(Self::of(FileOwner { user, group: user }));
        }
        let name = CString::new(text).ok()?;
        look_up(|entry, buffer, found| {
            // SAFETY: the name ends with a zero, and the buffer has the length that is passed.
            unsafe {
                libc::getpwnam_r(name.as_ptr(), entry, buffer.as_mut_ptr(), buffer.len(), found)
            }
        })
    }

    /// Returns the user who owns a file. If it is unknown, its group is that of the file.
    pub fn of(owner: FileOwner) -> Self {
        let known = look_up(|entry, buffer, found| {
            // SAFETY: the buffer has the length that is passed.
            unsafe { libc::getpwuid_r(owner.user, entry, buffer.as_mut_ptr(), buffer.len(), found) }
        });
        known.unwrap_or(Self { ids: owner, name: None })
    }

    /// Returns the user id.
    pub fn user(&self) -> u32 {
        self.ids.user
    }

    /// Gives all threads of the process this user and its groups, for good.
    ///
    /// # Errors
    /// `PermissionDenied` without `CAP_SETUID` and `CAP_SETGID`.
    pub fn assume(&self) -> io::Result<()> {
        let FileOwner { user, group } = self.ids;
        // SAFETY: the name ends with a zero, an empty list is not read, and the rest are numbers.
        let has_changed = unsafe {
            let groups = match &self.name {
                Some(name) => libc::initgroups(name.as_ptr(), group),
                None => libc::setgroups(0, ptr::null()),
            };
            groups == 0 && libc::setgid(group) == 0 && libc::setuid(user) == 0
        };
        if has_changed { Ok(()) } else { Err(io::Error::last_os_error()) }
    }
}

impl fmt::Display for Account {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            Some(name) => f.write_str(&name.to_string_lossy()),
            None => write!(f, "{}", self.ids.user),
        }
    }
}

/// `call` is getpwnam_r(3) or getpwuid_r(3).
fn look_up(
    call: impl FnOnce(*mut passwd, &mut [c_char], *mut *mut passwd) -> c_int,
) -> Option<Account> {
    let mut entry = MaybeUninit::uninit();
    let mut buffer = vec![0; ENTRY_BYTES_MAX];
    let mut found = ptr::null_mut();
    if call(entry.as_mut_ptr(), &mut buffer, &raw mut found) != 0 || found.is_null() {
        return None;
    }
    // SAFETY: the call has filled the entry, whose name lies in `buffer` and ends with a zero.
    let (entry, name) = unsafe { (&*found, CStr::from_ptr((*found).pw_name)) };
    let ids = FileOwner { user: entry.pw_uid, group: entry.pw_gid };
    Some(Account { ids, name: Some(name.to_owned()) })
}

#[test]
fn a_user_is_found_by_name_and_by_number() {
    assert_eq!(Account::named("root"), Account::named("0"));
    assert_eq!(Account::named("0").expect("a number").to_string(), "root");
    assert_eq!(Account::named("54329").expect("a number").to_string(), "54329");
    assert_eq!(Account::named("no such user"), None);
}
