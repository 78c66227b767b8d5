package recovery

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/archive"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/crypt"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/format"
)

// RestoredTable describes what a new cluster recovers of a table. Row counts include rows that are
// marked as deleted or superseded, but not those of replaced segments or of unfinished loads.
type RestoredTable struct {
	Name string
	// Segments and Rows count the sealed segments that are in the deep store.
	Segments int
	Rows     uint64
	// UnsealedRows counts the rows written with SQL that were not yet in a sealed segment. They are
	// recovered from inline blocks and block objects.
	UnsealedRows uint64
	// MissingSegments are sealed segments whose files are missing or have the wrong size. They are removed from
	// the new cluster. MissingSegmentRows is the number of their rows.
	MissingSegments    []string
	MissingSegmentRows uint64
	// MissingUnsealedRows counts the committed rows that are lost because the deep store has
	// neither a segment nor an intact write block with them.
	MissingUnsealedRows uint64
	// ServerOnlyRows counts the rows that are not in the deep store, but that the servers may still have.
	ServerOnlyRows uint64
	// Sealed is true if the credentials of the table's stream could not be decrypted.
	Sealed bool
	// Resume lists where each stream partition resumes, in partition order.
	Resume []ResumeOffset
}

// ResumeOffset is the offset from which a new cluster reads a stream partition.
type ResumeOffset struct {
	Partition uint32
	Offset    string // formatted by the stream's source
}

// MissingRows returns the number of committed rows that the new cluster does not recover.
func (res *Restored) MissingRows() (rows uint64) {
	for _, t := range res.Tables {
		rows += t.MissingSegmentRows + t.MissingUnsealedRows
	}
	return rows
}

// inspectTable determines which of a table's data the deep store still has. stored holds the size of
// each object in the deep store, by key. inspectTable also returns the names of the segments whose
// files are missing, including segments that are not visible to queries.
func inspectTable(ctx context.Context, st *state.State, tab *pb.Table, cfg RestoreConfig, stored map[string]int64) (RestoredTable, []string, error) {
	t := RestoredTable{Name: tab.Name + "_" + tab.Type}
	for _, v := range tab.GetSecrets() {
		t.Sealed = t.Sealed || archive.Sealed(v)
	}
	var gone []string
	var truncated []*pb.Segment
	for seg := range st.TableSegments(tab.Id) {
		key, err := cfg.DeepStore.Key(seg.Uri)
		size, exists := stored[key]
		damaged := exists && !isSizeOf(seg, size)
		switch durable, visible := seg.Status == pb.SegmentStatus_SEGMENT_DURABLE, clusterstate.Visible(seg); {
		case durable && damaged && cfg.DeepStore.ClusterKey() != "" && crypt.StoredBytes(size) == int64(seg.Bytes):
			// The file has the right size, but the listing has subtracted an encryption overhead that the file lacks.
			return t, nil, fmt.Errorf("could not verify %s: %w", seg.Uri, crypt.ErrNotEncrypted)
		case durable && damaged && cfg.KeepServers: // the old cluster has not deleted the file, so its servers can repair it
			if visible {
				t.ServerOnlyRows += seg.Rows
			}
		case durable && err == nil && (!exists || damaged):
			gone = append(gone, seg.Name)
			if visible {
				t.MissingSegments = append(t.MissingSegments, seg.Name)
				t.MissingSegmentRows += seg.Rows
			}
		case durable && visible:
			t.Segments++
			t.Rows += seg.Rows
		case durable:
		case schema.IsWritePartition(seg.Partition):
			if !visible {
				truncated = append(truncated, seg)
			}
		case visible && (len(t.Resume) == 0 || t.Resume[len(t.Resume)-1].Partition != seg.Partition):
			t.Resume = append(t.Resume, ResumeOffset{Partition: seg.Partition, Offset: seg.StartOffsetText})
		}
	}
	blocks := slices.DeleteFunc(slices.Collect(st.TableBlocks(tab.Id)), func(b *pb.WriteBlock) bool {
		return slices.ContainsFunc(truncated, func(seg *pb.Segment) bool { return seg.FirstSeq <= b.FirstSeq && b.FirstSeq < seg.FirstSeq+seg.Rows })
	})
	if err := t.verifyBlocks(ctx, cfg.DeepStore, blocks); err != nil {
		return t, nil, fmt.Errorf("could not verify the unsealed rows of table %q: %w", tab.Name, err)
	}
	return t, gone, nil
}

// isSizeOf reports whether an object with the listed size can be the file that seg describes.
func isSizeOf(seg *pb.Segment, listed int64) bool {
	return seg.Bytes == 0 || archive.HasSize(objstore.Info{Bytes: listed}, int64(seg.Bytes))
}

// adoptRebuiltFiles returns st with the files that servers have rebuilt since. Such a file has replaced a lost one under the
// same key. It has the same rows, but servers would reject it for its size and checksum.
func adoptRebuiltFiles(ctx context.Context, st *state.State, tab *pb.Table, deep objstore.Store, stored map[string]int64) (*state.State, error) {
	for _, seg := range slices.Collect(st.TableSegments(tab.Id)) {
		key, _ := deep.Key(seg.Uri) // a file in another store is not in stored
		if listed, exists := stored[key]; !exists || isSizeOf(seg, listed) || seg.RowSum == 0 {
			continue
		}
		switch crc, size, err := describeIfSameRows(ctx, deep, key, seg); {
		case err == nil:
			st = st.WithRebuiltFile(seg, crc, uint64(size))
		case !errors.Is(err, segment.ErrCorrupt) && !errors.Is(err, objstore.ErrRange):
			return nil, fmt.Errorf("could not verify %s: %w", seg.Uri, err)
		}
	}
	return st, nil
}

// describeIfSameRows returns the CRC32C and the size of an object, or segment.ErrCorrupt if it is not a file with the rows of seg.
func describeIfSameRows(ctx context.Context, deep objstore.Store, key string, seg *pb.Segment) (crc uint32, size int64, err error) {
	info, err := deep.Head(ctx, key) // a listed size may include the overhead of encryption
	if err != nil {
		return 0, 0, err
	}
	footer, err := format.LoadFooter(objectReader{ctx, deep, key}, info.Bytes)
	if err != nil {
		return 0, 0, err
	}
	if m := footer.Meta; m.RowSum != seg.RowSum || uint64(m.NumDocs) != seg.Rows {
		return 0, 0, segment.Corruptf("the file has other rows")
	}
	in, err := deep.Get(ctx, key)
	if err != nil {
		return 0, 0, err
	}
	defer in.Close()
	sum := crc32c.New()
	size, err = io.Copy(sum, in)
	return sum.Sum32(), size, err
}

// objectReader reads ranges of an object.
type objectReader struct {
	ctx  context.Context
	deep objstore.Store
	key  string
}

// ReadAt implements io.ReaderAt.
func (r objectReader) ReadAt(p []byte, off int64) (int, error) {
	if err := r.deep.GetRange(r.ctx, r.key, off, p); err != nil {
		return 0, err
	}
	return len(p), nil
}

// verifyBlocks reads each block, and counts its rows as recovered or missing.
func (t *RestoredTable) verifyBlocks(ctx context.Context, deep objstore.Store, blocks []*pb.WriteBlock) error {
	r := blockstore.NewReader(deep, nil)
	defer r.Close()
	for i, b := range blocks {
		r.Prefetch(slices.Values(blocks[i:]))
		switch err := r.Check(ctx, b); {
		case err == nil:
			t.UnsealedRows += b.Rows
		case errors.Is(err, blockstore.ErrDamaged):
			t.MissingUnsealedRows += b.Rows
		default:
			return err
		}
	}
	return nil
}

// dropMissing returns st without the named segments, whose files are missing from the deep store.
// Either the old cluster deleted the files after it archived the state, or something outside the
// cluster did.
func dropMissing(st *state.State, tab *pb.Table, names []string) (*state.State, error) {
	const reason = "not in the deep store when the cluster was restored"
	var err error
	for _, name := range names {
		seg := st.Segment(name)
		if seg == nil {
			// An earlier iteration aborted the batch load that this segment belonged to, which
			// already removed the segment.
			continue
		}
		cmd := &pb.Command{Body: &pb.Command_AbortLoad{AbortLoad: &pb.AbortLoad{Load: seg.Load, Reason: reason}}}
		if !seg.Staged {
			cmd.Body = &pb.Command_DeleteSegments{DeleteSegments: &pb.DeleteSegments{
				TableId: tab.Id, Segments: []string{seg.Name}, Reason: reason, Lost: clusterstate.Visible(seg),
			}}
		}
		if st, err = applyOffline(st, cmd); err != nil {
			return nil, err
		}
	}
	return st, nil
}
