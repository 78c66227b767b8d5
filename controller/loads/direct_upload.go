package loads

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// A client that can reach S3 uploads a segment file with a request that the controller has signed, so it
// needs no credentials for the bucket. The signature fixes the key, the size, the checksum and the
// server-side encryption. The controller then reads only the footer. Servers verify the checksum when
// they download the file.
//
// A request is recorded in its load before the client gets it. The file counts against storage quotas from
// then on, and DeleteLeftovers removes it if it is never staged.

// signedUploadGrace is how long after the end of a load its client may still upload a file: the 5 minutes
// for which a request is valid, and some for the transfer. The orphan task deletes a later file.
const signedUploadGrace = 15 * time.Minute

// PresignUpload returns the request that uploads a segment file of an open load to the deep store. url is
// "" if the file must be sent to Stage instead.
func (mgr *Manager) PresignUpload(ctx context.Context, tab *pb.Table, l *pb.Load, name string, size int64, crc uint32) (url string, _ http.Header, _ error) {
	def, err := mgr.checkUpload(tab, l, name, size, crc)
	if err != nil || len(def.Config.Indexing.Partition) > 0 { // partitionsOf needs the whole file
		return "", nil, err
	}
	e, key := def.Config.Encryption, objectKey(tab, l, name, crc)
	url, header, err := mgr.DeepStore.PresignPut(ctx, key, size, crc, objstore.Encrypted(e.SSE, e.KMSKey), objstore.EncryptedBy(e.Key))
	if errors.Is(err, errors.ErrUnsupported) {
		return "", nil, nil
	} else if err != nil {
		return "", nil, api.Errorf(http.StatusBadGateway, "could not sign the upload of segment %s: %v", name, err)
	}
	if mgr.Cluster.State().Segment(name).GetUri() == mgr.DeepStore.URI(key) {
		return url, header, nil // a retry: the file is staged, and the request cannot replace it
	}
	reserve := &pb.ReserveUpload{Load: l.Id, Upload: &pb.SignedUpload{Uri: mgr.DeepStore.URI(key), Bytes: uint64(size)}}
	_, err = mgr.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_ReserveUpload{ReserveUpload: reserve}})
	if errors.Is(err, api.ErrConflict) {
		return "", nil, nil // too many uploads, or the load has just ended, which Stage then reports
	} else if err != nil {
		return "", nil, err
	}
	return url, header, nil
}

// checkQuota checks that a table may grow by the file with the given key, which counts already if its
// upload has been signed.
func (mgr *Manager) checkQuota(tab *pb.Table, l *pb.Load, key string, size int64) error {
	for _, u := range mgr.Cluster.State().Load(l.Id).GetSignedUploads() {
		if u.Uri == mgr.DeepStore.URI(key) && int64(u.Bytes) == size {
			return mgr.Usage.CheckQuota(tab, 0)
		}
	}
	return mgr.Usage.CheckQuota(tab, size)
}

// StageUploaded is like Stage, for a file that the client has uploaded with the request from
// PresignUpload. It returns api.ErrNotFound if the deep store lacks the file in the form that the table
// needs now. The client can then fall back to Stage.
func (mgr *Manager) StageUploaded(ctx context.Context, tab *pb.Table, l *pb.Load, name string, crc uint32) (*pb.Segment, error) {
	if err := CheckSegmentName(name); err != nil {
		return nil, err
	}
	object := objectReader{ctx, mgr.DeepStore, objectKey(tab, l, name, crc)}
	uri := mgr.DeepStore.URI(object.key)
	if old := mgr.Cluster.State().Segment(name); old != nil && old.Load == l.Id && old.Uri == uri {
		return old, nil // a retry: the same file is already staged
	}
	info, err := mgr.DeepStore.Head(ctx, object.key)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, apierr.NotFound("segment %s has not been uploaded to %s", name, uri)
	} else if err != nil {
		return nil, object.failed(err)
	}
	def, err := mgr.checkUpload(tab, l, name, info.Bytes, crc)
	if err != nil {
		return nil, err
	}
	// A new version of the table may have another KMS key.
	sse := def.Config.Encryption.SSE
	if mgr.DeepStore.ClusterKey() != "" || sse != "" && (info.SSE != sse || tab.Version != l.TableVersion) {
		return nil, apierr.NotFound("segment %s has not been uploaded with the table's current encryption", name)
	}
	seg, err := mgr.describe(tab, l, name, object, info.Bytes, crc, nil)
	if err != nil {
		return nil, err
	}
	mgr.Usage.ChargeUpload(tab, info.Bytes)
	if seg.Uri = uri; sse != "" {
		seg.Encryption, seg.KmsKey = info.SSE, info.KMSKey
	}
	return mgr.proposeStaged(ctx, l, seg, object.key)
}

// checkUpload checks that a load accepts a segment file, and returns the table's definition.
func (mgr *Manager) checkUpload(tab *pb.Table, l *pb.Load, name string, size int64, crc uint32) (*schema.Table, error) {
	switch err := CheckSegmentName(name); {
	case err != nil:
		return nil, err
	case l.Status != pb.LoadStatus_LOAD_OPEN:
		return nil, apierr.Conflict("load %d is no longer open: %s", l.Id, cmp.Or(l.Reason, "it has been committed"))
	case size <= 0 || size > MaxSegmentBytes:
		return nil, apierr.Invalid("a segment must have 1 to %d bytes, not %d", int64(MaxSegmentBytes), size)
	}
	if err := mgr.checkQuota(tab, l, objectKey(tab, l, name, crc), size); err != nil {
		return nil, err
	}
	return clusterstate.DecodeTable(tab)
}

// objectReader reads ranges of a deep store object. Its errors are of type *api.Error.
type objectReader struct {
	ctx   context.Context
	store objstore.Store
	key   string
}

// ReadAt implements io.ReaderAt.
func (r objectReader) ReadAt(p []byte, off int64) (int, error) {
	if err := r.store.GetRange(r.ctx, r.key, off, p); err != nil {
		return 0, r.failed(err)
	}
	return len(p), nil
}

func (r objectReader) failed(err error) error {
	return api.Errorf(http.StatusBadGateway, "could not read %s from the deep store: %v", r.key, err)
}
