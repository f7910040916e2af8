//! Kafka's properties files, for brokers (`server.properties`) and clients (`--command-config`).
//!
//! A value remembers where it was given, so that errors can name the line. No `Debug` output and
//! no error of this crate contains a secret.

mod home;
mod properties;
mod property;
mod providers;
pub mod rounded;
mod secret;
mod spelling;
mod syntax;
mod text;
mod units;
mod url;

pub use home::expand_home;
pub use properties::Properties;
pub use property::{Property, PropertyError};
pub use providers::Providers;
pub use secret::{HIDDEN, Secret, is_secret, is_sensitive};
pub use spelling::{did_you_mean, nearest_name};
pub use text::{NotText, decode_text, without_mark};
pub use units::{AmountError, Unit, in_unit_of_setting, meaning, months_warning};
