package upsert

import (
	"encoding/binary"
	"fmt"
	"io"
	"runtime"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// restorer loads a checkpoint, decoding the key sections in parallel.
type restorer struct {
	r io.Reader
	x *Index

	wg     sync.WaitGroup
	slots  chan []byte // pool of read buffers; its size limits the number of workers
	mu     sync.Mutex  // guards the fields below
	shards []*shard    // key map shards in hash order; an entry is nil until a worker has decoded it
	err    error
}

func (rs *restorer) run() error {
	rs.slots = make(chan []byte, runtime.GOMAXPROCS(0))
	for range cap(rs.slots) {
		rs.slots <- nil
	}
	err := rs.sections()
	rs.wg.Wait()
	if err == nil {
		err = rs.err
	}
	if err == nil {
		err = rs.directory()
	}
	if err != nil {
		for _, one := range rs.shards {
			if one != nil {
				one.free()
			}
		}
	}
	return err
}

// next reads a section.
func (rs *restorer) next() (sectionKind, []byte, error) { return rs.into(nil) }

func (rs *restorer) into(buf []byte) (sectionKind, []byte, error) {
	var head [sectionHeadBytes]byte
	if _, err := io.ReadFull(rs.r, head[:]); err != nil {
		return 0, nil, fmt.Errorf("%w: %w", errDamaged, err)
	}
	n := int(binary.LittleEndian.Uint32(head[8:]))
	if n > maxSectionBytes || n%8 != 0 {
		return 0, nil, errDamaged
	}
	if cap(buf) < n {
		buf = make([]byte, n)
	}
	buf = buf[:n]
	if _, err := io.ReadFull(rs.r, buf); err != nil {
		return 0, nil, fmt.Errorf("%w: %w", errDamaged, err)
	}
	kind := sectionKind(binary.LittleEndian.Uint32(head[:]))
	if kind != sectionKeys && crc32c.Sum(buf) != binary.LittleEndian.Uint32(head[4:]) {
		return 0, nil, errDamaged
	}
	if kind == sectionKeys {
		// Append the checksum to the payload, so that the decoding worker can verify it in
		// parallel.
		buf = binary.LittleEndian.AppendUint32(buf, binary.LittleEndian.Uint32(head[4:]))
	}
	return kind, buf, nil
}

func (rs *restorer) sections() error {
	headed := false
	for {
		buf := <-rs.slots
		kind, data, err := rs.into(buf)
		if err != nil {
			return err
		}
		if kind == sectionKeys && headed {
			at := rs.add()
			var one *shard
			safego.Go(&rs.wg, func() (err error) {
				one, err = rs.x.keys.shardOf(data)
				return err
			}, func(err error) {
				rs.setShard(at, one, err)
				rs.slots <- data
			})
			continue
		}
		rs.slots <- data
		switch n := words(data); {
		case kind == sectionHead && !headed:
			headed = true
			err = rs.head(n)
		case !headed:
			err = errDamaged
		case kind == sectionBounds && len(n) >= 2:
			rs.bounds(n)
		case kind == sectionBlock && len(n) == 2+segment.BlockRows/64:
			err = rs.block(n)
		case kind == sectionLate && len(n) == 2+segment.BlockRows/64:
			rs.late(n)
		case kind == sectionWatermark && len(n) >= 2:
			rs.watermark(n)
		case kind == sectionLog && len(n)%2 == 1:
			rs.log(n)
		case kind == sectionKnown && len(n) == 1:
			rs.x.dead.oldestReadSeq = n[0]
			return nil
		default:
			err = errDamaged
		}
		if err != nil {
			return err
		}
	}
}

// words decodes a section's payload as little-endian uint64 values.
func words(data []byte) []uint64 {
	out := make([]uint64, len(data)/8)
	for i := range out {
		out[i] = binary.LittleEndian.Uint64(data[i*8:])
	}
	return out
}

func (rs *restorer) head(n []uint64) error {
	if len(n) != headNumbers || n[0] != saveVersion {
		return errDamaged
	}
	x := rs.x
	if n[1] != x.rule.id() {
		return fmt.Errorf("the primary key checkpoint was written with a different upsert configuration or hash seed")
	}
	x.begin, x.next, x.dead.base = n[2], n[3], n[6]
	x.values.highest, x.values.any, x.values.first = int64(n[4]), n[5] != 0, n[3]
	return nil
}

func (rs *restorer) add() int {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.shards = append(rs.shards, nil)
	return len(rs.shards) - 1
}

// setShard records a worker's result.
func (rs *restorer) setShard(at int, one *shard, err error) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.shards[at] = one; err != nil && rs.err == nil {
		rs.err = err
	}
}

// shardOf decodes a key section that has its checksum appended.
func (m *keyMap) shardOf(data []byte) (*shard, error) {
	data, sum := data[:len(data)-4], data[len(data)-4:]
	if len(data) < 16 || len(data)%slotBytes != 0 || crc32c.Sum(data) != binary.LittleEndian.Uint32(sum) {
		return nil, errDamaged
	}
	depth := uint(binary.LittleEndian.Uint64(data[8:]))
	if depth > 32 {
		return nil, errDamaged
	}
	keys := data[16:]
	n := len(keys) / slotBytes
	for slots := capacityFor(n); ; slots += slots/4 + firstSlots {
		s, err := newShard(m.arena, slots, depth)
		if err != nil {
			return nil, fmt.Errorf("could not allocate memory for the primary key index: %w", err)
		}
		if s.fill(keys) {
			return s, nil
		}
		s.free()
	}
}

// fill loads keys, sorted by hash, into an empty shard and reports whether they fit.
func (s *shard) fill(keys []byte) bool {
	free := 0
	for ; len(keys) > 0; keys = keys[slotBytes:] {
		free = max(free, s.home(binary.LittleEndian.Uint64(keys)))
		if free >= s.slots+spareSlots-1 {
			return false
		}
		s.set(free, binary.LittleEndian.Uint64(keys), binary.LittleEndian.Uint64(keys[8:]))
		free++
		s.n++
	}
	return true
}

// directory builds the key map from the shards, which must cover the whole hash space.
func (rs *restorer) directory() error {
	m := &keyMap{arena: rs.x.keys.arena, splitSlots: maxSlots, base: schema.BucketOfSeq(rs.x.begin).FirstSeq()}
	for _, one := range rs.shards {
		m.depth = max(m.depth, one.depth)
		m.n += one.n
	}
	for _, one := range rs.shards {
		run := 1 << (m.depth - one.depth)
		if len(m.dir)%run != 0 || len(m.dir)+run > 1<<m.depth {
			return errDamaged
		}
		for range run {
			m.dir = append(m.dir, one)
		}
	}
	if len(m.dir) != 1<<m.depth {
		return errDamaged
	}
	rs.x.keys.free()
	rs.x.keys = m
	return nil
}

func (rs *restorer) bounds(n []uint64) {
	c := &rs.x.values
	c.base, c.swept = n[0], int(n[1])
	for n = n[2:]; len(n) >= 3; n = n[3:] {
		c.blocks = append(c.blocks, bounds{lo: int64(n[0]), hi: int64(n[1]), rows: int(n[2])})
	}
}

func (rs *restorer) block(n []uint64) error {
	d := &rs.x.dead
	if n[0] < d.base+uint64(len(d.blocks)) || n[0]*segment.BlockRows >= rs.x.next {
		return errDamaged
	}
	for uint64(len(d.blocks)) < n[0]-d.base {
		d.blocks = append(d.blocks, nil)
	}
	b := &deadBlock{changed: n[1]}
	copy(b.bits[:], n[2:])
	d.blocks = append(d.blocks, b)
	return nil
}

func (rs *restorer) late(n []uint64) {
	b, late := rs.x.dead.block(n[0]), &lateRows{lowestWinner: n[1]}
	if copy(late.bits[:], n[2:]); b != nil && !late.isEmpty() {
		b.late = late
	}
}

func (rs *restorer) watermark(n []uint64) {
	w := &rs.x.watermark
	w.value, w.window = int64(n[0]), n[1]
	for _, value := range n[2:] {
		w.pending = append(w.pending, int64(value))
	}
}

func (rs *restorer) log(n []uint64) {
	d := &rs.x.dead
	x := undoChunk{at: time.UnixMicro(int64(n[0]))}
	for n = n[1:]; len(n) > 0; n = n[2:] {
		x.list = append(x.list, undoEntry{n[0], n[1]})
	}
	d.log, d.n = append(d.log, x), d.n+len(x.list)
}
