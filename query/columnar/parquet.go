package columnar

import (
	"bufio"
	"io"

	"github.com/apache/arrow/go/v17/parquet"
	"github.com/apache/arrow/go/v17/parquet/compress"
	"github.com/apache/arrow/go/v17/parquet/file"
	pq "github.com/apache/arrow/go/v17/parquet/schema"

	"github.com/alluviumdb/alluvium/internal/column"
)

// ParquetWriter writes a Parquet file, compressed with ZSTD and with dictionaries. It passes
// vectors to the library's column writers. Package pqarrow would need a copy in Arrow's format, and
// it imports Arrow's compute kernels and Flight, which are very slow to compile.
type ParquetWriter struct {
	w         *file.Writer
	out       stickyErrorWriter
	cols      []Column
	groupRows int

	group       file.BufferedRowGroupWriter // nil between row groups
	filled      int                         // rows in group
	footerBytes int64
}

const (
	// maxBoundBytes is the length of the longest minimum or maximum that the statistics of a column include.
	maxBoundBytes = 256
	// chunkMetadataBytes estimates the memory that the footer takes for one column of a row group, without its name.
	chunkMetadataBytes = 1 << 10
)

// FooterBytes estimates the memory of the file's footer, which grows with each row group until Close writes it.
func (p *ParquetWriter) FooterBytes() int64 { return p.footerBytes }

// stickyErrorWriter reports a write error only from Flush, because the Parquet library panics on write errors. It has no
// Close method, so the library cannot close the output.
type stickyErrorWriter struct{ *bufio.Writer }

func (w stickyErrorWriter) Write(b []byte) (int, error) {
	_, _ = w.Writer.Write(b) // a bufio.Writer keeps its first error
	return len(b), nil
}

// sharedZstd compresses pages with the library's shared encoder. The library's own codec builds an encoder for each page,
// which takes milliseconds and megabytes.
type sharedZstd struct{ compress.Codec }

// EncodeLevel implements compress.Codec.
func (z sharedZstd) EncodeLevel(dst, src []byte, level int) []byte {
	if level == compress.DefaultCompressionLevel {
		return z.Encode(dst, src)
	}
	return z.Codec.EncodeLevel(dst, src, level)
}

func init() {
	if codec, err := compress.GetCodec(compress.Codecs.Zstd); err == nil {
		compress.RegisterCodec(compress.Codecs.Zstd, sharedZstd{codec})
	}
}

// NewParquet returns a writer for a new Parquet file with at most groupRows rows per row group. It writes nothing yet,
// so that an HTTP response can still report an error in the first rows.
func NewParquet(w io.Writer, cols []Column, groupRows int64) (*ParquetWriter, error) {
	props := parquet.NewWriterProperties(parquet.WithCompression(compress.Codecs.Zstd), parquet.WithDictionaryDefault(true),
		parquet.WithMaxStatsSize(maxBoundBytes))
	fields := make(pq.FieldList, len(cols))
	for i, c := range cols {
		var err error
		if fields[i], err = parquetNode(c); err != nil {
			return nil, err
		}
	}
	root, err := pq.NewGroupNode(props.RootName(), props.RootRepetition(), fields, unset)
	if err != nil {
		return nil, err
	}
	out := stickyErrorWriter{bufio.NewWriter(w)}
	return &ParquetWriter{
		w: file.NewParquetWriter(out, root, file.WithWriterProps(props)), out: out, cols: cols, groupRows: int(groupRows),
	}, nil
}

// Group is like Add, but also ends the row group.
func (p *ParquetWriter) Group(cols []*column.Vector, rows int) error {
	if err := p.Add(cols, rows); err != nil {
		return err
	}
	return p.endGroup()
}

// Add appends flat vectors to the current row group, starting a new one when it is full.
func (p *ParquetWriter) Add(cols []*column.Vector, rows int) error {
	for from := 0; from < rows; {
		to := min(rows, from+p.groupRows-p.filled)
		if err := p.write(cols, from, to); err != nil {
			return err
		}
		if p.filled == p.groupRows {
			if err := p.endGroup(); err != nil {
				return err
			}
		}
		from = to
	}
	return p.out.Flush()
}

// write appends rows [from, to) to the current row group.
func (p *ParquetWriter) write(cols []*column.Vector, from, to int) error {
	if p.group == nil {
		p.group = p.w.AppendBufferedRowGroup()
		for _, c := range p.cols {
			p.footerBytes += int64(chunkMetadataBytes + 2*len(c.Name))
		}
	}
	for i, v := range cols {
		chunk, err := p.group.Column(i)
		if err != nil {
			return err
		}
		if err := writeColumn(chunk, p.cols[i], v.Slice(from, to)); err != nil {
			return err
		}
	}
	p.filled += to - from
	return nil
}

// endGroup writes the current row group, if there is one, to the output.
func (p *ParquetWriter) endGroup() error {
	if p.group != nil {
		if err := p.group.Close(); err != nil {
			return err
		}
		p.group, p.filled = nil, 0
	}
	return p.out.Flush()
}

// Close writes the footer. It does not close the output.
func (p *ParquetWriter) Close() error {
	if err := p.endGroup(); err != nil {
		return err
	}
	if err := p.w.Close(); err != nil {
		return err
	}
	return p.out.Flush()
}
