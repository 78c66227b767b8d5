package file

import (
	"context"
)

// Parquet files are decoded in four parts: openParquetFile reads the footer and schema, a
// pageDecoder reads one column chunk, a parquetAssembler rebuilds nested values as JSON, and a
// parquetConverter converts values to a field's type.
//
// The Arrow library's reader is not used because it neither verifies page checksums nor bounds the
// sizes that a file declares, and rejects a whole file for one unknown column type.

// parquetFile is the metadata of a Parquet file. It is immutable.
type parquetFile struct {
	Root   *parquetNode
	Groups []int64 // row count of each row group
	Rows   int64

	r      Content
	chunks [][]columnChunk // indexed by row group, then by leaf column
}

// openParquetFile reads the footer of a file of size bytes. The caller keeps r open while it reads
// pages.
func openParquetFile(ctx context.Context, r Content, size int64) (*parquetFile, error) {
	footer, err := readFooter(ctx, r, size)
	if err != nil {
		return nil, err
	}
	f := &parquetFile{r: r}
	var leaves int
	if f.Root, leaves, err = buildSchema(footer.elements); err != nil {
		return nil, err
	}
	for _, g := range footer.groups {
		if len(g.chunks) != leaves {
			return nil, corruptf("row group has %d columns, but the file has %d", len(g.chunks), leaves)
		}
		if f.Rows += g.rows; f.Rows > maxGroupRows {
			return nil, corruptf("the file declares more than %d rows", int64(maxGroupRows))
		}
		f.Groups, f.chunks = append(f.Groups, g.rows), append(f.chunks, g.chunks)
	}
	return f, nil
}
