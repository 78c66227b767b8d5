package window

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// resolveLagLead resolves (value [, offset [, default]]).
func resolveLagLead(args []schema.Type) ([]schema.Type, schema.Type, bool) {
	if len(args) == 0 || len(args) > 3 || len(args) > 1 && !assignable(args[1:2], []schema.Type{schema.Int32}) {
		return nil, schema.Type{}, false
	}
	t := defaultToText(args[0])
	if len(args) == 3 {
		common, ok := pgtype.CommonType([]schema.Type{args[0], args[2]})
		if !ok {
			return nil, schema.Type{}, false
		}
		t = common
	}
	return []schema.Type{t, schema.Int32, t}[:len(args)], t, true
}

func lag(r *run) (*column.Vector, error) { return r.shift(-1) }

func lead(r *run) (*column.Vector, error) { return r.shift(1) }

// shift implements lag (direction -1) and lead (+1), honoring IGNORE NULLS.
func (r *run) shift(direction int64) (*column.Vector, error) {
	rs := r.inputRows()
	rows := make([]uint32, r.rows.N)
	if far, ok := r.commonDistance(); ok && rs.rows == nil {
		r.eachPartition(func(from, to uint32) { r.shiftPartition(rows[from:to], from, far*direction) })
		return Pick(r.withDefault(), rows), nil
	}
	r.eachPartition(func(from, to uint32) {
		first, last := int64(from), int64(to)
		if rs.rows != nil {
			first, last = int64(rs.before[from]), int64(rs.before[to])
		}
		for i := from; i < to; i++ {
			far, null := r.distance(int(i))
			at, here := int64(i), true
			if rs.rows != nil {
				at = int64(rs.before[i])
				here = rs.before[i+1] > rs.before[i]
			}
			far *= direction
			switch {
			case null:
				rows[i] = none
				continue
			case far == 0:
				rows[i] = i
				continue
			case far > 0 && !here:
				// IGNORE NULLS skips row i itself, so at is already the next non-NULL row. That
				// counts as the first step.
				at--
			}
			if at += far; at < first || at >= last {
				rows[i] = r.defaultPosition(int(i))
				continue
			}
			rows[i] = rs.row(uint32(at))
		}
	})
	return Pick(r.withDefault(), rows), nil
}

// commonDistance returns the offset of lag or lead if all rows have the same one.
func (r *run) commonDistance() (int64, bool) {
	if len(r.Args) == 1 {
		return 1, true
	}
	offsets := r.Args[1].Int32s[:r.rows.N]
	return int64(offsets[0]), !r.Args[1].HasNulls() && slices.Equal(offsets[1:], offsets[:len(offsets)-1])
}

// shiftPartition sets dst[i] to the row that lag or lead reads for row i of a partition. The
// partition starts at row from.
func (r *run) shiftPartition(dst []uint32, from uint32, offset int64) {
	for i := range dst {
		if at := uint64(int64(i) + offset); at < uint64(len(dst)) {
			dst[i] = from + uint32(at)
		} else {
			dst[i] = r.defaultPosition(int(from) + i)
		}
	}
}

// distance returns the offset argument of lag or lead for row i. The default is 1.
func (r *run) distance(i int) (far int64, null bool) {
	if len(r.Args) == 1 {
		return 1, false
	}
	return int64(r.Args[1].Int32s[i]), r.Args[1].IsNull(i)
}

// defaultPosition returns the position of the lag or lead default for row i, in the vector that withDefault
// builds. It returns none if the call has no default argument.
func (r *run) defaultPosition(i int) uint32 {
	if len(r.Args) < 3 {
		return none
	}
	return uint32(r.rows.N + i)
}

func (r *run) withDefault() *column.Vector {
	if len(r.Args) < 3 {
		return r.Args[0]
	}
	both := column.New(r.Type, 2*r.rows.N)
	kernel.Concat(both, r.Args[0])
	kernel.Concat(both, r.Args[2])
	return both
}
