package upsert

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/segment"
)

// saveVersion is the checkpoint format version.
//
// Rebuilding an index costs about 0.3 µs of CPU per row. A checkpoint stores the state at a
// segment boundary, so that startup replays only later rows. Save locks the index for a few
// milliseconds at a time and uses the undo log to revert concurrent changes.
//
// A checkpoint consists of these sections of little-endian integers:
//
//	head       version, rule hash, first row, end, highest comparison value, its presence, first block
//	watermark  value, window, values of that window
//	delete     cause and row, only if the last row is a change event that deleted another
//	keys       first hash, depth, a 16-byte slot per key; one section per shard
//	bounds     first block, swept blocks; minimum, maximum and row count of each block
//	blocks     block number, deadBlock.changed, bitmap; one section per block
//	late       block number, lowest winner, bitmap; one section per block
//	log        time, then cause and row of each entry; one section per chunk
//	known      oldest readable position
//
// Each section starts with its kind, the payload's CRC32C and the payload's length, 4 bytes each.

const saveVersion = 1

type sectionKind uint32

const (
	sectionHead sectionKind = iota + 1
	sectionKeys
	sectionBounds
	sectionBlock
	sectionLog
	sectionKnown
	sectionWatermark
	sectionLate
)

const (
	sectionHeadBytes = 12
	headNumbers      = 7
	maxSectionBytes  = 1 << 28
)

// ErrMoved is returned by Save if the state at the requested row can no longer be reconstructed. A
// later row may succeed.
var ErrMoved = errors.New("cannot checkpoint the primary key index: its state at the requested row is no longer available")

// mark is a snapshot, taken at the first row of a segment, of the Index fields that the undo log
// cannot roll back. It lets Save write a checkpoint for that row after more rows have been indexed.
type mark struct {
	row       uint64
	highest   int64
	any       bool
	watermark watermark
}

// maxMarks is the number of recent segment boundaries that can be checkpointed.
const maxMarks = 16

func (x *Index) mark(row uint64) {
	if len(x.marks) == maxMarks {
		x.marks = slices.Delete(x.marks, 0, 1)
	}
	x.marks = append(x.marks, mark{row, x.values.highest, x.values.any, x.watermark.clone()})
}

// marked returns the snapshot of the index's fields as of row. It returns ErrMoved unless row is
// x.Next() or a recent segment boundary since which no keys have been evicted.
func (x *Index) marked(row uint64) (mark, error) {
	if x.next == row {
		return mark{row, x.values.highest, x.values.any, x.watermark.clone()}, nil
	}
	i := slices.IndexFunc(x.marks, func(m mark) bool { return m.row == row })
	if i < 0 || x.evictedAt > row {
		return mark{}, ErrMoved
	}
	return x.marks[i], nil
}

// Save writes a checkpoint that covers the rows before end, which must be a recent segment boundary
// or Next.
func (x *Index) Save(w io.Writer, end uint64) error {
	s := &saver{w: w, end: end}
	head, m, err := s.head(x)
	if err != nil {
		return err
	}
	s.write(sectionHead, head)
	s.write(sectionWatermark, m.watermark.encode())
	for from, more := uint64(0), true; more && s.err == nil; {
		var buf []byte
		if from, more, buf, err = s.keys(x, from); err != nil {
			return err
		}
		s.write(sectionKeys, buf)
	}
	if s.err != nil {
		return s.err
	}
	return s.rest(x)
}

type saver struct {
	w   io.Writer
	end uint64
	buf []byte
	err error
}

func (s *saver) write(kind sectionKind, data []byte) {
	if s.err != nil {
		return
	}
	var head [sectionHeadBytes]byte
	binary.LittleEndian.PutUint32(head[:], uint32(kind))
	binary.LittleEndian.PutUint32(head[4:], crc32c.Sum(data))
	binary.LittleEndian.PutUint32(head[8:], uint32(len(data)))
	if _, s.err = s.w.Write(head[:]); s.err == nil {
		_, s.err = s.w.Write(data)
	}
}

func numbers(dst []byte, all ...uint64) []byte {
	for _, n := range all {
		dst = binary.LittleEndian.AppendUint64(dst, n)
	}
	return dst
}

func (s *saver) head(x *Index) ([]byte, mark, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.err != nil {
		return nil, mark{}, x.err
	}
	m, err := x.marked(s.end)
	known := uint64(0)
	if m.any {
		known = 1
	}
	return numbers(nil, saveVersion, x.rule.id(), x.begin, s.end, uint64(m.highest), known, x.dead.base), m, err
}

// id returns a fingerprint of the rule. It is stored in checkpoints, so a new field must not change
// the id of rules that do not use the field.
func (r *Rule) id() uint64 {
	text := fmt.Appendf(nil, "{Key:%v First:%t Compare:%d Deleted:%d float:%t ttl:%v deletedTTL:%v}",
		r.Key, r.First, r.Compare, r.Deleted, r.float, r.ttl, r.deletedTTL)
	if r.Seed != 0 {
		text = fmt.Appendf(text, " seed:%d", r.Seed)
	}
	if r.Truncates {
		text = append(text, " truncates"...)
	}
	return uint64(crc32c.Sum(text))
}

// keys encodes the keys of the shard whose hash range starts at from.
func (s *saver) keys(x *Index, from uint64) (next uint64, more bool, buf []byte, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.err != nil {
		return 0, false, nil, x.err
	}
	of := x.keys.dir[x.keys.index(from)]
	buf = numbers(s.buf[:0], from, uint64(of.depth))
	for i := range of.slots + spareSlots {
		a, w := of.get(i)
		if w == 0 {
			continue
		}
		if row := x.keys.base + rowOf(w); row >= s.end {
			row, was := x.dead.versionBefore(row, s.end)
			if !was {
				continue
			}
			w = word(row-x.keys.base, uint16(w>>48))
		}
		buf = numbers(buf, a, w)
	}
	s.buf = buf
	last := from | math.MaxUint64>>of.depth
	return last + 1, last != math.MaxUint64, buf, nil
}

// rest writes the sections that follow the keys.
func (s *saver) rest(x *Index) error {
	blocks, log, bounds, known, err := s.copyDeadState(x)
	if err != nil {
		return err
	}
	s.write(sectionBounds, bounds)
	for _, b := range blocks {
		s.write(sectionBlock, b)
	}
	for _, b := range s.late(x) {
		s.write(sectionLate, b)
	}
	for _, d := range log {
		s.buf = numbers(s.buf[:0], uint64(d.at.UnixMicro()))
		for _, one := range d.list {
			if one.cause >= s.end {
				break
			}
			s.buf = numbers(s.buf, one.cause, one.row)
		}
		if len(s.buf) > 8 {
			s.write(sectionLog, s.buf)
		}
	}
	s.write(sectionKnown, numbers(nil, known))
	return s.err
}

// copyDeadState copies, for a checkpoint of the rows before s.end, the bitmaps of invisible rows,
// the undo log, and each block's minimum and maximum comparison value.
func (s *saver) copyDeadState(x *Index) (blocks [][]byte, log []undoChunk, bounds []byte, known uint64, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.err != nil {
		return nil, nil, nil, 0, x.err
	}
	if _, err := x.marked(s.end); err != nil {
		return nil, nil, nil, 0, err
	}
	since, err := x.dead.since(s.end, 0, s.end)
	if err != nil {
		return nil, nil, nil, 0, ErrMoved
	}
	d, c := &x.dead, &x.values
	at := map[uint64][]byte{}
	for i, b := range d.blocks {
		k := d.base + uint64(i)
		if b == nil || k*segment.BlockRows >= s.end {
			continue
		}
		block := numbers(make([]byte, 0, 16+len(b.bits)*8), k, min(b.changed, s.end))
		block = numbers(block, b.bits[:]...)
		for row := s.end; row < (k+1)*segment.BlockRows; row++ {
			clearBit(block, row)
		}
		blocks, at[k] = append(blocks, block), block
	}
	for _, row := range since {
		if block := at[row/segment.BlockRows]; block != nil {
			clearBit(block, row)
		}
	}
	bounds = numbers(nil, c.base, uint64(c.swept))
	for i, b := range c.blocks {
		first := (c.base + uint64(i)) * segment.BlockRows
		if first >= s.end {
			break
		}
		bounds = numbers(bounds, uint64(b.lo), uint64(b.hi), min(uint64(b.rows), s.end-first))
	}
	return blocks, slices.Clone(d.log), bounds, d.oldestReadSeq, nil
}

// late encodes the bitmaps of late rows (rows that lost to an earlier row of their key) before
// s.end, one section per block.
func (s *saver) late(x *Index) (sections [][]byte) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for i, b := range x.dead.blocks {
		k := x.dead.base + uint64(i)
		if b == nil || b.late == nil || k*segment.BlockRows >= s.end {
			continue
		}
		section := numbers(numbers(nil, k, b.late.lowestWinner), b.late.bits[:]...)
		for row := s.end; row < (k+1)*segment.BlockRows; row++ {
			clearBit(section, row)
		}
		sections = append(sections, section)
	}
	return sections
}

// clearBit clears a row's bit in an encoded block section.
func clearBit(block []byte, row uint64) {
	i := row % segment.BlockRows
	block[16+i/8] &^= 1 << (i % 8)
}

// Restore loads a checkpoint written by Save. On error, the caller can rebuild the index from the
// partition's rows.
func Restore(r io.Reader, rule Rule, find Find, arena *resource.Arena) (*Index, error) {
	x := New(rule, 0, find, arena)
	if err := (&restorer{r: r, x: x}).run(); err != nil {
		x.Close()
		return nil, err
	}
	return x, nil
}

// SavedAt returns one past the last sequence number that a checkpoint covers.
func SavedAt(r io.Reader) (end uint64, err error) {
	rs := &restorer{r: r}
	kind, data, err := rs.next()
	if err == nil && (kind != sectionHead || len(data) != headNumbers*8 || binary.LittleEndian.Uint64(data) != saveVersion) {
		err = errDamaged
	}
	if err != nil {
		return 0, err
	}
	return binary.LittleEndian.Uint64(data[24:]), nil
}

var errDamaged = errors.New("the primary key checkpoint is damaged or has an unsupported version")
