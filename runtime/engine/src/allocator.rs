//! Where the engine's memory comes from.
//!
//! Every tick allocates and frees values and rows, and mimalloc is the fastest at that. Large
//! blocks come from the system's allocator, which can grow them without a copy.

use mimalloc::MiMalloc;
use std::alloc::{GlobalAlloc, Layout, System};

/// A block of at least this many bytes comes from the system's allocator. mimalloc would reserve
/// megabytes for each size of such blocks.
const LARGE: usize = 1 << 16;
/// A block of at least this many bytes lies in huge pages.
const HUGE: usize = 1 << 22;

/// Ask Linux for huge pages if a block is very large. Huge pages make lookups in it faster.
fn in_huge_pages(block: *mut u8, size: usize) -> *mut u8 {
    #[cfg(target_os = "linux")]
    if size >= HUGE && !block.is_null() {
        let before = block as usize % 4096;
        // SAFETY: this advice changes no content, and nothing depends on whether Linux takes it.
        unsafe {
            libc::madvise(block.wrapping_sub(before).cast(), before + size, libc::MADV_HUGEPAGE)
        };
    }
    block
}

unsafe extern "C" {
    /// Return a block that is aligned to a word. `MiMalloc` takes a slower way, for any alignment.
    fn mi_malloc(size: usize) -> *mut std::ffi::c_void;
}

pub struct Allocator;

// SAFETY: the size of a block tells which of the two allocators owns it. Each method passes
// its caller's promises on to that allocator.
unsafe impl GlobalAlloc for Allocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        unsafe {
            match layout.size() < LARGE {
                true if layout.align() <= size_of::<usize>() => mi_malloc(layout.size()).cast(),
                true => MiMalloc.alloc(layout),
                false => in_huge_pages(System.alloc(layout), layout.size()),
            }
        }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        unsafe {
            match layout.size() < LARGE {
                true => MiMalloc.alloc_zeroed(layout),
                false => in_huge_pages(System.alloc_zeroed(layout), layout.size()),
            }
        }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        unsafe {
            match layout.size() < LARGE {
                true => MiMalloc.dealloc(block, layout),
                false => System.dealloc(block, layout),
            }
        }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        unsafe {
            match (layout.size() < LARGE, size < LARGE) {
                (true, true) => return MiMalloc.realloc(block, layout, size),
                (false, false) => return in_huge_pages(System.realloc(block, layout, size), size),
                _ => {}
            }
            let moved = self.alloc(Layout::from_size_align_unchecked(size, layout.align()));
            if !moved.is_null() {
                std::ptr::copy_nonoverlapping(block, moved, size.min(layout.size()));
                self.dealloc(block, layout);
            }
            moved
        }
    }
}
