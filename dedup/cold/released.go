package cold

// PageBytes is the memory that a full page takes. It keeps programs working that were written for an
// earlier release.
const PageBytes = pageBytes
