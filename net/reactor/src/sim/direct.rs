//! The timing of direct writes and of the sync of a file system, whose effects are in `disk/`.

use std::future::pending;
use std::io;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use super::disk::{Disk, Request};
use super::file::{File, Op};
use super::shard::Shard;
use crate::aligned::AlignedBytes;
use crate::{Queue, Space, oneshot};

impl Shard {
    pub(crate) fn space(self: &Rc<Self>, path: &Path) -> io::Result<Space> {
        self.disk(Op::Names, [0; 3], |disk| disk.space(path))
    }

    pub(crate) async fn watch_file_system(self: &Rc<Self>, path: &Path) -> io::Result<()> {
        self.metadata(path).await?;
        self.watch(path);
        Ok(())
    }

    pub(crate) fn unwatch_file_system(&self, path: &Path) {
        self.seen_sync_failures.borrow_mut().remove(path);
    }

    fn watch(&self, path: &Path) {
        let failures = self.sync_failures(path);
        self.seen_sync_failures.borrow_mut().entry(path.to_owned()).or_insert(failures);
    }

    fn sync_failures(&self, path: &Path) -> u64 {
        self.world().with_host(self.host(), |host| host.disk.sync_failures(path))
    }

    /// It covers what came before it began, whatever is written while it runs.
    pub(crate) async fn sync_file_system(self: &Rc<Self>, path: &Path) -> io::Result<()> {
        self.alive().await;
        let started = self.disk(Op::Sync, [5, 0, 0], |disk| disk.start_sync_file_system(path))?;
        let Some(sync) = started else { return pending().await };
        self.watch(path);
        self.pause(self.submit(Request::SyncFileSystem)).await;
        self.responds_at(path).await;
        let synced = self.disk(Op::Sync, [6, 0, 0], |disk| disk.end_sync_file_system(&sync));
        // Linux reports a failed writeback once to each descriptor of the file system (errseq_t).
        let failures = self.sync_failures(path);
        if let Some(seen) = self.seen_sync_failures.borrow_mut().get_mut(path)
            && std::mem::replace(seen, failures) < failures
        {
            return Err(io::Error::from_raw_os_error(libc::EIO));
        }
        synced
    }
}

impl File {
    pub(crate) fn writes_in_place(&self) -> io::Result<bool> {
        let copies = self.disk(Op::Direct, [0, 1], |disk| disk.faults().copies_on_write);
        Ok(!copies)
    }

    pub(crate) async fn write_direct(
        &self,
        buffer: AlignedBytes,
        len: usize,
        offset: u64,
        durable: bool,
    ) -> (io::Result<()>, AlignedBytes) {
        let latency = || self.0.shard.submit(Request::Direct { bytes: len as u64 });
        (self.write_in_time(&buffer[..len], offset, durable, latency).await, buffer)
    }

    pub(crate) async fn read_direct(
        &self,
        buffer: AlignedBytes,
        len: usize,
        offset: u64,
    ) -> (io::Result<usize>, AlignedBytes) {
        let (shard, inode) = (&self.0.shard, self.0.inode);
        let mut buffer = buffer;
        let target = &mut buffer[..len];
        let read = |disk: &mut Disk| disk.read(inode, offset, target);
        let read = shard.device(Op::Read, [inode, offset, len as u64], read).await;
        (read, buffer)
    }

    pub(crate) async fn write_behind(&self, bytes: Arc<Vec<u8>>, offset: u64) -> io::Result<()> {
        let shard = &self.0.shard;
        let latency = || {
            shard.world().with_host(shard.host(), |host| {
                host.disk.speed.dirty(self.0.inode, bytes.len());
                host.disk.latency().0
            })
        };
        self.write_in_time(&bytes, offset, false, latency).await
    }

    /// The write is the device's from its start: it completes in a task of its own, also when nobody waits any more.
    async fn write_in_time(
        &self,
        bytes: &[u8],
        offset: u64,
        durable: bool,
        latency: impl FnOnce() -> Duration,
    ) -> io::Result<()> {
        let (shard, inode) = (&self.0.shard, self.0.inode);
        shard.alive().await;
        if bytes.is_empty() {
            return Ok(());
        }
        self.may_write()?;
        let started = self.disk(Op::Direct, [offset, bytes.len() as u64], |disk| {
            disk.start_direct_write(inode, offset, bytes, durable)
        })?;
        let Some(number) = started else { return pending().await };
        let latency = latency();
        let (sender, receiver) = oneshot();
        let file = self.clone();
        let completes = async move {
            file.0.shard.pause(latency).await;
            file.0.shard.responds(inode).await;
            file.0.shard.alive().await;
            let abandoned = sender.is_closed();
            let result = file.disk(Op::Direct, [number, u64::from(abandoned)], |disk| {
                disk.end_direct_write(number, abandoned)
            });
            let _ = sender.send(result);
        };
        shard.spawn(Queue::Background, Box::pin(completes)).detach();
        match receiver.await {
            Some(result) => result,
            // Its shard ends, and this task with it.
            None => pending().await,
        }
    }

    /// A write on its way holds the file, and with it the lock.
    pub(crate) fn try_lock(&self) -> io::Result<()> {
        if self.0.lock.get().is_none() {
            let locked = self.disk(Op::Lock, [0, 1], |disk| disk.lock_open(self.0.inode))?;
            self.0.lock.set(Some(locked));
        }
        Ok(())
    }

    pub(crate) async fn allocate(&self, from: u64, len: u64) -> io::Result<()> {
        self.may_write()?;
        let (shard, inode) = (&self.0.shard, self.0.inode);
        shard.responds(inode).await;
        shard.device(Op::SetLen, [inode, len, 2], |disk| disk.allocate(inode, from, len)).await
    }

    pub(crate) fn start_write_back(&self, offset: u64, len: u64) {
        if self.0.shard.is_alive() {
            let (inode, now) = (self.0.inode, self.0.shard.now());
            self.disk(Op::WriteBack, [offset, len], |disk| {
                disk.speed.submit(Request::WriteBack { inode, bytes: len }, now);
                disk.write_back(inode, offset, len);
            });
        }
    }
}
