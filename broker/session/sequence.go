package session

import (
	"context"
	"errors"
	"math"
	"sync"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

// Numbers of sequences are drawn from the cluster's log many at a time, and given out here. No
// other broker gets them: what a broker does not give out is a gap.

// Cache are the numbers that a broker has drawn of each sequence, by its id.
type Cache struct {
	mu sync.Mutex
	of map[uint32]*cachedRange
}

// cachedRange is a range of numbers that are not given out yet.
type cachedRange struct {
	mu        sync.Mutex // held while more are drawn
	version   uint32     // of the sequence
	def       *catalog.Sequence
	next, end uint64 // places in the sequence
	size      uint64 // of the last range
}

const (
	minAllocation = 32
	maxAllocation = 1 << 16

	// maxSetAttempts bounds the attempts of a setval that conflicts with other changes.
	maxSetAttempts = 4
)

func (d *Cache) get(id uint32) *cachedRange {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.of == nil {
		d.of = map[uint32]*cachedRange{}
	}
	if d.of[id] == nil {
		d.of[id] = &cachedRange{}
	}
	return d.of[id]
}

// nextValue returns the next number. A sequence that was changed since the numbers were drawn has
// others.
func (d *cachedRange) nextValue(ctx context.Context, def DDLApplier, q *catalog.KnownSequence) (int64, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.version < q.Object.Version && d.def != nil && *d.def == *q.Sequence { // it has another name
		d.version = q.Object.Version
	}
	if d.next == d.end || d.version < q.Object.Version {
		count := min(max(2*d.size, minAllocation), maxAllocation, q.Few())
		count = max(count, min(uint64(q.Cache), maxAllocation))
		o, err := def.Draw(ctx, q.Object.Id, count)
		if err != nil {
			return 0, allocationError(err)
		}
		read, err := catalog.ReadSequence(o)
		if err != nil {
			return 0, err
		}
		d.def, d.version, d.next, d.end, d.size = read, o.Version, o.Drawn-count, o.Drawn, count
	}
	d.next++
	return valueAt(q.Object.Name, d.def, d.next-1)
}

func allocationError(err error) error {
	var e *api.Error
	if errors.As(err, &e) {
		return ddlError(err, sqlerr.SequenceLimit)
	}
	return sqlerr.New(sqlerr.CannotConnectNow, "could not allocate sequence values from any controller: %w", err)
}

func valueAt(name string, q *catalog.Sequence, n uint64) (int64, error) {
	v, ok := q.Value(n)
	if ok {
		return v, nil
	}
	if q.Increment < 0 {
		return 0, sqlerr.New(sqlerr.SequenceLimit, "nextval: reached minimum value of sequence %q (%d)", baseName(name), q.Min)
	}
	return 0, sqlerr.New(sqlerr.SequenceLimit, "nextval: reached maximum value of sequence %q (%d)", baseName(name), q.Max)
}

// lastValues are what a session drew last, by the raw names of the sequences.
type lastValues struct {
	mu   sync.Mutex
	of   map[string]int64
	last string
}

// Sequences executes the sequence functions of one session.
type Sequences struct {
	cache    *Cache
	settings *Values
	txn      *Txn
	authz    *Checker
	numbers  lastValues
}

// newSequences returns the sequence functions of a session. All sessions of a broker share cache.
func newSequences(cache *Cache, values *Values, tx *Txn, az *Checker) *Sequences {
	return &Sequences{cache: cache, settings: values, txn: tx, authz: az}
}

// discard clears currval and lastval, as DISCARD SEQUENCES does.
func (s *Sequences) discard() {
	l := &s.numbers
	l.mu.Lock()
	defer l.mu.Unlock()
	l.of, l.last = nil, ""
}

func (l *lastValues) set(name string, v int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.of == nil {
		l.of = map[string]int64{}
	}
	l.of[name], l.last = v, name
}

// sequence returns a sequence on which the session has one of some privileges. One that numbers the rows of a table is also
// for who may add them.
func (az *Checker) sequence(oid uint32, some access.Privileges) (*catalog.KnownSequence, error) {
	rights := az.rights()
	if author := rights.Author(); author != nil {
		if _, err := az.sequenceFor(author, oid, some); err != nil {
			return nil, err
		}
	}
	return az.sequenceFor(rights, oid, some)
}

// sequenceFor is sequence for the given rights.
func (az *Checker) sequenceFor(rights *access.Rights, oid uint32, some access.Privileges) (*catalog.KnownSequence, error) {
	q := az.catalog().Sequence(oid)
	if q == nil {
		name, _ := az.catalog().RegclassName(oid)
		return nil, sqlerr.New(sqlerr.WrongObjectType, "%q is not a sequence", name)
	}
	o, ok := az.catalog().Protected(oid)
	if !ok || rights.On(o, 0)&some != 0 {
		return q, nil
	}
	for _, id := range q.Object.Uses {
		if t, ok := az.catalog().Protected(catalog.OID(id)); ok && some.Has(access.Usage) && rights.OnAnyColumn(t).Has(access.Insert) {
			return q, nil
		}
	}
	return nil, denied(o)
}

// checkWritable refuses to change a sequence where the session may only read.
func (s *Sequences) checkWritable(function string) error {
	switch on, _ := s.settings.get("transaction_read_only"); {
	case s.authz.ReadsOnly:
		return errReadOnlyRequest
	case on == "on":
		return sqlerr.New(sqlerr.ReadOnlyTransaction, "cannot execute %s() in a read-only transaction", function)
	case s.txn.Definer == nil:
		return sqlerr.Unsupported("using sequences on this server")
	}
	return s.authz.checkNotReadOnly()
}

// uncommittedSequence returns the command of the open transaction that makes a sequence, nil for one that
// others know. Its numbers are counted in the command.
func (tx *Txn) uncommittedSequence(q *catalog.KnownSequence) *pb.SQLObject {
	for i := range tx.writes.changes {
		put := tx.writes.changes[i].Command.GetPutObject()
		if put != nil && put.ExpectedVersion == 0 && put.Object.Id == q.Object.Id {
			return put.Object
		}
	}
	return nil
}

// SequenceOf implements fn.Sequences.
func (f sessionFuncs) SequenceOf(table, name string) (string, error) {
	oid, ok := f.LookupRegclass(table)
	if !ok {
		return "", sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", table)
	}
	k := f.s.txn.catalog().ByID(catalog.ObjectID(oid))
	if k == nil || k.Table == nil {
		return "", nil
	}
	i := k.Table.Schema.Index(name)
	if i < 0 {
		return "", sqlerr.New(sqlerr.UndefinedColumn, "column %q of relation %q does not exist", name, table)
	}
	found := f.s.txn.catalog().Sequence(f.s.txn.catalog().SequenceOf(k.ID, k.Table.Schema.Fields[i].ID))
	if found == nil {
		return "", nil
	}
	return qualifiedName(found.Object.Name), nil
}

// qualifiedName writes a raw name with its schema, quoted where SQL needs it.
func qualifiedName(raw string) string {
	space, name := schema.SplitSchema(raw)
	if space == "" {
		space = schema.PublicSchema
	}
	return fn.QuoteIdent(space) + "." + fn.QuoteIdent(name)
}

// boundsOf returns the least and the most value of a type.
func boundsOf(t schema.Type) (least, most int64) {
	switch t.ID {
	case schema.TypeInt16:
		return math.MinInt16, math.MaxInt16
	case schema.TypeInt32:
		return math.MinInt32, math.MaxInt32
	}
	return math.MinInt64, math.MaxInt64
}

// NextValue implements fn.Sequences.
func (s *Sequences) NextValue(ctx *fn.Context, oid uint32) (v int64, err error) {
	if err := s.checkWritable("nextval"); err != nil {
		return 0, err
	}
	q, err := s.authz.sequence(oid, access.Usage|access.Update)
	if err != nil {
		return 0, err
	}
	if o := s.txn.uncommittedSequence(q); o != nil {
		s.numbers.mu.Lock()
		o.Drawn++
		n := o.Drawn - 1
		s.numbers.mu.Unlock()
		def, err := catalog.ReadSequence(o)
		if err != nil {
			return 0, err
		}
		v, err = valueAt(o.Name, def, n)
		if err != nil {
			return 0, err
		}
	} else if v, err = s.cache.get(q.Object.Id).nextValue(ctx, s.txn.Definer, q); err != nil {
		return 0, err
	}
	s.numbers.set(q.Object.Name, v)
	return v, nil
}

// CurrentValue implements fn.Sequences.
func (s *Sequences) CurrentValue(oid uint32) (int64, error) {
	l, name := &s.numbers, ""
	if oid != 0 {
		q, err := s.authz.sequence(oid, access.Usage|access.Select)
		if err != nil {
			return 0, err
		}
		name = q.Object.Name
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if oid == 0 {
		name = l.last
	}
	v, ok := l.of[name]
	switch {
	case !ok && oid == 0:
		return 0, sqlerr.New(sqlerr.ObjectNotInState, "lastval is not yet defined in this session")
	case !ok:
		return 0, sqlerr.New(sqlerr.ObjectNotInState, "currval of sequence %q is not yet defined in this session", baseName(name))
	}
	return v, nil
}

// SetValue implements fn.Sequences. Like nextval it cannot be rolled back.
func (s *Sequences) SetValue(ctx *fn.Context, oid uint32, value int64, called bool) error {
	if err := s.checkWritable("setval"); err != nil {
		return err
	}
	for attempt := 1; ; attempt++ {
		q, err := s.authz.sequence(oid, access.Update)
		if err != nil {
			return err
		}
		if value < q.Min || value > q.Max {
			return sqlerr.New(sqlerr.NumericOutOfRange, "setval: value %d is out of bounds for sequence %q (%d..%d)", value, baseName(q.Object.Name), q.Min, q.Max)
		}
		next := *q.Sequence
		next.Last, next.Called, next.Set = value, called, next.Set+1
		if called {
			s.numbers.set(q.Object.Name, value)
		}
		put, err := putObjectCommand(copyObject(q.Object, q.Object.Name), catalog.Definition{Sequence: &next})
		if err != nil {
			return err
		}
		if o := s.txn.uncommittedSequence(q); o != nil {
			o.Definition, o.Drawn = put.GetPutObject().Object.Definition, 0
			return nil
		}
		_, err = s.txn.Definer.Define(ctx, s.txn.defineRequest(put))
		if attempt < maxSetAttempts && errors.Is(err, api.ErrConflict) {
			continue
		}
		return ddlError(err, sqlerr.SerializationFailure)
	}
}

// SequenceState implements fn.Sequences.
func (s *Sequences) SequenceState(ctx *fn.Context, oid uint32) (last int64, called bool, err error) {
	q, err := s.authz.sequence(oid, access.Usage|access.Select)
	if err != nil {
		return 0, false, err
	}
	o := s.txn.uncommittedSequence(q)
	if o == nil {
		if o, err = s.txn.Definer.Draw(ctx, q.Object.Id, 0); err != nil {
			return 0, false, allocationError(err)
		}
	}
	def, err := catalog.ReadSequence(o)
	if err != nil {
		return 0, false, err
	}
	drawn := o.Drawn
	if d := s.cache.get(q.Object.Id); o.Id != 0 { // what lies here was not given out
		d.mu.Lock()
		if d.end == drawn && d.version == o.Version {
			drawn = d.next
		}
		d.mu.Unlock()
	}
	last, called = def.LastOf(drawn)
	return last, called, nil
}
