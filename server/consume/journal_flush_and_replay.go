package consume

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/segment/journal"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/server/metrics"
)

// journalState connects a consumer to its journal. A background goroutine writes the journal, so a
// slow disk does not delay ingestion. The consumer then adopts the written blocks, because only it
// may modify the segment.
type journalState struct {
	file *journal.Journal

	mu     sync.Mutex // guards blocks
	blocks map[int]*mutable.Block
}

// journalNote is the consumer state that the journal stores along with its position.
type journalNote struct {
	// First is the stream timestamp of the segment's first record, µs.
	First int64 `json:"first"`
	// Offset is the position as the source prints it.
	Offset string `json:"offset"`
}

// salvageAfter is how long the reads of a journal may fail before the server gives up its unreadable files. They may
// hold the only copy of their rows, but a bad sector must not stop ingestion forever.
const salvageAfter = 5 * time.Minute

// OpenJournal replays a segment's journal to recover its rows after a crash or restart. If end is not empty, it
// recovers rows only up to that offset. The caller must retry after journal.ErrUnreadable, which lasts at most salvageAfter.
func (s *Service) OpenJournal(seg *pb.Segment, cfg mutable.Config, end []byte) (*journal.Journal, *mutable.Segment, journal.Restored, error) {
	start, dir := time.Now(), s.env.JournalDir(seg.TableId, seg.Name)
	j, live, res, err := journal.Open(s.env.FS, dir, cfg, string(end))
	if errors.Is(err, journal.ErrUnreadable) {
		if since, _ := s.unreadable.LoadOrStore(seg.Name, start); start.Sub(since.(time.Time)) < salvageAfter && !s.diskHasFailed(dir) {
			return nil, nil, res, err
		}
		j, live, res, err = journal.Salvage(s.env.FS, dir, cfg, string(end))
	}
	if s.unreadable.Delete(seg.Name); err != nil {
		return nil, nil, res, err
	}
	if res.Damage != nil {
		s.env.Metrics.StepErrors.WithLabelValues(metrics.StepPersist).Inc()
		s.env.Log.Warn("journaled rows are damaged; re-ingesting them from the stream", "segment", seg.Name, "rows", live.Rows(), "err", res.Damage)
	}
	if live.Rows() > 0 {
		s.env.Log.Info("rows recovered from journal", "segment", seg.Name, "rows", live.Rows(), "took", time.Since(start))
	}
	return j, live, res, nil
}

// diskHasFailed reports whether the disk can neither be written nor list dir, so that every new segment would wait for its
// journal in vain. A write error alone does not show that, because a full or stalled disk still has its files.
func (s *Service) diskHasFailed(dir string) bool {
	if s.env.Disk.Err() == nil {
		return false
	}
	_, err := s.env.FS.List(dir)
	return err != nil
}

// restoreNote restores the consumer state from the journalNote that was recovered with the journal.
func (c *Consumer) restoreNote(res journal.Restored) {
	var n journalNote
	if json.Unmarshal([]byte(res.Note), &n) != nil {
		return // the journal has no saved consumer state
	}
	c.firstRecordMicros.Store(n.First)
	c.progress.SetOffset(n.Offset)
}

// note returns the encoded journalNote.
func (c *Consumer) note() string {
	// Read the offset before the first record's timestamp. Append writes them
	// in the opposite order, so a note never has a batch's offset without the timestamp.
	offset := c.progress.Offset()
	n := journalNote{First: c.firstRecordMicros.Load(), Offset: offset}
	raw, err := json.Marshal(n)
	if err != nil {
		panic("server: could not encode journal metadata: " + err.Error()) // unreachable
	}
	return string(raw)
}

// adoptBlocks replaces in-memory blocks with their journaled copies, which frees heap memory.
func (c *Consumer) adoptBlocks() {
	c.journal.mu.Lock()
	blocks := c.journal.blocks
	c.journal.blocks = nil
	c.journal.mu.Unlock()
	if blocks != nil {
		c.live.Adopt(blocks)
		c.h.Account(c.heldBytes())
	}
}

// FlushJournal journals the rows that were appended since the last call.
func (c *Consumer) FlushJournal() error {
	blocks, err := c.journal.file.Checkpoint(c.live, c.note())
	if len(blocks) > 0 {
		c.journal.offer(blocks)
	}
	c.h.SaveFailed.Store(err != nil)
	if wasSaved := c.h.Saved.Swap(err == nil); err == nil && !wasSaved && !c.env.Serves(c.seg) {
		// The rows are now on disk, so the reconcile loop can report this new replica as serving.
		c.env.RequestReconcile()
	}
	return err
}

// offer queues written blocks for adoptBlocks.
func (s *journalState) offer(blocks map[int]*mutable.Block) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.blocks == nil {
		s.blocks = map[int]*mutable.Block{}
	}
	maps.Copy(s.blocks, blocks)
}

// closeJournal journals the remaining rows when the consumer exits. An ended segment needs them
// until it is built, and a consuming segment after a restart.
func (c *Consumer) closeJournal() {
	j := c.journal.file
	defer j.Close()
	seg, ok := c.h.Acquire()
	if !ok {
		return
	}
	defer seg.Release()
	view, ok := seg.(*mutable.View)
	if !ok {
		return // the segment's file is already built, so its rows need no journal
	}
	end := func() error { return j.End(view, c.note()) }
	if c.env.Ctx.Err() != nil {
		end = func() error { return j.Shutdown(view, c.note(), c.seenRows()) }
	}
	err := end()
	c.h.Saved.Store(err == nil)
	c.h.SaveFailed.Store(err != nil)
	if err != nil {
		c.svc.journalFailed(c.Name(), err)
	}
}

// FlushJournals writes the new rows of all consumers to their journals and records the outcome in
// the server's health status.
func (s *Service) FlushJournals() {
	failed := false
	for _, c := range s.All() {
		if err := c.FlushJournal(); err != nil {
			s.journalFailed(c.Name(), err)
			failed = true
		}
	}
	if !failed {
		s.env.Health.Remove(journalHealth)
	}
}

const journalHealth = "consuming rows on disk"

// journalFailed reports a journal write error. Consumption continues regardless.
func (s *Service) journalFailed(name string, err error) {
	s.env.Metrics.StepErrors.WithLabelValues(metrics.StepPersist).Inc()
	s.env.Health.Set(journalHealth, fmt.Sprintf("segment %s: %v", name, err))
	s.env.Log.Warn("could not write the rows of a consuming segment to its journal; they will be re-ingested after a restart", "segment", name, "err", err)
}

// hasJournal reports whether a segment has journal files.
func (s *Service) hasJournal(seg *pb.Segment) bool {
	names, err := s.env.FS.List(s.env.JournalDir(seg.TableId, seg.Name))
	return err == nil && len(names) > 0
}
