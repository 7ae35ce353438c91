//! Asks for memory before it is needed, so that the engine waits less for it.

/// The bytes of a cache line.
pub const LINE: usize = 64;

/// Begin to load the cache line at an address. The address need not be valid.
#[inline(always)]
pub fn prefetch(address: usize) {
    // SAFETY: a prefetch has no effect but on the cache, and never faults.
    #[cfg(target_arch = "x86_64")]
    unsafe {
        std::arch::x86_64::_mm_prefetch::<{ std::arch::x86_64::_MM_HINT_T0 }>(address as *const i8);
    }
    // SAFETY: as above.
    #[cfg(target_arch = "aarch64")]
    unsafe {
        std::arch::asm!("prfm pldl1keep, [{}]", in(reg) address, options(nostack, preserves_flags));
    }
    let _ = address; // other processors do without
}

/// Begin to load an item of a list. `at` may be out of bounds.
#[inline(always)]
pub fn prefetch_item<T>(items: &[T], at: usize) {
    prefetch(items.as_ptr().wrapping_add(at) as usize);
}

/// Return a list with `len` copies of a word. Linux maps the pages of a long list all at once, which
/// is quicker than a page fault for each.
pub fn filled(word: u64, len: usize) -> Vec<u64> {
    let mut words: Vec<u64> = Vec::with_capacity(len);
    #[cfg(target_os = "linux")]
    if len >= 1 << 13 {
        let before = words.as_ptr() as usize % 4096;
        let first_page = words.as_mut_ptr().wrapping_byte_sub(before).cast();
        // SAFETY: this advice changes no content, and nothing depends on whether Linux takes it.
        unsafe { libc::madvise(first_page, before + 8 * len, libc::MADV_POPULATE_WRITE) };
    }
    words.resize(len, word);
    words
}
