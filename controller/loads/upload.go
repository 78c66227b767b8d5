package loads

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/format"
)

const (
	// maxUploads limits the concurrent uploads to one controller.
	maxUploads = 4
	// MaxSegmentBytes limits an uploaded segment to what the deep store accepts in one request.
	MaxSegmentBytes = 5 << 30
)

// KeyPrefix returns the deep store prefix of a load's files.
func KeyPrefix(table string, load uint64) string { return fmt.Sprintf("loads/%s/%d/", table, load) }

func objectKey(tab *pb.Table, l *pb.Load, name string, crc uint32) string {
	return fmt.Sprintf("%s%s-%08x.seg", KeyPrefix(tab.Name, l.Id), name, crc)
}

// Stage adds a segment file to an open load. It spools and validates the file, uploads it under a
// content-derived key, and records it in the log. wantCRC, if not nil, is the expected CRC32C.
func (mgr *Manager) Stage(ctx context.Context, tab *pb.Table, l *pb.Load, name string, wantCRC *uint32, body io.Reader) (*pb.Segment, error) {
	if err := CheckSegmentName(name); err != nil {
		return nil, err
	}
	f, done, err := mgr.Receive(ctx, body)
	if err != nil {
		return nil, err
	}
	defer done()
	if wantCRC != nil && *wantCRC != f.CRC {
		return nil, apierr.Invalid("segment %s arrived with checksum %08x, expected %08x", name, f.CRC, *wantCRC)
	}
	return mgr.stageFile(ctx, tab, l, name, f)
}

// Receive waits for an upload slot and spools body to a temporary file. done removes the file and
// frees the slot.
func (mgr *Manager) Receive(ctx context.Context, body io.Reader) (f *Upload, done func(), err error) {
	select {
	case mgr.uploads <- struct{}{}:
	case <-ctx.Done():
		return nil, nil, ctx.Err()
	}
	if f, err = mgr.spool(body); err != nil {
		<-mgr.uploads
		return nil, nil, err
	}
	return f, func() { f.drop(); <-mgr.uploads }, nil
}

// stageFile adds a spooled file to an open load.
func (mgr *Manager) stageFile(ctx context.Context, tab *pb.Table, l *pb.Load, name string, f *Upload) (*pb.Segment, error) {
	key := objectKey(tab, l, name, f.CRC)
	if err := mgr.checkQuota(tab, l, key, f.Size); err != nil {
		return nil, err
	}
	def, err := clusterstate.DecodeTable(tab)
	if err != nil {
		return nil, err
	}
	seg, err := mgr.describe(tab, l, name, f.file, f.Size, f.CRC, mgr.partitionsOf(def, name, f))
	if err != nil {
		return nil, err
	}
	seg.Uri = mgr.DeepStore.URI(key)
	if old := mgr.Cluster.State().Segment(name); old != nil && old.Load == l.Id && old.Uri == seg.Uri {
		return old, nil // a retry: the same file is already staged
	}
	e := def.Config.Encryption
	kept, err := objstore.PutEncrypted(ctx, mgr.DeepStore, key, io.NewSectionReader(f.file, 0, f.Size), f.Size, e.SSE, e.KMSKey, objstore.EncryptedBy(e.Key))
	if err != nil {
		return nil, api.Errorf(http.StatusBadGateway, "could not write segment %s to the deep store: %v", name, err)
	}
	mgr.Usage.ChargeUpload(tab, f.Size)
	seg.Encryption, seg.KmsKey, seg.EncryptedBy = kept.SSE, kept.KMSKey, kept.EncryptedBy
	return mgr.proposeStaged(ctx, l, seg, key)
}

// partitionsOf returns the partitions that the values in a segment file fall into. A failure is not
// fatal; it only disables partition pruning for the segment.
func (mgr *Manager) partitionsOf(def *schema.Table, name string, f *Upload) map[uint32]*segment.Partitions {
	if mgr.FindPartitions == nil || len(def.Config.Indexing.Partition) == 0 {
		return nil
	}
	found, err := mgr.FindPartitions(mgr.TempFS, f.Path, def)
	if err != nil {
		mgr.Log.Warn("could not determine segment partitions", "segment", name, "err", err)
	}
	return found
}

// proposeStaged adds an uploaded segment to the uncommitted load l in the cluster state. If the
// command is rejected, it deletes the uploaded file at key from the deep store, unless the cluster
// state refers to that file or another history of the cluster may.
func (mgr *Manager) proposeStaged(ctx context.Context, l *pb.Load, seg *pb.Segment, key string) (*pb.Segment, error) {
	res, err := mgr.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_StageSegment{StageSegment: &pb.StageSegment{Load: l.Id, Segment: seg}}})
	if err == nil {
		out := &pb.Segment{}
		return out, proto.Unmarshal(res.Result, out)
	}
	var refused *api.Error
	st := mgr.Cluster.State()
	needed := st.Segment(seg.Name).GetUri() == seg.Uri || st.FileRetained(key) || mgr.Archive.Forked()
	if errors.As(err, &refused) && refused.Code < 500 && !needed {
		if derr := mgr.DeepStore.Delete(ctx, key); derr != nil {
			mgr.Log.Warn("could not delete rejected segment from the deep store", "key", key, "err", derr)
		}
	}
	return nil, err
}

// CheckSegmentName rejects names that are unsafe as file names.
func CheckSegmentName(name string) error {
	const limit = 200
	switch {
	case name == "" || len(name) > limit:
		return apierr.Invalid("a segment name must be 1 to %d bytes long, not %d", limit, len(name))
	case strings.HasPrefix(name, "."):
		return apierr.Invalid("segment name %q must not begin with a dot", name)
	}
	for _, r := range name {
		if r < ' ' || r == 0x7f || r == '\ufffd' || strings.ContainsRune(`/\:%"`, r) {
			return apierr.Invalid("segment name %q contains invalid character %q", name, r)
		}
	}
	return nil
}

// Upload is an uploaded file that has been written to a local temporary file.
type Upload struct {
	file vfs.File
	Path string
	Size int64
	CRC  uint32
}

// spool reads a body into a temporary file.
func (mgr *Manager) spool(body io.Reader) (*Upload, error) {
	path := filepath.Join(mgr.UploadDir, "segment-"+rand.Text())
	f, err := mgr.TempFS.Create(path)
	if err != nil {
		return nil, err
	}
	u := &Upload{file: f, Path: path}
	h := crc32c.New()
	u.Size, err = io.Copy(io.MultiWriter(f, h), body)
	u.CRC = h.Sum32()
	if err == nil {
		return u, nil
	}
	u.drop()
	var tooLong *http.MaxBytesError
	if errors.As(err, &tooLong) {
		return nil, api.Errorf(http.StatusRequestEntityTooLarge, "the segment exceeds the size limit of %d bytes", tooLong.Limit)
	}
	if disk := (*fs.PathError)(nil); errors.As(err, &disk) {
		return nil, api.Errorf(http.StatusServiceUnavailable, "could not store the segment on this controller: %v", disk)
	}
	return nil, apierr.Invalid("segment upload was incomplete: %v", err)
}

func (u *Upload) drop() {
	u.file.Close()
	os.Remove(u.Path) // leftovers are removed at the next start
}

// describe validates the footer against the table and returns the segment's metadata.
func (mgr *Manager) describe(
	tab *pb.Table, l *pb.Load, name string, file io.ReaderAt, size int64, crc uint32, parts map[uint32]*segment.Partitions,
) (*pb.Segment, error) {
	f, err := format.LoadFooter(file, size)
	if unreadable, ok := errors.AsType[*api.Error](err); ok {
		return nil, unreadable
	}
	if err != nil {
		return nil, apierr.Invalid("segment %s: %v", name, err)
	}
	if err := checkMetadata(f.Meta, tab, name); err != nil {
		return nil, err
	}
	m := f.Meta
	if err := mgr.checkSchemaVersion(l, m); err != nil {
		return nil, err
	}
	seg := &pb.Segment{
		Name: name, Rows: uint64(m.NumDocs), Records: m.Records, Rejected: m.Rejected, SchemaVersion: m.SchemaVersion,
		Crc: crc, Bytes: uint64(size), RowSum: m.RowSum, HasTime: m.HasTime, MinTime: m.MinTime, MaxTime: m.MaxTime,
		ColumnStats: segment.EncodeStats(m, parts),
	}
	return seg, mgr.Boundaries.ExtendImportedRange(tab, seg)
}

// checkSchemaVersion rejects a file whose schema is older than the load l, unless the table has merely gained columns
// since. ALTER TABLE has neither checked nor computed the rows of such a file. A change during the load needs no check
// here, because an ALTER TABLE that checks or computes rows aborts the load.
func (mgr *Manager) checkSchemaVersion(l *pb.Load, m *segment.Metadata) error {
	st := mgr.Cluster.State()
	tab, begun := st.Table(l.TableId), st.TableVersion(l.TableId, l.TableVersion)
	if m.SchemaVersion < begun.GetSchemaVersion() && m.SchemaVersion+tab.GetWritableOldVersions() < tab.GetSchemaVersion() {
		return apierr.Conflict("segment %s: the columns or constraints of the table have changed since the file was built; "+
			"export its rows with alluvium segment convert, and load them with alluvium ingest", m.Name)
	}
	return nil
}

// checkMetadata rejects a segment that does not match the table.
func checkMetadata(m *segment.Metadata, tab *pb.Table, name string) error {
	switch {
	case m.Name != name:
		return apierr.Invalid("segment name %s does not match the name %q recorded in the file", name, m.Name)
	case m.Table != tab.Name || m.TableID != tab.Id:
		return apierr.Invalid("segment %s: the file belongs to table %q with id %d, not to %q with id %d", name, m.Table, m.TableID, tab.Name, tab.Id)
	case m.Streamed || m.Consuming:
		return apierr.Invalid("segment %s: the file was built from a stream and cannot be used in a batch load", name)
	case m.FirstSeq != 0 || m.Column(segment.SeqColumnID) != nil:
		// UPDATE and DELETE identify rows by these numbers, and the footer cannot prove that they are distinct.
		return apierr.Invalid("segment %s: the file has its own row numbers (%s); remove them with alluvium segment convert", name, segment.SeqColumnName)
	}
	def, err := clusterstate.DecodeTableAt(tab, m.SchemaVersion)
	if err != nil {
		return apierr.Invalid("segment %s: %v", name, err)
	}
	for i := range m.Columns {
		if err := checkColumn(&m.Columns[i], def); err != nil {
			return apierr.Invalid("segment %s: %v", name, err)
		}
	}
	return nil
}

func checkColumn(col *segment.ColumnMeta, def *schema.Table) error {
	if segment.Hidden(col.ID) {
		return nil
	}
	for i := range def.Schema.Fields {
		f := &def.Schema.Fields[i]
		if f.ID != col.ID {
			continue
		}
		if f.Name != col.Name {
			return fmt.Errorf("column %q with id %d is named %q in the table", col.Name, col.ID, f.Name)
		}
		if f.Type != col.Type {
			return fmt.Errorf("column %q has type %v, but table column %q has type %v", col.Name, col.Type, f.Name, f.Type)
		}
		return nil
	}
	return fmt.Errorf("the table has no column %q with id %d", col.Name, col.ID)
}
