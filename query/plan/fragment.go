package plan

import (
	"errors"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// Fragment is the unit of work that a broker sends to a server: a leaf with its segments, or an
// exchange stage, plus the session state that expressions need. Package fragcodec encodes it.
type Fragment struct {
	// Leaf is the table scan to execute. After decoding, its Table has only ID, Version, Name and
	// Type, because the server looks up the definition by ID. Output column names are not sent
	// either.
	Leaf     *Leaf
	Segments []string
	// Consuming lists the Segments that were still ingesting from the stream when the broker routed
	// the query. If one has been sealed since, the server also reads its successors, so that a
	// broker with stale routing misses no rows. Added in wire version 3.
	Consuming []string
	// ReadWatermarks holds, for each consuming partition, the highest sequence number that the
	// broker's queries have read up to. A lagging replica waits until it reaches these watermarks,
	// which keeps reads monotonic. The response reports the new watermarks. Added in wire version
	// 4.
	ReadWatermarks []SnapshotMark
	// NowMicros is the statement's value of now(), in Unix microseconds.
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
	// Snapshot holds, per table partition, the row sequence number at which the scan stops. All
	// rows of a partition without an entry are visible.
	Snapshot []SnapshotMark
	// Stage, if set, is executed instead of Leaf. Sends, if set, directs the output to other servers
	// instead of the broker. Each of its destinations gets the whole output.
	Stage *Stage
	Sends []*Send
	// Inputs, if set, lists the join build sides that other servers send to this fragment. Added in
	// wire version 7.
	Inputs *Inputs
	// Pushdown is set if the fragment reads every segment of an aggregating leaf. The server then
	// finalizes the groups, applies Pushdown, and returns FinishedColumns.
	Pushdown *GroupPushdown
	// BuildSides holds the encoded build sides of the leaf's joins, if they came from another
	// process. It is sent separately from the encoded fragment.
	BuildSides [][]byte
	// EncodeBuildSides encodes, in at most limit bytes, the build rows that can match the
	// fragment's segments. It is used only on the broker and may be nil.
	EncodeBuildSides func(limit int) ([][]byte, error)
	// OnStart, if not nil, is called before the first batch if the fragment reads consuming segments
	// of a stream. It is not part of the wire format.
	OnStart func([]ReadPosition)
	// Abandon, if not nil, must make the receiver of the batches return. The server calls it, from any goroutine, if it
	// needs the memory of a fragment that has not ended since its cancellation. It is not part of the wire format.
	Abandon func(why error)
	// Fence identifies the cluster state used for planning. It is sent in the request, outside the
	// encoded fragment.
	Fence Fence
	// UncommittedBlocks holds the transaction's uncommitted inserts into the table. It is sent
	// outside the encoded fragment.
	UncommittedBlocks []UncommittedBlock
	// UncommittedDeletes holds the transaction's uncommitted deletes. It is sent outside the
	// encoded fragment.
	UncommittedDeletes []DeletedRows
}

// DeletedRows is the delete bitmap of one segment or UncommittedBlock.
type DeletedRows struct {
	Segment string // segment name or block ID
	Rows    []byte // roaring bitmap of _row values
}

// UncommittedBlock is a block of uncommitted rows. pb.WriteBlock documents the fields.
type UncommittedBlock struct {
	ID            string
	Bucket        schema.Bucket
	SchemaVersion uint32
	// Schema is the JSON schema if the transaction has altered the table, otherwise nil. Only one of a
	// fragment's blocks with the same SchemaVersion has it.
	Schema []byte
	Bytes  uint64
	// Data holds the rows of a small block inline. If it is nil, the fields below locate the rows in
	// the deep store.
	Data                []byte
	Object              string
	Offset, StoredBytes uint64
	CRC                 uint32
}

// Fence identifies the cluster state that a broker planned with. A server whose view of the table
// is older waits, or fails with ErrFenced. A server of another cluster fails immediately.
type Fence struct {
	Cluster string // ID of the broker's cluster, or "" if unknown
	Index   uint64 // Raft log index of the broker's cluster state, or 0 if unknown
	// DeleteIndex is the index of the last Raft log entry, at or before Index, that deleted rows of
	// the table, or 0 if there is none. A server must apply that entry before it runs the fragment,
	// or it would return deleted rows.
	DeleteIndex uint64
}

// ErrFenced is wrapped by the error of a server that cannot satisfy a Fence. The fragment can be
// retried on another replica, or later.
var ErrFenced = errors.New("the server's cluster state is out of sync with the query plan")

// ReadPosition is where a scan ends in a stream partition.
type ReadPosition struct {
	Partition uint32
	Seq       uint64 // sequence number after the last row
	// Staleness bounds the age of the records that the stream has and the scan does not see.
	Staleness time.Duration
}

// SnapshotMark is the read limit for one table partition: rows whose sequence number (_seq) is Seq
// or higher are not visible.
type SnapshotMark struct {
	Partition uint32
	Seq       uint64
}

// Context returns the context in which the fragment's expressions are
// evaluated, without a context.Context.
func (f *Fragment) Context() *fn.Context {
	ctx := &fn.Context{NowMicros: f.NowMicros, Zone: f.Zone, Dialect: f.Dialect, User: f.User, Throttle: resource.NewThrottle(f.User)}
	for _, name := range pgtype.StyleSettings {
		if v, ok := f.Settings[name]; ok {
			ctx.Styles.Set(name, v) // the broker has already validated the value
		}
	}
	return ctx
}

// SettingCheckStatistics is a key of Fragment.Settings that only VERIFY sets. The server then compares
// the statistics of each sealed segment with its rows before it runs the leaf.
const SettingCheckStatistics = "check_statistics"

// FalseStatistics is the SQLSTATE with which a server reports that this comparison failed. Unlike
// sqlerr.DataCorrupted, it does not make the broker try another replica. Clients never receive it.
const FalseStatistics = "XX002"

// ConstantBytes estimates the memory of the constants in f, once for each reference, as a decoded fragment has them.
// It can be many times their encoded size.
func (f *Fragment) ConstantBytes() (n int) {
	operators := []Node{f.Leaf}
	if f.Stage != nil {
		operators = Operators(f.Stage.Root)
	}
	addList := func(list *column.Vector) {
		if list != nil {
			n += int(list.MemoryBytes())
		}
	}
	add := func(e Expr) bool {
		switch e := e.(type) {
		case *Const:
			n += len(e.Value.B)
			addList(e.Value.List)
		case *In:
			addList(e.List)
		case *Subquery:
			operators = append(operators, Operators(e.Plan)...)
		}
		return true
	}
	for i := 0; i < len(operators); i++ {
		EachExpr(operators[i], func(e Expr) { Walk(e, add) })
	}
	return n
}
