package segment

// Format versions describe reader capabilities. A file declares its requirements through its
// buffers, and a reader rejects a column that uses an unknown feature. Servers and minions register
// their FormatVersion, so that during a rolling upgrade segments are built for the oldest reader.
const (
	// FormatTexts adds string dictionaries that are stored in compressed parts.
	FormatTexts = 2
	// FormatStripes adds directories that divide large forward indexes into stripes, which can be
	// fetched separately. Older readers ignore them, but an older replica would build different
	// bytes.
	FormatStripes = 3
	// FormatVectors adds vector indexes. Older readers ignore the index but reject its config.
	FormatVectors = 4
	// FormatSketches adds sketches to vector indexes. Older readers reject such indexes.
	FormatSketches = 5
	// FormatPages adds compressed pages to the blocks of consuming segments.
	FormatPages = 5
	// FormatShredded adds sub-columns for jsonb. Older readers reject such files.
	FormatShredded = 6
	// FormatVersion is the newest version that this program reads and writes.
	FormatVersion = FormatShredded
)
