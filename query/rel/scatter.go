package rel

import (
	"bytes"
	"io"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/batchcodec"
	"github.com/alluviumdb/alluvium/query/plan"
)

// scatter computes the rows of a plan.Scatter on the broker. It keeps them until their exchange has ended,
// because a retry must send the same rows again.
type scatter struct {
	rt    *queryRuntime
	node  *plan.Scatter
	input operator

	done bool
	err  error // the result of run, once done is set
	// deferred is true if the stages raise err themselves, when they need the rows.
	deferred bool

	parts []*io.SectionReader // encoded batches, in memory or in file
	held  int64
	file  *resource.SpillFile
}

// blocksPerPart makes a part as large as 4 MiB, because each part costs a request and a stream per receiver.
const blocksPerPart = 16

// run computes s.parts, unless it already has. After an error there are none, and each call until free
// returns that error.
func (s *scatter) run() (err error) {
	if s.done {
		return s.err
	}
	if err = s.readInput(); err != nil {
		s.free()
	}
	s.done, s.err = true, err
	return err
}

func (s *scatter) readInput() error {
	defer s.input.Close()
	if err := s.input.Open(); err != nil {
		return err
	}
	rows, partBytes := newBuffer(s.rt, typesOf(s.node.Columns())), blocksPerPart*s.rt.BlockBytes()
	defer rows.Drop()
	err := drain(s.rt, s.input, func(b *column.Batch, _ bool) error {
		pieces := batchScan{Batch: b, MaxBytes: partBytes}
		for piece := pieces.Next(); piece != nil; piece = pieces.Next() {
			if err := rows.Add(piece); err != nil {
				return err
			}
			if rows.Held >= partBytes {
				if err := s.addPart(rows); err != nil {
					return err
				}
			}
		}
		return nil
	})
	if err != nil || rows.Batch.N == 0 {
		return err
	}
	return s.addPart(rows)
}

// addPart moves the buffered rows to a new part.
func (s *scatter) addPart(rows *buffer) error {
	data, err := batchcodec.Encode(rows.Batch)
	if err != nil {
		return err
	}
	rows.Free()
	size := int64(len(data))
	// Spill early, because servers in this process need the same memory for the rows that they receive.
	if !s.rt.CanSpill() || !s.rt.Mem.UnderPressure(s.held+size) {
		s.parts, s.held = append(s.parts, io.NewSectionReader(bytes.NewReader(data), 0, size)), s.held+size
		return s.rt.Mem.Reserve(size)
	}
	if s.file == nil {
		if s.file, err = s.rt.spill.Create("exchange"); err != nil {
			return err
		}
	}
	s.parts = append(s.parts, io.NewSectionReader(s.file, s.file.Size(), size))
	_, err = s.file.Write(data)
	return err
}

func (s *scatter) free() {
	s.rt.Mem.Release(s.held)
	s.file.Close()
	*s = scatter{rt: s.rt, node: s.node, input: s.input}
}

// encodedRows executes a plan.EncodedRows.
type encodedRows struct {
	rt   *queryRuntime
	node *plan.EncodedRows
	scan batchScan
}

func (e *encodedRows) Open() error {
	b, err := batchcodec.DecodeCharged(e.node.Data, e.rt.Ctx.Memory)
	if err != nil {
		return err
	}
	if !slices.EqualFunc(b.Cols, e.node.Out, func(v *column.Vector, c plan.OutCol) bool { return v.Kind() == c.Type.Kind() }) {
		return sqlerr.New(sqlerr.InternalError, "the rows from the broker do not match their columns")
	}
	e.scan = batchScan{Batch: b.Attached(e.rt.Ctx.Memory)}
	return nil
}

func (e *encodedRows) Next() (*column.Batch, error) { return e.scan.Next(), nil }

func (e *encodedRows) Close() { e.scan = batchScan{} }
