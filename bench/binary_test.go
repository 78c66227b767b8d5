package bench

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestServerBinary(t *testing.T) {
	// No alluvium binary is located next to the test binary.
	t.Setenv("ALLUVIUM", "")
	if _, err := ServerBinary(); err == nil || !strings.Contains(err.Error(), "make build") {
		t.Errorf("without a binary: got error %v, want a hint to run make build", err)
	}

	want := filepath.Join(t.TempDir(), "other")
	if err := os.WriteFile(want, nil, 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("ALLUVIUM", want)
	if got, err := ServerBinary(); got != want || err != nil {
		t.Errorf("ServerBinary() = %q, %v; want %q", got, err, want)
	}
}
