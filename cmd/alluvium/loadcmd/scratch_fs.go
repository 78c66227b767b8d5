package loadcmd

import "github.com/alluviumdb/alluvium/internal/vfs"

// scratchFS skips fsync. It holds segments that are deleted after their upload and never read after a
// crash, so they usually do not reach the disk at all.
type scratchFS struct{ vfs.FS }

func (s scratchFS) Create(name string) (vfs.File, error) {
	f, err := s.FS.Create(name)
	if err != nil {
		return nil, err
	}
	return scratchFile{f}, nil
}

func (scratchFS) SyncDir(string) error { return nil }

type scratchFile struct{ vfs.File }

func (scratchFile) Sync() error { return nil }
