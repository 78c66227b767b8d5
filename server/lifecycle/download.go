package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/server/peer"
)

// download fetches the committed file from the deep store or, failing that, from another server.
func (s *Service) download(ctx context.Context, t *clusterview.Table, seg *pb.Segment) error {
	err := s.fetchObject(ctx, t, seg)
	s.env.RecordDeepStoreResult(ctx, err)
	if err == nil || ctx.Err() != nil {
		return err
	}
	peer := s.fetchPeer(ctx, seg)
	if peer == nil {
		return nil
	}
	// Only the deep store's error is wrapped, because a peer's damaged copy does not make the file lost.
	return fmt.Errorf("could not fetch the segment from the deep store (%w) or from another server (%s)", err, peer.Error())
}

// fetchObject downloads a segment from the deep store and verifies its checksum.
func (s *Service) fetchObject(ctx context.Context, t *clusterview.Table, seg *pb.Segment) error {
	key := objectKey(t.Name, seg.Name, seg.Crc)
	if seg.Uri != "" {
		k, err := s.env.DeepStore.Key(seg.Uri)
		if err != nil {
			return err
		}
		key = k
	}
	r, err := s.getObject(ctx, seg, key)
	if err != nil {
		return err
	}
	defer r.Close()
	path := s.env.SegmentPath(seg.TableId, seg.Name)
	if err := s.env.FS.MkdirAll(filepath.Dir(path)); err != nil {
		return err
	}
	return s.store(path, r, seg)
}

// getObject opens a segment's deep-store object and meters a full read.
func (s *Service) getObject(ctx context.Context, seg *pb.Segment, key string) (io.ReadCloser, error) {
	r, err := s.env.DeepStore.Get(ctx, key)
	if t := s.env.View.State().Tables[seg.TableId]; t != nil && err == nil {
		s.env.Meter.Add(t.Def, &pb.UsageCounts{StoreReads: 1, StoreReadBytes: seg.Bytes})
	}
	return r, err
}

func (s *Service) store(path string, r io.Reader, seg *pb.Segment) error {
	tmp := path + ".fetch"
	f, err := s.env.FS.Create(tmp)
	if err != nil {
		return err
	}
	h := crc32c.New()
	_, err = io.Copy(io.MultiWriter(f, h), r)
	if err == nil && h.Sum32() != seg.Crc {
		err = segment.Corruptf("the copy has checksum %08x, expected %08x", h.Sum32(), seg.Crc)
	}
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		s.env.FS.Remove(tmp)
		return err
	}
	if err := s.env.FS.Rename(tmp, path); err != nil {
		return err
	}
	return s.env.FS.SyncDir(filepath.Dir(path))
}

// fetchPeer downloads a committed file from another server and verifies its checksum.
func (s *Service) fetchPeer(ctx context.Context, seg *pb.Segment) error {
	path := s.env.SegmentPath(seg.TableId, seg.Name)
	if err := s.env.FS.MkdirAll(filepath.Dir(path)); err != nil {
		return err
	}
	r := &pb.CopySegmentRequest{TableId: seg.TableId, Segment: seg.Name}
	return s.peers.CopyFromAny(ctx, r, s.peers.Candidates(s.env.View.State(), seg), func(r *peer.CopyReader) error {
		if _, err := r.Next(); err != nil {
			return err
		}
		return s.store(path, r, seg)
	})
}
