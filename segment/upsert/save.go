package upsert

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/segment"

	"github.com/alluviumdb/alluvium/internal/vfs"
)

// An index can be found anew from the rows of its partition, which takes some 0.3 µs of processor time
// for each. Save writes down what was known where a segment began, so that who starts has to take up the
// rows from there on alone. Rows come meanwhile, and readers: the index is locked for a few milliseconds
// at a time. What they change is taken back by the log of deaths, which tells what each row took the
// place of.
//
// The bytes are sections in this order, of little-endian numbers:
//
//	head    version, the rule (its hash), first row that exists, end, highest value to compare (whether
//	        there is one), first block
//	watermark  its value, its window, the values of that window
//	delete  cause and row, only if the last row is a change event that deleted another
//	keys    first hash, bits that all share, then for each key 16 bytes as in a slot; many sections
//	bounds  first block, forgotten blocks; lowest value, highest value, rows of each block
//	blocks  number of a block, number behind its last change, a bit for each row; one section each
//	late    number of a block, lowest winner, a bit for each late row; one section each
//	log     time, then cause and row of each death; many sections
//	known   first moment that can be told
//
// each with its kind, the CRC32C of what follows, and its length (4 bytes each) before it.

const saveVersion = 2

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
	sectionDelete
)

const (
	sectionHeadBytes = 12
	headNumbers      = 7
	maxSectionBytes  = 1 << 28
)

// ErrMoved is returned by Save when it is not known any more what was known at the row. It may be
// at a later one.
var ErrMoved = errors.New("the state of the primary key index at this row is no longer available")

// mark is what an index knew of values when the segment began whose first row it names.
type mark struct {
	row        uint64
	highest    int64
	any        bool
	watermark  watermark
	lastDelete death
}

// maxMarks is how many beginnings of segments are known.
const maxMarks = 16

func (x *Index) mark(row uint64) {
	if len(x.marks) == maxMarks {
		x.marks = slices.Delete(x.marks, 0, 1)
	}
	x.marks = append(x.marks, mark{row, x.values.highest, x.values.any, x.watermark.clone(), x.lastDelete})
}

// marked returns the mark of a row.
func (x *Index) marked(row uint64) (mark, error) {
	if x.next == row {
		return mark{row, x.values.highest, x.values.any, x.watermark.clone(), x.lastDelete}, nil
	}
	i := slices.IndexFunc(x.marks, func(m mark) bool { return m.row == row })
	if i < 0 || x.forgot > row {
		return mark{}, ErrMoved
	}
	return x.marks[i], nil
}

// Save writes what the index knew when it had taken up the rows before end, where a segment began.
func (x *Index) Save(w io.Writer, end uint64) error {
	s := &saver{w: w, end: end}
	head, m, err := s.head(x)
	if err != nil {
		return err
	}
	s.write(sectionHead, head)
	s.write(sectionWatermark, m.watermark.encode())
	if m.lastDelete.precedes(end) {
		s.write(sectionDelete, numbers(nil, m.lastDelete.cause, m.lastDelete.row))
	}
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
	binary.LittleEndian.PutUint32(head[4:], crc32.Checksum(data, castagnoli))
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

// id tells rules apart. It is stored in checkpoints, so a new field must not change the id of the
// rules that do not use it.
func (r *Rule) id() uint64 {
	text := fmt.Appendf(nil, "{Key:%v First:%t Compare:%d Deleted:%d float:%t ttl:%v deletedTTL:%v}",
		r.Key, r.First, r.Compare, r.Deleted, r.float, r.ttl, r.deletedTTL)
	if r.Changes {
		text = fmt.Appendf(text, " changes, truncates:%t", r.Truncates)
	}
	return uint64(crc32.Checksum(text, castagnoli))
}

// keys returns the keys of the shard that begins with a hash.
func (s *saver) keys(x *Index, from uint64) (next uint64, more bool, buf []byte, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.err != nil {
		return 0, false, nil, x.err
	}
	of := x.keys.dir[x.keys.index(from)]
	buf = numbers(s.buf[:0], from, uint64(of.depth))
	for i := range of.slots + spareSlots {
		w := of.wordAt(i)
		if w == 0 {
			continue
		}
		if row := rowOf(w); row >= s.end {
			row, was := x.dead.placeOf(row, s.end)
			if !was {
				continue
			}
			w = word(row, uint16(w>>48))
		}
		buf = numbers(buf, of.hashAt(i), w)
	}
	s.buf = buf
	last := from | math.MaxUint64>>of.depth
	return last + 1, last != math.MaxUint64, buf, nil
}

// rest writes what is known beside the keys.
func (s *saver) rest(x *Index) error {
	blocks, log, bounds, known, err := s.others(x)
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

// others copies what is known beside the keys, as it was at the end.
func (s *saver) others(x *Index) (blocks [][]byte, log []deaths, bounds []byte, known uint64, err error) {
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
	d, v := &x.dead, &x.values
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
	bounds = numbers(nil, v.base, uint64(v.swept))
	for i, b := range v.blocks {
		first := (v.base + uint64(i)) * segment.BlockRows
		if first >= s.end {
			break
		}
		bounds = numbers(bounds, uint64(b.lo), uint64(b.hi), min(uint64(b.rows), s.end-first))
	}
	return blocks, slices.Clone(d.log), bounds, d.known, nil
}

// late returns the sections of the late rows before the end.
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

// clearBit has a row stand in a section of a block.
func clearBit(block []byte, row uint64) {
	i := row % segment.BlockRows
	block[16+i/8] &^= 1 << (i % 8)
}

// Restored returns the index that Save wrote, as it was then. The error tells why it cannot: the rows of
// the partition tell all of it.
func Restored(r io.Reader, rule Rule, find Find, arena *vfs.Arena) (*Index, error) {
	x := New(rule, 0, find, arena)
	if err := (&restorer{r: r, x: x}).run(); err != nil {
		x.Close()
		return nil, err
	}
	return x, nil
}

// SavedAt returns the number behind the last row that the index knew which Save wrote.
func SavedAt(r io.Reader) (end uint64, err error) {
	s := &restorer{r: r}
	kind, data, err := s.next()
	if err == nil && (kind != sectionHead || len(data) != headNumbers*8 || binary.LittleEndian.Uint64(data) != saveVersion) {
		err = errDamaged
	}
	if err != nil {
		return 0, err
	}
	return binary.LittleEndian.Uint64(data[24:]), nil
}

var errDamaged = errors.New("the key checkpoint is damaged or has an unsupported version")
