package cli

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestListing(t *testing.T) {
	for format, want := range map[string]string{
		"table": "ROWS SIZE TAGS -1,500 2.5 MB - note",
		"json":  `[ { "rows": -1500, "size": 2500000, "tags": [] } ]`,
	} {
		var out strings.Builder
		cmd := WithOutput(&cobra.Command{RunE: func(cmd *cobra.Command, _ []string) error {
			l := NewListing("rows", "size", "tags")
			l.Add(RowCount(-1500), ByteCount(2_500_000), []string(nil))
			defer io.WriteString(NoteWriter(cmd), "note")
			return l.Print(cmd)
		}})
		cmd.SetOut(&out)
		cmd.SetErr(io.Discard)
		cmd.SetArgs([]string{"--output", format})
		if err := cmd.Execute(); err != nil || strings.Join(strings.Fields(out.String()), " ") != want {
			t.Errorf("%s: error %v, output\n%s", format, err, &out)
		}
	}
}
