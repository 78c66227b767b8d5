package fragcodec

import (
	"bytes"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

var rewriteFragments = flag.Bool("rewrite-fragments", false, "record the fragments again")

// TestRecordedFragments round-trips recorded fragments, so that the encoding does not change by
// accident. After an intended change, run the test with -rewrite-fragments.
func TestRecordedFragments(t *testing.T) {
	const name = "testdata/fragments.hex"
	if *rewriteFragments {
		recordFragments(t, name)
	}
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
			t.Errorf("fragment %d: %v", i, err)
			continue
		}
		if again, err := Encode(f); err != nil || !bytes.Equal(again, b) {
			t.Errorf("the encoding of fragment %d has changed: %v", i, err)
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

func TestOtherVersionsAreRejected(t *testing.T) {
	raw, err := Encode(fragmentOf(t, fragmentSQL[0]))
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range []byte{FragmentVersion - 1, FragmentVersion + 1} {
		raw[0] = v
		if _, err := Decode(raw); !errors.Is(err, ErrFragment) || !strings.Contains(err.Error(), fmt.Sprintf("got version %d", v)) {
			t.Errorf("reading version %d: %v", v, err)
		}
	}
}
