package segment

// Identified is implemented by segments whose rows never change, so that results computed from them
// can be cached.
type Identified interface {
	// Identity returns a cache key that is unique to this open segment. Reopening the same file
	// yields a different identity.
	Identity() *Identity
}

// Growing is implemented by views of append-only segments.
type Growing interface {
	// Growth returns an identity shared by all views of a segment. Of any two such views, the
	// shorter is a prefix of the longer.
	Growth() *Identity
}
