package cold

// PageBytes is the memory that a full page takes. It keeps programs working that were written for an
// earlier release.
//
// Deprecated: it is a part of the cache's implementation.
const PageBytes = pageBytes
