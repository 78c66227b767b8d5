package session

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/broker/authz"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/security/access"
)

// This file implements nextval, currval and setval. A broker allocates ranges of values through the
// replicated log and serves them from a cache, so values are unique but can have gaps.
//
// Lock order: the mutexes in this file are never nested. cachedRange.mu is held during a request to
// the controller, and so is lastValues.mu in a setval that follows an uncommitted change of its sequence.

// sequenceCache holds the values that a broker has allocated, by sequence ID. The zero value is
// ready to use, and is safe for concurrent use.
type sequenceCache struct {
	mu sync.Mutex
	of map[uint32]*cachedRange
	// kept is the number of ranges after those of dropped sequences were last deleted.
	kept int
}

// cachedRange is a range of allocated values that have not been returned yet.
type cachedRange struct {
	mu      sync.Mutex // guards the fields below; stays locked while a new range is allocated
	version uint32     // catalog version of the sequence for which the range is valid
	def     *catalog.Sequence
	// next and end delimit the unused part of the range. Both are offsets relative to def.Last,
	// which catalog.Sequence.Value converts to sequence values.
	next, end uint64
	size      uint64 // size of the last allocation
}

const (
	minAllocation = 32
	maxAllocation = 1 << 16

	// maxSetAttempts bounds the attempts of a setval that conflicts with other changes.
	maxSetAttempts = 4
)

// get returns the range of a sequence. Whenever the cache has doubled, get deletes the ranges of the sequences
// that committed no longer has.
func (c *sequenceCache) get(id uint32, committed catalog.Reader) *cachedRange {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.of == nil {
		c.of = map[uint32]*cachedRange{}
	}
	if c.of[id] == nil {
		if len(c.of) > 2*c.kept {
			maps.DeleteFunc(c.of, func(id uint32, _ *cachedRange) bool { return committed.Sequence(catalog.OID(id)) == nil })
			c.kept = len(c.of)
		}
		c.of[id] = &cachedRange{}
	}
	return c.of[id]
}

// nextValue returns the next value. It allocates a new range, normally twice as large, if the
// current one is exhausted or the sequence has changed.
func (r *cachedRange) nextValue(ctx context.Context, def txn.DDLApplier, seq *catalog.ResolvedSequence) (int64, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	// A new version with the same definition, as after a rename, leaves the range valid. r must not adopt that
	// version, because it may be uncommitted, and another change can commit under the same number.
	if r.next == r.end || r.version < seq.Object.Version && *r.def != *seq.Sequence {
		count := min(max(2*r.size, minAllocation), maxAllocation, seq.MaxPrefetch())
		count = max(count, min(uint64(seq.Cache), maxAllocation))
		o, err := def.AllocateSequence(ctx, seq.Object.Id, count)
		if err != nil {
			return 0, txn.AllocationError(err)
		}
		read, err := catalog.ReadSequence(o)
		if err != nil {
			return 0, err
		}
		r.def, r.version, r.next, r.end, r.size = read, o.Version, o.Allocated-count, o.Allocated, count
	}
	r.next++
	return valueAt(seq.Object.Name, r.def, r.next-1)
}

func valueAt(name string, seq *catalog.Sequence, n uint64) (int64, error) {
	v, ok := seq.Value(n)
	if ok {
		return v, nil
	}
	if seq.Increment < 0 {
		return 0, sqlerr.New(sqlerr.SequenceLimit, "nextval: reached minimum value of sequence %q (%d)", catalog.BaseName(name), seq.Min)
	}
	return 0, sqlerr.New(sqlerr.SequenceLimit, "nextval: reached maximum value of sequence %q (%d)", catalog.BaseName(name), seq.Max)
}

// lastValues holds a session's currval for each sequence by OID, and the sequence that nextval has
// most recently advanced, which lastval needs.
type lastValues struct {
	mu   sync.Mutex
	of   map[uint32]int64
	last uint32
}

// sessionSequences executes the sequence functions of one session.
type sessionSequences struct {
	cache    *sequenceCache
	settings *settings.Values
	txn      *txn.Txn
	authz    *authz.Checker
	env      *stmt.Env
	numbers  lastValues
	order    callOrder
	// statement is the CatchUpState of the latest statement.
	statement atomic.Pointer[stmt.CatchUpState]
}

// newSessionSequences returns the sequence functions of a session. All sessions of a broker share
// cache.
func newSessionSequences(cache *sequenceCache, env *stmt.Env) *sessionSequences {
	s := &sessionSequences{cache: cache, settings: env.Settings, txn: env.Txn, authz: env.Authz, env: env}
	s.statement.Store(new(stmt.CatchUpState))
	return s
}

// beginStatement resets what the sequence functions track for each statement.
func (s *sessionSequences) beginStatement(ex *stmt.Execution) {
	s.order.reset()
	s.statement.Store(ex.CaughtUp)
}

// Discard clears currval and lastval, as DISCARD SEQUENCES does.
func (s *sessionSequences) Discard() {
	l := &s.numbers
	l.mu.Lock()
	defer l.mu.Unlock()
	l.of, l.last = nil, 0
}

// set records the current value of a sequence. advanced is true if nextval returned it.
func (l *lastValues) set(oid uint32, v int64, advanced bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.of == nil {
		l.of = map[uint32]int64{}
	}
	if l.of[oid] = v; advanced {
		l.last = oid
	}
}

// get returns the current value of a sequence, or of the most recently advanced one if oid is 0.
func (l *lastValues) get(oid uint32) (sequence uint32, v int64, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	sequence = cmp.Or(oid, l.last)
	v, ok = l.of[sequence]
	return sequence, v, ok
}

// checkWritable rejects nextval and setval in a read-only session or transaction.
func (s *sessionSequences) checkWritable(function string) error {
	switch on, _ := s.settings.Get("transaction_read_only"); {
	case s.authz.ReadsOnly:
		return txn.ErrReadOnlyRequest
	case on == "on":
		return sqlerr.New(sqlerr.ReadOnlyTransaction, "cannot execute %s() in a read-only transaction", function)
	case s.txn.DDLApplier == nil:
		return sqlerr.Unsupported("using sequences on this server")
	}
	return s.authz.CheckNotReadOnly()
}

// NextValue implements fn.Sequences.
func (s *sessionSequences) NextValue(ctx *fn.Context, oid uint32) (v int64, err error) {
	if err := s.checkWritable("nextval"); err != nil {
		return 0, err
	}
	// The cached range is invalid if another broker has acknowledged a setval or an ALTER SEQUENCE.
	if err := s.env.CatchUpForWrite(ctx, s.statement.Load()); err != nil {
		return 0, err
	}
	s.txn.NoteNextValue()
	seq, err := s.authz.Sequence(oid, access.Usage|access.Update)
	if err != nil {
		return 0, err
	}
	uncommitted := s.withUncommitted(seq, func(at *txn.SequencePosition) {
		def := *seq.Sequence
		def.Last, def.Called = at.Last, at.Called
		if v, err = valueAt(seq.Object.Name, &def, 0); err == nil {
			at.Last, at.Called = v, true
		}
	})
	if !uncommitted {
		v, err = s.cache.get(seq.Object.Id, s.txn.Shared).nextValue(ctx, s.txn.DDLApplier, seq)
	}
	if err != nil {
		return 0, err
	}
	s.numbers.set(oid, v, true)
	return v, nil
}

// withUncommitted calls f with the position of seq if the transaction has created or altered seq, and reports
// whether it has.
func (s *sessionSequences) withUncommitted(seq *catalog.ResolvedSequence, f func(*txn.SequencePosition)) bool {
	s.numbers.mu.Lock()
	defer s.numbers.mu.Unlock()
	at := s.txn.UncommittedSequence(seq)
	if at != nil {
		f(at)
	}
	return at != nil
}

// CurrentValue implements fn.Sequences.
func (s *sessionSequences) CurrentValue(oid uint32) (int64, error) {
	sequence, v, ok := s.numbers.get(oid)
	seq, err := s.authz.Sequence(sequence, access.Usage|access.Select)
	switch {
	case oid == 0 && (!ok || sqlerr.Code(err) == sqlerr.WrongObjectType): // or it has been dropped
		return 0, sqlerr.New(sqlerr.ObjectNotInState, "lastval is not yet defined in this session")
	case err != nil:
		return 0, err
	case !ok:
		return 0, sqlerr.New(sqlerr.ObjectNotInState, "currval of sequence %q is not yet defined in this session", catalog.BaseName(seq.Object.Name))
	}
	return v, nil
}

// SetValue implements fn.Sequences. Like nextval it is rolled back only together with a CREATE or ALTER of the sequence.
func (s *sessionSequences) SetValue(ctx *fn.Context, oid uint32, value int64, called bool) error {
	if err := s.checkWritable("setval"); err != nil {
		return err
	}
	for attempt := 1; ; attempt++ {
		seq, err := s.authz.Sequence(oid, access.Update)
		if err != nil {
			return err
		}
		if value < seq.Min || value > seq.Max {
			return sqlerr.New(sqlerr.NumericOutOfRange, "setval: value %d is out of bounds for sequence %q (%d..%d)",
				value, catalog.BaseName(seq.Object.Name), seq.Min, seq.Max)
		}
		next := *seq.Sequence
		next.Last, next.Called, next.Set = value, called, next.Set+1
		if called {
			s.numbers.set(oid, value, false)
		}
		s.numbers.mu.Lock()
		err = s.txn.RedefineSequence(ctx, seq)
		s.numbers.mu.Unlock()
		if err != nil {
			return err
		}
		if s.withUncommitted(seq, func(at *txn.SequencePosition) { at.Last, at.Called = value, called }) {
			return nil
		}
		put, err := ddl.PutObjectCommand(ddl.CopyObject(seq.Object, seq.Object.Name), catalog.Definition{Sequence: &next})
		if err != nil {
			return err
		}
		_, err = s.txn.DDLApplier.ApplyDDL(ctx, s.txn.NewDDLRequest(put))
		if attempt < maxSetAttempts && errors.Is(err, api.ErrConflict) {
			continue
		}
		return txn.DDLError(err, sqlerr.SerializationFailure)
	}
}

// SequenceState implements fn.Sequences.
func (s *sessionSequences) SequenceState(ctx *fn.Context, oid uint32) (last int64, called bool, err error) {
	seq, err := s.authz.Sequence(oid, access.Usage|access.Select)
	if err != nil {
		return 0, false, err
	}
	if s.withUncommitted(seq, func(at *txn.SequencePosition) { last, called = at.Last, at.Called }) {
		return last, called, nil
	}
	o, err := s.txn.DDLApplier.AllocateSequence(ctx, seq.Object.Id, 0)
	if err != nil {
		return 0, false, txn.AllocationError(err)
	}
	def, err := catalog.ReadSequence(o)
	if err != nil {
		return 0, false, err
	}
	allocated := o.Allocated
	// Values that this broker has preallocated but nextval has not returned yet do not count as
	// used.
	if r := s.cache.get(seq.Object.Id, s.txn.Shared); o.Id != 0 {
		r.mu.Lock()
		if r.end == allocated && r.version == o.Version {
			allocated = r.next
		}
		r.mu.Unlock()
	}
	last, called = def.LastOf(allocated)
	return last, called, nil
}
