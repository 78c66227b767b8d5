// Package peer connects a server to other servers, and implements the CopySegment file transfer
// with which they copy segment files and journals and probe each other's replicas.
package peer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"sync"

	"google.golang.org/grpc"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/segment/journal"
	"github.com/alluviumdb/alluvium/server/instance"
)

// Pool is a pool of gRPC connections to other servers. It is safe for concurrent use.
type Pool struct {
	env     *instance.Env
	options []grpc.DialOption

	mu    sync.Mutex
	conns map[string]*grpc.ClientConn // cached connections, by server address
}

// NewPool returns a pool that connects on demand with the given options.
func NewPool(env *instance.Env, options []grpc.DialOption) *Pool {
	return &Pool{env: env, options: options}
}

// Client returns a client for the server at addr.
func (p *Pool) Client(addr string) (pb.ServerClient, error) {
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

// Close closes all connections.
func (p *Pool) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.conns {
		c.Close()
	}
	p.conns = nil
}

// ErrNoPeer is returned when there is no other server to request a segment from.
var ErrNoPeer = errors.New("no other server is available to provide the segment")

// Candidates lists the other servers that may have a copy of a segment: serving replicas first,
// then assigned replicas, then all remaining servers, because a former replica keeps a segment if
// it has the last copy. If the segment is in the deep store, the remaining servers are included
// only when there is no other replica.
func (p *Pool) Candidates(st *clusterview.State, seg *pb.Segment) (out []*pb.Instance) {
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

// CopyFromAny sends r to each server in turn until fetch succeeds on the response.
func (p *Pool) CopyFromAny(ctx context.Context, r *pb.CopySegmentRequest, servers []*pb.Instance, fetch func(*CopyReader) error) error {
	errs := []error{ErrNoPeer}
	r.ProtocolVersion = api.ProtocolVersion
	for _, in := range servers {
		err := p.CopyFrom(ctx, in, r, fetch)
		if err == nil {
			p.env.Log.Info("segment copied from another server", "segment", r.Segment, "server", in.Id, "rows", r.Rows, "taken", !r.Probe)
			return nil
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		errs = append(errs[:min(len(errs), 4)], fmt.Errorf("%s: %w", in.Id, api.Plain(api.FromStatus(err))))
	}
	if len(errs) > 1 {
		errs = errs[1:]
	}
	return errors.Join(errs...)
}

// CopyFrom sends r to one server and passes the response to fetch. The reader is valid only during
// that call.
func (p *Pool) CopyFrom(ctx context.Context, in *pb.Instance, r *pb.CopySegmentRequest, fetch func(*CopyReader) error) error {
	client, err := p.Client(in.GrpcAddr)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := client.CopySegment(ctx, r)
	if err != nil {
		return err
	}
	return fetch(&CopyReader{recv: stream.Recv})
}

// FetchJournal copies a consuming segment's journal into dir, replacing its contents. It tries each of
// servers in turn until accept approves of the copy. An empty journal is ErrFewerRows.
func (p *Pool) FetchJournal(ctx context.Context, seg *pb.Segment, servers []*pb.Instance, dir string, accept func() error) error {
	r := &pb.CopySegmentRequest{TableId: seg.TableId, Segment: seg.Name, Rows: true}
	return p.CopyFromAny(ctx, r, servers, func(r *CopyReader) error {
		if err := errors.Join(p.env.FS.RemoveAll(dir), p.env.FS.MkdirAll(dir)); err != nil {
			return err
		}
		for n := 0; ; n++ {
			name, err := r.Next()
			switch {
			case errors.Is(err, io.EOF) && n == 0:
				return ErrFewerRows
			case errors.Is(err, io.EOF):
				return errors.Join(p.env.FS.SyncDir(dir), accept())
			case err != nil:
				return err
			case !journal.IsFile(name):
				return fmt.Errorf("could not copy the segment: received unexpected file name %q", name)
			}
			if err := p.writeJournalFile(filepath.Join(dir, name), r); err != nil {
				return err
			}
		}
	})
}

// writeJournalFile writes and syncs one file. Corruption is detected when the journal is opened.
func (p *Pool) writeJournalFile(path string, r io.Reader) error {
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

// SendFile sends the local file at path in chunks, under the given name. It returns api.ErrNotFound
// if the file cannot be opened.
func (p *Pool) SendFile(path, name string, send func(*pb.CopySegmentChunk) error) error {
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
