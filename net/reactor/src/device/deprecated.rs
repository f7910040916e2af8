//! Released functions whose counts nothing uses.

use super::Device;

impl Device {
    /// Has no effect.
    #[deprecated = "`prefers_writing_once` follows commits and `wrote`"]
    pub fn count_load(&self, _bytes: u64) {}

    /// Has no effect.
    #[deprecated = "`prefers_writing_once` follows commits and `wrote`"]
    pub fn count_bypassed(&self, _bytes: u64) {}

    /// Has no effect.
    #[deprecated = "pass the number of files to `synced_files`"]
    pub fn count_sync(&self) {}
}
