package feed

import (
	"errors"
	"fmt"
	"hash/maphash"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// maxRebases limits how often one commit is validated against the stored rows and proposed again. Two rounds
// suffice unless the feeder cannot lock the table.
const maxRebases = 8

var errKeysMayConflict = &api.Error{Code: clusterstate.CodeKeysMayConflict}

var fingerprintSeed = maphash.MakeSeed()

// maxFingerprintBytes limits the memory of a read set to that of a micro-batch, and to about a million keys for each GiB of the server.
func maxFingerprintBytes() int64 { return resource.Process().Feeding / batchesPerFeeder }

// readSet holds the keys of a temporal table whose stored rows a micro-batch depends on. It is validated like that
// of a SQL transaction (broker/txn/temporal_reads.go): the controllers compare key hashes, and if that is
// inconclusive, the feeder searches the rows that were written since base.
type readSet struct {
	base   uint64   // only later commits can conflict
	hashes []uint32 // for the controllers; nil if there are too many keys
	// fingerprints has 64 bits for each key, because the hashes of a million keys would collide with those of
	// unrelated writes. It is nil if they exceed maxFingerprintBytes, and any write is then a conflict.
	fingerprints []uint64
}

func fingerprint(keys *column.Batch, row int) uint64 {
	return maphash.String(fingerprintSeed, encodeKey(keys, row))
}

// beginRead returns the state as of which mb may read stored rows. It includes the session's commits.
func (mb *microBatch) beginRead() (*clusterview.State, error) {
	mb.queried = true
	if f := mb.f; mb.read == nil && f.table.Model().KeepsHistory() && f.feed.contention.isHigh() {
		f.writers.holdOff(f)
	}
	return mb.f.committedState()
}

// recordRead makes the commit fail, and the feeder read the records again, if a SQL statement changes or erases
// the given keys of a temporal table after st.
func (mb *microBatch) recordRead(st *clusterview.State, keys *column.Batch) {
	if !mb.f.table.Model().KeepsHistory() {
		return
	}
	if mb.read == nil {
		mb.read = &readSet{base: st.Head(), hashes: []uint32{}, fingerprints: []uint64{}}
	}
	r := mb.read
	if hashes := rowblock.KeyHashes(keys, clusterstate.MaxCommitKeys-len(r.hashes)); hashes == nil || r.hashes == nil {
		r.hashes = nil
	} else {
		r.hashes = slices.Compact(slices.Sorted(slices.Values(append(hashes, r.hashes...))))
	}
	if r.fingerprints == nil || 8*int64(len(r.fingerprints)+keys.N) > maxFingerprintBytes() {
		r.fingerprints = nil
		return
	}
	for row := range keys.N {
		r.fingerprints = append(r.fingerprints, fingerprint(keys, row))
	}
}

// proposeWithRebases proposes the commit of c. If the controllers cannot rule out that SQL has changed the rows
// that c depends on, it checks that itself and proposes the commit again.
func (s *session) proposeWithRebases(c *pendingCommit, proposal *pb.CommitWrites, also []*pb.Command) (index uint64, err error) {
	readers := slices.DeleteFunc(slices.Clone(c.tables), func(mb *microBatch) bool { return mb.read == nil })
	info := proposal.Info
	for rebases := 0; ; rebases++ {
		proposal.Info, proposal.LockOwner = withReads(info, readers), s.writers.holder.Owner()
		if index, err = s.feeders[0].propose(proposal, also...); !errors.Is(err, errKeysMayConflict) {
			return index, err
		}
		if rebases > 0 { // steady writes would overtake every further round too
			for _, mb := range readers {
				s.writers.holdOff(mb.f)
			}
		}
		st, waitErr := s.env.View.WaitFor(s.ctx, func(st *clusterview.State) bool { return st.Head() > proposal.Info.Base })
		if waitErr != nil {
			return 0, waitErr
		}
		for _, mb := range readers {
			switch changed, err := mb.readChanged(st); {
			case err != nil:
				return 0, err
			case changed || rebases == maxRebases:
				mb.f.feed.contention.recordConflict()
				return 0, fmt.Errorf("a SQL statement has changed rows of table %q that the stream's commit depends on; reading its records again", mb.f.table.Name)
			}
			mb.read.base = max(mb.read.base, st.Head())
		}
	}
}

// withReads returns a copy of info with the read sets of the given micro-batches.
func withReads(info *pb.CommitInfo, readers []*microBatch) *pb.CommitInfo {
	info = proto.CloneOf(info)
	for i, mb := range readers {
		if i == 0 || mb.read.base < info.Base {
			info.Base = mb.read.base
		}
		id := mb.f.table.ID
		info.Reads, info.ReadKeys = append(info.Reads, id), append(info.ReadKeys, &pb.CommitKeys{TableId: id, Commit: mb.read.base, Hashes: mb.read.hashes})
	}
	return info
}

// readChanged reports whether a commit in st may have changed one of the keys since mb has read them.
func (mb *microBatch) readChanged(st *clusterview.State) (changed bool, err error) {
	f, r := mb.f, mb.read
	t := st.Tables[f.table.ID]
	if t.Record().GetVersion() != f.table.Version {
		return false, errSessionObsolete
	}
	if !t.OnlyAppendedSince(r.base) {
		return true, nil
	}
	slices.Sort(r.fingerprints)
	for b := range t.Buckets() {
		from := b.RowsAt(r.base)
		if from >= b.RowsAt(st.Head()) {
			continue
		}
		if r.fingerprints == nil {
			return true, nil
		}
		leaf, err := f.keysWrittenFrom(from)
		if err != nil {
			return false, err
		}
		err = f.query(leaf, b.ID, st.Index, false, func(keys *column.Batch) error {
			for row := 0; row < keys.N && !changed; row++ {
				_, changed = slices.BinarySearch(r.fingerprints, fingerprint(keys, row))
			}
			return nil
		})
		if changed || err != nil {
			return changed, err
		}
	}
	// The queries would have missed a row that has expired since st.
	t = f.state()
	return t == nil || !t.OnlyAppendedSince(r.base), nil
}

// keysWrittenFrom returns a plan for the keys of the stored events, including deletes, from a sequence number on.
func (f *feeder) keysWrittenFrom(seq uint64) (*plan.Leaf, error) {
	leaf := f.selectKeys()
	args := []plan.Expr{
		&plan.ColRef{Index: len(leaf.Cols), Name: segment.SeqColumnName, Typ: schema.Int64},
		&plan.Const{Value: column.IntValue(schema.Int64, int64(seq))},
	}
	atLeast, err := plan.ResolveExact(">=", plan.ExprTypes(args), fn.Postgres)
	leaf.Cols = append(leaf.Cols, plan.LeafCol{Name: segment.SeqColumnName, Pseudo: segment.SeqColumnName, Type: schema.Int64})
	leaf.Filter = &plan.Call{Fn: atLeast, Args: args, Typ: schema.Bool}
	return leaf, err
}
