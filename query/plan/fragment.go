package plan

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

// Fragment is the unit of work that a broker sends to a server: a leaf with its segments, or an
// exchange stage, plus the session state that expressions need. Package fragcodec encodes it.
type Fragment struct {
	// Version is the wire version of the fragment and its response. Zero means the newest.
	Version uint32
	// Leaf is decoded with a Table that has only ID, Version, Name and Type,
	// and without names of output columns: a server knows its tables by id.
	Leaf     *Leaf
	Segments []string
	// Consuming lists the Segments that were consuming at routing time. If one has been sealed
	// since, the server also reads its successors, so that a stale broker misses no rows. Since
	// version 3.
	Consuming []string
	// Seen holds the broker's read watermarks of replicated partitions. A replica that lags waits
	// until it reaches them, which keeps reads monotonic. The response reports the new watermarks.
	// Since version 4.
	Seen []SnapshotMark
	// NowMicros is the statement's time, µs UTC.
	NowMicros int64
	Zone      string // the session's TimeZone
	Dialect   fn.Dialect
	User      string
	// Settings are the session settings that change results.
	Settings map[string]string
	Trace    bool
	// MemoryLimit bounds the bytes of the fragment's groups and buffers; 0
	// means the server's own limit.
	MemoryLimit int64
	// TimeoutMicros is the time left when the fragment was sent; 0 means none.
	TimeoutMicros int64
	// Snapshot limits the visible rows per partition. Partitions without a mark are fully visible.
	Snapshot []SnapshotMark
	// Stage, if set, replaces Leaf. Send, if set, directs the output to other servers instead of
	// the broker. Since version 6.
	Stage *Stage
	Send  *Send
	// Inputs, if set, lists the build sides that other servers send. Since version 7.
	Inputs *Inputs
	// Pushdown is set if the fragment reads every segment of an aggregating leaf. The server then
	// finalizes the groups, applies Pushdown, and returns FinishedColumns.
	Pushdown *GroupPushdown
	// Sides holds the encoded build sides of the leaf's joins, if they came from another process.
	// It is sent separately from the encoded fragment.
	Sides [][]byte
	// EncodeSides encodes, in at most limit bytes, the build rows that can match the fragment's
	// segments. It is used only on the broker and may be nil.
	EncodeSides func(limit int) ([][]byte, error)
	// Fence identifies the cluster state used for planning. It is sent separately.
	Fence Fence
	// Private holds the transaction's uncommitted inserts into the table. It is sent separately.
	Private []PrivateBlock
	// Dead holds the transaction's uncommitted deletes. It is sent separately.
	Dead []DeadRows
}

// DeadRows is the delete bitmap of one segment or PrivateBlock.
type DeadRows struct {
	Segment string // segment name or block ID
	Rows    []byte // roaring bitmap of _row values
}

// PrivateBlock identifies a block of uncommitted rows and the servers that store it.
type PrivateBlock struct {
	ID            string
	Servers       []string
	CRC           uint32
	SchemaVersion uint32
	// Schema is the JSON schema if the transaction has altered the table, otherwise nil.
	Schema []byte
	// Data holds the rows of a small block inline. It is nil if the block is stored on Servers.
	Data []byte
}

// Fence identifies the cluster state that a broker planned with. A server whose view of the table
// is older waits, or fails with ErrFenced. A server of another cluster fails immediately.
type Fence struct {
	Cluster string // "" if unknown
	Index   uint64 // 0 if unknown
	// Dead is the index of the last log entry up to Index that deleted rows of the table, or 0. A
	// server that has not applied it would return those rows.
	Dead uint64
}

// ErrFenced is wrapped by the error of a server that cannot satisfy a Fence. The fragment can be
// retried on another replica, or later.
var ErrFenced = errors.New("the server does not have the cluster state that the query was planned with")

// SnapshotMark ends a partition at a row sequence number: rows with _seq >= Seq
// are not visible.
type SnapshotMark struct {
	Partition uint32
	Seq       uint64
}

// Context returns the context in which the fragment's expressions are
// evaluated, without a context.Context.
func (f *Fragment) Context() *fn.Context {
	ctx := &fn.Context{NowMicros: f.NowMicros, Zone: f.Zone, Dialect: f.Dialect, User: f.User}
	for _, name := range fn.StyleSettings {
		if v, ok := f.Settings[name]; ok {
			ctx.Styles.Set(name, v) // checked by the broker's session
		}
	}
	return ctx
}

// ErrFragment reports a malformed fragment or an unsupported version.
var ErrFragment = errors.New("malformed query fragment")

// EncodeFragment serializes a fragment: the version, the dialect, the length-prefixed leaf, and
// then the other fields. Maps are sorted by key, so equal fragments yield equal bytes.
func EncodeFragment(f *Fragment) ([]byte, error) {
	version := f.Version
	if version == 0 {
		version = FragmentVersion
	}
	if err := checkVersion(version); err != nil {
		return nil, err
	}
	var leaf []byte
	if f.Stage == nil {
		var err error
		if leaf, err = appendLeaf(nil, f.Leaf, version); err != nil {
			return nil, err
		}
	}
	w := encoder{dst: make([]byte, 0, len(leaf)+64+24*len(f.Segments))}
	w.byte(byte(version))
	w.byte(byte(f.Dialect))
	w.uvarint(uint64(len(leaf)))
	w.dst = append(w.dst, leaf...)
	w.strings(f.Segments)
	if version >= 3 {
		w.strings(f.Consuming)
	}
	if version >= 4 {
		w.marks(f.Seen)
	}
	w.varint(f.NowMicros)
	w.string(f.Zone)
	w.string(f.User)
	w.settings(f.Settings)
	w.bool(f.Trace)
	w.varint(f.MemoryLimit)
	w.varint(f.TimeoutMicros)
	w.marks(f.Snapshot)
	w.bool(f.Pushdown != nil)
	if f.Pushdown != nil {
		w.pushdown(f.Pushdown)
	}
	w.exchange(f, version)
	w.inputs(f, version)
	return w.dst, w.err
}

// DecodeFragment reads what EncodeFragment wrote.
func DecodeFragment(src []byte) (*Fragment, error) {
	d := decoder{src: src}
	version := uint32(d.byte())
	if err := checkVersion(version); err != nil {
		return nil, err
	}
	d.dialect = fn.Dialect(d.byte())
	if d.dialect > fn.Pinot {
		d.fail("unknown dialect %d", d.dialect)
	}
	f := &Fragment{Version: version, Dialect: d.dialect}
	if raw := d.take(d.length(1)); len(raw) > 0 || version < exchangeFragment {
		leaf := decoder{src: raw, dialect: d.dialect, version: version}
		f.Leaf = leaf.leaf()
		d.finishPart(&leaf)
	}
	f.Segments = d.strings()
	if version >= 3 {
		f.Consuming = d.strings()
	}
	if version >= 4 {
		f.Seen = d.marks()
	}
	f.NowMicros = d.varint()
	f.Zone, f.User = d.string(), d.string()
	f.Settings = d.settings()
	f.Trace = d.bool()
	f.MemoryLimit, f.TimeoutMicros = d.varint(), d.varint()
	f.Snapshot = d.marks()
	if d.bool() && d.err == nil {
		if f.Leaf == nil {
			d.fail("top-N pushdown requires a table scan")
			return nil, d.err
		}
		f.Pushdown = d.pushdown(f.Leaf)
	}
	if version >= exchangeFragment {
		d.exchange(f)
	}
	if version >= sidesFragment && d.err == nil {
		d.inputs(f)
	}
	if len(d.src) != 0 {
		d.fail("%d trailing bytes", len(d.src))
	}
	if d.err != nil {
		return nil, d.err
	}
	return f, nil
}

// finishPart checks that a nested decoder consumed its input, and adopts its error.
func (d *decoder) finishPart(part *decoder) {
	if part.err == nil && len(part.src) != 0 {
		part.fail("%d trailing bytes after the leaf", len(part.src))
	}
	if part.err != nil && d.err == nil {
		d.err = part.err
	}
}

// AppendLeaf appends the canonical encoding of a leaf, for use as a cache key. It omits output
// names and the rows of build sides.
func AppendLeaf(dst []byte, l *Leaf) ([]byte, error) { return appendLeaf(dst, l, newestFragment) }

func appendLeaf(dst []byte, l *Leaf, version uint32) ([]byte, error) {
	w := encoder{dst: dst, version: version}
	w.uvarint(uint64(l.Table.ID))
	w.uvarint(uint64(l.Table.Version))
	w.string(l.Table.Name)
	w.string(string(l.Table.Type))
	w.uvarint(uint64(len(l.Cols)))
	for i := range l.Cols {
		c := &l.Cols[i]
		w.uvarint(uint64(c.ID))
		w.string(c.Name)
		w.typ(c.Type)
		w.string(c.Pseudo)
	}
	w.joins(l)
	w.optional(l.Filter)
	w.bool(l.Aggregate)
	if l.Aggregate {
		w.exprs(l.GroupBy)
		w.aggs(l.Aggs)
	} else {
		w.exprs(l.Output)
		w.keys(l.OrderBy)
		w.first(l.First)
	}
	w.varint(l.Limit)
	w.temporal(l.Temporal)
	w.sample(l.Sample)
	return w.dst, w.err
}

func (d *decoder) leaf() *Leaf {
	l := &Leaf{Table: &schema.Table{}}
	l.Table.ID, l.Table.Version = d.uint32(), d.uint32()
	l.Table.Name = d.string()
	l.Table.Type = schema.TableType(d.string())
	for range d.length(4) {
		l.Cols = append(l.Cols, LeafCol{ID: d.uint32(), Name: d.string(), Type: d.typ(), Pseudo: d.string()})
	}
	d.cols = l.Cols
	d.joins(l)
	l.Filter = d.optional()
	if l.Aggregate = d.bool(); l.Aggregate {
		l.GroupBy = d.exprs()
		l.Aggs = d.aggs()
	} else {
		l.Output = d.exprs()
		l.OrderBy = d.keys()
		l.First = d.first()
	}
	l.Limit = d.varint()
	l.Temporal = d.temporal()
	l.Sample = d.sample()
	if d.err == nil {
		l.Out = leafColumns(l)
	}
	return l
}

// leafColumns describes the output of a leaf by its types; names come from
// OutNames where there are any.
func leafColumns(l *Leaf) []OutCol {
	var out []OutCol
	add := func(t schema.Type) {
		c := OutCol{Type: t}
		if len(out) < len(l.OutNames) {
			c.Name = l.OutNames[len(out)]
		}
		out = append(out, c)
	}
	if !l.Aggregate {
		for _, e := range l.Output {
			add(e.Type())
		}
		return out
	}
	for _, e := range l.GroupBy {
		add(e.Type())
	}
	for i := range l.Aggs {
		for _, t := range l.Aggs[i].Spec.StateTypes() {
			add(t)
		}
	}
	return out
}

func (w *encoder) settings(m map[string]string) {
	keys := make([]string, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	w.uvarint(uint64(len(keys)))
	for _, k := range keys {
		w.string(k)
		w.string(m[k])
	}
}

func (d *decoder) settings() map[string]string {
	n := d.length(2)
	if n == 0 {
		return nil
	}
	m := make(map[string]string, n)
	prev := ""
	for i := range n {
		k := d.string()
		if i > 0 && k <= prev {
			d.fail("settings are not sorted by name")
		}
		prev = k
		m[k] = d.string()
	}
	return m
}

func (w *encoder) marks(list []SnapshotMark) {
	w.uvarint(uint64(len(list)))
	for _, m := range list {
		w.uvarint(uint64(m.Partition))
		w.uvarint(m.Seq)
	}
}

func (d *decoder) marks() (out []SnapshotMark) {
	for range d.length(2) {
		out = append(out, SnapshotMark{Partition: d.uint32(), Seq: d.uvarint()})
	}
	return out
}

func (w *encoder) strings(list []string) {
	w.uvarint(uint64(len(list)))
	for _, s := range list {
		w.string(s)
	}
}

func (d *decoder) strings() []string {
	n := d.length(1)
	if n == 0 {
		return nil
	}
	out := make([]string, 0, n)
	for range n {
		out = append(out, d.string())
	}
	return out
}

func (w *encoder) byte(b byte)      { w.dst = append(w.dst, b) }
func (w *encoder) uvarint(x uint64) { w.dst = binary.AppendUvarint(w.dst, x) }
func (w *encoder) varint(x int64)   { w.dst = binary.AppendVarint(w.dst, x) }
func (w *encoder) string(s string)  { w.uvarint(uint64(len(s))); w.dst = append(w.dst, s...) }
func (w *encoder) bool(b bool) {
	if b {
		w.byte(1)
	} else {
		w.byte(0)
	}
}
