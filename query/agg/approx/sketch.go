// Package approx implements the accumulators of approximate aggregates: HyperLogLog, theta and CPC
// sketches for distinct counts, and KLL and t-digest for quantiles. Package agg defines their SQL
// names and parameters, and query/sketch has Pinot's serialized formats.
package approx

import (
	"encoding/binary"
	"unsafe"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
)

// Config identifies an aggregate and sizes its sketches.
type Config struct {
	// ID is written to state headers, and Name appears in errors.
	ID   accum.ID
	Name string
	// Size is the accuracy parameter, as described by each constructor. The caller validates it.
	Size int
}

func (c *Config) checkStates(groups []uint32, n int, states []*column.Vector) error {
	return accum.CheckStates(c.Name, []schema.Type{schema.Bytea}, groups, n, states)
}

// summary is the type constraint for the sketch of one group. The zero value must be an empty
// sketch. size is the accuracy parameter (Config.Size): K, the number of entries or the
// compression.
type summary[S any] interface {
	*S
	// heldBytes returns the heap memory referenced by the struct.
	heldBytes() int64
	// encode appends the payload of the state, without header and size.
	encode(dst []byte, size int) []byte
	// decode merges an encoded sketch into the receiver, and sets d.Failed if the encoding is
	// invalid.
	decode(d *accum.Decoder, size int)
	// absorb merges other into the receiver. other must not be used afterwards.
	absorb(other *S, size int)
}

// sketches holds a sketch per group. Its state is one bytes column: the header,
// the uvarint size, and what the sketch writes.
type sketches[S any, P summary[S]] struct {
	cfg Config
	st  []S
	// width is the size in bytes of one sketch struct. held is the heap memory that all the
	// sketches reference.
	width int64
	held  int64
}

func newSketches[S any, P summary[S]](cfg Config) sketches[S, P] {
	return sketches[S, P]{cfg: cfg, width: int64(unsafe.Sizeof(*new(S)))}
}

func (a *sketches[S, P]) Grow(n int) { a.st = accum.Extend(a.st, n) }

func (a *sketches[S, P]) Bytes() int64 { return int64(cap(a.st))*a.width + a.held }

// change calls f on group g's sketch and updates the memory accounting.
func (a *sketches[S, P]) change(g uint32, f func(P)) {
	s := P(&a.st[g])
	before := s.heldBytes()
	f(s)
	a.held += s.heldBytes() - before
}

func (a *sketches[S, P]) State(from, to int, dst []*column.Vector) error {
	var buf []byte
	for g := from; g < to; g++ {
		a.change(uint32(g), func(s P) {
			buf = binary.AppendUvarint(accum.AppendHeader(buf[:0], a.cfg.ID), uint64(a.cfg.Size))
			buf = s.encode(buf, a.cfg.Size)
		})
		dst[0].AppendBytes(buf)
	}
	return nil
}

func (a *sketches[S, P]) Merge(groups []uint32, n int, states []*column.Vector) error {
	if err := a.cfg.checkStates(groups, n, states); err != nil {
		return err
	}
	for i := range n {
		if states[0].IsNull(i) {
			return accum.ErrCorruptState
		}
		b, err := accum.ReadHeader(states[0].Bytes(i), a.cfg.ID)
		if err != nil {
			return err
		}
		d := accum.Decoder{Rest: b}
		d.Failed = d.Uvarint() != uint64(a.cfg.Size) || d.Failed
		a.change(accum.Group(groups, i), func(s P) { s.decode(&d, a.cfg.Size) })
		d.Failed = d.Failed || len(d.Rest) > 0
		if err := d.Err("sketch of " + a.cfg.Name); err != nil {
			return err
		}
	}
	return nil
}

// Absorb implements Absorber.
func (a *sketches[S, P]) Absorb(groups []uint32, other accum.Accumulator) error {
	o := other.(interface{ at(g int) *S })
	for i, g := range groups {
		a.change(g, func(s P) { s.absorb(o.at(i), a.cfg.Size) })
	}
	return nil
}

func (a *sketches[S, P]) at(g int) *S { return &a.st[g] }

// Growth implements Grower.
func (a *sketches[S, P]) Growth(groups, _ int) int64 {
	return accum.ExtendGrowth(cap(a.st), groups, a.width)
}

// Entries implements Grower.
func (a *sketches[S, P]) Entries() int { return 0 }
