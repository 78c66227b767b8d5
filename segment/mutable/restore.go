package mutable

import (
	"iter"
	"slices"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
)

// Position is a segment's stream position and counters as of one commit.
type Position struct {
	Rows              uint32
	NextOffset, Mark  string
	Records, Rejected uint64
	Marks             []segment.SeqMark
	Errors            []segment.RowError
}

// Position returns the position of the view.
func (v *View) Position() Position {
	st := v.st
	return Position{
		Rows: st.rows, NextOffset: st.next, Mark: st.mark, Records: st.records, Rejected: st.rejected, Marks: st.marks, Errors: st.errors,
	}
}

// Restore initializes a new segment from the saved state of another segment: its closed blocks, the
// rows of its open block, and its stream position. open yields those rows in pieces, each with the position after
// it, and can reuse a piece's memory for the next one. The restored segment behaves exactly like the
// original, and takes about as much memory. After an error the segment is unusable.
func (s *Segment) Restore(blocks []*Block, open iter.Seq2[*Rows, Position]) error {
	s.growScratch(segment.BlockRows)
	indexBytes := lazyIndexes.newShare(s)
	for _, b := range blocks {
		for i, w := range s.cols {
			if err := w.restore(b.parts[i], b.newDictValues[i], s.scratch, indexBytes); err != nil {
				return err
			}
		}
		s.rows += segment.BlockRows
	}
	var at Position
	for b, after := range open {
		// A segment without rows has nothing that could expand, so it follows the table config.
		resumes := s.rows%segment.BlockRows == 0 && (s.rows > 0 || b.N > 0)
		for i := 0; i < len(b.encodings) && resumes; i++ {
			if err := s.cols[i].resumeEncoding(b.encodings[i]); err != nil {
				return err
			}
		}
		if err := s.AppendRows(*b); err != nil {
			return err
		}
		at = after
	}
	if s.rows != at.Rows || len(at.Marks) == 0 {
		return segment.Corruptf("restored %d rows, expected %d", s.rows, at.Rows)
	}
	s.marks, s.errors = at.Marks, at.Errors
	s.errorBytes.Store(segment.RowErrorBytes(at.Errors))
	s.account()
	s.state.Store(s.publish(&state{records: at.Records, rejected: at.Rejected}, Commit{
		NextOffset: at.NextOffset, Mark: at.Mark,
	}))
	return nil
}

// restore appends the saved block p to the column. fresh holds the values that the block added to
// the dictionary. restore chooses the next block's encoding as the original writer did, and builds
// the inverted index if p lacks it, because the table config may have changed. It adds the size of what it builds to indexBytes.
func (w *columnWriter) restore(p *part, fresh *column.Vector, scratch []uint32, indexBytes *atomic.Int64) error {
	if err := w.restoreDictionary(p, fresh, scratch); err != nil {
		return err
	}
	switch {
	case p.ids == nil && w.raw == nil:
		w.raw = w.newRaw()
	case p.ids != nil && w.inverted:
		w.reindex(p, scratch[:segment.BlockRows], indexBytes)
	}
	w.addClosedBlock(p, int(p.countNulls(segment.BlockRows)))
	w.chooseEncoding(p)
	return nil
}

// resumeEncoding gives the empty open block the encoding of the original writer, although the table config may have
// changed. Repeated strings can take thousands of times as much memory without a dictionary, and so can documents
// without compression.
func (w *columnWriter) resumeEncoding(how blockEncoding) error {
	switch how {
	case dictionaryBlock:
		if w.dict == nil {
			w.dict = newDict(w.typ)
		}
		if w.dict == nil || slices.ContainsFunc(w.closed, func(p *part) bool { return p.ids == nil }) {
			return segment.Corruptf("the open block of column %q cannot be dictionary-encoded", w.name)
		}
		w.raw = nil
	case rawBlock, compressedBlock:
		if len(w.closed) == 0 {
			w.dict, w.inverted = nil, false
		}
		w.pages = w.pages || how == compressedBlock
		w.raw, w.ids16, w.ids32 = w.newRaw(), nil, nil
	default:
		return segment.Corruptf("the open block of column %q has the unknown encoding %d", w.name, how)
	}
	w.open = nil
	return nil
}

// restoreDictionary adds a block's new values in order, which reproduces their IDs.
func (w *columnWriter) restoreDictionary(p *part, fresh *column.Vector, scratch []uint32) error {
	if w.dict == nil && (p.ids != nil || fresh != nil) {
		if w.dict = newDict(w.typ); w.dict == nil {
			return segment.Corruptf("a block is dictionary-encoded, but a column of type %s cannot have a dictionary", w.typ)
		}
	}
	if w.dict == nil {
		return nil
	}
	if p.dictSize = w.dict.size(); fresh != nil {
		p.dictSize += fresh.N
		for at := 0; at < fresh.N; at += len(scratch) {
			w.dict.encode(fresh, at, scratch[:min(len(scratch), fresh.N-at)])
		}
	}
	if w.dict.size() != p.dictSize || p.ids != nil && int(p.hi) >= max(p.dictSize, 1) {
		return segment.Corruptf("block does not match its dictionary: the dictionary has %d values, but the block expects %d and uses ids up to %d",
			w.dict.size(), p.dictSize, p.hi)
	}
	return nil
}

// reindex adds the restored block p to the column's inverted index, unless the posting lists that
// were saved with p can be used. ids is scratch space for one block of dictionary IDs.
//
// Saved blocks take almost no heap, so no limit has covered an index that was configured after they were written. If
// lazyIndexes has no room, the column therefore goes without its index until the segment is sealed.
func (w *columnWriter) reindex(p *part, ids []uint32, indexBytes *atomic.Int64) {
	if w.chains == nil && p.post != nil {
		return
	}
	if !lazyIndexes.haveRoom(0) {
		w.inverted, w.chains = false, nil
		return
	}
	before := p.held + w.chains.bytes()
	if p.ids.Read(0, ids); w.chains != nil {
		w.chain(ids, 0, p.nulls)
	} else {
		p.held += w.index(p, ids)
	}
	added := p.held + w.chains.bytes() - before
	indexBytes.Add(added)
	lazyIndexes.bytes.Add(added)
}

// Adopt replaces closed blocks, by block number, with equivalent file-backed ones. The heap copies
// are freed once no view uses them. Only the writer goroutine may call it.
func (s *Segment) Adopt(blocks map[int]*Block) {
	for i, w := range s.cols {
		w.closed = slices.Clone(w.closed) // published states share the old slice
		for k, b := range blocks {
			old, p := w.closed[k], b.parts[i]
			p.dictSize = old.dictSize
			w.closedBytes += p.held - old.held
			w.closed[k] = p
		}
	}
	s.account()
	if now := s.state.Load(); now.rows == s.rows && !s.sealed.Load() {
		s.state.Store(s.publish(now, Commit{NextOffset: now.next}))
	}
}
