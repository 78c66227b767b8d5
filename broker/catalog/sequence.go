package catalog

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/pgname"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/sysfn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Sequence is the JSON form of an SQL sequence in the cluster state. Brokers do not reserve values
// directly, but ranges of offsets, which count increments from the field Last. The method Value
// converts an offset to a sequence value.
type Sequence struct {
	Type      string `json:"type"`
	Start     int64  `json:"start"`
	Increment int64  `json:"increment"`
	Min       int64  `json:"min"`
	Max       int64  `json:"max"`
	Cache     int64  `json:"cache"`
	Cycle     bool   `json:"cycle,omitempty"`
	// Last and Called are PostgreSQL's last_value and is_called: Last is the next value to return
	// unless Called is true. Set counts setval and RESTART operations, each of which invalidates
	// earlier allocations.
	Last   int64  `json:"last"`
	Called bool   `json:"called,omitempty"`
	Set    uint32 `json:"set,omitempty"`
	// Table and Column identify the owning column, or are 0.
	Table  uint32 `json:"table,omitempty"`
	Column uint32 `json:"column,omitempty"`
}

// Value returns the value at the zero-based offset n. ok is false if the sequence is exhausted.
func (seq *Sequence) Value(n uint64) (v int64, ok bool) {
	if !seq.Called {
		if n == 0 {
			return seq.Last, true
		}
		n--
	}
	left := seq.steps(seq.Last) // values remaining after Last
	if n < left {
		return seq.Last + int64(n+1)*seq.Increment, true
	}
	if !seq.Cycle {
		return 0, false
	}
	first := seq.Min
	if seq.Increment < 0 {
		first = seq.Max
	}
	if round := seq.steps(first); round < math.MaxUint64 {
		return first + int64((n-left)%(round+1))*seq.Increment, true
	}
	return first + int64(n-left)*seq.Increment, true
}

// steps returns how many values remain after from.
func (seq *Sequence) steps(from int64) uint64 {
	if seq.Increment > 0 {
		return (uint64(seq.Max) - uint64(from)) / uint64(seq.Increment)
	}
	return (uint64(from) - uint64(seq.Min)) / uint64(-seq.Increment)
}

// MaxPrefetch returns how many values a broker may reserve in advance. The limit is about 1/1024 of
// the values after Last, so that unused reservations do not exhaust a sequence with a small range.
func (seq *Sequence) MaxPrefetch() uint64 { return seq.steps(seq.Last)/1024 + 1 }

// LastOf returns last_value and is_called after n values have been allocated.
func (seq *Sequence) LastOf(n uint64) (last int64, called bool) {
	if n == 0 {
		return seq.Last, seq.Called
	}
	v, ok := seq.Value(n - 1)
	if !ok {
		v = seq.Max
		if seq.Increment < 0 {
			v = seq.Min
		}
	}
	return v, true
}

// ResolvedSequence is a sequence with its SQL object.
type ResolvedSequence struct {
	*Sequence
	Object *pb.SQLObject
}

// Sequence returns the sequence with an OID, nil if there is none.
func (c *Catalog) Sequence(oid uint32) *ResolvedSequence {
	if e := c.snapshot().byOID[oid]; e != nil && e.seq != nil {
		return &ResolvedSequence{e.seq.Sequence, e.seq.SQLObject}
	}
	return nil
}

// SequencesOf returns the sequences that a column owns.
func (c *Catalog) SequencesOf(table, column uint32) (all []*ResolvedSequence) {
	for _, o := range c.snapshot().owned[columnKey{table, column}] {
		all = append(all, &ResolvedSequence{o.Sequence, o.SQLObject})
	}
	return all
}

// SequenceOf returns a sequence that column f of a table owns, or nil. Of several, it prefers the one that supplies
// the column's values.
func (c *Catalog) SequenceOf(table uint32, f *schema.Field) *ResolvedSequence {
	if o := c.snapshot().sequenceOf(table, f); o != nil {
		return &ResolvedSequence{o.Sequence, o.SQLObject}
	}
	return nil
}

func (s *snapshot) sequenceOf(table uint32, f *schema.Field) *object {
	owned := s.owned[columnKey{table, f.ID}]
	if len(owned) == 0 {
		return nil
	}
	used := pgname.Sequences(f.Computed)
	return owned[max(0, slices.IndexFunc(owned, func(o *object) bool { return slices.Contains(used, o.SQLObject.Name) }))]
}

// IsIdentityOf reports whether the sequence supplies the values of f, and f is an identity column.
func (seq *ResolvedSequence) IsIdentityOf(f *schema.Field) bool {
	return ddl.IsIdentity(f) && slices.Contains(pgname.Sequences(f.Computed), seq.Object.Name)
}

var sequenceColumns = []plan.OutCol{{Name: "last_value", Type: schema.Int64}, {Name: "log_cnt", Type: schema.Int64}, {Name: "is_called", Type: schema.Bool}}

// sequenceRelation returns the virtual relation that SELECT … FROM sequence reads.
func sequenceRelation(e *entry) *plan.Relation {
	v := &plan.Virtual{Schema: e.namespace, Name: e.name, OID: e.oid, Cols: sequenceColumns}
	v.Scan = func(ctx *fn.Context, _ []int) (*column.Batch, error) {
		last, called, err := sysfn.SequenceState(ctx, e.oid)
		if err != nil {
			return nil, err
		}
		return &column.Batch{N: 1, Cols: []*column.Vector{
			column.NewConst(column.IntValue(schema.Int64, last), 1), column.NewConst(column.IntValue(schema.Int64, 0), 1),
			column.NewConst(column.BoolValue(called), 1),
		}}, nil
	}
	return &plan.Relation{OID: e.oid, Virtual: v}
}

func pgSequenceRows(_ *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "seqrelid", "seqtypid", "seqstart", "seqincrement", "seqmax", "seqmin", "seqcache", "seqcycle")
	for _, e := range s.entries {
		if seq := e.sequence(); seq != nil {
			r.Add(e.oid, columnOf(Column{Type: seq.Type}).Type.OID(), seq.Start, seq.Increment, seq.Max, seq.Min, seq.Cache, seq.Cycle)
		}
	}
	return r.Done(nil)
}

func pgSequencesRows(c *Catalog, ctx *fn.Context, d *relationDef) (*column.Batch, error) {
	s := c.snapshot()
	r := newRowset(d, "schemaname", "sequencename", "sequenceowner", "data_type", "start_value", "min_value",
		"max_value", "increment_by", "cycle", "cache_size", "last_value")
	for _, e := range s.entries {
		seq := e.sequence()
		if seq == nil {
			continue
		}
		last, called, err := sysfn.SequenceState(ctx, e.oid)
		// If the user may not read the sequence, show last_value as NULL instead of failing.
		if err != nil && sqlerr.Code(err) != sqlerr.InsufficientPrivilege {
			return nil, err
		}
		var shown any
		if called {
			shown = last
		}
		r.Add(e.namespace, e.name, s.ownerName(e), columnOf(Column{Type: seq.Type}).Type.OID(), seq.Start,
			seq.Min, seq.Max, seq.Increment, seq.Cycle, seq.Cache, shown)
	}
	return r.Done(nil), nil
}

func infoSequencesRows(c *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "sequence_schema", "sequence_name", "data_type", "numeric_precision", "start_value",
		"minimum_value", "maximum_value", "increment", "cycle_option")
	for _, e := range s.entries {
		seq := e.sequence()
		if seq == nil {
			continue
		}
		t := columnOf(Column{Type: seq.Type}).Type
		cycle := "NO"
		if seq.Cycle {
			cycle = "YES"
		}
		r.Add(e.namespace, e.name, t.String(), facetsOf(t).Precision, itoa64(seq.Start), itoa64(seq.Min), itoa64(seq.Max), itoa64(seq.Increment), cycle)
	}
	return r.Done(map[string]any{"sequence_catalog": c.src.Database(), "numeric_precision_radix": 2, "numeric_scale": 0})
}

// ReadSequence reads the definition of a sequence.
func ReadSequence(o *pb.SQLObject) (*Sequence, error) {
	var d Definition
	if err := json.Unmarshal(o.Definition, &d); err != nil || d.Sequence == nil {
		return nil, fmt.Errorf("could not read sequence %s: %w", o.Name, cmp.Or(err, errNoDefinition))
	}
	return d.Sequence, nil
}

var errNoDefinition = errors.New("definition is missing")
