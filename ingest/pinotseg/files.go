package pinotseg

import (
	"archive/tar"
	"errors"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"
)

// IsDir reports whether dir is a segment directory.
func IsDir(dir string) bool {
	for _, name := range []string{"v3/" + metadataFile, metadataFile} {
		if st, err := os.Stat(filepath.Join(dir, name)); err == nil && st.Mode().IsRegular() {
			return true
		}
	}
	return false
}

// splitPath splits a file path into its segment-relative name and the segment directory. The name
// is "" if the reader does not need the file.
func splitPath(p string) (name, folder string) {
	dir, base := path.Split(path.Clean("/" + p))
	if folder, ok := strings.CutSuffix(dir, "/v3/"); ok {
		if name = "v3/" + base; name == indexMapFile || name == indexesFile || base == metadataFile {
			return name, folder + "/"
		}
		return "", ""
	}
	needed := base == metadataFile
	for _, list := range extensions {
		for _, ext := range list {
			needed = needed || strings.HasSuffix(base, ext)
		}
	}
	if !needed || strings.HasPrefix(base, "._") { // AppleDouble files added by macOS tar
		return "", ""
	}
	return base, dir
}

// OpenDir opens a segment, given its directory or its v3 subdirectory.
func OpenDir(dir string) (*Segment, error) {
	if filepath.Base(dir) == "v3" {
		dir = filepath.Dir(filepath.Clean(dir))
	}
	found, opened := files{}, []*os.File(nil)
	closeAll := func() (err error) {
		for _, f := range opened {
			err = errors.Join(err, f.Close())
		}
		return err
	}
	for _, sub := range []string{".", "v3"} {
		entries, err := os.ReadDir(filepath.Join(dir, sub))
		if err != nil && (sub == "." || !errors.Is(err, os.ErrNotExist)) {
			return nil, errors.Join(err, closeAll())
		}
		for _, e := range entries {
			name, _ := splitPath(path.Join(sub, e.Name()))
			if name == "" || e.IsDir() {
				continue
			}
			f, err := os.Open(filepath.Join(dir, name))
			if err != nil {
				return nil, errors.Join(err, closeAll())
			}
			opened = append(opened, f)
			st, err := f.Stat()
			if err != nil {
				return nil, errors.Join(err, closeAll())
			}
			found[name] = io.NewSectionReader(f, 0, st.Size())
		}
	}
	return open(found, closeAll)
}

// maxUnpackedBytes and maxFiles limit the disk space and memory that unpacking an archive may use.
const (
	maxUnpackedBytes = 32 << 30
	maxFiles         = 1 << 18
)

// Spool is an initially empty temporary file for Unpack.
type Spool interface {
	io.Writer
	io.ReaderAt
	io.Closer
}

// Unpack opens the segment in an uncompressed tar archive. Cursors need random access, so it copies
// the required files to spool. It takes ownership of spool, even on error.
func Unpack(archive io.Reader, spool Spool) (*Segment, error) {
	found, err := unpack(archive, spool)
	if err != nil {
		return nil, errors.Join(err, spool.Close())
	}
	return open(found, spool.Close)
}

func unpack(archive io.Reader, spool Spool) (files, error) {
	found, root, end := files{}, "", int64(0)
	for r := tar.NewReader(archive); ; {
		h, err := r.Next()
		switch {
		case errors.Is(err, io.EOF):
			_, err = io.Copy(io.Discard, archive) // the checksum of a compressed archive is at its end
			return found, eofAsCorrupt(err)
		case errors.Is(err, tar.ErrHeader), err != nil && len(found) == 0 && errors.Is(err, io.ErrUnexpectedEOF):
			return nil, corrupt("not a tar archive")
		case err != nil:
			return nil, eofAsCorrupt(err)
		}
		name, folder := splitPath(h.Name)
		switch {
		case name == "" || h.Typeflag != tar.TypeReg:
			continue
		case root != "" && folder != root:
			return nil, unsupported("several segments in one archive")
		case h.Size > maxUnpackedBytes-end || len(found) == maxFiles:
			return nil, unsupported("a segment of more than %d GiB or %d files", maxUnpackedBytes>>30, maxFiles)
		}
		if _, err := io.Copy(spool, r); err != nil {
			return nil, eofAsCorrupt(err)
		}
		found[name], root, end = io.NewSectionReader(spool, end, h.Size), folder, end+h.Size
	}
}
