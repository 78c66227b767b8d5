package pinotconf

import (
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// readPruningIndexes reads the keys of tableIndexConfig that belong to the pruning index type t.
func (r *tableReader) readPruningIndexes(o *object, t *segment.IndexType) {
	for _, column := range o.names(t.ColumnsKey) {
		r.addPruningIndex(t, column, t.Pruning.DefaultOptions)
	}
	if t.ConfigsKey == "" {
		return
	}
	if configs := o.child(t.ConfigsKey); configs != nil {
		for _, column := range slices.Sorted(maps.Keys(configs.keys)) {
			r.readPruningIndex(configs.child(column), t, column)
		}
	}
}

// readPruningIndex reads the object that configures one column's index. o may be nil.
func (r *tableReader) readPruningIndex(o *object, t *segment.IndexType, column string) {
	if o == nil {
		return
	}
	var options any
	if t.Pruning.ReadOptions != nil {
		options = t.Pruning.ReadOptions(optionReader{o})
	}
	if !o.boolean("disabled", false) && column != "" {
		r.addPruningIndex(t, column, options)
	}
	o.done()
}

// addPruningIndex adds an index to a column. Default options do not overwrite existing options.
func (r *tableReader) addPruningIndex(t *segment.IndexType, column string, options any) {
	ix := &r.cfg.Indexing
	if ix.Pruning == nil {
		ix.Pruning = map[string]schema.IndexOptions{}
	}
	if ix.Pruning[t.Name] == nil {
		ix.Pruning[t.Name] = schema.IndexOptions{}
	}
	if _, ok := ix.Pruning[t.Name][column]; !ok || !reflect.DeepEqual(options, t.Pruning.DefaultOptions) {
		ix.Pruning[t.Name][column] = options
	}
}

// maxLookupsPerError is the reciprocal of the lowest error rate. An index grows without bound as that rate approaches
// zero. At this limit, a Bloom filter takes 13 bytes per value.
const maxLookupsPerError = 1_000_000_000

// optionReader implements segment.IndexOptionReader.
type optionReader struct{ o *object }

func (r optionReader) Fraction(key string) float64 {
	s, ok := r.o.str(key)
	if !ok {
		return 0
	}
	f, err := strconv.ParseFloat(strings.TrimSpace(s), 64)
	if err != nil || !(f > 0 && f < 1) {
		r.o.fail(key, "must be a number between 0 and 1, not %q", s)
		return 0
	}
	const smallest = 1.0 / maxLookupsPerError
	if f < smallest {
		r.o.fail(key, "must be at least %g, not %q", smallest, s)
		return 0
	}
	return f
}

func (r optionReader) Integer(key string) int {
	n, _ := r.o.integer(key, 0)
	return n
}

func (r optionReader) Ignore(keys ...string) { r.o.ignore(keys...) }
