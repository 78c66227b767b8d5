package server

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/crypt"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
)

// With encryption at rest, all files are written through an encrypting file system
// (internal/crypt). A file's path determines its key.

// tableDirs maps the subdirectories whose entries start with a table ID to their encrypted file
// format.
var tableDirs = map[string]crypt.Form{"segments": crypt.Whole, "block-cache": crypt.Whole, "keys": crypt.Whole, "consuming": crypt.Growing}

// encryptionRule assigns table keys to table files and the cluster key to all others. The identity
// files stay in plaintext: they are never rewritten, so they would pin an old key.
func encryptionRule(dataDir string, view *clusterview.View) crypt.Rule {
	return func(name string) (crypt.Form, string) {
		rel, _ := filepath.Rel(dataDir, name) // on error, the file belongs to no table
		folder, rest, _ := strings.Cut(filepath.ToSlash(rel), "/")
		switch strings.TrimSuffix(folder, ".tmp") {
		case clusterFile, clusterSumFile, dirIDFile:
			return crypt.Clear, ""
		}
		form, ofTable := tableDirs[folder]
		if !ofTable {
			return crypt.Growing, ""
		}
		id, _ := strconv.ParseUint(rest[:len(rest)-len(strings.TrimLeft(rest, "0123456789"))], 10, 32) // no table has the id 0
		if t := view.State().Tables[uint32(id)]; t != nil && t.Def != nil {
			return form, t.Def.Config.Encryption.Key
		}
		return form, ""
	}
}

// checkEncryption returns an error unless this server and the cluster agree on whether files are
// encrypted.
func (s *Server) checkEncryption(st *clusterview.State) error {
	if encrypts, known := api.Encrypts(maps.Values(st.Instances)); known {
		return api.CheckEncrypts(encrypts, s.env.Instance.Id, s.cfg.Keys != nil)
	}
	return nil
}

// tableLocked reports whether a table is disabled because its encryption key is unavailable.
func tableLocked(t *clusterview.Table) bool { return t.Disabled().GetCode() == api.TableLocked }

func (s *sealedService) keyOf(t *clusterview.Table) string {
	return cmp.Or(t.Def.Config.Encryption.Key, s.cfg.Keys.ClusterKey())
}

// needsKeyCheck reports whether a segment's files have yet to be checked against the table's
// current key.
func (s *sealedService) needsKeyCheck(t *clusterview.Table, h *handle) bool {
	if s.cfg.Keys == nil || tableLocked(t) {
		return false
	}
	checked := h.encrypted.key.Load()
	return checked == nil || *checked != s.keyOf(t)
}

// reencrypt rewrites a segment's files with the table's key, unless they already use it.
func (s *sealedService) reencrypt(ctx context.Context, t *clusterview.Table, seg *pb.Segment, h *handle) error {
	release, err := acquireSlot(ctx, s.warmSlots)
	if err != nil {
		return err
	}
	defer release()
	path, key := s.env.segmentPath(seg.TableId, seg.Name), s.keyOf(t)
	derived, _ := crypt.Outdated(s.env.FS, s.cfg.Keys, s.derivedPath(seg.TableId, seg.Name)) // usually there is no derived file
	if derived {
		s.removeDerived(seg.TableId, seg.Name)
	}
	old, err := crypt.Outdated(s.env.FS, s.cfg.Keys, path)
	if old {
		err = s.rewriteFile(path, seg)
	}
	if errors.Is(err, vfs.ErrLocked) && seg.Status == pb.SegmentStatus_SEGMENT_DURABLE { // the object may have a later key
		err = s.download(ctx, t, seg)
	}
	if err == nil && (old || derived) {
		err = s.reopen(t, seg, h)
	}
	switch {
	case errors.Is(err, segment.ErrCorrupt):
		s.Quarantine(seg.Name, err)
	case err != nil && !errors.Is(err, fs.ErrNotExist): // the scrubber restores a missing file
		return stepFailed(stepLoad, err)
	}
	h.encrypted.key.Store(&key)
	return nil
}

// rewriteFile replaces a segment file with a fresh copy of the same plaintext.
func (s *sealedService) rewriteFile(path string, seg *pb.Segment) error {
	f, err := s.env.FS.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	return s.store(path, io.NewSectionReader(f, 0, size), seg)
}

// reopen serves a segment from a new mapping of its file. The last query that uses the old mapping
// releases it.
func (s *sealedService) reopen(t *clusterview.Table, seg *pb.Segment, h *handle) error {
	file, err := s.openLocal(seg)
	if err != nil {
		return err
	}
	file = s.preferDerived(t, seg, file)
	h.encrypted.opened.Store(file.Held())
	if !h.replaceFile(file) {
		file.Release()
	}
	h.invalidateLayout()
	return nil
}
