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

// keepInterval is how often new rows of consuming segments are written to the
// data folder: what a killed server reads again from its streams.
const keepInterval = time.Second

// keptRows is what a consumer does to have its rows in files.
//
// The server's keeper writes, so that a slow disk delays no row; the consumer
// takes up the blocks that were written, because the segment is its own.
type keptRows struct {
	journal *journal.Journal
	first   atomic.Int64 // as consumer.first

	mu     sync.Mutex // guards blocks
	blocks map[int]*mutable.Block
	some   atomic.Bool // there are blocks
}

// keptNote is what the journal keeps for the consumer beside its position.
type keptNote struct {
	// First is the stream timestamp of the segment's first record, µs.
	First int64 `json:"first"`
	// Offset is the position as the source prints it.
	Offset string `json:"offset"`
}

// journalDir returns the folder of a consuming segment's rows.
func (s *Server) journalDir(tableID uint32, name string) string {
	return filepath.Join(s.consumingDir(), strconv.Itoa(int(tableID)), name)
}

func (s *Server) consumingDir() string { return filepath.Join(s.cfg.DataDir, "consuming") }

// openRows makes the memory of a consuming segment with the rows that are in the
// data folder: all, or those before the end of the segment.
func (s *Server) openRows(seg *pb.Segment, cfg mutable.Config) (*journal.Journal, *mutable.Segment, journal.Restored, error) {
	start, dir := time.Now(), s.journalDir(seg.TableId, seg.Name)
	if err := s.cfg.FS.MkdirAll(dir); err != nil {
		s.keptFailed(seg.Name, err)
	}
	j, live, res, err := journal.Open(s.cfg.FS, dir, cfg, string(seg.EndOffset))
	if err != nil {
		return nil, nil, res, err
	}
	if res.Fault != nil {
		s.metrics.stepErrors.WithLabelValues(stepKeep).Inc()
		s.log.Warn("journaled rows are damaged; re-ingesting them from the stream", "segment", seg.Name, "rows", live.Rows(), "err", res.Fault)
	}
	if live.Rows() > 0 {
		s.log.Info("rows recovered from journal", "segment", seg.Name, "rows", live.Rows(), "took", time.Since(start))
	}
	return j, live, res, nil
}

// resume lets the consumer go on where the restored rows end.
func (c *consumer) resume(res journal.Restored) {
	at := c.live.Snapshot().Position()
	c.next, c.records, c.rejected = ingest.Offset(at.NextOffset), at.Records, at.Rejected
	c.mark = cmp.Or(at.Mark, c.mark)
	var n keptNote
	if json.Unmarshal([]byte(res.Note), &n) != nil {
		return // there is none: nothing was restored
	}
	c.first, c.report.OffsetText = n.First, n.Offset
	c.kept.first.Store(n.First)
}

// note says where the consumer stands.
func (c *consumer) note() string {
	c.mu.Lock()
	n := keptNote{First: c.kept.first.Load(), Offset: c.report.OffsetText}
	c.mu.Unlock()
	raw, err := json.Marshal(n)
	if err != nil {
		panic("server: could not encode journal note: " + err.Error()) // a number and a text
	}
	return string(raw)
}

// adopt takes up the blocks that were written, which frees their memory.
func (c *consumer) adopt() {
	if !c.kept.some.Load() {
		return
	}
	c.kept.mu.Lock()
	blocks := c.kept.blocks
	c.kept.blocks = nil
	c.kept.some.Store(false)
	c.kept.mu.Unlock()
	c.live.Adopt(blocks)
	c.h.account(c.live.Bytes())
}

// keep writes the rows that came since the last time.
func (c *consumer) keep() error {
	blocks, err := c.kept.journal.Step(c.live, c.note())
	if len(blocks) > 0 {
		c.kept.offer(blocks)
	}
	c.h.saveFailed.Store(err != nil)
	if wasSaved := c.h.saved.Swap(err == nil); err == nil && !wasSaved && !c.srv.serves(c.seg) {
		c.srv.poke() // a new replica can now report that it serves
	}
	return err
}

// offer lets the consumer take up blocks when it comes by.
func (k *keptRows) offer(blocks map[int]*mutable.Block) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.blocks == nil {
		k.blocks = map[int]*mutable.Block{}
	}
	maps.Copy(k.blocks, blocks)
	k.some.Store(true)
}

// settle writes what is left when the consumer ends: the rows of an ended segment
// until it is built, and those of a consuming one for the next start.
func (c *consumer) settle() {
	j := c.kept.journal
	defer j.Close()
	seg, ok := c.h.acquire()
	if !ok {
		return
	}
	defer seg.Release()
	view, ok := seg.(*mutable.View)
	if !ok {
		return // it is built
	}
	end := func() error { return j.End(view, c.note()) }
	if c.srv.ctx.Err() != nil {
		end = func() error { return j.Settle(view, c.note(), c.live.Rows()) }
	}
	err := end()
	c.h.saved.Store(err == nil)
	c.h.saveFailed.Store(err != nil)
	if err != nil {
		c.srv.keptFailed(c.name(), err)
	}
}

// keepRows lets consumers write their rows until the server closes.
func (s *Server) keepRows() {
	for sleep(s.ctx, keepInterval) {
		failed := false
		for _, c := range s.tables.allConsumers() {
			if err := c.keep(); err != nil {
				s.keptFailed(c.name(), err)
				failed = true
			}
		}
		if !failed {
			s.health.drop(keptHealth)
		}
		s.saveHot(false)
	}
}

const keptHealth = "consuming rows on disk"

// keptFailed shows that rows cannot be written. Consumption goes on without.
func (s *Server) keptFailed(name string, err error) {
	s.metrics.stepErrors.WithLabelValues(stepKeep).Inc()
	s.health.set(keptHealth, fmt.Sprintf("segment %s: %v", name, err))
	s.log.Warn("could not journal rows of consuming segment; they will be re-ingested after a restart", "segment", name, "err", err)
}

// forgetRows removes the rows of a segment that is built, gone or elsewhere.
func (s *Server) forgetRows(tableID uint32, name string) error {
	return journal.Remove(s.cfg.FS, s.journalDir(tableID, name))
}

// hasRows tells whether rows of a consuming segment are in the data folder.
func (s *Server) hasRows(seg *pb.Segment) bool {
	names, err := s.cfg.FS.List(s.journalDir(seg.TableId, seg.Name))
	return err == nil && len(names) > 0
}

// sweepRows removes the rows of segments that are built, gone or elsewhere and
// that a crash left.
func (s *Server) sweepRows(st *clusterview.State) {
	tables, err := s.cfg.FS.List(s.consumingDir())
	if err != nil {
		return // there are none yet
	}
	for _, dir := range tables {
		id, err := strconv.ParseUint(dir, 10, 32)
		if err != nil {
			continue // not ours
		}
		names, err := s.cfg.FS.List(filepath.Join(s.consumingDir(), dir))
		if err != nil {
			continue
		}
		for _, name := range names {
			if s.rowsLeftOver(st, uint32(id), name) {
				s.log.Info("removing journal of segment that is not consuming", "segment", name)
				s.forgetRows(uint32(id), name) // what stays is found again next time
			}
		}
	}
}

func (s *Server) rowsLeftOver(st *clusterview.State, tableID uint32, name string) bool {
	if h := s.set.get(name); h != nil {
		return h.hasFile()
	}
	seg := st.Segment(tableID, name)
	return (seg == nil || !s.placedHere(seg)) && !s.tasks.busy(name) && s.old(s.journalDir(tableID, name))
}

// takeUpAgain restores a segment that is not yet built after its files in the data
// folder could not be read: from what is whole of them, and from the stream.
func (s *Server) takeUpAgain(name string, cause error) {
	s.log.Error("could not read the journal of an unbuilt segment; restarting its recovery", "segment", name, "err", cause)
	s.task("take up "+name, func(context.Context) error {
		s.set.remove(name)
		s.tables.stopConsumer(name)
		return nil
	})
}
