//! Reads single keys from the terminal, for a live display.

use rustix::event::PollFlags;
use rustix::process::getpgrp;
use rustix::stdio::stdin;
use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcgetpgrp, tcsetattr};

use super::is_ready;

/// While this exists, the terminal on standard input delivers keys at once and does not echo them.
/// A process that a signal kills leaves it so: see [`super::termination_requested`].
pub struct Keyboard {
    before: Termios,
}

impl Keyboard {
    /// Returns `None` unless standard input is a terminal with this process in its foreground.
    pub fn open() -> Option<Self> {
        // The kernel stops a background process that changes the terminal.
        tcgetpgrp(stdin()).ok().filter(|group| *group == getpgrp())?;
        let before = tcgetattr(stdin()).ok()?;
        let mut changed = before.clone();
        changed.local_modes -= LocalModes::ICANON | LocalModes::ECHO;
        tcsetattr(stdin(), OptionalActions::Now, &changed).ok()?;
        Some(Self { before })
    }

    /// Returns the next byte that was typed. It does not wait.
    pub fn next_key(&self) -> Option<u8> {
        let mut key = [0];
        let is_typed = is_ready(stdin(), PollFlags::IN).ok()?;
        (is_typed && rustix::io::read(stdin(), &mut key) == Ok(1)).then_some(key[0])
    }
}

impl Drop for Keyboard {
    fn drop(&mut self) {
        // It fails only if the terminal is gone.
        let _ = tcsetattr(stdin(), OptionalActions::Flush, &self.before);
    }
}
