package plan

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// Fragment is what a broker sends to a server: a leaf and the segments to run it over, or
// operators over rows that other servers send, and the surroundings that expressions may
// ask for.
type Fragment struct {
	// Version is the one that the fragment is written in, and its answer with
	// it; 0 means FragmentVersion.
	Version uint32
	// Leaf is decoded with a Table that has only ID, Version, Name and Type,
	// and without names of output columns: a server knows its tables by id.
	Leaf     *Leaf
	Segments []string
	// Consuming names those of Segments that took rows when the fragment was
	// routed. Where one has ended since, the server reads those that followed it
	// too, so that a broker whose state is old misses no rows. From version 3 on.
	Consuming []string
	// Seen says up to where the broker's queries have seen partitions that several
	// servers consume: one that is not there yet waits, so that no answer goes back
	// when another replica gives it. The answer tells how far it went. From version 4
	// on.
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
	// Snapshot says which rows of a partition are visible; partitions that are
	// not named are visible as far as the server has them.
	Snapshot []SnapshotMark
	// Stage, when not nil, stands in the place of Leaf, and Send, when not nil, says which
	// servers get the rows in the place of the broker. From version 6 on.
	Stage *Stage
	Send  *Send
	// Inputs, when not nil, says which build sides of the leaf other servers send. From version 7
	// on.
	Inputs *Inputs
	// Wanted, when not nil, tells that the fragment reads every segment of an
	// aggregating leaf: the server finishes the groups and gives what is
	// wanted of them, in the columns of FinishedColumns.
	Wanted *Wanted
	// Sides has the rows of the build sides of the leaf's joins, encoded, when they came
	// from another process. They are sent beside the binary form.
	Sides [][]byte
	// EncodeSides, which stays at the broker, makes Sides of what the fragment's segments may
	// be joined with, in at most limit bytes; nil for none.
	EncodeSides func(limit int) ([][]byte, error)
	// Fence is what the fragment was planned with. It is sent beside the binary form.
	Fence Fence
	// Private are rows of the table that the transaction has written and that nobody else
	// sees. They are sent beside the binary form.
	Private []PrivateBlock
	// Dead are rows that the transaction has deleted, and that others still see. They are
	// sent beside the binary form.
	Dead []DeadRows
}

// DeadRows are rows of one segment, or of a block of Private.
type DeadRows struct {
	Segment string // its name, or the id of the block
	Rows    []byte // a roaring bitmap of the numbers that _row gives
}

// PrivateBlock names a batch of rows that a transaction has written, and the servers that have
// it.
type PrivateBlock struct {
	ID            string
	Servers       []string
	CRC           uint32
	SchemaVersion uint32
	// Schema has the columns as JSON where the transaction has changed them, else nil.
	Schema []byte
	// Data are the rows where they are few, else nil: then the servers have them.
	Data []byte
}

// Fence names the state of the cluster that a broker planned with. A server that does
// not know yet what the state says of the table waits for it, or refuses with ErrFenced;
// one of another cluster refuses at once.
type Fence struct {
	Cluster string // "" unknown
	Index   uint64 // 0 unknown
	// Dead is the last entry up to Index that took rows of the table away, 0 for none:
	// whoever does not know it would show them.
	Dead uint64
}

// ErrFenced is wrapped by the errors of servers that refuse a fragment for what it was
// planned with. Another replica may answer it, or the same one a little later.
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
	for _, name := range pgtype.StyleSettings {
		if v, ok := f.Settings[name]; ok {
			ctx.Styles.Set(name, v) // checked by the broker's session
		}
	}
	return ctx
}

// ErrFragment is returned by DecodeFragment for bytes that are no fragment of
// a version that this binary reads.
var ErrFragment = errors.New("malformed query fragment")

// EncodeFragment returns the fragment in its binary form: the version, the
// leaf as AppendLeaf writes it with its length before it, then the other
// fields in the order of the struct, maps by rising key. Equal fragments give
// equal bytes.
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
	w.bool(f.Wanted != nil)
	if f.Wanted != nil {
		w.wanted(f.Wanted)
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
		d.join(&leaf)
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
		f.Wanted = d.wanted(f.Leaf)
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

// join takes over the error of a decoder for a part, which must be used up.
func (d *decoder) join(part *decoder) {
	if part.err == nil && len(part.src) != 0 {
		part.fail("%d trailing bytes after the leaf", len(part.src))
	}
	if part.err != nil && d.err == nil {
		d.err = part.err
	}
}

// AppendLeaf appends the canonical form of a leaf: what decides its answer
// over a segment, without names of output columns and without the rows of build sides.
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
