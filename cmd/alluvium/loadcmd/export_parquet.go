package loadcmd

import (
	"io"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/columnar"
)

// parquetWriter writes a row group per block.
type parquetWriter struct{ *columnar.ParquetWriter }

func newParquet(w io.Writer, s *schema.Schema) (*parquetWriter, error) {
	cols := make([]columnar.Column, len(s.Fields))
	for i := range s.Fields {
		cols[i] = columnar.Column{Name: s.Fields[i].Name, Type: s.Fields[i].Type}
	}
	pw, err := columnar.NewParquet(w, cols, blockRows)
	if err != nil {
		return nil, err
	}
	return &parquetWriter{pw}, nil
}

func (p *parquetWriter) block(cols []*column.Vector, rows int) error { return p.Group(cols, rows) }

func (p *parquetWriter) end() error { return p.Close() }
