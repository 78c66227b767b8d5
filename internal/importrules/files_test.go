package importrules

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"
)

// makesFile matches calls that create a file without the role's vfs.FS, and so bypass encryption.
var makesFile = regexp.MustCompile(`\bos\.(Create|CreateTemp|OpenFile|WriteFile)\(|\bvfs\.OS\.Create\(`)

// mayMakeFiles lists the source files that may create files without vfs.FS, each with the reason
// why it writes no rows in plaintext.
var mayMakeFiles = map[string]string{
	"controller/raft/seed.go":       "it writes through a crypt.Box",
	"controller/raft/identity.go":   "names of the controller and its cluster",
	"controller/raft/log_store.go":  "the index of the last entry",
	"ingest/file/pinot.go":          "it only takes a name",
	"query/plan/plantest/golden.go": "only tests import it, to rewrite expected plans",
}

func TestFilesAreCreatedThroughVFS(t *testing.T) {
	root := os.DirFS("../..")
	for _, tree := range []string{"broker", "controller", "ingest", "api/remotebuild", "query", "segment", "server"} {
		err := fs.WalkDir(root, tree, func(name string, d fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case d.Name() == "node_modules" || d.Name() == "testdata" || name == "broker/internal":
				return fs.SkipDir
			case !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") || mayMakeFiles[name] != "":
				return nil
			}
			text, err := fs.ReadFile(root, name)
			if call := makesFile.Find(text); call != nil && !strings.Contains(string(text), "//go:build ignore") {
				t.Errorf("%s calls %s): take the vfs.FS of the role, or say in this test why the file needs no encryption", name, call)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
