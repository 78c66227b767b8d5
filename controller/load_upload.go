package controller

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/format"
)

const (
	// maxUploads limits the concurrent uploads to one controller.
	maxUploads = 4
	// maxSegmentBytes limits an uploaded segment to what the deep store accepts in one request.
	maxSegmentBytes = 5 << 30
)

// moving is a request body whose reads fail after an idle period.
type moving struct {
	io.ReadCloser
	conn  *http.ResponseController
	pause time.Duration
}

// Read implements io.Reader. It clears the deadline at the end of the body, because an expired
// deadline would cancel the request context.
func (m *moving) Read(p []byte) (int, error) {
	m.conn.SetReadDeadline(time.Now().Add(m.pause)) // an error means that the connection has no deadlines
	n, err := m.ReadCloser.Read(p)
	if err != nil {
		m.conn.SetReadDeadline(time.Time{})
	}
	return n, err
}

// loadPrefix returns the deep store prefix of a load's files.
func loadPrefix(table string, load uint64) string { return fmt.Sprintf("loads/%s/%d/", table, load) }

// stage adds a segment file to an open load. It spools and validates the file, uploads it under a
// content-derived key, and records it in the log. wantCRC, if not nil, is the expected CRC32C.
func (mgr *loadsService) stage(ctx context.Context, tab *pb.Table, l *pb.Load, name string, wantCRC *uint32, body io.Reader) (*pb.Segment, error) {
	if err := checkSegmentName(name); err != nil {
		return nil, err
	}
	f, done, err := mgr.takeIn(ctx, body)
	if err != nil {
		return nil, err
	}
	defer done()
	if wantCRC != nil && *wantCRC != f.crc {
		return nil, invalid("segment %s arrived with checksum %08x, expected %08x", name, f.crc, *wantCRC)
	}
	return mgr.stageFile(ctx, tab, l, name, f)
}

// takeIn waits for an upload slot and spools body to a temporary file. done removes the file and
// frees the slot.
func (mgr *loadsService) takeIn(ctx context.Context, body io.Reader) (f *upload, done func(), err error) {
	if mgr.DeepStore == nil {
		return nil, nil, errNoDeepStore()
	}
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
func (mgr *loadsService) stageFile(ctx context.Context, tab *pb.Table, l *pb.Load, name string, f *upload) (*pb.Segment, error) {
	if err := mgr.Usage.checkQuota(tab, f.size); err != nil {
		return nil, err
	}
	def, err := api.DecodeTable(tab)
	if err != nil {
		return nil, err
	}
	seg, err := f.describe(tab, name, mgr.partitionsOf(def, name, f))
	if err == nil {
		err = mgr.Boundaries.reachOfImport(tab, seg)
	}
	if err != nil {
		return nil, err
	}
	key := fmt.Sprintf("%s%s-%08x.seg", loadPrefix(tab.Name, l.Id), name, f.crc)
	seg.Uri = mgr.DeepStore.URI(key)
	if old := mgr.Cluster.State().Segment(name); old != nil && old.Load == l.Id && old.Uri == seg.Uri {
		return old, nil // staged before
	}
	e := def.Config.Encryption
	kept, err := objstore.PutEncrypted(ctx, mgr.DeepStore, key, io.NewSectionReader(f.file, 0, f.size), f.size, e.SSE, e.KMSKey, objstore.EncryptedBy(e.Key))
	if err != nil {
		return nil, api.Errorf(http.StatusBadGateway, "could not write segment %s to the deep store: %v", name, err)
	}
	mgr.Usage.chargeUpload(tab, f.size)
	seg.Encryption, seg.KmsKey, seg.EncryptedBy = kept.SSE, kept.KMSKey, kept.EncryptedBy
	return mgr.enter(ctx, l, seg, key)
}

// partitionsOf returns the partitions of a file's values. A failure only disables pruning for the
// segment.
func (mgr *loadsService) partitionsOf(def *schema.Table, name string, f *upload) map[uint32]*segment.Partitions {
	if mgr.FindPartitions == nil || len(def.Config.Indexing.Partition) == 0 {
		return nil
	}
	found, err := mgr.FindPartitions(mgr.TempFS, f.path, def)
	if err != nil {
		mgr.Log.Warn("could not determine segment partitions", "segment", name, "err", err)
	}
	return found
}

// enter records a staged segment. If the command is rejected, it deletes the object unless
// something else refers to it.
func (mgr *loadsService) enter(ctx context.Context, l *pb.Load, seg *pb.Segment, key string) (*pb.Segment, error) {
	res, err := mgr.Cluster.propose(ctx, &pb.Command{Body: &pb.Command_StageSegment{StageSegment: &pb.StageSegment{Load: l.Id, Segment: seg}}})
	if err == nil {
		out := &pb.Segment{}
		return out, proto.Unmarshal(res.Result, out)
	}
	var refused *api.Error
	if errors.As(err, &refused) && refused.Code < 500 && mgr.Cluster.State().Segment(seg.Name).GetUri() != seg.Uri && !mgr.Cluster.State().Lent(key) {
		if derr := mgr.DeepStore.Delete(ctx, key); derr != nil {
			mgr.Log.Warn("could not delete rejected segment from the deep store", "key", key, "err", derr)
		}
	}
	return nil, err
}

func errNoDeepStore() error {
	return api.Errorf(http.StatusServiceUnavailable, "this controller has no deep store: start it with --deep-store")
}

// checkSegmentName rejects names that are unsafe as file names.
func checkSegmentName(name string) error {
	const limit = 200
	switch {
	case name == "" || len(name) > limit:
		return invalid("a segment name must be 1 to %d bytes long, not %d", limit, len(name))
	case strings.HasPrefix(name, "."):
		return invalid("segment name %q begins with a dot", name)
	}
	for _, r := range name {
		if r < ' ' || r == 0x7f || r == '\ufffd' || strings.ContainsRune(`/\:%"`, r) {
			return invalid("segment name %q contains %q", name, r)
		}
	}
	return nil
}

// placeStaged chooses the servers of a staged segment.
func (mgr *placementService) placeStaged(st *state.State, s *pb.StageSegment) {
	seg, l := s.GetSegment(), st.Load(s.GetLoad())
	if seg == nil || l == nil || len(seg.Replicas) > 0 {
		return
	}
	if tab := st.Table(l.TableId); tab != nil {
		for _, replicas := range mgr.serversFor(st, tab, []*pb.Segment{asStaged(seg)}) {
			seg.Replicas = replicas
		}
	}
}

// asStaged is a segment as placement sees it once it is staged.
func asStaged(seg *pb.Segment) *pb.Segment {
	return &pb.Segment{Name: seg.Name, Partition: seg.Partition, Status: pb.SegmentStatus_SEGMENT_DURABLE, Bytes: seg.Bytes,
		HasTime: seg.HasTime, MinTime: seg.MinTime, MaxTime: seg.MaxTime}
}

// upload is a spooled file.
type upload struct {
	file vfs.File
	path string
	size int64
	crc  uint32
}

// uploadDir returns the directory for temporary files.
func (c *Controller) uploadDir() string {
	if c.cfg.DataDir == "" {
		return os.TempDir()
	}
	return filepath.Join(c.cfg.DataDir, "uploads")
}

// clearUploads removes what a killed controller left behind.
func (c *Controller) clearUploads() error {
	if c.cfg.DataDir == "" {
		return nil
	}
	if err := os.RemoveAll(c.uploadDir()); err != nil {
		return err
	}
	return os.MkdirAll(c.uploadDir(), 0o700)
}

// spool reads a body into a temporary file.
func (mgr *loadsService) spool(body io.Reader) (*upload, error) {
	path := filepath.Join(mgr.UploadDir, "segment-"+rand.Text())
	f, err := mgr.TempFS.Create(path)
	if err != nil {
		return nil, err
	}
	u := &upload{file: f, path: path}
	h := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	u.size, err = io.Copy(io.MultiWriter(f, h), body)
	u.crc = h.Sum32()
	if err == nil {
		return u, nil
	}
	u.drop()
	var tooLong *http.MaxBytesError
	if errors.As(err, &tooLong) {
		return nil, api.Errorf(http.StatusRequestEntityTooLarge, "the segment exceeds %d bytes", tooLong.Limit)
	}
	if disk := (*fs.PathError)(nil); errors.As(err, &disk) {
		return nil, api.Errorf(http.StatusServiceUnavailable, "could not store the segment on this controller: %v", disk)
	}
	return nil, invalid("segment upload was incomplete: %v", err)
}

func (u *upload) drop() {
	u.file.Close()
	os.Remove(u.path) // leftovers are removed at the next start
}

// describe validates the footer against the table and returns the segment's metadata.
func (u *upload) describe(tab *pb.Table, name string, partitions map[uint32]*segment.Partitions) (*pb.Segment, error) {
	f, err := readFooter(u.file, u.size)
	if err != nil {
		return nil, invalid("segment %s: %v", name, err)
	}
	if err := checkMetadata(f.Meta, tab, name); err != nil {
		return nil, err
	}
	m := f.Meta
	return &pb.Segment{
		Name: name, Rows: uint64(m.NumDocs), Records: m.Records, Rejected: m.Rejected, SchemaVersion: m.SchemaVersion,
		Crc: u.crc, Bytes: uint64(u.size), RowSum: m.RowSum, HasTime: m.HasTime, MinTime: m.MinTime, MaxTime: m.MaxTime,
		ColumnStats: segment.EncodeStats(m, partitions),
	}, nil
}

// maxFooterBytes bounds a footer, against a damaged length.
const maxFooterBytes = 256 << 20

func readFooter(r io.ReaderAt, size int64) (*format.Footer, error) {
	if size < format.HeaderBytes+format.TrailerBytes {
		return nil, segment.Corruptf("invalid file size of %d bytes", size)
	}
	read := func(off, n int64) ([]byte, error) {
		b := make([]byte, n)
		_, err := r.ReadAt(b, off)
		return b, err
	}
	head, err := read(0, format.HeaderBytes)
	if err != nil {
		return nil, err
	}
	if err := format.CheckHeader(head); err != nil {
		return nil, err
	}
	tail, err := read(size-format.TrailerBytes, format.TrailerBytes)
	if err != nil {
		return nil, err
	}
	t, err := format.ReadTrailer(tail, uint64(size))
	if err != nil {
		return nil, err
	}
	if t.FooterLength > maxFooterBytes {
		return nil, segment.Corruptf("invalid footer size of %d bytes", t.FooterLength)
	}
	footer, err := read(int64(t.FooterOffset), int64(t.FooterLength))
	if err != nil {
		return nil, err
	}
	if format.CRC(footer) != t.FooterCRC {
		return nil, segment.Corruptf("footer checksum mismatch")
	}
	return format.ReadFooter(footer, t.FooterOffset)
}

// checkMetadata rejects a segment that does not match the table.
func checkMetadata(m *segment.Metadata, tab *pb.Table, name string) error {
	switch {
	case m.Name != name:
		return invalid("segment %s: the file contains segment %q instead", name, m.Name)
	case m.Table != tab.Name || m.TableID != tab.Id:
		return invalid("segment %s: the file belongs to table %q with id %d, not to %q with id %d", name, m.Table, m.TableID, tab.Name, tab.Id)
	case m.Streamed || m.Consuming:
		return invalid("segment %s: the file was built from a stream and cannot be used in a batch load", name)
	}
	def, err := api.DecodeTableAt(tab, m.SchemaVersion)
	if err != nil {
		return invalid("segment %s: %v", name, err)
	}
	for i := range m.Columns {
		if err := checkColumn(&m.Columns[i], def); err != nil {
			return invalid("segment %s: %v", name, err)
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
		if f.Name != col.Name || f.Type != col.Type {
			return fmt.Errorf("column %q has type %v, but table column %q has type %v", col.Name, col.Type, f.Name, f.Type)
		}
		return nil
	}
	return fmt.Errorf("the table has no column %q with id %d", col.Name, col.ID)
}
