//! Packs the changes of durable tables, and commits them to a journal.
//!
//! `runtime/evaluate/changes.py`, `runtime/store/journal.py` and `runtime/store/last_commit_file.py`
//! define the format, and write the same bytes.

use crate::maintenance::engine::Engine;
use crate::store::digest::chained;
use crate::values::long_value_references::{Long, Packer};
use crate::values::wire::{put_array, put_str};
use crate::values::word::Mixer;
use hashbrown::HashSet;
use std::fs::File;
use std::io;
use std::mem::ManuallyDrop;
use std::os::fd::{FromRawFd, RawFd};
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::time::Instant;

const DEFINES: u8 = 0xC1;
/// A journal file grows in steps of this many bytes.
const STEP: u64 = 1 << 16;
const MAGIC: &[u8] = b"bloomsh1";
const SECTOR: u64 = 512;
const CHECKSUM_BYTES: usize = 16;
/// The space that is reserved for a packed row.  Most rows need less.
const ROW_BYTES: usize = 64;
/// The space that is reserved for the name of a table, or for the header of a long value.
const HEADER_BYTES: usize = 48;

/// The removed and the added rows of one table, packed.
pub struct Changes {
    pub table: usize,
    pub rows: Vec<u8>,
    /// Whether it is known that no row is added.
    pub only_removes: bool,
    /// The long values that the rows refer to.
    pub long: Vec<Long>,
}

/// Return the changes of durable tables since the last call.
pub fn take_changes(engine: &mut Engine) -> Vec<Changes> {
    let (mut found, plan) = (Vec::new(), Arc::clone(&engine.plan));
    engine.take_durable(|table, sides, interner, long| {
        let relation = &plan.relations[plan.tables[table].relation];
        let room = ROW_BYTES * sides.iter().map(|side| side.live()).sum::<usize>();
        let (mut rows, mut packer) = (Vec::with_capacity(room), Packer::new(interner, long));
        packer.has_lattices = !relation.merges.is_empty();
        let only_removes = sides[1].live() == 0;
        put_array(&mut rows, 2);
        for side in sides {
            put_array(&mut rows, side.live());
            side.rows().for_each(|row| packer.row(&mut rows, row, relation.key));
        }
        let long = packer.referred.into_values().collect();
        found.push(Changes { table, rows, only_removes, long });
    });
    found
}

/// Return the content of a commit: the long values that are not `known` yet, and the tables.
pub fn join<'c>(
    engine: &Engine,
    changes: impl Iterator<Item = &'c Changes> + Clone,
    known: &mut HashSet<u64, Mixer>,
) -> Vec<u8> {
    let is_new = |long: &&Long| !known.contains(&long.0);
    let long = changes.clone().flat_map(|one| &one.long).filter(is_new).map(|long| long.2.len());
    let sizes = changes.clone().map(|one| one.rows.len()).chain(long);
    let mut content = Vec::with_capacity(sizes.map(|size| size + HEADER_BYTES).sum());
    for (serial, form, bytes) in changes.clone().flat_map(|one| &one.long) {
        if known.insert(*serial) {
            content.push(DEFINES);
            content.extend(serial.to_le_bytes());
            content.push(*form);
            content.extend((bytes.len() as u32).to_le_bytes());
            content.extend_from_slice(bytes);
        }
    }
    for one in changes {
        put_str(&mut content, engine.plan.tables[one.table].name.as_bytes());
        content.extend_from_slice(&one.rows);
    }
    content
}

/// A commit that the disk has: its checksum, its content, and how many seconds the sync has taken.
pub type Commit = (Vec<u8>, Vec<u8>, f64);

/// The journal and the commit marker of a store. The store keeps both files open while this exists.
#[derive(pyo3::FromPyObject)]
pub struct Journal {
    file: RawFd,
    size: u64,
    end: u64,
    marker: RawFd,
    slot: u64,
    /// The number and the checksum of the last commit.
    number: u64,
    checksum: Vec<u8>,
}

impl Journal {
    /// Write a commit, sync it, and record it in the commit marker. After an error, no further
    /// commit may be written.
    pub fn commit(&mut self, content: Vec<u8>) -> io::Result<Commit> {
        assert!(self.end <= self.size, "a journal's file has all of its commits");
        assert!(self.checksum.len() == CHECKSUM_BYTES, "a commit follows a known commit");
        let checksum = chained(&self.checksum, &content);
        let length = u32::try_from(content.len()).map_err(io::Error::other)?;
        let header = [&length.to_le_bytes(), &checksum[..]].concat();
        let end = self.end + (header.len() + content.len()) as u64;
        let mut room = Vec::new();
        if end > self.size {
            self.size = end.next_multiple_of(STEP);
            room.resize((self.size - end) as usize, 0);
        }
        let (file, parts) = (borrowed(self.file), [&header[..], &content, &room]);
        if content.len() as u64 <= STEP {
            file.write_all_at(&parts.concat(), self.end)?;
        } else {
            // For a long commit, three writes are faster than a copy into one buffer.
            let write =
                |at, part: &[u8]| file.write_all_at(part, at).map(|()| at + part.len() as u64);
            parts.into_iter().try_fold(self.end, write)?;
        }
        let began = Instant::now();
        file.sync_data()?;
        let seconds = began.elapsed().as_secs_f64();
        (self.end, self.number, self.checksum) = (end, self.number + 1, checksum.clone());
        self.mark()?;
        Ok((checksum, content, seconds))
    }

    fn mark(&mut self) -> io::Result<()> {
        let mut slot = [MAGIC, &self.number.to_le_bytes(), &self.checksum].concat();
        let sum = blake2b_simd::Params::new().hash_length(CHECKSUM_BYTES).hash(&slot);
        slot.extend(sum.as_bytes());
        borrowed(self.marker).write_all_at(&slot, self.slot)?;
        self.slot ^= SECTOR;
        Ok(())
    }
}

/// Wrap a file descriptor that the caller does not own. Dropping the result does not close it.
pub fn borrowed(file: RawFd) -> ManuallyDrop<File> {
    // SAFETY: the owner waits until the work on the file is done, and this never closes it.
    ManuallyDrop::new(unsafe { File::from_raw_fd(file) })
}
