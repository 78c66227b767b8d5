package server

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// dirIDFile holds a random ID that is assigned when the data directory is created. Copies of the
// directory share it.
const dirIDFile = "FOLDER"

// dirIdentity identifies the data directory and the process that uses it, so that controllers can
// detect two processes running on copies of one directory.
type dirIdentity struct{ name, process string }

// loadDirIdentity reads the data directory's ID, creating it if necessary.
func (s *Server) loadDirIdentity() error {
	path := filepath.Join(s.env.DataDir, dirIDFile)
	raw, err := vfs.ReadFile(s.env.FS, path)
	if errors.Is(err, fs.ErrNotExist) {
		raw = []byte(rand.Text() + "\n")
		err = vfs.WriteFile(s.env.FS, path, raw)
	}
	s.dir = dirIdentity{strings.TrimSpace(string(raw)), rand.Text()}
	return err
}

// withDirIdentity adds the directory's identity to a heartbeat.
func (s *Server) withDirIdentity(r *pb.HeartbeatRequest) *pb.HeartbeatRequest {
	r.Folder, r.Incarnation = s.dir.name, s.dir.process
	return r
}

// notifyIfFenced calls Config.Refused if the cluster has permanently rejected this process. It
// returns err.
func (s *Server) notifyIfFenced(err error) error {
	if errors.Is(err, api.ErrFenced) && s.cfg.Refused != nil {
		s.cfg.Refused(err)
	}
	return err
}
