//! Names of the first release that were replaced since. Programs that use them still compile.

use crate::ValidBatch;

impl ValidBatch<'_> {
    /// Returns a copy of the batch with its header corrected.
    #[deprecated = "use `correction`, which needs no copy"]
    pub fn to_append(&self) -> Vec<u8> {
        let mut bytes = self.as_bytes().to_vec();
        self.correction().apply(&mut bytes);
        bytes
    }
}
