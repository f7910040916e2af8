//! Deletes what is named, one after the other, as rm does: also behind one that is refused.

use ringlane_client::{Client, Error};
use ringlane_command::failure::Failure;
use ringlane_command::hint;
use ringlane_command::output::{eprint_line, print_line};

/// Calls `delete` for each name and prints which are gone. Fails at the end if one is not.
pub(crate) async fn delete_each(
    client: &Client,
    names: &[String],
    delete: impl AsyncFn(&str) -> Result<(), Error>,
) -> Result<(), Failure> {
    let mut failure: Option<Failure> = None;
    for name in names {
        match delete(name).await {
            Ok(()) => {
                if let Err(unwritten) = print_line(format!("deleted {name}")) {
                    failure = Some(unwritten);
                }
            }
            Err(error) => {
                let is_about_name = error.code().is_some() || matches!(error, Error::Invalid(_));
                if let Some(earlier) = failure.replace(error.into()) {
                    eprint_line(format!("ringlane: {}", hint::add(client, earlier).await));
                }
                if !is_about_name {
                    break;
                }
            }
        }
    }
    failure.map_or(Ok(()), Err)
}
