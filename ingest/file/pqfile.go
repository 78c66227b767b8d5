package file

import "context"

// ReaderAt is io.ReaderAt with a context. It fills p or fails, and is safe for concurrent use.
type ReaderAt interface {
	ReadAt(ctx context.Context, p []byte, off int64) error
}

// File is the metadata of a Parquet file. It is immutable.
type File struct {
	root   *parquetNode
	groups []int64 // rows of each row group
	rows   int64

	r      ReaderAt
	chunks [][]columnChunk // by row group and leaf
}

// openFile reads the footer of a file of size bytes. The caller keeps r open while it reads pages.
func openFile(ctx context.Context, r ReaderAt, size int64) (*File, error) {
	footer, err := readFooter(ctx, r, size)
	if err != nil {
		return nil, err
	}
	f := &File{r: r}
	var leaves int
	if f.root, leaves, err = buildSchema(footer.elements); err != nil {
		return nil, err
	}
	for _, g := range footer.groups {
		if len(g.chunks) != leaves {
			return nil, corruptf("row group has %d columns, but the file has %d", len(g.chunks), leaves)
		}
		if f.rows += g.rows; f.rows > maxGroupRows {
			return nil, corruptf("the file declares more than %d rows", int64(maxGroupRows))
		}
		f.groups, f.chunks = append(f.groups, g.rows), append(f.chunks, g.chunks)
	}
	return f, nil
}
