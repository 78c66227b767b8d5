// Package parquetfmt decodes the Apache Parquet format. Open reads the footer and schema, a
// PageDecoder reads one column chunk, and an Assembler rebuilds nested values as JSON. Package file
// maps the results to table columns.
//
// The Arrow library's reader is not used because it neither verifies page checksums nor bounds the
// sizes that a file declares, and rejects a whole file for one unknown column type.
package parquetfmt

import (
	"context"

	"github.com/alluviumdb/alluvium/ingest/file/fileerr"
)

// ReaderAt is io.ReaderAt with a context. It fills p or fails, and is safe for concurrent use.
type ReaderAt interface {
	ReadAt(ctx context.Context, p []byte, off int64) error
}

// File is the metadata of a Parquet file. It is immutable.
type File struct {
	Root   *Node
	Groups []int64 // row count of each row group
	Rows   int64

	r      ReaderAt
	chunks [][]columnChunk // indexed by row group, then by leaf column
}

// Open reads the footer of a file of size bytes. The caller keeps r open while it reads pages.
func Open(ctx context.Context, r ReaderAt, size int64) (*File, error) {
	footer, err := readFooter(ctx, r, size)
	if err != nil {
		return nil, err
	}
	f := &File{r: r}
	var leaves int
	if f.Root, leaves, err = buildSchema(footer.elements); err != nil {
		return nil, err
	}
	for _, g := range footer.groups {
		if len(g.chunks) != leaves {
			return nil, fileerr.Corruptf("row group has %d columns, but the file has %d", len(g.chunks), leaves)
		}
		if f.Rows += g.rows; f.Rows > maxGroupRows {
			return nil, fileerr.Corruptf("the file declares more than %d rows", int64(maxGroupRows))
		}
		f.Groups, f.chunks = append(f.Groups, g.rows), append(f.chunks, g.chunks)
	}
	return f, nil
}
