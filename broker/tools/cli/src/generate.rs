//! `ringlane completion` and `ringlane man`: files that are generated from the commands' help.

mod completion;
mod names;

use std::io;
use std::path::{Path, PathBuf};

use clap::{Args, Command};
use clap_mangen::Man;
use clap_mangen::roff::{Roff, roman};
pub use completion::Completion;
use ringlane_command::failure::Failure;
use ringlane_command::output::print_line;
use ringlane_reactor::host_files;

/// Write a man page for each command.
#[derive(Args)]
#[command(after_help = "Examples:
  ringlane man ~/.local/share/man/man1
  man ringlane-topic-create")]
pub struct ManPages {
    /// Where to write the pages.
    directory: PathBuf,
}

impl ManPages {
    /// Runs the command.
    pub fn run(self, root: Command) -> Result<(), Failure> {
        let mut root = root.disable_help_subcommand(true);
        root.build();
        let directory = self.directory.display();
        let count = write_pages(&root, &self.directory)
            .map_err(|error| format!("cannot write to {directory}: {error}"))?;
        print_line(format!("wrote {count} pages to {directory}"))
    }
}

fn write_pages(command: &Command, directory: &Path) -> io::Result<usize> {
    let man = Man::new(command.clone().after_help(None::<&'static str>))
        .source(concat!("Ringlane ", env!("CARGO_PKG_VERSION")));
    let mut page = Vec::new();
    man.render(&mut page)?;
    if let Some(notes) = command.get_after_help() {
        // Without filling, so that the examples retain their lines and columns.
        let mut roff = Roff::new();
        roff.control("SH", ["NOTES"]).control("nf", []).text([roman(notes.to_string())]);
        roff.control("fi", []).to_writer(&mut page)?;
    }
    host_files::replace(&directory.join(man.get_filename()), &page, 0o644)?;
    let mut visible = command.get_subcommands().filter(|child| !child.is_hide_set());
    visible.try_fold(1, |count, child| Ok(count + write_pages(child, directory)?))
}
