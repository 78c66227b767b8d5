package file

import (
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// hashedBytes is the largest size for which a local file is fingerprinted by content, so that a
// changed modification time alone does not cause it to be loaded again. Larger files use the
// modification time.
const hashedBytes = 16 << 20

// Fingerprints returns a hash of the file's location and a hash of its location and version. Tables
// use them to recognize files that are already loaded.
func (in Input) Fingerprints() (marks [2]uint64, err error) {
	place, version := in.Path, in.Version
	if !strings.Contains(place, "://") {
		if place, err = filepath.Abs(place); err != nil {
			return marks, err
		}
		if in.Bytes <= hashedBytes && (in.Format != Pinot || !isDir(in.Path)) {
			if version, err = contentHash(in.Path); err != nil {
				return marks, err
			}
		}
	}
	return [2]uint64{xxhash.Sum64String(place), xxhash.Sum64String(fmt.Sprintf("%q %d %q", place, in.Bytes, version))}, nil
}

func contentHash(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	h := xxhash.New()
	if _, err := io.Copy(h, f); err != nil {
		return "", err
	}
	return hex.EncodeToString(h.Sum(nil)), nil
}
