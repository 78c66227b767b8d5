package segment

// What is in segment files grew: the versions are those of what a reader knows. A
// file tells by its parts what it needs, and a reader that lacks something refuses the
// column that has it. While a cluster is upgraded, files are therefore built as
// the oldest of its processes reads them: servers and minions register with their
// FormatVersion.
const (
	// FormatTexts is the version from which on dictionaries of texts may be packed.
	FormatTexts = 2
	// FormatStripes is the version from which on large forward buffers tell their stripes. Older
	// readers ignore these, but an older replica would not build the same bytes.
	FormatStripes = 3
	// FormatVectors is the version from which on columns may have a vector index. Older readers
	// ignore it, but refuse the config that asks for it.
	FormatVectors = 4
	// FormatSketches is the version from which on vector indexes have sketches, for which older readers refuse them.
	FormatSketches = 5
	// FormatPages is the version from which on the blocks of consuming segments may have compressed pages.
	FormatPages = 5
	// FormatVersion is the newest version that this program reads and writes.
	FormatVersion = FormatSketches
)
