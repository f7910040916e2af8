//! How a file is opened, and what the host tells of files, directories and pipes.

/// How to open a file.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct OpenOptions {
    /// Allow writes as well as reads.
    pub write: bool,
    /// Create the file when it is missing (implies `write`).
    pub create: bool,
    /// Fail when the file exists (implies `create`).
    pub create_new: bool,
    /// Cut it to nothing (implies `write`).
    pub truncate: bool,
}

impl OpenOptions {
    /// An existing file, to read.
    pub const READ: Self = Self { write: false, create: false, create_new: false, truncate: false };
    /// An existing file, to read and write.
    pub const WRITE: Self = Self { write: true, ..Self::READ };
    /// A file to read and write, made when missing.
    pub const CREATE: Self = Self { create: true, ..Self::WRITE };
    /// A file to read and write that must not exist yet.
    pub const CREATE_NEW: Self = Self { create_new: true, ..Self::CREATE };
    /// An empty file to read and write, whatever was there.
    pub const CREATE_EMPTY: Self = Self { truncate: true, ..Self::CREATE };
}

/// One name in a directory.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct DirEntry {
    /// The name, without its directory. Names that are not UTF-8 are left out of listings: none is
    /// ours.
    pub name: String,
    /// Whether it is a directory.
    pub is_dir: bool,
    /// Whether it is a symbolic link, wherever that leads.
    pub is_link: bool,
    /// Length of a file in bytes; 0 for what is none.
    pub len: u64,
}

/// What stat(2) tells.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Metadata {
    /// Length in bytes.
    pub len: u64,
    /// Whether it is a directory.
    pub is_dir: bool,
}

/// What a path names, without following a symbolic link at its end.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FileId {
    /// The number of the mounted file system.
    pub volume: u64,
    /// The number of the file in there. FUSE and network file systems may change it.
    pub inode: u64,
    /// Whether it is a symbolic link.
    pub is_link: bool,
}

/// What was written to a pipe and not read.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Unread {
    /// How much it is.
    pub bytes: usize,
    /// Nobody will read it: the pipe has no reader any more.
    pub is_abandoned: bool,
}
