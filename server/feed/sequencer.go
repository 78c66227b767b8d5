package feed

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/streams"
	"github.com/alluviumdb/alluvium/server/writelog"
)

const (
	// reorderWindow is how long a change event waits for earlier events in other partitions. A producer
	// sends to each partition separately, so a later event can reach the stream first.
	reorderWindow = 500 * time.Millisecond
	// maxClockSkew is how far a connector's clock may be behind. An event with an older timestamp is part of
	// a backlog, and all earlier events have long reached the stream.
	maxClockSkew = time.Minute
)

// sequencer merges the change events of all stream partitions into the order in which the source made the
// changes. The table then behaves as if the stream had one partition: a TRUNCATE removes exactly the earlier
// rows, a key change finds the old row, and a key that moves to an added partition keeps its order.
//
// Events of one partition are never reordered. The first event of all queues is released once every
// partition with an empty queue is known to have had no record reorderWindow after that event arrived. An
// event that is late nevertheless, as after a producer's retry, is dropped if it has been superseded.
//
// INVARIANT: a commit covers a prefix of the merged order, so a new session continues from the committed
// positions and marks, and needs no other state (but see resentValues).
type sequencer struct {
	f       *feeder
	changed chan struct{} // signals run that a lane has changed

	mu      sync.Mutex // guards lanes, loan and the fields of each lane that its reader uses
	loan    loan       // for the lanes while half of a key change waits
	lanes   map[uint32]*lane
	ordered []*lane // the lanes that have had a reader, in a fixed order to break ties

	// The fields below are owned by run.
	lastEnd time.Time // when a partition last ended, or the session began
	// held is a delete event and the events without rows that follow it. They wait for the next event,
	// which may be the second half of a key change.
	held []*changeEvent
	// The order of the latest event and of the latest TRUNCATE.
	newest, lastTruncate eventOrder
	recent               map[string]eventOrder // the latest event of recent keys, by trackedKey
	marks                *pb.ChangeMarks       // see changeMarks
	insertLane           *lane                 // if not nil, its next event is the second half of the latest one
	reportedForgotten    bool                  // the latest event was skipped because of sourceMarks.hasForgotten
	carried              map[*pb.ChangeMark]resentValues
	unit                 *microBatch            // the events that the batcher has not taken yet
	submitted            time.Time              // when a unit was last submitted
	part                 *feedPart              // the events that follow those of unit
	moved                map[*lane]*changeEvent // each lane's last event in part, unless an advance covers it

	transaction string    // of the latest event that has one
	lastArrival time.Time // of the events with a transaction
	// uncounted is true if only another transaction or a quiet period can show that the transaction has ended.
	uncounted bool
	// rewound is true while the resent events of counted transactions have not reached the latest change again.
	rewound bool
	log     transactionLog
}

// lane is the queue of one stream partition.
type lane struct {
	queue     []changeEvent
	bytes     int64     // memory used by queue
	drainedAt time.Time // when the partition had no records other than those that were queued
	closed    bool      // the end of the partition is queued
	ended     bool      // the end of the partition is in a unit

	at       *pb.StreamPosition // position after the lane's last advance; owned by sequencer.run
	progress *streams.Progress
}

func newSequencer(f *feeder) *sequencer {
	return &sequencer{
		f: f, loan: loan{f: f}, changed: make(chan struct{}, 1), lanes: map[uint32]*lane{}, lastEnd: time.Now(), part: &feedPart{}, moved: map[*lane]*changeEvent{},
		recent: map[string]eventOrder{}, carried: map[*pb.ChangeMark]resentValues{}, unit: &microBatch{f: f},
		log: transactionLog{attempts: map[string][]attempt{}, open: map[string]*openTransaction{}, completed: map[string]bool{}},
	}
}

// open returns the lane of a partition that is about to be read from the given position.
func (s *sequencer) open(at *pb.StreamPosition, progress *streams.Progress) *lane {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := &lane{at: at, progress: progress}
	if s.lanes[at.Partition] = l; !s.f.isTransactionTopic(at.Partition) {
		s.ordered = append(slices.DeleteFunc(s.ordered, func(l *lane) bool { return l.ended }), l)
	}
	return l
}

// isFull reports whether the reader of l must wait. The caller holds s.mu.
func (s *sequencer) isFull(l *lane) bool {
	bytes := l.bytes * int64(len(s.lanes))
	if s.f.waits[waitForOtherHalf].Load() != nil { // giving up that wait can lose values
		return s.loan.isFull(bytes)
	}
	return s.f.fillsBuffer(bytes)
}

// cannotGrow reports whether l would be full even with the largest loan. The caller holds s.mu.
func (s *sequencer) cannotGrow(l *lane) bool {
	return l.bytes*int64(len(s.lanes)) > s.f.svc.maxLoan()
}

// stopAwaitingHalf ends the wait for the other half of a key change, if there is one.
func (s *sequencer) stopAwaitingHalf() {
	if s.f.waits[waitForOtherHalf].Load() == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.f.waits.end(waitForOtherHalf)
	s.loan.repay()
}

// enqueue adds the events of a batch, of which the last is its end. It then blocks while the lane is full.
// At the end of a partition it blocks until all events are in a unit, which the caller's exit implies.
func (s *sequencer) enqueue(ctx context.Context, l *lane, events []changeEvent) error {
	var drainedAt time.Time
	last := &events[len(events)-1]
	if last.lane = l; last.end.summary != nil {
		drainedAt = last.end.summary.CaughtUpAt()
	}
	s.push(l, drainedAt, events...)
	for {
		s.mu.Lock()
		blocked := s.isFull(l) || l.closed && !l.ended
		s.mu.Unlock()
		if !blocked || !retry.Sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
}

// push appends events to a lane, whose partition had no other records at drainedAt.
func (s *sequencer) push(l *lane, drainedAt time.Time, events ...changeEvent) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if drainedAt.After(l.drainedAt) {
		l.drainedAt = drainedAt
	}
	if n := len(events); n > 0 {
		l.queue, l.bytes, l.closed = append(l.queue, events...), l.bytes+events[n-1].bytes, events[n-1].end.to.Done
	}
	s.wake()
}

func (s *sequencer) wake() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// run passes the events to the batcher until the session ends.
func (s *sequencer) run() error {
	defer s.stopAwaitingHalf()
	for s.f.ctx.Err() == nil {
		progressed, err := s.step()
		if err == nil && (!progressed || s.part.n >= minBlockRows || s.f.fillsBuffer(s.part.size())) {
			err = s.flush()
		}
		if err != nil {
			return err
		}
		if !progressed {
			select {
			case <-s.changed:
			case <-s.f.ctx.Done():
			}
		}
	}
	return nil
}

// step releases the first event if its turn has come. It returns false if it must wait for the readers.
func (s *sequencer) step() (progressed bool, err error) {
	if passed, err := s.passEnd(); passed || err != nil {
		return passed, err
	}
	e := s.first()
	switch {
	case e == nil && len(s.held) == 0:
		return s.endIfQuiet()
	case e == nil:
		if ok, err := s.isSettled(s.held[0]); !ok || s.first() != nil {
			return ok, err
		}
		s.releaseHeld(nil)
		return true, nil
	case s.insertLane != nil:
		if e.isHalf() || e.n > 0 {
			s.insertLane = nil
		}
	case e.needsOrder():
		// An earlier event may arrive between the first look at the lanes and the check.
		if ok, err := s.isSettled(e); !ok || s.first() != e {
			return ok, err
		}
		if ready, err := s.beginEvent(e); !ready || err != nil {
			return false, err
		}
		if s.awaitsOtherHalf(e) {
			s.f.waits.update(waitForOtherHalf, fmt.Errorf(
				"the key change at offset %s of partition %d is waiting for its other event; check that the connector is running", e.format(e.offset), e.lane.at.Partition))
			return false, nil
		}
		s.stopAwaitingHalf()
	}
	s.release(s.pop(e.lane)) // not e, because the queue may have moved before awaitsOtherHalf changed it
	return true, nil
}

// pop removes the first event of a lane.
func (s *sequencer) pop(l *lane) *changeEvent {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := &l.queue[0]
	if l.queue, l.bytes = l.queue[1:], l.bytes-e.bytes; len(l.queue) == 0 {
		l.queue = nil // free the rows of an idle partition
	}
	return e
}

// first returns the first event of all lanes, or nil. Events without rows need no order and come first.
func (s *sequencer) first() (first *changeEvent) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.ordered {
		if len(l.queue) == 0 {
			continue
		}
		e := &l.queue[0]
		if !e.needsOrder() || l == s.insertLane {
			return e
		}
		if first == nil || e.order.before(first.order) {
			first = e
		}
	}
	return cmp.Or(s.eventBeforeInsert(first), first)
}

// isSettled reports whether every partition either has a queued event or cannot have one that belongs
// before e or directly after it.
func (s *sequencer) isSettled(e *changeEvent) (bool, error) {
	existed := e.arrived // by then, the partitions of all earlier events existed
	if sent := e.order.sent.Add(maxClockSkew); sent.Before(existed) {
		existed = sent
	}
	return s.hasReadPast(existed)
}

// hasReadPast reports whether every partition that existed at a time has a queued event, or had no further
// record reorderWindow later.
func (s *sequencer) hasReadPast(existed time.Time) (bool, error) {
	listed := s.lastEnd
	if s.f.table.Config.Stream.Kind == "kafka" && existed.After(listed) { // other streams gain partitions only by ending one
		listed = existed
	}
	parts, err := s.f.feed.Stream.PartitionsAsOf(s.f.ctx, listed)
	if err != nil {
		return false, fmt.Errorf("could not list stream partitions: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	isOpen := func(id uint32) bool {
		if l := s.lanes[id]; l != nil {
			return !l.ended
		}
		return slices.ContainsFunc(parts, func(p ingest.Partition) bool { return p.ID == id })
	}
	for _, p := range parts {
		if s.lanes[p.ID] == nil {
			if at := committedPositions(s.f.state())[p.ID]; at != nil && fullyCommitted(p, at) {
				s.lanes[p.ID] = &lane{closed: true, ended: true}
			}
		}
	}
	for _, p := range parts {
		switch l := s.lanes[p.ID]; {
		case l == nil && slices.ContainsFunc(p.Parents, isOpen): // its events follow those of its parents
		case l == nil:
			s.f.feed.Stream.RequestDiscovery()
			return false, nil
		case len(l.queue) == 0 && !l.closed && l.drainedAt.Before(existed.Add(reorderWindow)):
			return false, nil
		}
	}
	return true, nil
}

// release adds the next event of the merged order to the part, or holds it back.
func (s *sequencer) release(e *changeEvent) {
	if s.trackTransaction(e); e.n > 0 {
		s.admit(e)
	}
	switch {
	case e.n == 0 && len(s.held) > 0:
		s.held = append(s.held, e)
		return
	case e.n == 0:
		s.add(e, false)
		return
	}
	s.newest = e.order
	if s.protectPast(e); s.completesKeyChange(e) {
		s.releaseHeld(e)
		return
	}
	switch s.releaseHeld(nil); e.Op {
	case ingest.ChangeDelete:
		s.held = append(s.held, e)
	case ingest.ChangeTruncate:
		s.truncate(e)
	default:
		s.add(e, false)
	}
}

// admit removes the rows of e if it must have no effect. Otherwise it records e as applied.
func (s *sequencer) admit(e *changeEvent) {
	marks, truncates := s.marksOf(e), e.Op == ingest.ChangeTruncate
	switch superseded := marks.supersedes(e); {
	case superseded && s.carryValues(marks, e):
	case superseded, marks.hasForgotten(e) && s.reportedForgotten:
		e.n, e.rejected = 0, writelog.RejectedRecords{}
	case marks.hasForgotten(e):
		e.n, e.rejected, s.reportedForgotten = 0, e.forgottenReport(), true
	case truncates && e.order.wasOvertakenBy(s.newest):
		e.n = 0
		e.lane.progress.RecordRejected(e.rejected)
	case s.isStale(e):
		e.n, e.rejected = 0, writelog.RejectedRecords{}
	case !truncates:
		e.resent, s.reportedForgotten = e.rewinds(marks.GetLatest()), false
		marks.recordEvent(e)
		if e.n > 1 || len(s.recent) == maxTrackedKeys { // an event with several rows changes other keys too
			s.recent = map[string]eventOrder{}
		}
		if e.Position != "" {
			s.recent[trackedKey(e.key)] = e.order
		}
	}
}

// isStale reports whether e comes too late to have an effect, because a later TRUNCATE or a later event of
// its key has been applied.
func (s *sequencer) isStale(e *changeEvent) bool {
	return e.order.wasOvertakenBy(s.lastTruncate) || e.n == 1 && e.order.wasOvertakenBy(s.recent[trackedKey(e.key)])
}

// releaseHeld adds the held events to the part. insert, if not nil, is the second half of their key change,
// and follows them in the same part.
func (s *sequencer) releaseHeld(insert *changeEvent) {
	held := s.held
	if len(held) == 0 {
		return
	}
	if s.held = nil; insert != nil {
		held = append(held, insert)
	}
	switch marks := s.marksOf(held[0]); {
	case insert != nil && len(insert.Unchanged) > 0:
		marks.recordKeyChange(held[0], insert)
	case insert == nil && held[0].isHalf(): // a later copy must not take the values of another row with this key
		marks.recordKeyChange(held[0])
	}
	for _, e := range held {
		s.add(e, e == insert)
	}
}

// truncate applies a TRUNCATE event to the unit.
func (s *sequencer) truncate(e *changeEvent) {
	s.lastTruncate, s.moved[e.lane] = e.order, e
	s.endPart()
	s.unit.truncate()
	clear(s.recent)
	s.marksOf(e).recordTruncate(e)
	if t := s.f.table; !t.Model().KeepsHistory() {
		marker := bucketRows{rows: rowblock.RunsOf(e.firstRow())}
		s.unit.add(&feedPart{buckets: slices.Repeat([]bucketRows{marker}, int(t.Buckets())), n: 1})
	}
}

// add appends an event to the part. keyChange is true if it is the second half of a key change.
func (s *sequencer) add(e *changeEvent, keyChange bool) {
	p, l := s.part, e.lane
	if a := e.end; a != nil {
		a.from, l.at, p.advances = l.at, a.to, append(p.advances, a)
		delete(s.moved, l)
		return
	}
	if s.moved[l] = e; e.n == 0 {
		p.rejected.Add(e.rejected)
	}
	for row := e.first; row < e.first+e.n; row++ {
		if op := s.f.rules.op; op >= 0 && e.order.deletes {
			e.rows.Cols[op].Int32s[row] = schema.OpDelete
		}
		if len(e.Unchanged) > 0 && !e.order.deletes {
			p.omissions = append(p.omissions, omission{row: p.n, event: e, keyChange: keyChange})
		}
		p.appendRow(e.rows, row)
	}
}

// flush submits the unit if it consists of whole transactions. Otherwise it bounds the unit's memory.
func (s *sequencer) flush() error {
	if s.endPart(); s.betweenTransactions() && len(s.unit.advances) > 0 {
		s.unit.marks = proto.CloneOf(s.marks)
		taken, err := s.f.submit(s.f.ctx, s.unit)
		if err != nil {
			return err
		}
		if taken {
			s.unit, s.submitted = &microBatch{f: s.f}, time.Now()
		}
	}
	if !s.f.fillsBuffer(s.unit.bytes) {
		return nil
	}
	return s.unit.spill()
}

// endPart moves the part to the unit, unless it is empty.
func (s *sequencer) endPart() {
	p := s.part
	for l, e := range s.moved {
		to := s.f.movedPosition(l.at, e.next, e.format(e.next), l.at.Mark, e.deletedKey)
		p.advances, l.at = append(p.advances, &advance{from: l.at, to: to, progress: l.progress}), to
	}
	if clear(s.moved); len(p.advances) == 0 {
		return
	}
	s.unit.add(p)
	s.part = &feedPart{}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range p.advances {
		if a.to.Done {
			s.lanes[a.to.Partition].ended, s.lastEnd = true, time.Now()
			s.f.ended.Store(a.to.Partition, a.to)
		}
	}
}
