// Package frozen gives tests the files that each release wrote. test/formats/README.md describes them.
package frozen

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"testing"
)

var freeze = flag.String("freeze", "", "write the fixtures of this new `version`; use make freeze")

// Writing reports whether this run writes the fixtures of a new version.
func Writing() bool { return *freeze != "" }

// Fixture is a temporary directory with files of one version.
type Fixture struct {
	Version, Dir string
}

// Write does nothing unless Writing is true. It then lets write fill an empty fixture, and stores the
// fixture under name. It never replaces a stored fixture.
func Write(t *testing.T, name string, write func(*testing.T, Fixture)) {
	t.Helper()
	if !Writing() {
		return
	}
	f := Fixture{*freeze, t.TempDir()}
	if write(t, f); t.Failed() {
		t.FailNow()
	}
	// An archive shrinks preallocated files, and keeps Git from ignoring files or converting line endings.
	var archive bytes.Buffer
	w := zip.NewWriter(&archive)
	Must(t, errors.Join(w.AddFS(os.DirFS(f.Dir)), w.Close()))
	out, err := os.OpenFile(filepath.Join(root(t), f.Version, name+".zip"), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	Must(t, err)
	_, err = archive.WriteTo(out)
	Must(t, errors.Join(err, out.Close()))
}

// Read runs a subtest on a copy of the named fixture of every version that has one.
func Read(t *testing.T, name string, read func(*testing.T, Fixture)) {
	t.Helper()
	versions, err := os.ReadDir(root(t))
	Must(t, err)
	found := false
	for _, version := range versions {
		if !version.IsDir() {
			continue
		}
		archive, err := zip.OpenReader(filepath.Join(root(t), version.Name(), name+".zip"))
		if errors.Is(err, os.ErrNotExist) {
			continue // the format is newer than the version
		}
		Must(t, err)
		found = true
		t.Run(version.Name(), func(t *testing.T) {
			f := Fixture{version.Name(), t.TempDir()}
			Must(t, os.CopyFS(f.Dir, archive))
			read(t, f)
		})
		Must(t, archive.Close())
	}
	if !found {
		t.Fatalf("no version has the fixture %s.zip", name)
	}
}

// root returns the directory that has a subdirectory for each version.
func root(t *testing.T) string {
	dir, err := os.Getwd()
	Must(t, err)
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			break
		}
	}
	return filepath.Join(dir, "test", "formats", "testdata")
}

// Path returns the path of a file of the fixture.
func (f Fixture) Path(name string) string { return filepath.Join(f.Dir, name) }

// WriteFile creates or replaces a file in the temporary directory.
func (f Fixture) WriteFile(t *testing.T, name string, data []byte) {
	t.Helper()
	Must(t, os.WriteFile(f.Path(name), data, 0o600))
}

// ReadFile returns the content of a file.
func (f Fixture) ReadFile(t *testing.T, name string) []byte {
	t.Helper()
	data, err := os.ReadFile(f.Path(name))
	Must(t, err)
	return data
}

// WriteJSON is like WriteFile for the JSON form of v.
func (f Fixture) WriteJSON(t *testing.T, name string, v any) {
	t.Helper()
	data, err := json.Marshal(v)
	Must(t, err)
	f.WriteFile(t, name, data)
}

// ReadJSON decodes a file into v.
func (f Fixture) ReadJSON(t *testing.T, name string, v any) {
	t.Helper()
	Must(t, json.Unmarshal(f.ReadFile(t, name), v))
}

// Must ends the test if err is not nil.
func Must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
