package loads

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/access"
	"github.com/alluviumdb/alluvium/segment/format"
)

// Pinot's tools push a segment as an archive or a URI. Its rows are rebuilt into one Alluvium
// segment with the same name. Pushing an existing name replaces that segment. Because the old
// segment is retained for snapshot reads, the new one is called name~2, and so on.
//
// Each push records a hash of the original name in pb.Load.Files, as if it were the path of an
// input file. The next push uses that hash to find the segment to replace.

// Push holds the options and warnings of a segment upload.
type Push struct {
	Table string // name of the target table; "" takes it from the segment's metadata
	// AllowRefresh permits replacing a segment with the same name, and RefreshOnly requires it.
	AllowRefresh, RefreshOnly bool
	Warnings                  []string
}

// checkRefresh enforces the refresh options, given whether the segment exists.
func (p *Push) checkRefresh(name string, there bool) error {
	switch {
	case there && !p.AllowRefresh:
		return apierr.Conflict("segment %s already exists and allowRefresh is false", name)
	case !there && p.RefreshOnly:
		return api.Errorf(http.StatusGone, "cannot refresh segment %s: it does not exist", name)
	}
	return nil
}

// PushFromURI loads a segment from a URI. It requires an administrator, because the controller uses
// its own credentials.
func (mgr *Manager) PushFromURI(ctx context.Context, p *Push, uri string) (*pb.Table, string, error) {
	if err := mgr.Authz.Require(ctx, access.Administer); err != nil {
		return nil, "", err
	}
	switch {
	case uri == "":
		return nil, "", apierr.Invalid("header DOWNLOAD_URI is missing")
	case mgr.OpenFile == nil:
		return nil, "", api.Errorf(http.StatusUnprocessableEntity, "segment download from a URI is not configured on this controller: upload the file instead")
	}
	file, err := mgr.OpenFile(ctx, uri)
	if err != nil {
		return nil, "", apierr.Invalid("could not download segment: %s", apierr.OneLine(err))
	}
	defer file.Close()
	return mgr.PushSegment(ctx, p, http.MaxBytesReader(nil, file, MaxSegmentBytes))
}

// PushSegment loads a Pinot or Alluvium segment, and returns its table and original name.
func (mgr *Manager) PushSegment(ctx context.Context, p *Push, body io.Reader) (*pb.Table, string, error) {
	f, done, err := mgr.Receive(ctx, body)
	if err != nil {
		return nil, "", err
	}
	defer done()
	var begin [4]byte
	n, _ := f.file.ReadAt(begin[:], 0) // a short file is rejected later
	switch magic := string(begin[:n]); {
	case n == 0:
		return nil, "", apierr.Invalid("the segment file is empty")
	case strings.HasPrefix(magic, "\x1f\x8b"):
		return mgr.pushPinotArchive(ctx, p, f)
	case magic == "\x28\xb5\x2f\xfd" || magic == "\x04\x22\x4d\x18" || magic == "PK\x03\x04":
		return nil, "", api.Errorf(http.StatusUnsupportedMediaType, "Zstandard, LZ4 and ZIP archives are not supported: send a tar.gz file")
	}
	return mgr.pushNative(ctx, p, f)
}

// pushTarget returns the table that a pushed segment belongs to. It first catches up with the
// leader, because another controller may have handled startReplaceSegments or the previous push.
func (mgr *Manager) pushTarget(ctx context.Context, p *Push, table, name string) (*pb.Table, error) {
	if err := CheckSegmentName(name); err != nil {
		return nil, err
	}
	if err := mgr.Cluster.CatchUp(ctx); err != nil {
		return nil, err
	}
	return lookup.OfflineTable(mgr.Cluster.State(), cmp.Or(p.Table, table))
}

// pushPinotArchive converts and loads a Pinot segment.
func (mgr *Manager) pushPinotArchive(ctx context.Context, p *Push, f *Upload) (tab *pb.Table, name string, err error) {
	if mgr.BuildFile == nil {
		return nil, "", api.Errorf(http.StatusUnprocessableEntity,
			"Pinot segment conversion is not configured on this controller: load the segment with the alluvium ingest command")
	}
	meta, err := ExtractFile(io.NewSectionReader(f.file, 0, f.Size), "metadata.properties")
	if err != nil {
		return nil, "", err
	}
	name = Property(meta, "segment.name")
	if strings.Contains(name, "~") {
		return nil, "", apierr.Invalid(`segment name %q contains "~", which is reserved for refreshed segments`, name)
	}
	table, _ := schema.SplitTableName(Property(meta, "segment.table.name")) // a REALTIME segment may be loaded into an OFFLINE table
	if tab, err = mgr.pushTarget(ctx, p, table, name); err != nil {
		return nil, "", err
	}
	// Omit the modification time so that the output is deterministic.
	load := &FileLoad{Name: name, Files: []BatchFile{{Path: f.Path, Format: "pinot", Bytes: f.Size}}}
	var unused []string
	// If startReplaceSegments announced this segment, only stage it. endReplaceSegments commits it.
	if l := mgr.Cluster.State().AnnouncedBy(tab.Id, name); l != nil && !IsPush(l) {
		_, unused, err = mgr.stageBuilt(ctx, tab, l, load)
	} else {
		unused, err = mgr.loadPushed(ctx, p, tab, load, xxhash.Sum64String(fmt.Sprint(name, f.Size, f.CRC)))
	}
	p.Warnings = append(p.Warnings, unused...)
	return tab, name, err
}

// loadPushed replaces the segment previously pushed under the same name, unless the content is
// identical.
func (mgr *Manager) loadPushed(ctx context.Context, p *Push, tab *pb.Table, load *FileLoad, content uint64) (unused []string, err error) {
	name, place := load.Name, PushLocation(load.Name)
	if err := mgr.abortPushes(ctx, tab, place); err != nil {
		return nil, err
	}
	st := mgr.Cluster.State()
	old, mixed := pushedAs(st, tab, name)
	if err := p.checkRefresh(name, len(old) > 0); err != nil {
		return nil, err
	}
	begin := &pb.BeginLoad{TableId: tab.Id, Key: "push-" + proposer.NewKey(), Mode: pb.LoadMode_LOAD_REPLACE_SEGMENTS, Files: []uint64{place, content}}
	switch {
	case len(old) > 0 && st.LoadedFiles(tab.Id, begin.Files)[0].State == state.FileLoaded:
		return nil, nil
	case mixed:
		return nil, apierr.Conflict("cannot replace segment %s: it has been merged with other segments", name)
	}
	for _, seg := range old {
		begin.Replaces = append(begin.Replaces, seg.Name)
	}
	// Reserve the new segment's name. Two concurrent pushes choose the same name, so the second
	// push is rejected.
	load.Name = freeName(st, name)
	begin.Announced = []string{load.Name}
	l, err := mgr.Begin(ctx, begin)
	if err != nil {
		return nil, err
	}
	if _, _, unused, err = mgr.BuildAndCommit(ctx, tab, l, load); err != nil {
		mgr.Abort(proposer.ForCleanup(ctx), &pb.AbortLoad{Load: l.Id, Reason: err.Error()}) // no effect if the load has already ended
	}
	return unused, err
}

// abortPushes aborts unfinished pushes of the same segment name, such as those left by a crashed
// controller, so that the latest push wins. place is the name's PushLocation.
func (mgr *Manager) abortPushes(ctx context.Context, tab *pb.Table, place uint64) error {
	for l := range mgr.Cluster.State().TableLoads(tab.Id) {
		if l.Status != pb.LoadStatus_LOAD_OPEN || !IsPush(l) || l.Files[0] != place {
			continue
		}
		if _, err := mgr.Abort(ctx, &pb.AbortLoad{Load: l.Id, Reason: "the segment was pushed again"}); err != nil {
			return err
		}
	}
	return nil
}

// IsPush reports whether l was started by pushing a single segment, rather than by
// startReplaceSegments.
func IsPush(l *pb.Load) bool {
	return l.Mode == pb.LoadMode_LOAD_REPLACE_SEGMENTS && len(l.Files) == 2
}

// PushLocation hashes a segment name. A push stores the hash in pb.Load.Files, where other loads
// store the hash of an input file's location.
func PushLocation(name string) uint64 { return xxhash.Sum64String("pinot:" + name) }

// pushedAs returns the visible segments that hold the rows pushed under name. mixed is true if they
// also hold other rows.
func pushedAs(st *state.State, tab *pb.Table, name string) (list []*pb.Segment, mixed bool) {
	if seg := st.Segment(name); seg != nil && seg.TableId == tab.Id && clusterstate.Visible(seg) {
		return []*pb.Segment{seg}, false
	}
	return st.SegmentsOfFile(tab.Id, PushLocation(name))
}

// FindSegment returns a segment by its pushed or actual name, or nil.
func FindSegment(st *state.State, tab *pb.Table, name string) *pb.Segment {
	if list, mixed := pushedAs(st, tab, name); len(list) == 1 && !mixed {
		return list[0]
	}
	if seg := st.Segment(name); seg != nil && seg.TableId == tab.Id {
		return seg
	}
	return nil
}

// freeName returns the first of name, name~2, name~3, … that is neither in use nor pending
// deletion.
func freeName(st *state.State, name string) string {
	deleted := map[string]bool{}
	for seg := range st.Deleted() {
		deleted[seg.Name] = true
	}
	free := name
	for n := 2; st.Segment(free) != nil || deleted[free]; n++ {
		free = fmt.Sprintf("%s~%d", name, n)
	}
	return free
}

// ExtractFile returns the contents of the first file in a tar.gz archive that has the given base
// name.
func ExtractFile(r io.Reader, name string) ([]byte, error) {
	const maxUnpackedBytes, maxFileBytes = 64 << 30, 64 << 20
	z, err := gzip.NewReader(r)
	if err != nil {
		return nil, apierr.Invalid("the file is not a tar.gz archive: %v", err)
	}
	for files := tar.NewReader(io.LimitReader(z, maxUnpackedBytes)); ; {
		h, err := files.Next()
		switch {
		case errors.Is(err, io.EOF):
			return nil, apierr.Invalid("not a Pinot segment archive: file %s is missing", name)
		case err != nil:
			return nil, apierr.Invalid("could not read archive: %v", err)
		case path.Base(h.Name) != name:
			continue
		case h.Size > maxFileBytes:
			return nil, apierr.Invalid("file %s in the archive exceeds the limit of %d bytes", name, maxFileBytes)
		}
		b, err := io.ReadAll(files)
		if err != nil {
			return nil, apierr.Invalid("could not read archive: %v", err)
		}
		return b, nil
	}
}

// Property returns the value of a line "key = value", "" if there is none.
func Property(text []byte, key string) string {
	for line := range bytes.Lines(text) {
		if k, v, ok := bytes.Cut(line, []byte("=")); ok && string(bytes.TrimSpace(k)) == key {
			return string(bytes.TrimSpace(v))
		}
	}
	return ""
}

// pushNative loads one Alluvium segment. The load key derives from the content, so a retry is
// idempotent.
func (mgr *Manager) pushNative(ctx context.Context, p *Push, f *Upload) (tab *pb.Table, name string, err error) {
	footer, err := format.LoadFooter(f.file, f.Size)
	if err != nil {
		return nil, "", apierr.Invalid("the file is neither an Alluvium segment nor a Pinot segment archive: %v", err)
	}
	name = footer.Meta.Name
	if tab, err = mgr.pushTarget(ctx, p, footer.Meta.Table, name); err != nil {
		return nil, "", err
	}
	st, key := mgr.Cluster.State(), fmt.Sprintf("upload-%s-%08x", name, f.CRC)
	var merged *pb.Segment
	if st.AnnouncedBy(tab.Id, name) == nil { // otherwise startReplaceSegments has said what the segment replaces
		merged = st.MergedInto(tab.Id, name)
	}
	old := st.Segment(name)
	there := old != nil && old.TableId == tab.Id && clusterstate.Visible(old)
	// The push is a no-op if the table already has a segment with this name and checksum.
	if err := p.checkRefresh(name, there || merged != nil); err != nil || there && old.Crc == f.CRC {
		return tab, name, err
	}
	if merged != nil {
		for l := range st.TableLoads(tab.Id) {
			if l.Key == key && l.Status == pb.LoadStatus_LOAD_COMMITTED && !l.Superseded {
				return tab, name, nil // a retry
			}
		}
		return nil, "", apierr.Conflict("cannot replace segment %s: it has been merged or compacted into segment %s", name, merged.Name)
	}
	if err := mgr.clearName(ctx, tab, name); err != nil {
		return nil, "", err
	}
	// If startReplaceSegments announced this segment, only stage it. endReplaceSegments commits it.
	if l := mgr.Cluster.State().AnnouncedBy(tab.Id, name); l != nil {
		_, err = mgr.stageFile(ctx, tab, l, name, f)
		return tab, name, err
	}
	l, err := mgr.Begin(ctx, &pb.BeginLoad{TableId: tab.Id, Key: key, Mode: pb.LoadMode_LOAD_APPEND})
	if err != nil || l.Status == pb.LoadStatus_LOAD_COMMITTED {
		return tab, name, err
	}
	if _, err := mgr.stageFile(ctx, tab, l, name, f); err != nil {
		mgr.Abort(proposer.ForCleanup(ctx), &pb.AbortLoad{Load: l.Id, Reason: err.Error()}) // if the abort fails, the load expires later
		return nil, "", err
	}
	if l, err = mgr.refresh(l); err == nil {
		_, err = mgr.Commit(ctx, l, l.Segments, DefaultCommitWait)
	}
	return tab, name, err
}

// clearName frees a segment name for reuse by deleting the retired segment (one retained only for
// snapshot reads) that still has it.
func (mgr *Manager) clearName(ctx context.Context, tab *pb.Table, name string) error {
	old := mgr.Cluster.State().Segment(name)
	if old == nil || old.TableId != tab.Id || old.RetiredMicros == 0 {
		return nil
	}
	_, err := mgr.Cluster.Propose(ctx, &pb.Command{Key: proposer.NewKey(), Body: &pb.Command_DeleteSegments{DeleteSegments: &pb.DeleteSegments{
		TableId: tab.Id, Segments: []string{name}, Reason: clusterstate.ReasonRetired,
	}}})
	return err
}
