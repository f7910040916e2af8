//! Two controllers that have applied the same commands have the same image, whatever they went
//! through. Source: KIP-500 and KIP-631, where every broker follows one log.

use ringlane_controller::{ClusterImage, DIRECTORY_NAME, image_on_disk};
use ringlane_reactor::Reactor;

use crate::invariants::{Violation, violated};

/// Reads the image from the files of a controller that has stopped.
///
/// # Panics
/// When there is none, or it is damaged.
pub(super) async fn read(reactor: Reactor, data: String) -> ClusterImage {
    let directory = format!("{data}/{DIRECTORY_NAME}");
    let image = image_on_disk(&reactor.disk(), directory.as_ref()).await;
    image.unwrap_or_else(|error| panic!("{directory}: {error}")).expect("a controller's files")
}

/// Each image against the others of its version.
///
/// # Errors
/// The first two that differ.
pub(super) fn check(images: &[ClusterImage]) -> Result<(), Violation> {
    for (index, image) in images.iter().enumerate() {
        let same = images[..index].iter().filter(|other| other.version() == image.version());
        for other in same {
            if other != image {
                return Err(violated!("version {}: {other:?} and {image:?}", image.version()));
            }
        }
    }
    Ok(())
}
