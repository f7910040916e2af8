//! Asks a mounted ext4 for the features in its superblock.

use std::fs::File;
use std::io;
use std::path::Path;

use rustix::ioctl::{Getter, Opcode, ioctl, opcode};

/// `struct ext4_tune_sb_params` of linux/ext4.h, which has 232 bytes.
type Parameters = [u32; 58];
const FEATURE_COMPAT_INDEX: usize = 16;
const GET_TUNE_SB_PARAM: Opcode = opcode::read::<Parameters>(b'f', 45);

/// Returns `s_feature_compat` of the ext4 file system that holds `directory`. Any user may ask.
///
/// # Errors
/// As open(2) and ioctl(2): before Linux 6.18, and on other file systems.
pub fn ext4_compatible_features(directory: &Path) -> io::Result<u32> {
    let directory = File::open(directory)?;
    // SAFETY: the opcode holds the size of `Parameters`, ext4 fills all of it, and any bits are a
    // value of that type.
    let parameters = unsafe { ioctl(&directory, Getter::<GET_TUNE_SB_PARAM, Parameters>::new()) }?;
    Ok(parameters[FEATURE_COMPAT_INDEX])
}
