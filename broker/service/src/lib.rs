//! What the broker's HTTP services share.
