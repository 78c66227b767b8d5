package server

import (
	"crypto/rand"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/server/instance"
)

// dirIDFile holds a random ID that is assigned when the data directory is created. Copies of the
// directory share it.
const dirIDFile = "DATA_DIR_ID"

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
	r.DataDirId, r.Incarnation = s.dir.name, s.dir.process
	return r
}

// notifyIfFenced calls Config.OnRejected if the cluster has permanently rejected this process. It
// returns err.
func (s *Server) notifyIfFenced(err error) error {
	if errors.Is(err, api.ErrFenced) && s.cfg.OnRejected != nil {
		s.cfg.OnRejected(err)
	}
	return err
}

// clusterFile holds the ID of the cluster that owns the data directory; without it the directory is
// unowned. clusterSumFile holds a checksummed copy, because a corrupt ID would make all local data
// unavailable.
const (
	clusterFile    = "CLUSTER"
	clusterSumFile = "CLUSTER.sum"
)

// refillFile is an empty marker file that records that the server started without data
// (Env.EmptyAtStart). It survives restarts until one startup has finished. From then on, each
// consumer's journal records whether that consumer still has to catch up.
const refillFile = "REFILL"

// removeRefillFile deletes the marker that says the server started without data. Errors are
// ignored. If the marker remains, the only effect is that after the next start, empty partitions
// are not served until their consumers reach the end of the stream.
func (s *Server) removeRefillFile() {
	if s.env.EmptyAtStart && s.env.FS.Remove(filepath.Join(s.env.DataDir, refillFile)) == nil {
		_ = s.env.FS.SyncDir(s.env.DataDir)
	}
}

// withSum returns the content of clusterSumFile.
func withSum(cluster string) string {
	return fmt.Sprintf("%s %08x\n", cluster, crc32.ChecksumIEEE([]byte(cluster)))
}

// bindCluster reads the ID of the cluster that owns the data directory, and makes the server reject
// state from any other cluster. Another cluster would not list the local segments, so the server
// would delete them.
func (s *Server) bindCluster() error {
	raw, err := vfs.ReadFile(s.env.FS, filepath.Join(s.env.DataDir, clusterFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		s.env.EmptyAtStart = true
		return nil
	case err != nil:
		return fmt.Errorf("could not access the data directory: %w", err)
	}
	_, err = s.env.FS.Stat(filepath.Join(s.env.DataDir, refillFile))
	s.env.EmptyAtStart = err == nil
	s.clusterID = strings.TrimSpace(string(raw))
	sum, err := vfs.ReadFile(s.env.FS, filepath.Join(s.env.DataDir, clusterSumFile))
	if noted, _, _ := strings.Cut(string(sum), " "); err == nil && string(sum) == withSum(noted) {
		s.clusterID = noted
	}
	if string(raw) != s.clusterID+"\n" || string(sum) != withSum(s.clusterID) {
		if err := s.writeCluster(s.clusterID); err != nil {
			return fmt.Errorf("could not access the data directory: %w", err)
		}
	}
	s.env.View.Expect(s.clusterID)
	return nil
}

func (s *Server) writeCluster(id string) error {
	if err := vfs.WriteFile(s.env.FS, filepath.Join(s.env.DataDir, clusterSumFile), []byte(withSum(id))); err != nil {
		return err
	}
	return vfs.WriteFile(s.env.FS, filepath.Join(s.env.DataDir, clusterFile), []byte(id+"\n"))
}

// persistClusterID stores the cluster ID on first contact, and again when a recovered cluster
// replaces the old one.
func (s *Server) persistClusterID(list instance.Worklist) error {
	st := list.State
	if s.clusterID == st.ClusterID || st.ClusterID == "" {
		return nil
	}
	if s.clusterID != "" {
		if err := s.rollBack(st); err != nil {
			return fmt.Errorf("could not roll back local data to match the recovered cluster: %w", err)
		}
	} else if _, consuming := s.pendingAtStartup(list); consuming > 0 {
		if err := vfs.WriteFile(s.env.FS, filepath.Join(s.env.DataDir, refillFile), nil); err != nil {
			return err
		}
	}
	if err := s.writeCluster(st.ClusterID); err != nil {
		return err
	}
	s.clusterID = st.ClusterID
	return nil
}
