//! Tiered storage: object stores, the bucket's format, uploads and cached reads.
