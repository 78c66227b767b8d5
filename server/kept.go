package server

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/segment/journal"
	"github.com/alluviumdb/alluvium/segment/mutable"
)

// journalInterval is how often consuming rows are journaled, and so roughly how much a server
// rereads after a crash.
const journalInterval = time.Second

// journalState connects a consumer to its journal. A background goroutine writes the journal, so a
// slow disk does not delay ingestion. The consumer then adopts the written blocks, because only it
// may modify the segment.
type journalState struct {
	file  *journal.Journal
	first atomic.Int64 // copy of consumer.first

	mu        sync.Mutex // guards blocks
	blocks    map[int]*mutable.Block
	hasBlocks atomic.Bool // blocks is not empty
}

// journalNote is the consumer state that the journal stores along with its position.
type journalNote struct {
	// First is the stream timestamp of the segment's first record, µs.
	First int64 `json:"first"`
	// Offset is the position as the source prints it.
	Offset string `json:"offset"`
}

// journalDir returns the directory of a consuming segment's journal.
func (e *serverEnv) journalDir(tableID uint32, name string) string {
	return filepath.Join(e.consumingDir(), strconv.Itoa(int(tableID)), name)
}

func (e *serverEnv) consumingDir() string { return filepath.Join(e.DataDir, "consuming") }

// openJournal restores a mutable segment from its journal, up to the segment's end offset if it has
// one.
func (s *tableSet) openJournal(seg *pb.Segment, cfg mutable.Config) (*journal.Journal, *mutable.Segment, journal.Restored, error) {
	start, dir := time.Now(), s.env.journalDir(seg.TableId, seg.Name)
	if err := s.env.FS.MkdirAll(dir); err != nil {
		s.journalFailed(seg.Name, err)
	}
	j, live, res, err := journal.Open(s.env.FS, dir, cfg, string(seg.EndOffset))
	if err != nil {
		return nil, nil, res, err
	}
	if res.Fault != nil {
		s.env.metrics.stepErrors.WithLabelValues(stepPersist).Inc()
		s.env.log.Warn("journaled rows are damaged; re-ingesting them from the stream", "segment", seg.Name, "rows", live.Rows(), "err", res.Fault)
	}
	if live.Rows() > 0 {
		s.env.log.Info("rows recovered from journal", "segment", seg.Name, "rows", live.Rows(), "took", time.Since(start))
	}
	return j, live, res, nil
}

// resume positions the consumer after the restored rows.
func (c *consumer) resume(res journal.Restored) {
	at := c.live.Snapshot().Position()
	c.next, c.records, c.rejected = ingest.Offset(at.NextOffset), at.Records, at.Rejected
	c.mark = cmp.Or(at.Mark, c.mark)
	var n journalNote
	if json.Unmarshal([]byte(res.Note), &n) != nil {
		return // no note, so nothing was restored
	}
	c.first, c.report.OffsetText = n.First, n.Offset
	c.journal.first.Store(n.First)
}

// note returns the encoded journalNote.
func (c *consumer) note() string {
	c.mu.Lock()
	n := journalNote{First: c.journal.first.Load(), Offset: c.report.OffsetText}
	c.mu.Unlock()
	raw, err := json.Marshal(n)
	if err != nil {
		panic("server: could not encode journal note: " + err.Error()) // unreachable
	}
	return string(raw)
}

// adoptBlocks replaces in-memory blocks with their journaled copies, which frees heap memory.
func (c *consumer) adoptBlocks() {
	if !c.journal.hasBlocks.Load() {
		return
	}
	c.journal.mu.Lock()
	blocks := c.journal.blocks
	c.journal.blocks = nil
	c.journal.hasBlocks.Store(false)
	c.journal.mu.Unlock()
	c.live.Adopt(blocks)
	c.h.account(c.live.Bytes())
}

// flushJournal journals the rows that were appended since the last call.
func (c *consumer) flushJournal() error {
	blocks, err := c.journal.file.Step(c.live, c.note())
	if len(blocks) > 0 {
		c.journal.offer(blocks)
	}
	c.h.saveFailed.Store(err != nil)
	if wasSaved := c.h.saved.Swap(err == nil); err == nil && !wasSaved && !c.env.serves(c.seg) {
		c.env.requestReconcile() // a new replica can now report that it serves
	}
	return err
}

// offer queues written blocks for adoptBlocks.
func (k *journalState) offer(blocks map[int]*mutable.Block) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.blocks == nil {
		k.blocks = map[int]*mutable.Block{}
	}
	maps.Copy(k.blocks, blocks)
	k.hasBlocks.Store(true)
}

// closeJournal journals the remaining rows when the consumer exits. An ended segment needs them
// until it is built, and a consuming segment after a restart.
func (c *consumer) closeJournal() {
	j := c.journal.file
	defer j.Close()
	seg, ok := c.h.acquire()
	if !ok {
		return
	}
	defer seg.Release()
	view, ok := seg.(*mutable.View)
	if !ok {
		return // already built
	}
	end := func() error { return j.End(view, c.note()) }
	if c.env.ctx.Err() != nil {
		end = func() error { return j.Settle(view, c.note(), c.live.Rows()) }
	}
	err := end()
	c.h.saved.Store(err == nil)
	c.h.saveFailed.Store(err != nil)
	if err != nil {
		c.svc.journalFailed(c.name(), err)
	}
}

// runJournalLoop flushes the journals and the hot-column list until the server closes.
func (s *Server) runJournalLoop() {
	for sleep(s.env.ctx, journalInterval) {
		s.consumers.flushJournals()
		s.sealed.saveHotColumns(false)
	}
}

// flushJournals journals the new rows of all consumers and reports the outcome in the health.
func (s *tableSet) flushJournals() {
	failed := false
	for _, c := range s.allConsumers() {
		if err := c.flushJournal(); err != nil {
			s.journalFailed(c.name(), err)
			failed = true
		}
	}
	if !failed {
		s.env.health.remove(journalHealth)
	}
}

const journalHealth = "consuming rows on disk"

// journalFailed reports a journal write error. Consumption continues regardless.
func (s *tableSet) journalFailed(name string, err error) {
	s.env.metrics.stepErrors.WithLabelValues(stepPersist).Inc()
	s.env.health.set(journalHealth, fmt.Sprintf("segment %s: %v", name, err))
	s.env.log.Warn("could not journal rows of consuming segment; they will be re-ingested after a restart", "segment", name, "err", err)
}

// removeJournal deletes a segment's journal.
func (e *serverEnv) removeJournal(tableID uint32, name string) error {
	return journal.Remove(e.FS, e.journalDir(tableID, name))
}

// hasJournal reports whether a segment has journal files.
func (s *tableSet) hasJournal(seg *pb.Segment) bool {
	names, err := s.env.FS.List(s.env.journalDir(seg.TableId, seg.Name))
	return err == nil && len(names) > 0
}

// sweepJournals removes the orphaned journals of segments that are built, deleted or reassigned.
func (s *sealedService) sweepJournals(st *clusterview.State) {
	tables, err := s.env.FS.List(s.env.consumingDir())
	if err != nil {
		return // no journal has been created yet
	}
	for _, dir := range tables {
		id, err := strconv.ParseUint(dir, 10, 32)
		if err != nil {
			continue // not ours
		}
		names, err := s.env.FS.List(filepath.Join(s.env.consumingDir(), dir))
		if err != nil {
			continue
		}
		for _, name := range names {
			if s.isOrphanJournal(st, uint32(id), name) {
				s.env.log.Info("removing journal of segment that is not consuming", "segment", name)
				s.env.removeJournal(uint32(id), name) // the next sweep retries on failure
			}
		}
	}
}

func (s *sealedService) isOrphanJournal(st *clusterview.State, tableID uint32, name string) bool {
	if h := s.segments.get(name); h != nil {
		return h.hasFile()
	}
	seg := st.Segment(tableID, name)
	return (seg == nil || !s.env.assigned(seg)) && !s.env.tasks.busy(name) && s.old(s.env.journalDir(tableID, name))
}

// restartUnbuilt drops an unbuilt segment whose journal is unreadable. The reconcile loop then
// restores it from the intact part of the journal and from the stream.
func (s *sealedService) restartUnbuilt(name string, cause error) {
	s.env.log.Error("could not read the journal of an unbuilt segment; restarting its recovery", "segment", name, "err", cause)
	s.env.startTask("take up "+name, func(context.Context) error {
		s.segments.remove(name)
		s.consumers.stopConsumer(name)
		return nil
	})
}
