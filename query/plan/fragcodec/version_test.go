package fragcodec

import (
	"bytes"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

var rewriteFragments = flag.Bool("rewrite-fragments", false, "record the fragments of the newest version")

// TestRecordedFragments round-trips the recorded fragments of every version. A failure for the
// newest version means that the encoding changed: add a version, gate the change on it, and record
// its fragments.
func TestRecordedFragments(t *testing.T) {
	files, err := filepath.Glob("testdata/fragments-v*.hex")
	if err != nil || len(files) != newestFragment-oldestFragment+1 && !*rewriteFragments {
		t.Fatalf("%d files of recorded fragments, %v", len(files), err)
	}
	newest := fmt.Sprintf("testdata/fragments-v%d.hex", newestFragment)
	if *rewriteFragments {
		recordFragments(t, newest)
	}
	for _, name := range files {
		raw, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for i, line := range strings.Fields(string(raw)) {
			b, err := hex.DecodeString(line)
			if err != nil {
				t.Fatal(err)
			}
			f, err := Decode(b)
			if err != nil {
				t.Errorf("%s, fragment %d: %v", name, i, err)
				continue
			}
			if again, err := Encode(f); err != nil || !bytes.Equal(again, b) {
				t.Errorf("%s, the encoding of fragment %d has changed: %v", name, i, err)
			}
		}
	}
}

func recordFragments(t *testing.T, name string) {
	t.Helper()
	var lines []string
	for _, text := range fragmentSQL {
		b, err := Encode(fragmentOf(t, text))
		if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, hex.EncodeToString(b))
	}
	for _, text := range exchangedSQL {
		for _, f := range stagesOf(plantest.Distributed(t, text, true)) {
			b, err := Encode(f)
			if err != nil {
				t.Fatal(err)
			}
			lines = append(lines, hex.EncodeToString(b))
		}
	}
	for _, f := range sideFragments(t) {
		b, err := Encode(f)
		if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, hex.EncodeToString(b))
	}
	if err := os.WriteFile(name, []byte(strings.Join(lines, "\n")+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestFragmentVersions(t *testing.T) {
	f := fragmentOf(t, fragmentSQL[0])
	for _, v := range []uint32{oldestFragment - 1, newestFragment + 1} {
		f.Version = v
		if _, err := Encode(f); !errors.Is(err, ErrFragment) {
			t.Errorf("writing version %d: %v", v, err)
		}
		if _, err := Decode([]byte{byte(v), 0}); !errors.Is(err, ErrFragment) || !strings.Contains(err.Error(), "this release supports") {
			t.Errorf("reading version %d: %v", v, err)
		}
	}
	for server, want := range map[uint32]uint32{0: 1, 1: 1, newestFragment: newestFragment, newestFragment + 1: newestFragment} {
		if got := CommonFragment(server); got != want {
			t.Errorf("a server of version %d is written to in %d, want %d", server, got, want)
		}
	}
}
