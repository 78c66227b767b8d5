package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/segment/journal"
)

// peers is a pool of gRPC connections to other servers. It is safe for concurrent use.
type peers struct {
	env     *serverEnv
	options []grpc.DialOption

	mu    sync.Mutex
	conns map[string]*grpc.ClientConn // by address
}

// newPeers returns a pool that connects on demand with the given options.
func newPeers(env *serverEnv, options []grpc.DialOption) *peers {
	return &peers{env: env, options: options}
}

// client returns a client for the server at addr.
func (p *peers) client(addr string) (pb.ServerClient, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.conns[addr]
	if c == nil {
		var err error
		if c, err = grpc.NewClient("passthrough:///"+addr, p.options...); err != nil {
			return nil, err
		}
		if p.conns == nil {
			p.conns = map[string]*grpc.ClientConn{}
		}
		p.conns[addr] = c
	}
	return pb.NewServerClient(c), nil
}

func (p *peers) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.conns {
		c.Close()
	}
	p.conns = nil
}

// errNoPeer is returned when there is no other server to request a segment from.
var errNoPeer = errors.New("no other server is available to provide the segment")

// candidates lists the servers that may have a copy of a segment: serving replicas, assigned
// replicas, and then all others, because a former replica retains the last copy. For a durable
// segment, other servers are listed only if no replica is.
func (p *peers) candidates(st *clusterview.State, seg *pb.Segment) (out []*pb.Instance) {
	add := func(id string) {
		in := st.Instances[id]
		if in != nil && in.Role == pb.Role_ROLE_SERVER && in.GrpcAddr != "" && id != p.env.Instance.Id && !slices.Contains(out, in) {
			out = append(out, in)
		}
	}
	for _, id := range slices.Concat(seg.Serving, seg.Replicas) {
		add(id)
	}
	if seg.Status == pb.SegmentStatus_SEGMENT_DURABLE && len(out) > 0 {
		return out
	}
	for id := range st.Instances {
		add(id)
	}
	return out
}

// copyFromAny sends r to each server in turn until fetch succeeds on the response.
func (p *peers) copyFromAny(ctx context.Context, r *pb.CopySegmentRequest, servers []*pb.Instance, fetch func(*copyReader) error) error {
	errs := []error{errNoPeer}
	r.ProtocolVersion = api.ProtocolVersion
	for _, in := range servers {
		err := p.fromPeer(ctx, in, r, fetch)
		if err == nil {
			p.env.log.Info("segment copied from another server", "segment", r.Segment, "server", in.Id, "rows", r.Rows, "taken", !r.Probe)
			return nil
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		errs = append(errs[:min(len(errs), 4)], fmt.Errorf("%s: %w", in.Id, api.Plain(err)))
	}
	if len(errs) > 1 {
		errs = errs[1:]
	}
	return errors.Join(errs...)
}

func (p *peers) fromPeer(ctx context.Context, in *pb.Instance, r *pb.CopySegmentRequest, fetch func(*copyReader) error) error {
	client, err := p.client(in.GrpcAddr)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := client.CopySegment(ctx, r)
	if err != nil {
		return err
	}
	return fetch(&copyReader{recv: stream.Recv})
}

// fetchPeer downloads a committed file from another server and verifies its checksum.
func (s *sealedService) fetchPeer(ctx context.Context, seg *pb.Segment) error {
	path := s.env.segmentPath(seg.TableId, seg.Name)
	if err := s.env.FS.MkdirAll(filepath.Dir(path)); err != nil {
		return err
	}
	r := &pb.CopySegmentRequest{TableId: seg.TableId, Segment: seg.Name}
	return s.peers.copyFromAny(ctx, r, s.peers.candidates(s.env.view.State(), seg), func(r *copyReader) error {
		if _, err := r.next(); err != nil {
			return err
		}
		return s.store(path, r, seg)
	})
}

// ensureOtherCopy makes sure that a segment that is neither assigned here nor durable has a copy
// elsewhere. It probes the other replicas, because the cluster state may be stale, and falls back
// to an upload.
func (s *sealedService) ensureOtherCopy(ctx context.Context, t *clusterview.Table, seg *pb.Segment, h *handle) error {
	var servers []*pb.Instance
	for _, id := range seg.Serving {
		in := s.env.view.State().Instances[id]
		if in != nil && in.GrpcAddr == "" { // cannot be probed, so trust the state
			h.handedOver.Store(true)
			return nil
		}
		if in != nil {
			servers = append(servers, in)
		}
	}
	rows, _ := h.consumingRows()
	r := &pb.CopySegmentRequest{TableId: seg.TableId, Segment: seg.Name, Probe: true}
	ask := func() error {
		return s.peers.copyFromAny(ctx, r, servers, func(r *copyReader) error { return r.requireRows(rows) })
	}
	err := ask()
	if errors.Is(err, errFewerRows) && sleep(ctx, replicaLag) {
		err = ask()
	}
	if err == nil {
		h.handedOver.Store(true)
		return nil
	}
	if seg.Status == pb.SegmentStatus_SEGMENT_COMMITTED && h.hasFile() {
		return s.upload(ctx, t, seg)
	}
	return stepFailed(stepLeave, err)
}

// rowsFile names the part of a probe response that holds a consuming replica's row count. Sealed
// replicas and older releases omit it.
const rowsFile = "rows"

// replicaLag is how far a healthy replica may be behind another.
const replicaLag = 500 * time.Millisecond

var errFewerRows = errors.New("its copy has fewer rows")

// requireRows reads a probe response and returns errFewerRows if the replica is consuming and has
// fewer than rows. Serving status does not prove this, because a server may have lost its disk.
func (r *copyReader) requireRows(rows uint32) error {
	name, err := r.next()
	if err != nil {
		return err
	}
	for name != rowsFile {
		if name, err = r.next(); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
	}
	var there uint32
	if _, err := fmt.Fscan(r, &there); err != nil {
		return err
	}
	if there < rows {
		return fmt.Errorf("%w (%d instead of %d)", errFewerRows, there, rows)
	}
	return nil
}

// copyReader reads the sequence of files in a CopySegment response.
type copyReader struct {
	recv  func() (*pb.CopySegmentChunk, error)
	data  []byte
	ahead *pb.CopySegmentChunk // first chunk of the next file
}

// next advances to the next file and returns its name, or io.EOF after the last.
func (r *copyReader) next() (string, error) {
	for r.ahead == nil {
		if _, err := io.Copy(io.Discard, r); err != nil {
			return "", err
		}
		if r.ahead == nil {
			return "", io.EOF
		}
	}
	name := r.ahead.File
	r.data, r.ahead = r.ahead.Data, nil
	return name, nil
}

// Read implements io.Reader for the current file.
func (r *copyReader) Read(p []byte) (int, error) {
	for len(r.data) == 0 {
		if r.ahead != nil {
			return 0, io.EOF
		}
		c, err := r.recv()
		if err != nil {
			return 0, err // io.EOF after the last file
		}
		if c.File != "" {
			r.ahead = c
			return 0, io.EOF
		}
		r.data = c.Data
	}
	n := copy(p, r.data)
	r.data = r.data[n:]
	return n, nil
}

// journalCopyInterval is the minimum time between attempts to copy a segment's journal.
const journalCopyInterval = time.Minute

// copyJournalFromPeer replaces the journal with another replica's when the next records are
// unavailable. If it returns true, the consumer must exit, and the reconcile loop starts a new one
// from the copied journal.
func (c *consumer) copyJournalFromPeer(ctx context.Context) bool {
	s := c.svc
	last, asked := s.copied.Load(c.name())
	if asked && time.Since(last.(time.Time)) < journalCopyInterval {
		return false
	}
	s.copied.Store(c.name(), time.Now())
	dir := s.env.journalDir(c.seg.TableId, c.seg.Name)
	tmp := dir + ".peer"
	err := s.peers.fetchJournal(ctx, c.seg, tmp)
	if err != nil && !errors.Is(err, errNoPeer) && sleep(ctx, replicaLag) { // a journal file can be replaced during the transfer
		err = s.peers.fetchJournal(ctx, c.seg, tmp)
	}
	if err == nil {
		err = c.checkJournalAhead(tmp)
	}
	if err == nil {
		err = c.journal.file.Remove()
	}
	if err == nil {
		err = s.env.FS.Rename(tmp, dir)
	}
	if err != nil {
		s.env.log.Warn("could not fetch expired stream rows from another replica", "table", c.table.Name, "segment", c.seg.Name, "err", err)
		s.env.FS.RemoveAll(tmp)
		return false
	}
	c.live.Seal()
	if c.watermark != nil { // queries may have seen more than the copied rows
		c.rt.watermarks.put(c.seg.Partition, c.watermark)
		c.watermark = nil
	}
	s.segments.remove(c.name())
	return true
}

// checkJournalAhead returns an error unless the journal in dir is ahead of this consumer.
func (c *consumer) checkJournalAhead(dir string) error {
	t := c.env.view.State().Tables[c.seg.TableId]
	if t == nil {
		return errNoTable
	}
	_, cfg, _, err := segmentConfig(t, c.seg)
	if err != nil {
		return err
	}
	j, live, _, err := journal.Open(c.env.FS, dir, cfg, "")
	if err != nil {
		return err
	}
	j.Close()
	if at := live.Snapshot().Position(); ingest.Offset(at.NextOffset) <= c.next {
		return fmt.Errorf("the other server's copy (%d rows) is not ahead of the local copy (%d rows)", at.Rows, c.live.Rows())
	}
	return nil
}

// fetchJournal copies a consuming segment's journal from another server into dir, replacing its
// contents.
func (p *peers) fetchJournal(ctx context.Context, seg *pb.Segment, dir string) error {
	r := &pb.CopySegmentRequest{TableId: seg.TableId, Segment: seg.Name, Rows: true}
	return p.copyFromAny(ctx, r, p.candidates(p.env.view.State(), seg), func(r *copyReader) error {
		if err := errors.Join(p.env.FS.RemoveAll(dir), p.env.FS.MkdirAll(dir)); err != nil {
			return err
		}
		for n := 0; ; n++ {
			name, err := r.next()
			switch {
			case errors.Is(err, io.EOF) && n == 0:
				return errors.New("it has no rows")
			case errors.Is(err, io.EOF):
				return p.env.FS.SyncDir(dir)
			case err != nil:
				return err
			case !journal.IsFile(name):
				return fmt.Errorf("received unexpected file name %q", name)
			}
			if err := p.writeJournalFile(filepath.Join(dir, name), r); err != nil {
				return err
			}
		}
	})
}

// writeJournalFile writes and syncs one file. Corruption is detected when the journal is opened.
func (p *peers) writeJournalFile(path string, r io.Reader) error {
	f, err := p.env.FS.Create(path)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, r)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// chunkBytes is the size of the messages in which files are sent.
const chunkBytes = 256 << 10

// sendCopy sends the copy of a segment to another server.
func (s *Server) sendCopy(ctx context.Context, r *pb.CopySegmentRequest, send func(*pb.CopySegmentChunk) error) error {
	if r.Feeds && s.consumers.feedUnreachable(r.TableId) {
		return api.Errorf(http.StatusServiceUnavailable, "this server cannot read the stream")
	}
	seg := s.env.view.State().Segment(r.TableId, r.Segment)
	if seg == nil {
		return api.Errorf(http.StatusNotFound, "segment %s is not known to this server", r.Segment)
	}
	if r.Probe {
		return s.respondToProbe(seg, send)
	}
	release, err := acquireSlot(ctx, s.peerSlots)
	if err != nil {
		return err
	}
	defer release()
	if !r.Rows {
		return s.peers.sendFile(s.env.segmentPath(seg.TableId, seg.Name), "file", send)
	}
	if c := s.consumers.consumer(seg.Name); c != nil {
		if err := c.flushJournal(); err != nil {
			return err
		}
	}
	dir := s.env.journalDir(seg.TableId, seg.Name)
	names, err := s.env.FS.List(dir)
	if err != nil {
		return api.Errorf(http.StatusNotFound, "segment %s has no journaled rows on this server: %v", seg.Name, err)
	}
	slices.SortFunc(names, func(a, b string) int { return strings.Compare(b, a) }) // newest first, before it is replaced
	for _, name := range names {
		if !journal.IsFile(name) {
			continue
		}
		if err := s.peers.sendFile(filepath.Join(dir, name), name, send); err != nil {
			return err
		}
	}
	return nil
}

// respondToProbe confirms that this server can serve a segment. It sends the table's hot columns
// and, for a consuming segment, the row count.
func (s *Server) respondToProbe(seg *pb.Segment, send func(*pb.CopySegmentChunk) error) error {
	h := s.segments.get(seg.Name)
	if can, _ := s.canServe(seg); !can || h == nil {
		return api.Errorf(http.StatusNotFound, "segment %s is not served by this server", seg.Name)
	}
	raw, err := json.Marshal(s.sealed.hot.of(seg.TableId))
	if err == nil {
		err = send(&pb.CopySegmentChunk{File: hotFile, Data: raw})
	}
	if rows, ok := h.consumingRows(); ok && err == nil {
		err = send(&pb.CopySegmentChunk{File: rowsFile, Data: fmt.Append(nil, rows)})
	}
	return err
}

func (p *peers) sendFile(path, name string, send func(*pb.CopySegmentChunk) error) error {
	f, err := p.env.FS.Open(path)
	if err != nil {
		return api.Errorf(http.StatusNotFound, "could not open the segment file on this server: %v", err)
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	r := io.NewSectionReader(f, 0, size)
	for {
		buf := make([]byte, chunkBytes)
		n, err := io.ReadFull(r, buf)
		if n > 0 || name != "" {
			if err := send(&pb.CopySegmentChunk{File: name, Data: buf[:n]}); err != nil {
				return err
			}
			name = ""
		}
		switch {
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			return nil
		case err != nil:
			return err
		}
	}
}
